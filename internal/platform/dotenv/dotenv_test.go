package dotenv

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/internal/test/needs"
	"holdfast/internal/test/racetest"
)

// environment is the fake environment for these tests.
func environment(name string) string {
	return map[string]string{"REDIS": "10.0.0.7", "ABOVE": "from the environment", "EMPTY": ""}[name]
}

func TestParse(t *testing.T) {
	for _, row := range []struct{ name, text, want string }{
		{"plain", "A=b", "A=b"},
		{"blanks", "  A = b c \t", "A=b c"},
		{"no-break space", "A=b\u00a0", "A=b"},
		{"empty", "A=", "A="},
		{"colon", "A: b", "A=b"},
		{"export", "export A=b", "A=b"},
		{"dots and hyphens in the name", "my-app.port=1", "my-app.port=1"},
		{"the last one counts", "A=1\nA=2", "A=2"},
		{"equals sign in the value", "A=b=c", "A=b=c"},

		{"double quotes", `A="b c"`, "A=b c"},
		{"single quotes", `A='b c'`, "A=b c"},
		{"backticks", "A=`b \"c\" 'd'`", `A=b "c" 'd'`},
		{"blanks within quotes", `A=" b "`, "A= b "},
		{"several lines", "A='b\nc'\nD=e", "A=b\nc|D=e"},
		{"quote that is not closed", "A='b\nC=d", "A='b|C=d"},
		{"text behind a quote", `A="b" c`, `A="b" c`},
		{"quotes within a value", `A=b "c"`, `A=b "c"`},
		{"escaped quote", `A="b\"c"`, `A=b\"c`},
		{"backslash before the closing quote", `A="C:\locks\"`, `A=C:\locks\`},
		{"backslashes stay", `A="C:\new\\run"`, `A=C:\new\\run`},

		{"comment", "A=b # c", "A=b"},
		{"comment with a second #", "A=b # c #d", "A=b"},
		{"comment behind a tab", "A=b\t# c", "A=b"},
		{"comment behind quotes", `A="b # c"# d`, "A=b # c"},
		{"comment and no value", "A= # b", "A="},
		{"comment directly behind the equals sign", "A=# b", "A="},
		{"# within a value", "A=p#q", "A=p#q"},
		{"# at the beginning of a value", "A=#q", "A=#q"},
		{"# alone", "A=#", "A="},

		{"lines that set nothing", "; comment\n[section]\nA\nexport B\nsome prose\n=\n'\nC=d", "C=d"},
		{"heading", "Redis:\nA=b", "A=b|Redis="},
		{"name and equals sign on two lines", "A\n=b", "A=b"},

		{"$ in a password", "A=Pa$W0RD", "A=Pa$W0RD"},
		{"$ and a name above", "HOST=h\nA=$HOST:1", "A=h:1|HOST=h"},
		{"$ and a name below", "A=$HOST\nHOST=h", "A=$HOST|HOST=h"},
		{"$ and a name in the environment", "A=$REDIS", "A=$REDIS"},
		{"${} and a name above", `ABOVE=h` + "\n" + `A="${ABOVE}:1"`, "A=h:1|ABOVE=h"},
		{"${} and a name in the environment", "A=redis://${REDIS}:1", "A=redis://10.0.0.7:1"},
		{"${} and a name above without a value", "REDIS=\nA=${REDIS}", "A=10.0.0.7|REDIS="},
		{"${} in single quotes", "A='${NONE}'", "A=${NONE}"},
		{"${} in backticks", "A=`${REDIS}`", "A=10.0.0.7"},
		{"$ that is no reference", "A=$|$$|${|${}|${1}|${a b}|$(REDIS)|${REDIS", "A=$|$$|${|${}|${1}|${a b}|$(REDIS)|${REDIS"},
		{"what a reference gives is not looked through", "A='$B'\nB=c\nC=$A", "A=$B|B=c|C=$B"},
	} {
		t.Run(row.name, func(t *testing.T) {
			if got := shown(t, Parse(row.text, environment).Values); got != row.want {
				t.Errorf("got  %s\nwant %s", got, row.want)
			}
		})
	}
}

func shown(t *testing.T, values map[string]Value) string {
	t.Helper()
	var lines []string
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if err := values[name].Err; err != nil {
			t.Errorf("%s: %v", name, err)
		}
		lines = append(lines, name+"="+values[name].Text)
	}
	return strings.Join(lines, "|")
}

