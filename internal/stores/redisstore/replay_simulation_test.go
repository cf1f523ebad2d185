package redisstore

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redis/rueidis"
	"pgregory.net/rapid"
)

// simulation runs several servers through failovers of Redis, on a clock that only the test moves.
// The servers use the real scripts, changeLog and leaseClock. The simulation replaces their
// background loops, so that it can choose the order of all steps.
//
// One Redis process plays every primary. A replica is a copy of its keys.
type simulation struct {
	t       *rapid.T
	store   *Store // runs the scripts of all servers
	servers []*simulatedServer

	now    time.Duration // the true time
	offset time.Duration // how far the primary's clock is ahead of the true time

	replicatedAt time.Duration // when the replica received its last write
	postponer    *postponement // the running scan, if any
}

type simulatedServer struct {
	id      string
	log     changeLog
	lease   leaseClock
	term    string // the last term into which the server has replayed its changes
	reached int64  // see restoration.reached
	newest  uint64 // the highest version that the server knows

	replaying bool     // the server has sent the step "first" in the current term
	unsent    []change // what remains of its replay
}

var simulationStart = time.Unix(1_800_000_000, 0)

// simulatedScripts read the time, in µs, from a key. They shorten one hold per call, so that a term
// can need several calls to open.
var simulatedScripts = checkedScripts(editing(
	scriptEdit{"clock", "call('TIME')", "{0, call('GET', P .. 'clock')}"},
	scriptEdit{"term", "SHORTEN_BATCH = 500\n", "SHORTEN_BATCH = 1\n"},
))

func newSimulation(t *rapid.T, store *Store, servers int) *simulation {
	m := &simulation{t: t, store: store}
	for i := range servers {
		m.servers = append(m.servers, &simulatedServer{id: fmt.Sprint("server", i)})
	}
	m.do("FLUSHALL")
	m.pass(time.Second)
	m.replaceLease(m.servers[0])
	for _, s := range m.servers {
		m.readLease(s)
		m.runTerm(s, "new", nil)
		s.term = s.lease.script
		m.heartbeat(s)
	}
	return m
}

func (m *simulation) do(args ...string) string {
	client := m.store.conn.Client()
	reply, err := client.Do(m.t.Context(), client.B().Arbitrary(args...).Build()).ToMessage()
	if err != nil && !rueidis.IsRedisNil(err) {
		m.t.Fatalf("%v: %v", args, err)
	}
	text, _ := reply.ToString() // empty for other types
	return text
}

func (m *simulation) run(script *script, args ...string) *fields {
	reply, err := m.store.run(m.t.Context(), script, args...)
	if err != nil {
		m.t.Fatalf("%q: %v", args, err)
	}
	return &fields{reply}
}

func (m *simulation) logf(format string, args ...any) {
	m.t.Logf("%9v  %s", m.now, fmt.Sprintf(format, args...))
}

func (m *simulation) localTime() time.Time { return simulationStart.Add(m.now) }

// pass lets time pass.
func (m *simulation) pass(d time.Duration) {
	m.now += d
	m.do("SET", "{holdfast}:clock", strconv.FormatInt(m.localTime().Add(m.offset).UnixMicro(), 10))
}

// copyKeys replaces the keys with the prefix to by copies of those with the prefix from.
func (m *simulation) copyKeys(from, to string) {
	m.do("EVAL", `
		for _, key in ipairs(redis.call('KEYS', ARGV[2] .. '*')) do redis.call('DEL', key) end
		for _, key in ipairs(redis.call('KEYS', ARGV[1] .. '*')) do
			redis.call('COPY', key, ARGV[2] .. key:sub(#ARGV[1] + 1))
		end`, "0", from, to)
}

// replicate brings the replica up to date. It receives no later write.
func (m *simulation) replicate() {
	m.logf("the replica receives its last write")
	m.copyKeys("{holdfast}:", "replica:")
	m.replicatedAt = m.now
}

// promote makes the replica the primary, with a clock that is ahead of the true time by offset.
func (m *simulation) promote(offset time.Duration) {
	m.logf("the replica is promoted, and its clock is off by %v", offset)
	m.copyKeys("replica:", "{holdfast}:")
	m.do("HDEL", "{holdfast}:term", "process")
	m.offset, m.postponer = offset, nil
	m.pass(time.Millisecond)
	for _, s := range m.servers {
		s.replaying, s.unsent = false, nil
	}
}

