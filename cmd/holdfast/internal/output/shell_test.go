package output

import "testing"

func TestShellWordQuotesOnlyWhatAShellWouldChange(t *testing.T) {
	for text, want := range map[string]string{
		"report/2026-03-02T01:00Z": "report/2026-03-02T01:00Z",
		"0 2 * * * UTC":            "'0 2 * * * UTC'",
		"anna's $HOME":             `'anna'\''s $HOME'`,
		"":                         "''",
	} {
		if got := ShellWord(text); got != want {
			t.Errorf("%q: got %s, want %s", text, got, want)
		}
	}
}
