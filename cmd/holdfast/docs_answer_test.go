package main

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// answers compares the actual output of commands with the output that a manual page shows. The two
// may differ in these ways:
//
//   - Versions (16 digits). Each version on the page stands for one actual version, in the output
//     and in later commands. The versions must be in the same order.
//   - Access tokens, which the page writes as hf_…. In a command, hf_… stands for the token that
//     was printed last.
//   - The JSON fields exp, due, held, heard and waited. An actual exp must not exceed the value on
//     the page, rounded up to seconds.
//   - Times and dates, and durations in a table or before "ago" and "left".
//   - The lag of a follower.
//   - Measured values: numbers with three decimals, and the numbers of pairs per client.
//   - Every number in the output of a script that takes measurements; see measured.
//   - Column widths and bold text.
//   - "…" on the page matches any text within its line. On a line of its own, it matches any number
//     of lines. At the end of a quoted string in a message, it matches only the rest of that string.
type answers struct {
	versions map[string]string // in the output, by the version on the page
	token    string            // the last one in the output
}

var (
	aVersion = regexp.MustCompile(`\b\d{16}\b`)
	aToken   = regexp.MustCompile(`\bhf_[\w-]+`)
	varies   = regexp.MustCompile(strings.Join([]string{
		`(?P<version>\b\d{16}\b)`,
		`(?P<lines>\n*(?m:^…$))`,
		`(?P<quoted>…"(?: |(?m:$)))`,
		`(?P<any>…)`,
		`(?P<exp>"exp":\d+)`,
		`(?P<past>"(?:held|heard|due|waited)":\d+)`,
		`(?P<date>\b\d{4}-\d\d-\d\d\b)`,
		`(?P<clock>\b\d\d:\d\d:\d\d(?:\.\d+)?\b)`,
		`(?P<duration>\b[0-9][0-9a-zµ.]*s(?: ago| left))`,
		`(?P<lag>\bfollower {2,}\d+)`,
		`(?P<measured>\b\d+\.\d{3}\b)`,
		`(?P<pairs>\b(?:pairs/s:|smallest|mean|largest) \d+(?:\.\d+)?)`,
		`(?P<cell> {2,}[0-9][0-9a-zµ.]*s\b)`,
		`(?P<gap> {2,})`,
	}, "|"))
)

// command replaces the fencing tokens and the access token in a documented command with those from
// the actual output.
func (a *answers) command(text string) string {
	if a.token != "" {
		text = strings.ReplaceAll(text, "hf_…", a.token)
	}
	return aVersion.ReplaceAllStringFunc(text, func(v string) string {
		if came, ok := a.versions[v]; ok {
			return came
		}
		return v
	})
}

// compare returns an error if the output differs from the page.
func (a *answers) compare(page, got string) error {
	page, got = visibleText(page), visibleText(got)
	pattern := strings.Builder{}
	pattern.WriteString(`\A`)
	var shown []string // versions and exps of the page, one for each group
	at := 0
	for _, found := range varies.FindAllStringSubmatchIndex(page, -1) {
		pattern.WriteString(regexp.QuoteMeta(page[at:found[0]]))
		at = found[1]
		text := page[found[0]:found[1]]
		switch kindOf(found) {
		case "version":
			pattern.WriteString(`(\d{16})`)
			shown = append(shown, text)
		case "lines":
			if strings.HasPrefix(text, "\n") {
				pattern.WriteString(`(?s:\n.*?)?`)
			} else {
				pattern.WriteString(`(?s:.*?)`)
			}
		case "quoted":
			pattern.WriteString(`(?:[^"\\\n]|\\.)*` + strings.TrimPrefix(text, "…"))
		case "any":
			pattern.WriteString(`.*?`)
		case "exp":
			pattern.WriteString(`"exp":(\d+)`)
			shown = append(shown, strings.TrimPrefix(text, `"exp":`))
		case "past":
			pattern.WriteString(text[:strings.LastIndexByte(text, ':')] + `:\d+`)
		case "date":
			pattern.WriteString(`\d{4}-\d\d-\d\d`)
		case "clock":
			pattern.WriteString(`\d\d:\d\d:\d\d(?:\.\d+)?`)
		case "duration":
			pattern.WriteString(`[0-9][0-9a-zµ.]*s` + text[strings.LastIndexByte(text, ' '):])
		case "lag":
			pattern.WriteString(`follower {2,}\d+`)
		case "measured":
			pattern.WriteString(`\d+\.\d{3}`)
		case "pairs":
			pattern.WriteString(text[:strings.LastIndexByte(text, ' ')] + ` \d+(?:\.\d+)?`)
		case "cell":
			pattern.WriteString(` {2,}[0-9][0-9a-zµ.]*s`)
		case "gap":
			pattern.WriteString(` {2,}`)
		}
	}
	pattern.WriteString(regexp.QuoteMeta(page[at:]) + `\z`)
	came := regexp.MustCompile(pattern.String()).FindStringSubmatch(got)
	if came == nil {
		return fmt.Errorf("the page has:\n%s\ngot:\n%s", a.command(page), got)
	}
	for i, shown := range shown {
		if err := a.checkNumber(shown, came[i+1]); err != nil {
			return fmt.Errorf("%w in:\n%s", err, got)
		}
	}
	if token := aToken.FindString(got); token != "" {
		a.token = token
	}
	return nil
}

var (
	aMeasure = regexp.MustCompile(`\bscript/(?:bench|figures)\b`)
	aFigure  = regexp.MustCompile(` +\(?\d+(?:\.\d+)?\b`)
)

// measured masks all numbers in the output of a benchmark command.
func measured(command, answer string) string {
	if !aMeasure.MatchString(command) {
		return answer
	}
	return aFigure.ReplaceAllString(answer, "  0")
}

var notText = regexp.MustCompile(`\x1b\[[0-9;]*m|\r|[ \t]+(?m:$)`)

// visibleText removes control sequences, and blanks at the ends of lines.
func visibleText(text string) string {
	return strings.TrimRight(notText.ReplaceAllString(text, ""), "\n")
}

// kindOf returns the name of the subexpression of varies that matched.
func kindOf(found []int) string {
	for i, name := range varies.SubexpNames() {
		if i > 0 && found[2*i] >= 0 {
			return name
		}
	}
	return ""
}

// checkNumber compares a documented fencing token or TTL with the actual value.
func (a *answers) checkNumber(shown, came string) error {
	if len(shown) < 16 {
		most, _ := strconv.Atoi(shown)
		most = (most + 999) / 1000 * 1000
		if left, err := strconv.Atoi(came); err != nil || left > most {
			return fmt.Errorf("exp: got %s, want %d at most", came, most)
		}
		return nil
	}
	for other, otherCame := range a.versions {
		// All have as many digits, so that they compare as text.
		if strings.Compare(shown, other) != strings.Compare(came, otherCame) {
			return fmt.Errorf("got the versions %s and %s, want the order of %s and %s on the page", came, otherCame, shown, other)
		}
	}
	a.versions[shown] = came
	return nil
}
