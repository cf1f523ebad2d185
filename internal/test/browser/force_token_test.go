package browser

import (
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"

	"holdfast/internal/access/auth"
	"holdfast/internal/test/needs"
)

func TestNothingIsReleasedWithANewTokenUntilTheUserConfirmsAgain(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	const owner = "web-1/77/a"
	const processButton = `document.getElementById("process-open")`
	for _, test := range []struct {
		name, button, dialog, message string
		// isAccepted says that the first release succeeds, and that its response arrives after the sign-in.
		isAccepted bool
	}{
		{"one key", row("b") + `.querySelector(".release")`, "force", "Not released: the server rejected the access token.", false},
		{"a process", processButton, "process", "confirm it again", false},
		{"the rest of a process", processButton, "process", "confirm it again", true},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			operator := auth.Grant{Verbs: auth.List | auth.Watch | auth.Force}
			s, revoked := serveWithToken(t, operator)
			replacement, hash := auth.NewToken()
			file := new(auth.File)
			if err := file.Add(auth.Entry{Name: "admin", SHA256: hash, Grants: []auth.Grant{operator}}); err != nil {
				t.Fatal(err)
			}
			revoke := sync.OnceFunc(func() { s.keyring.Replace(file) })
			signedIn := make(chan struct{})
			s.down()
			s.wrap = func(next http.Handler) http.Handler {
				return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					switch {
					case r.Method != http.MethodDelete:
						next.ServeHTTP(w, r)
					case test.isAccepted:
						response := httptest.NewRecorder()
						next.ServeHTTP(response, r)
						revoke()
						select {
						case <-signedIn:
						case <-r.Context().Done():
						}
						refuse(w, response.Code, response.Body.String())
					default:
						revoke()
						next.ServeHTTP(w, r)
					}
				})
			}
			s.up()
			s.hold(owner, "a", "b")
			p := s.browse(at("#uid=" + owner)).signIn(revoked)
			p.wantHolder("b", owner)
			p.js(test.button + `.click()`)
			p.want(releaseIsDisabled, "false")
			p.press("crashed")
			p.confirm()

			p.wantShown("token-wrong", "revoked")
			p.signIn(replacement)
			close(signedIn)
			p.wantShown(test.dialog+"-wrong", test.message)
			s.wantHolders("b", owner)

			p.confirm()
			p.wantShown("toast", "Released")
			s.wantHolders("b")
		})
	}
}
