package api

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"holdfast/internal/access/auth"
	"holdfast/internal/wire"
)

// Gson writes the integers of a map as doubles, Jackson null for what is not
// set, and PowerShell a byte-order mark.
func TestBodiesOfDifferentSerializersAreEquivalent(t *testing.T) {
	s := open(t)
	for _, body := range []string{
		`{"uid":"u","keys":"a","exp":7200000}`,
		`{"uid":"u","keys":"a","exp":7200000.0}`,
		`{"uid":"u","keys":"a","exp":7.2e6,"wait":null,"mode":null,"limit":null,"note":null}`,
		"\ufeff{\r\n\t\"uid\": \"u\",\r\n\t\"keys\": [{\"key\": \"a\", \"mode\": null, \"limit\": null}],\r\n\t\"exp\": 7200000\r\n}\r\n",
	} {
		var grant wire.Grant
		s.Post("/lock", body).WantStatus(200).Decode(&grant)
		if len(grant.Tokens) != 1 || grant.Tokens[0].Key != "a" || grant.Exp < 3600000 {
			t.Errorf("%s: got %+v, want a for two hours", body, grant)
		}
		s.Unlock("u", "a", grant.Tokens[0].Version)
	}
	version := fmt.Sprint(s.Lock("u", "a"))
	s.Post("/extend", `{"uid":"u","tokens":null}`).WantStatus(200).Mask("version", "exp").WantBody(`{"tokens":[{"key":"a","version":#}],"lost":[],"exp":#}`)
	double := version[:1] + "." + strings.TrimRight(version[1:], "0") + "E15"
	s.Post("/unlock", `{"uid":"u","tokens":[{"key":"a","version":`+double+`}]}`).WantStatus(200).WantBody(`{"unlocked":["a"]}`)
	s.Post("/lock", `{"uid":"u","keys":"a","exp":5000.5}`).WantError(400, "invalid", "exp: must be a whole number of milliseconds")
	s.Post("/lock", "\xff\xfe{\x00}\x00").WantError(400, "invalid", "body: is encoded as UTF-16")
}

// TestEachRouteRequiresItsRight ensures that rights lists every route.
func TestEveryRouteAcceptsAByteOrderMark(t *testing.T) {
	for _, right := range rights {
		t.Run(right.route, func(t *testing.T) {
			method, path, _ := strings.Cut(right.route, " ")
			if right.path != "" {
				path = right.path
			}
			if right.head {
				method = http.MethodHead
			}
			want := http.StatusOK
			if right.refused != 0 {
				want = right.refused
			}
			server := newGuarded(t)
			server.addCaller("all", "", auth.Grant{Verbs: ^auth.Verbs(0)})
			server.do(method, path, "\ufeff"+right.body, authorization("Bearer "+server.tokens["all"])).WantStatus(want)
		})
	}
}
