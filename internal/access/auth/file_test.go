package auth

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"unicode/utf16"
)

func TestFileIsReadAsWritten(t *testing.T) {
	_, hash := NewToken()
	_, other := NewToken()
	file := new(File)
	for _, e := range []Entry{
		{Name: "billing", SHA256: hash, UID: "billing-", Grants: []Grant{{"invoice/", Lock | Check}, {"invoice/secret/", 0}}},
		{Name: "web", SHA256: other, Grants: []Grant{}},
		{Name: "ops", Certificate: "ops laptop", Grants: []Grant{{"", Admin | Metrics | List}}},
	} {
		if err := file.Add(e); err != nil {
			t.Fatal(err)
		}
	}
	read, err := ParseFile(file.Text())
	if err != nil || !reflect.DeepEqual(read, file) {
		t.Errorf("got %+v, %v", read, err)
	}
	for want, e := range map[string]Entry{
		"revoke it first": {Name: "ops", Certificate: "c"},
		"name: must be":   {Name: "\xff", Certificate: "c"},
		"the same token or certificate as \"ops\"": {Name: "c", Certificate: "ops laptop"},
	} {
		if err := file.Add(e); err == nil || !strings.Contains(err.Error(), want) || len(file.Entries) != 3 {
			t.Errorf("%q is added: %v, want %s", e.Name, err, want)
		}
	}
	if !file.Remove("ops") || file.Remove("ops") || len(file.Entries) != 2 {
		t.Errorf("left %+v", file.Entries)
	}
	if empty, err := ParseFile(new(File).Text()); err != nil || len(empty.Entries) != 0 {
		t.Errorf("empty: %+v, %v", empty, err)
	}
}

func TestFileIsReadInAnyTextEncoding(t *testing.T) {
	_, hash := NewToken()
	clean := new(File)
	for _, e := range []Entry{
		{Name: "Zoë", SHA256: hash, UID: "billing-", Grants: []Grant{{"invoice/", Lock | Check}, {"Invoice/", 0}}},
		{Name: "ops", Certificate: "ops", Grants: []Grant{{"", Admin | Metrics}}},
	} {
		if err := clean.Add(e); err != nil {
			t.Fatal(err)
		}
	}
	text := string(clean.Text())
	utf16LE := []byte("\xff\xfe")
	for _, unit := range utf16.Encode([]rune(text)) {
		utf16LE = binary.LittleEndian.AppendUint16(utf16LE, unit)
	}
	digits := fmt.Sprintf("%x", hash)
	for name, saved := range map[string]string{
		"clean":                         text,
		"a byte-order mark":             "\ufeff" + text,
		"UTF-16":                        string(utf16LE),
		"line ends of Windows":          strings.ReplaceAll(text, "\n", "\r\n"),
		"line ends of an old Macintosh": strings.ReplaceAll(text, "\n", "\r"),
		"trailing blanks":               strings.ReplaceAll(text, "\n", " \t\n") + "\n\n",
		"names in upper case":           strings.NewReplacer(`"tokens"`, `"TOKENS"`, `"sha256"`, `"SHA256"`, `"grants"`, `"Grants"`, `"uid"`, `"UID"`).Replace(text),
		"verbs in upper case":           strings.NewReplacer(`"lock"`, `"LOCK"`, `"check"`, `"Check "`, `"admin"`, `"Admin"`).Replace(text),
		"a hash in upper case":          strings.ReplaceAll(text, digits, strings.ToUpper(digits)),
		"a hash with a line end":        strings.ReplaceAll(text, digits, digits+`\r\n`),
		"null for what is not set":      strings.ReplaceAll(text, `"certificate": "ops"`, `"sha256": null, "uid": null, "certificate": "ops"`),
		"empty for what is not set":     strings.ReplaceAll(text, `"certificate": "ops"`, `"sha256": "", "uid": "", "certificate": "ops"`),
	} {
		if read, err := ParseFile([]byte(saved)); err != nil || !reflect.DeepEqual(read, clean) {
			t.Errorf("%s: %+v, %v", name, read, err)
		}
	}
	for name, test := range map[string]struct{ text, want string }{
		"a legacy code page":         {strings.ReplaceAll(text, "ë", "\xeb"), "line 4: jsontext: invalid UTF-8"},
		"quotes of a word processor": {strings.Replace(text, `"uid"`, "“uid”", 1), "line 6: jsontext: invalid character '“'"},
		"a comma too many":           {strings.Replace(text, "}\n  ]", "},\n  ]", 1), "line 33: jsontext: invalid character ','"},
		"UTF-32":                     {"\xff\xfe\x00\x00", "UTF-32"},
		"one name in two cases":      {`{"tokens":[],"Tokens":[]}`, "duplicate"},
	} {
		if _, err := ParseFile([]byte(test.text)); err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: %v, want %s", name, err, test.want)
		}
	}
}

func TestTokenHas256RandomBits(t *testing.T) {
	one, hash := NewToken()
	other, _ := NewToken()
	if one == other || len(one) != len("hf_")+43 || hash != sha256.Sum256([]byte(one)) {
		t.Errorf("%s %s %x", one, other, hash)
	}
}

