package api

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
)

// lockVersion locks a key until its version ends in 00, or until it does not.
func lockVersion(s *testServer, uid, key string, round bool) uint64 {
	for {
		version := s.Lock(uid, key)
		if (version%100 == 0) == round {
			return version
		}
		s.Unlock(uid, key, version)
	}
}

// byCJSON writes a version as Lua's cjson does, with 14 digits.
func byCJSON(version uint64) string { return strconv.FormatFloat(float64(version), 'e', 13, 64) }

func TestRoundedVersionIsRefusedAndChangesNothing(t *testing.T) {
	const refusal = "seems to be rounded: versions have 16 digits; send all of them, as a number or as a string"
	eachWay(t, func(t *testing.T, s *testServer) {
		version, other := lockVersion(s, "u", "a", false), s.Lock("u", "b")
		tokens := fmt.Sprintf(`[{"key":"b","version":%d},{"key":"a","version":%s}]`, other, byCJSON(version))
		for path, field := range map[string]string{"/unlock": "tokens", "/extend": "tokens", "/api/unlock": "keys"} {
			answer := s.Post(path, `{"uid":"u","`+field+`":`+tokens+`}`).WantStatus(400)
			if want := field + "[1].version: " + byCJSON(version) + " matches no lock, and " + refusal; !strings.Contains(answer.Body, want) {
				t.Errorf("%s: got %s, want %s", path, answer.Body, want)
			}
		}
		c := s.OpenStream()
		for _, op := range []string{"unlock", "extend"} {
			c.Send(`{"id":1,"op":"` + op + `","uid":"u","tokens":` + tokens + `}`)
			if answer := c.Next().WantStatus(400); !strings.Contains(answer.Body, refusal) {
				t.Errorf("%s on the stream: got %s", op, answer.Body)
			}
		}
		s.Do("DELETE", "/locks/a?max_version="+strings.Replace(byCJSON(version), "+", "%2B", 1), "").
			WantError(400, "invalid", `max_version: "`+byCJSON(version)+`" `+refusal)
		s.Unlock("u", "a", version)
		s.Unlock("u", "b", other)
	})
}

// One version in a hundred ends in 00, and loses nothing when it is written with 14 digits.
func TestVersionThatLooksRoundedWorksIfItIsReal(t *testing.T) {
	eachWay(t, func(t *testing.T, s *testServer) {
		version := lockVersion(s, "u", "a", true)
		tokens := `[{"key":"a","version":` + byCJSON(version) + `}]`
		s.Post("/extend", `{"uid":"u","exp":3600000,"tokens":`+tokens+`}`).WantStatus(200).Mask("exp").
			WantBody(fmt.Sprintf(`{"tokens":[{"key":"a","version":%d}],"lost":[],"exp":#}`, version))
		c := s.OpenStream()
		c.Send(`{"id":1,"op":"unlock","uid":"u","tokens":` + tokens + `}`)
		if answer := c.Next().WantStatus(200); !strings.Contains(answer.Body, `"unlocked":["a"]`) {
			t.Errorf("got %s, want the key unlocked", answer.Body)
		}
		// A proxy may send it twice.
		s.Post("/unlock", `{"uid":"u","tokens":`+tokens+`}`).WantStatus(200).
			WantBody(fmt.Sprintf(`{"unlocked":[],"returned":[{"key":"a","version":%d}]}`, version))
		// The next version of the same owner is rounded to the one that was unlocked.
		next := s.Lock("u", "a")
		s.Post("/unlock", `{"uid":"u","tokens":`+tokens+`}`).WantError(400, "invalid", "tokens[0].version: ")
		s.Unlock("u", "a", next)
	})
}

// The document describes versions as numbers alone, so that clients made from it have one type for them.
func TestVersionMayBeAStringOfDigits(t *testing.T) {
	s := open(t)
	s.Client.Transport = s.Client.Transport.(*validatingTransport).next
	version := s.Lock("u", "a")
	tokens := fmt.Sprintf(`"tokens":[{"key":"a","version":"%d"}]`, version)
	s.Post("/extend", `{"uid":"u","exp":3600000,`+tokens+`}`).WantStatus(200).Mask("exp").
		WantBody(fmt.Sprintf(`{"tokens":[{"key":"a","version":%d}],"lost":[],"exp":#}`, version))
	s.Post("/unlock", `{"uid":"u",`+tokens+`}`).WantStatus(200).WantBody(`{"unlocked":["a"]}`)

	version = s.Lock("u", "a")
	c := s.OpenStream()
	c.Send(fmt.Sprintf(`{"id":1,"op":"unlock","uid":"u","tokens":[{"key":"a","version":"%d"}]}`, version))
	if answer := c.Next().WantStatus(200); !strings.Contains(answer.Body, `"unlocked":["a"]`) {
		t.Errorf("got %s, want the key unlocked", answer.Body)
	}
}
