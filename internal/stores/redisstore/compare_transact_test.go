package redisstore

import (
	"fmt"
	"strconv"
	"time"

	"pgregory.net/rapid"

	"holdfast"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/locks/table"
)

// transact compares a transaction whose owners, versions and notes mostly match the table.
func (p *pair) transact() {
	p.tickets++
	cmd := table.Command{Op: table.Transact, UID: fmt.Sprint("new", p.tickets), Limits: p.drawLimits()}
	t := storeapi.Transaction{Owner: cmd.UID}
	for _, key := range keys {
		if p.draw("changed", 2) == 0 {
			continue
		}
		u := storeapi.Update{Token: holdfast.Token{Key: key}}
		if holds := p.table.Key(key).Holds; len(holds) > 0 && p.draw("as free", 12) > 0 {
			h := holds[p.draw("hold", len(holds))]
			if p.versions[h.Version] == 0 {
				continue // no reply has contained this version yet
			}
			u.UID, u.Token.Version, u.Note = h.UID, h.Version, h.Note
			u.Release = p.draw("release", 3) == 0
		}
		if p.draw("stale", 20) == 0 {
			u.Note += "stale"
		}
		u.NewNote = rapid.SampledFrom([]string{"", "n", "o"}).Draw(p.t, "new note")
		u.Exp = time.Duration(p.draw("exp", 5)) * time.Second
		cmd.Changes = append(cmd.Changes, table.Change{UID: u.UID, Token: u.Token, Note: u.Note, Release: u.Release, NewNote: u.NewNote, Exp: u.Exp})
		u.Token.Version = p.versions[u.Token.Version]
		t.Changes = append(t.Changes, u)
	}
	if len(t.Changes) == 0 {
		return
	}
	out := p.apply(cmd)
	reply := p.run(p.redis.scripts.transact, transactArgs(&t, encodeLimits(cmd.Limits))...)
	want := map[table.Status]string{table.Granted: "done", table.Done: "done", table.Limited: "limit", table.Rejected: "changed"}[out.Status]
	if len(out.Blockers) > 0 {
		want = "queued"
	}
	if got := status(reply); got != want {
		p.t.Fatalf("transaction %+v: %s, the table says %s %+v", t.Changes, got, want, out)
	}
	if want == "done" {
		version, _ := reply[1].AsInt64()
		if len(out.Tokens) > 0 {
			p.match(out.Tokens[0].Version, uint64(version))
		} else if version != 0 {
			p.t.Fatalf("version %s, although there is no new hold", strconv.FormatInt(version, 10))
		}
	}
	p.compareEvents(out.Events)
}

// setsDeadline reports whether e is about a hold whose TTL the transaction cmd sets, and so may
// shorten. Later events of the same command come from grants, which can only lengthen it.
func setsDeadline(cmd *table.Command, e *holdfast.Event) bool {
	for i := range cmd.Changes {
		if c := &cmd.Changes[i]; c.UID == e.UID && c.Token.Key == e.Key && c.Exp > 0 {
			c.Exp = 0
			return true
		}
	}
	return false
}