func TestInvalidFileIsRefused(t *testing.T) {
	hash := strings.Repeat("ab", 32)
	entry := func(rest string) string { return `{"tokens":[{"name":"n","sha256":"` + hash + `",` + rest + `}]}` }
	grants := func(n int) string {
		list := []string{}
		for i := range n {
			list = append(list, fmt.Sprintf(`{"prefix":"p%d","verbs":["lock"]}`, i))
		}
		return `"grants":[` + strings.Join(list, ",") + `]`
	}
	for _, test := range []struct{ name, text, want string }{
		{"nothing", ``, ""},
		{"half a file", `{"tokens":[`, ""},
		{"an unknown field", `{"tokenz":[]}`, `unknown field "tokenz"`},
		{"an unknown field in an entry", entry(`"grants":[],"verb":1`), `unknown field "verb"`},
		{"a field twice", `{"tokens":[],"tokens":[]}`, "tokens"},
		{"no name", `{"tokens":[{"sha256":"` + hash + `","grants":[]}]}`, "name: must be 1 to 128"},
		{"a long name", `{"tokens":[{"name":"` + strings.Repeat("n", MaxName+1) + `","sha256":"` + hash + `","grants":[]}]}`, "name: must be 1 to 128"},
		{"a name of two lines", `{"tokens":[{"name":"n\n","sha256":"` + hash + `","grants":[]}]}`, "name: must be 1 to 128"},
		{"a long certificate", `{"tokens":[{"name":"n","certificate":"` + strings.Repeat("c", MaxName+1) + `","grants":[]}]}`, "certificate: must be a name"},
		{"more than a hash", `{"tokens":[{"name":"n","sha256":"` + hash + `a","grants":[]}]}`, "sha256: must be 64"},
		{"neither hash nor certificate", `{"tokens":[{"name":"n","grants":[]}]}`, "needs either sha256 or certificate"},
		{"hash and certificate", entry(`"certificate":"c","grants":[]`), "needs either sha256 or certificate"},
		{"half a hash", `{"tokens":[{"name":"n","sha256":"abcd","grants":[]}]}`, "sha256: must be 64 hexadecimal digits"},
		{"no hash", `{"tokens":[{"name":"n","sha256":"` + strings.Repeat("x", 64) + `","grants":[]}]}`, "sha256: must be 64"},
		{"an unknown verb", entry(`"grants":[{"prefix":"a","verbs":["lick"]}]`), `"lick" is not a verb; the verbs are lock, check, list, watch, force, admin, metrics`},
		{"admin of some keys", entry(`"grants":[{"prefix":"a","verbs":["lock","admin"]}]`), `admin on "a"`},
		{"metrics of some keys", entry(`"grants":[{"prefix":"a","verbs":["metrics"]}]`), `metrics on "a"`},
		{"two rights on a prefix", entry(`"grants":[{"prefix":"a","verbs":[]},{"prefix":"a","verbs":[]}]`), `duplicate prefix "a"`},
		{"an invalid prefix", entry(`"grants":[{"prefix":"\u0000","verbs":[]}]`), "not a valid key prefix"},
		{"a prefix that is too long", entry(`"grants":[{"prefix":"` + strings.Repeat("x", 513) + `","verbs":[]}]`), "not a valid key prefix"},
		{"an invalid uid", entry(`"uid":"\u0001","grants":[]`), "not a valid uid prefix"},
		{"too many rights", entry(grants(MaxGrants + 1)), "257; at most 256"},
		{"a name twice", `{"tokens":[{"name":"n","certificate":"c","grants":[]},{"name":"n","certificate":"d","grants":[]}]}`, "two entries have this name"},
		{"a hash twice", `{"tokens":[{"name":"n","sha256":"` + hash + `","grants":[]},{"name":"m","sha256":"` + hash + `","grants":[]}]}`, `the same token or certificate as "n"`},
		{"a certificate twice", `{"tokens":[{"name":"n","certificate":"c","grants":[]},{"name":"m","certificate":"c","grants":[]}]}`, `the same token or certificate as "n"`},
	} {
		if _, err := ParseFile([]byte(test.text)); err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: %v, want %s", test.name, err, test.want)
		}
	}
	for _, text := range []string{
		entry(grants(MaxGrants)),
		entry(`"grants":[{"prefix":"` + strings.Repeat("x", 512) + `","verbs":[]}]`),
		`{"tokens":[{"name":"` + strings.Repeat("n", MaxName) + `","sha256":"` + hash + `","grants":[]}]}`,
	} {
		if _, err := ParseFile([]byte(text)); err != nil {
			t.Error(err)
		}
	}
}

func TestInvalidValueIsReportedWithoutGoTypes(t *testing.T) {
	for entry, want := range map[string]string{
		`{"name":"ci","certificate":"ci","grants":[{"prefix":"","verbs":["read"]}]}`: `line 2: /tokens/0/grants/0/verbs: "read" is not a verb; `,
		`{"name":"ci","sha256":"abcd"}`:                                              `line 2: /tokens/0/sha256: must be 64 hexadecimal digits`,
		`{"name":"ci","grants":[{"verbs":"lock"}]}`:                                  `line 2: /tokens/0/grants/0/verbs: has the wrong JSON type`,
	} {
		_, err := ParseFile([]byte("{\"tokens\":[\n" + entry + "]}"))
		if err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%s: got %v, want an error that starts with %s", entry, err, want)
		}
	}
}