// leaseScript returns the SHA-1 of the script that controls the lease clock.
func (m *simulation) leaseScript() string {
	state := m.do("GET", "{holdfast}:lease")
	return state[strings.LastIndex(state, " ")+1:]
}

// replaceLease does what the first server does that reaches a new primary.
func (m *simulation) replaceLease(s *simulatedServer) {
	replaced := m.leaseScript()
	estimate := s.lease.estimate(replaced, m.localTime())
	if _, err := m.store.evalNewLease(m.t.Context(), replaced, strconv.FormatInt(estimate, 10)); err != nil {
		m.t.Fatal(err)
	}
	m.postponer = &postponement{script: m.leaseScript(), cursor: "0", since: "0"}
}

func (m *simulation) runLease(script string, args ...string) (reading int64) {
	reply, err := m.store.evalLease(m.t.Context(), script, args...)
	if err != nil {
		m.t.Fatal(err)
	}
	list, _ := reply.ToArray()
	f := fields{list[1:]}
	return f.number()
}

// readLease corresponds to Store.advanceLease.
func (m *simulation) readLease(s *simulatedServer) {
	script := m.leaseScript()
	reading := m.runLease(script)
	if script != s.lease.script {
		s.reached = s.lease.estimate(s.lease.script, m.localTime())
	}
	s.lease.observe(script, reading, m.localTime(), m.localTime())
}

// heartbeat corresponds to Store.tickAll in an open term, without the postponement.
func (m *simulation) heartbeat(s *simulatedServer) {
	m.pass(time.Millisecond) // the time identifies a heartbeat
	m.readLease(s)
	m.run(m.store.scripts.tick, s.id, "5000", "0", "0", "0", "200", "1")
	s.log.expire(heartbeat{sent: m.now.Microseconds(), clock: m.localTime().Add(m.offset).UnixMicro()})
}

// postpone takes one step of Store.postponeHolds.
func (m *simulation) postpone() {
	p := m.postponer
	switch {
	case p == nil:
	case p.cursor == "0" && p.since != "0":
		m.logf("the lease clock is set forward")
		m.runLease(p.script, p.script, "9000000000000000")
		m.postponer = nil
	default:
		m.logf("holds are postponed")
		f := m.run(m.store.scripts.postpone, p.cursor, p.since)
		p.cursor, p.since = f.text(), f.text()
		if p.cursor == "" {
			m.postponer = nil
		}
	}
}

func (m *simulation) runTerm(s *simulatedServer, step string, changes []change) termState {
	reached, previous := int64(0), ""
	if step == "first" {
		reached, previous = s.reached, s.term
	}
	header := []string{m.leaseScript(), s.id, step, strconv.FormatUint(s.newest, 10), strconv.FormatInt(reached, 10), previous}
	args := appendChanges(header, changes, m.now.Microseconds())
	f := m.run(m.store.scripts.term, args...)
	state := termState{f.text(), uint64(f.number()), f.number(), f.number()}
	m.logf("%s sends %s %q: %s, %d lost; lease %.40s", s.id, step, args[len(header):], state.state, state.lost, m.do("GET", "{holdfast}:lease"))
	return state
}

// hasReplayed reports whether s has sent all its changes in the current term.
func (m *simulation) hasReplayed(s *simulatedServer) bool { return s.replaying && len(s.unsent) == 0 }

// continueReplay takes the next step of Store.restore. It returns the changes that it has sent.
func (m *simulation) continueReplay(s *simulatedServer) (termState, []change) {
	var state termState
	var batch []change
	switch {
	case !s.replaying:
		m.readLease(s)
		state = m.runTerm(s, "first", nil)
		s.log.foundHeartbeat(state.heartbeat)
		s.replaying, s.unsent = true, s.log.toReplay(state.before, m.now.Microseconds())
	case len(s.unsent) > 0:
		size := rapid.IntRange(1, len(s.unsent)).Draw(m.t, "batch")
		batch, s.unsent = slices.Clone(s.unsent[:size]), s.unsent[size:]
		state = m.runTerm(s, "more", batch)
	default:
		m.readLease(s)
		state = m.runTerm(s, "last", nil)
	}
	if m.hasReplayed(s) {
		s.term = s.lease.script
	}
	return state, batch
}
