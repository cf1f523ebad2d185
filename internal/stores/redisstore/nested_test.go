package redisstore

import (
	"strings"
	"testing"

	"holdfast"
)

// The script that makes a nested request grantable must grant it, and not a server that evaluates it again a second later. In
// each step "q y in p" asks for y inside a hold of p, "q y z" for two keys, and "free y" releases y.
func TestNestedRequestIsGrantedAtOnce(t *testing.T) {
	for name, test := range map[string]struct{ steps, key string }{
		"its key is released":                                          {"p x, o y, v x y, q y in p, free y", "y"},
		"a waiter begins to wait for its outer hold":                   {"o x, p x, v x y, q y in p, free x", "y"},
		"another nested request lets a waiter wait for its outer hold": {"o x, p y, v x z, q z in p, r y in o", "z"},
	} {
		t.Run(name, func(t *testing.T) {
			s, _ := counting(t, "")
			for step := range strings.SplitSeq(test.steps, ", ") {
				request, within, nested := strings.Cut(step, " in ")
				words := strings.Fields(request)
				if words[0] == "free" {
					if _, err := s.Force(t.Context(), holdfast.ForceRequest{Key: words[1]}); err != nil {
						t.Fatal(err)
					}
					continue
				}
				args := []string{words[0], "60000", "", "here " + words[0] + " 1000000000", ""}
				for _, key := range words[1:] {
					args = append(args, "x", key)
				}
				if nested {
					args = append(args, "in", within)
				}
				if reply, err := runLock(s, args); err != nil || status(reply) == "deadlock" {
					t.Fatalf("%s: %v, %v", step, reply, err)
				}
			}
			if lock, err := s.Get(t.Context(), test.key); err != nil || len(lock.Holders) != 1 || lock.Holders[0].UID != "q" {
				t.Errorf("%s: %+v, %v; want q to hold it", test.key, lock, err)
			}
		})
	}
}