func TestValuesThatCannotBeUsed(t *testing.T) {
	const quoted = "; in single quotes a $ stays as it is"
	for _, row := range []struct{ text, want string }{
		{"\n\nA=x${NONE}", "${NONE} has no value, neither from a line above nor from the environment" + quoted},
		{"\n\nA=${EMPTY}", "${EMPTY} has no value, neither from a line above nor from the environment" + quoted},
		{"\nB=${NONE}\nA=$B", "${NONE} has no value, neither from a line above nor from the environment" + quoted},
		{"\n\nA=${REDIS:-localhost}", "only ${REDIS} can be replaced, without a default" + quoted},
		{"\n\nA=caf\xe9", errEncoding.Error()},
		{"\n\nA:/srv/locks", errColon.Error()},
	} {
		a := Parse(row.text, environment).Values["A"]
		if a.Err == nil || a.Err.Error() != row.want || a.Text != "" || a.Line != 3 {
			t.Errorf("%q: got %+v\nwant %s", row.text, a, row.want)
		}
	}
	if a := Parse("A=b\nA:c", environment).Values["A"]; a.Err != nil || a.Text != "b" {
		t.Errorf("a line that sets nothing hides one that does: %+v", a)
	}
	if a := Parse("HTTP://example.com\nA=p$HTTP", environment).Values["A"]; a.Err != nil || a.Text != "p$HTTP" {
		t.Errorf("a line that sets nothing is referred to: %+v", a)
	}
}

// TestLongFiles proves that the time to parse a file grows with its length
// alone: each of these would take many minutes otherwise.
func TestLongFiles(t *testing.T) {
	needs.Long(t)
	n := 1 << 19
	if racetest.Enabled { // it slows down regular expressions
		n = 1 << 13
	}
	for name, text := range map[string]string{
		"blank lines":              strings.Repeat("\n", n),
		"names alone":              strings.Repeat("a\n", n/2),
		"names and blank lines":    strings.Repeat("a\n\n\n\n", n/5),
		"exports":                  strings.Repeat("export\n", n/7),
		"quotes that are not shut": strings.Repeat("a='b\nc=\"\nd=`\n", n/13),
		"one open quote":           "a='" + strings.Repeat(`\'`, n/2),
		"many open quotes":         strings.Repeat(`a="\"x`+"\n", n/7),
		"open braces":              "a=" + strings.Repeat("${a:", n/4),
		"references to references": "a=" + strings.Repeat("b", 1000) + "\n" + strings.Repeat("a=$a$a\nA=$A$A\n", n/14),
		"references that double":   "A=b\n" + strings.Repeat("A=$A$A\n", n/7),
	} {
		t.Run(name, func(t *testing.T) {
			size, began := 0, time.Now()
			for _, v := range Parse(text, environment).Values {
				size += len(v.Text)
			}
			if took := time.Since(began); took > time.Minute {
				t.Errorf("%d bytes took %v", len(text), took)
			}
			if size > n+maxExpanded {
				t.Errorf("%d bytes became %d", len(text), size)
			}
		})
	}
}

func TestLinesThatSetNothingAreListed(t *testing.T) {
	const text = `# comment
; another

[section]
Redis:
Redis settings:
A=b
PORT 14302
HOST
export PORT
   some prose # comment
B='several
lines'
C="not closed
D:x
http://example.com
[a] b
[PORT=4000
[section] # comment
Redis settings: # comment
E=`
	if got, want := Parse(text, environment).Ignored, []int{8, 9, 10, 11, 15, 16, 17, 18}; !slices.Equal(got, want) {
		t.Errorf("got the lines %v, want %v", got, want)
	}
}
