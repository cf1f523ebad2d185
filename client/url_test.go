package client_test

import (
	"testing"

	"holdfast/client"
)

// A URL must not contain a password, but if it does, no log may show it.
func TestErrorAboutAURLShowsNoPassword(t *testing.T) {
	for text, want := range map[string]string{
		"https://u:secret@h":       `server "…@h": must contain only a scheme, a host and a path`,
		"https://u:secret@again@h": `server "…@h": must contain only a scheme, a host and a path`,
		"u:secret@h:3000":          `server "…@h:3000": must contain only a scheme, a host and a path`,
		"redis://:secret@h":        `server "…@h": must begin with http:// or https://`,
		"https://u:secret%zz@h":    `server "…@h": is not a valid URL`,
		"https://u:secret/more@h":  `server "…@h": is not a valid URL`,
	} {
		_, err := client.New(text)
		if err == nil || err.Error() != want {
			t.Errorf("%s: %v", text, err)
		}
	}
}
