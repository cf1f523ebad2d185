package browser

import (
	"log/slog"
	"net/http"
	"testing"
	"time"

	"github.com/chromedp/chromedp/kb"

	"holdfast"
	"holdfast/internal/access/auth"
	"holdfast/internal/http/api"
	"holdfast/internal/stores/memory"
	"holdfast/internal/test/needs"
)

func TestMissingPermissionIsNamedAndAnotherTokenCanBeEntered(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	store := memory.New()
	t.Cleanup(func() { store.Close() })
	file, tokens := new(auth.File), map[string]string{}
	for name, verbs := range map[string]auth.Verbs{
		"worker": auth.Lock | auth.Check, "viewer": auth.List, "operator": auth.List | auth.Watch | auth.Force,
	} {
		token, hash := auth.NewToken()
		tokens[name] = token
		if err := file.Add(auth.Entry{Name: name, SHA256: hash, Grants: []auth.Grant{{Verbs: verbs}}}); err != nil {
			t.Fatal(err)
		}
	}
	handler := api.New(store, api.Options{Keyring: auth.NewKeyring(file), Logger: slog.New(slog.DiscardHandler)})
	t.Cleanup(handler.Stop)
	if _, err := store.Lock(t.Context(), holdfast.LockRequest{UID: "ci-7", Keys: holdfast.Keys("deploy"), Exp: time.Hour}); err != nil {
		t.Fatal(err)
	}
	p := serve(t, func(http.Handler) http.Handler { return handler }).browse(screen{width: 390, height: 844})
	signIn := func(name string) {
		t.Helper()
		p.want(`document.activeElement?.id`, `"token-text"`)
		p.press(tokens[name], kb.Enter)
	}
	signOut := func() {
		t.Helper()
		p.want(`document.getElementById("sign-out").checkVisibility()`, "true")
		p.js(`document.getElementById("sign-out").click()`)
	}

	signIn("worker")
	p.wantShown("lacking", "lacks the “list” permission", "sign out")
	signOut()
	signIn("viewer")
	p.wantShown("lacking", "the “force” permission", "the “watch” permission")
	p.want(contrast, `""`)
	signOut()
	signIn("operator")
	p.waitLive().wantHolder("deploy", "ci-7")
	p.want(row("deploy")+`.querySelector(".release").checkVisibility()`, "true")
	p.want(`document.getElementById("lacking").hidden`, "true")
}

func TestMessagesFollowTheReplacementOfARevokedToken(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	s, viewer := serveWithToken(t, auth.Grant{Verbs: auth.List | auth.Watch})
	s.hold("ci-7", "deploy")
	p := s.browse(desktop).signIn(viewer)
	p.wantShown("lacking", "the “force” permission")

	operator, hash := auth.NewToken()
	file := new(auth.File)
	if err := file.Add(auth.Entry{Name: "admin", SHA256: hash, Grants: []auth.Grant{{Verbs: auth.List | auth.Watch | auth.Force}}}); err != nil {
		t.Fatal(err)
	}
	s.keyring.Replace(file)
	p.wantShown("token-wrong", "previous token", "revoked")
	p.signIn(operator).waitLive()
	p.want(row("deploy")+`.querySelector(".release").checkVisibility()`, "true")
	p.want(`document.getElementById("lacking").hidden`, "true")
}
