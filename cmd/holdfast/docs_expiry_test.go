//go:build linux

package main

import (
	"regexp"
	"testing"

	"holdfast/internal/test/needs"
)

// cron mails whatever a command prints, so the check must print something exactly if the reader has
// to act.
func TestDocumentedCrontabWarnsBeforeAClientCertificateExpires(t *testing.T) {
	needs.Program(t, "openssl", "openssl")
	t.Parallel()
	const (
		path    = "docs/tls-and-authentication.md"
		warning = "billing.pem expires soon or is unreadable"
	)
	// cron ends a command at a percent sign.
	entry := regexp.MustCompile(`(?m)^\d+ \d+ \* \* \* (openssl [^%\n]*)`).FindStringSubmatch(readFile(t, path))
	if entry == nil {
		t.Fatalf("%s has no daily crontab entry that runs openssl", path)
	}
	for _, c := range []struct{ name, days, mail string }{
		{"valid for 31 days", "31", ""},
		{"valid for 29 days", "29", warning},
		{"missing", "", "…\n" + warning},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newShell(t, path)
			if c.days != "" {
				issue := "holdfast cert ca --dir ~ && holdfast cert client --dir ~ --days " + c.days + " billing"
				s.runStep(step{command: issue, answer: "…\n…/billing.pem\n…"})
			}
			s.writeFile(&block{file: "entry.sh", text: entry[1:]})
			s.runStep(step{command: "sh entry.sh", answer: c.mail})
			s.end()
		})
	}
}
