package api

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"sync/atomic"
	"testing"

	"holdfast/internal/test/apitest"
	"holdfast/internal/test/needs"
)

// urllib3 repeats a DELETE after a broken connection, as nginx and browsers do. By then the next owner may
// hold the key.
func TestRepeatedForceDoesNotReleaseTheNextOwner(t *testing.T) {
	s := open(t)
	version := s.Lock("stuck", "k")
	next := s.PostAsync(t.Context(), "/lock", `{"uid":"next","keys":"k","exp":3600000,"wait":3600000}`)
	s.AwaitQueue("k", "next")
	var requests atomic.Int32
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		answer := s.Do(r.Method, r.URL.RequestURI(), "")
		if requests.Add(1) == 1 {
			panic(http.ErrAbortHandler) // the request was executed, but its response is lost
		}
		io.WriteString(w, answer.Body)
	}))
	defer proxy.Close()
	needs.Packages(t, "python3-urllib3")
	const script = `import sys, urllib3; print(urllib3.PoolManager().request("DELETE", sys.argv[1]).data.decode(), end="")`
	command := exec.CommandContext(t.Context(), "python3", "-c", script, fmt.Sprintf("%s/locks/k?max_version=%d", proxy.URL, version))
	out, err := command.CombinedOutput()
	if err != nil || string(out) != "{\"released\":[]}\n" || requests.Load() != 2 {
		t.Fatalf("got %s, %v after %d requests, want no release by the second", out, err, requests.Load())
	}
	apitest.Receive(t, next).Response.WantStatus(200)
	state, err := s.Service.Get(t.Context(), "k")
	if err != nil || len(state.Holders) != 1 || state.Holders[0].UID != "next" {
		t.Errorf("got %+v, %v, want that next holds the key", state, err)
	}
}

func TestMaxVersionMustBeAVersion(t *testing.T) {
	s := open(t)
	s.Lock("u", "k")
	for _, version := range []string{"0", "-1", "x", "", "9007199254740992"} {
		s.Do("DELETE", "/locks/k?max_version="+version, "").WantError(400, "invalid", "max_version: ")
	}
	s.Do("DELETE", "/locks?key=k&max_version=1", "").WantStatus(200).WantBody(`{"released":[]}`)
}

// as_of spares a hold that was extended since, and another leader cannot know that. An empty uid would mean all owners.
func TestForceOfOneOwnerThatIsDead(t *testing.T) {
	s := open(t)
	s.Lock("u", "k")
	var state struct {
		AsOf uint64 `json:"as_of"`
	}
	s.Do("GET", "/locks/k", "").WantStatus(200).Decode(&state)
	s.Do("DELETE", "/locks/k?uid=", "").WantError(400, "invalid", "uid: must not be empty")
	s.Do("DELETE", "/locks/k?as_of=x", "").WantError(400, "invalid", "as_of: ")
	for _, other := range []uint64{1, state.AsOf + 1000} {
		s.Do("DELETE", fmt.Sprintf("/locks/k?as_of=%d", other), "").WantError(400, "invalid", "as_of: the server has restarted or the leader has changed since then")
	}
	seen := fmt.Sprintf("/locks?key=k&uid=u&as_of=%d", state.AsOf)
	s.Do("POST", "/extend", `{"uid":"u"}`).WantStatus(200)
	s.Do("DELETE", seen, "").WantStatus(200).WantBody(`{"released":[]}`)
	s.Do("GET", "/locks/k", "").WantStatus(200).Decode(&state)
	s.Do("DELETE", fmt.Sprintf("/locks?key=k&uid=v&as_of=%d", state.AsOf), "").WantStatus(200).WantBody(`{"released":[]}`)
	s.Do("DELETE", fmt.Sprintf("/locks?key=k&uid=u&as_of=%d", state.AsOf), "").WantStatus(200).Mask("version").
		WantBody(`{"released":[{"key":"k","uid":"u","version":#}]}`)
}
