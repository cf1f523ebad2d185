package browser

import (
	"bufio"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/test/needs"
)

// redisClient returns a function that sends a command whose reply is one line, and waits for it.
func (s *testServer) redisClient() func(command string) {
	s.t.Helper()
	conn, err := net.Dial("tcp", s.serveRedis())
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { conn.Close() })
	replies := bufio.NewReader(conn)
	return func(command string) {
		s.t.Helper()
		if err := conn.SetDeadline(time.Now().Add(timeout)); err != nil {
			s.t.Fatal(err)
		}
		if _, err := fmt.Fprint(conn, command, "\r\n"); err != nil {
			s.t.Fatal(err)
		}
		if reply, err := replies.ReadString('\n'); err != nil || strings.HasPrefix(reply, "-") {
			s.t.Fatalf("%s: got %q, %v, want a success", command, reply, err)
		}
	}
}

func TestLockWithoutATTLHasNoCountdown(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	const bars = `[...document.querySelectorAll(":is(#rows, #key-holders) .bar")].filter((bar) => bar.checkVisibility()).length`
	s := serve(t)
	redis := s.redisClient()
	redis("SETNX leaked web-3")
	p := s.browse(desktop).waitLive()
	ttl := row("leaked") + `?.querySelector(".ttl .left").textContent`
	p.wantText(ttl, "none")
	p.expand("leaked")
	p.wantText(row("leaked")+`.querySelector(".holder .left")?.textContent`, "never expires")
	p.want(bars, "0")

	p.js(`location.hash = "#key=leaked"`)
	p.wantShown("key-holders", "never expires")
	p.want(bars, "0")
	p.js(`document.getElementById("key-release").click()`)
	p.wantShown("force", "(no TTL) web-3")
	p.want(`/expires|renew/i.test(document.getElementById("force").innerText)`, "false")

	p.js(`location.hash = ""`)
	p.want(row("leaked")+".checkVisibility()", "true")
	redis("EXPIRE leaked 600")
	p.want(ttl+`.includes(" min")`, "true")
	p.want(bars, "2")
}

func TestDoneMarkerWithoutATTLNeverExpires(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	s := serve(t)
	s.redisClient()("SETNX import/done web-3")
	s.browse(at("#key=import")).waitLive().wantShown("key-free", "Its done mark never expires. To run the job again, release import/done.")
}

func TestLockWithoutATTLIsSortedLast(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	s := serve(t)
	s.redisClient()("SETNX leaked web-3")
	s.lockFor(holdfast.MaxExp, "web-1", "", "one-day")
	s.lock("web-1", "", "ten-minutes")
	p := s.browse(at("#sort=exp")).waitLive()
	p.wantText(`[...document.querySelectorAll("#rows .open .key")].map((key) => key.textContent).join()`, "ten-minutes,one-day,leaked")
}

func TestHistorySearchFindsTheValueOfALockWithoutATTL(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	s := serve(t)
	redis := s.redisClient()
	for _, command := range []string{"SETNX ended web-3", "DEL ended", "SETNX held web-3", "SETNX other web-4"} {
		redis(command)
	}
	p := s.browse(at("#view=history&search=web-3")).waitLive()
	p.wantText(historyKeys+".sort().join()", "ended,held")
	p.wantShown("past", "Note: web-3")
}
