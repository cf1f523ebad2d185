//go:build unix

package run

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alecthomas/kong"

	"holdfast"
	"holdfast/client"
	"holdfast/cmd/holdfast/internal/exit"
	"holdfast/cmd/holdfast/internal/settings"
	"holdfast/holdfasttest"
	"holdfast/internal/locks/table"
	"holdfast/internal/stores/memory"
	"holdfast/internal/test/bubble"
)

// machine is a machine that starts the same job as others.
type machine struct {
	t *testing.T
	*Command
	locks *client.Client
}

func newMachine(t *testing.T, server *holdfasttest.Server, name string) *machine {
	command := &Command{Key: []string{"report/2026-03-01"}, Exp: 10 * time.Second, Done: settings.TTL(20 * time.Hour), Quiet: true, ConflictExitCode: exit.NotAcquired}
	command.owner = name
	return &machine{t, command, server.Client()}
}

// begin waits for the key. It returns nil if the job is already done.
func (m *machine) begin() *client.Held {
	m.t.Helper()
	held, err := m.acquire(m.t.Context(), m.locks)
	if err == nil {
		held, err = m.skipIfDone(m.t.Context(), m.locks, held)
	}
	if err != nil && exit.Status(err) != exit.Done {
		m.t.Fatal(err)
	}
	if held != nil {
		m.t.Cleanup(func() { held.Unlock(context.Background()) })
	}
	return held
}

func (m *machine) record() {
	m.t.Helper()
	if err := m.lockDone(m.t.Context(), m.locks); err != nil {
		m.t.Fatal(err)
	}
}

func TestJobRunsOnceOnMachinesThatStartAtOnce(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		server := holdfasttest.Start(t)
		ran := make(chan string, 3)
		for _, name := range []string{"a", "b", "c"} {
			go func() {
				m := newMachine(t, server, name)
				if held := m.begin(); held != nil {
					time.Sleep(time.Hour)
					ran <- name
					m.record()
					m.unlock(held)
				}
			}()
		}
		time.Sleep(19 * time.Hour)
		if len(ran) != 1 {
			t.Errorf("%d machines have run the job, want 1", len(ran))
		}
		if newMachine(t, server, "late").begin() != nil {
			t.Error("the job runs again after 18 h, want 20 h")
		}
		time.Sleep(3 * time.Hour)
		if newMachine(t, server, "next").begin() == nil {
			t.Error("the job does not run again after 21 h")
		}
	})
}

func TestProgramsAndCommandsDoNotRepeatEachOthersJobs(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		server := holdfasttest.Start(t)
		program := func(key string) (ran bool) {
			ran, err := server.Client().Once(t.Context(), key, time.Hour, func(context.Context, []holdfast.Token) error {
				time.Sleep(time.Minute)
				return nil
			})
			if err != nil {
				t.Error(err)
			}
			return ran
		}
		command := newMachine(t, server, "command")
		held := command.begin()
		time.AfterFunc(time.Minute, func() {
			command.record()
			command.unlock(held)
		})
		if program(command.Key[0]) {
			t.Error("the program repeats the job of the command")
		}
		command.Key = []string{"report/2026-03-02"}
		go program(command.Key[0])
		synctest.Wait()
		if command.begin() != nil {
			t.Error("the command repeats the job of the program")
		}
	})
}

// A dead machine no longer extends its hold.
func TestJobRunsAgainOnlyIfItsMachineDiedBeforeItWasRecorded(t *testing.T) {
	for name, recorded := range map[string]bool{"before": false, "after": true} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				server := holdfasttest.Start(t)
				dying := newMachine(t, server, "dying")
				dying.begin()
				if recorded {
					dying.record()
				}
				server.GoAway()
				time.Sleep(dying.Exp)
				server.ComeBack()
				if runs := newMachine(t, server, "next").begin() != nil; runs == recorded {
					t.Errorf("the next machine runs the job: %t, want %t", runs, !recorded)
				}
			})
		})
	}
}

func TestDefaultsOfJobsOutlastAReboot(t *testing.T) {
	for line, want := range map[string][2]time.Duration{
		"run -k a -- true":                                   {10 * time.Second, 5 * time.Second},
		"run -k a --done 1h -- true":                         {5 * time.Minute, 10 * time.Minute},
		"run -k a --done 1h --exp 10s -- true":               {10 * time.Second, 10 * time.Minute},
		"run -k a --done 1h --patience 5s --exp=1m -- true":  {time.Minute, 5 * time.Second},
		"run -k a --done 1h -- true --exp 1s --patience 20s": {5 * time.Minute, 10 * time.Minute},
	} {
		var arguments struct {
			Run Command `cmd:""`
		}
		parser, err := kong.New(&arguments)
		if err != nil {
			t.Fatal(err)
		}
		parsed, err := parser.Parse(strings.Fields(line))
		if err != nil {
			t.Fatal(err)
		}
		arguments.Run.setJobDefaults(parsed)
		if got := [2]time.Duration{arguments.Run.Exp, arguments.Run.Patience}; got != want {
			t.Errorf("%s: got --exp and --patience %v, want %v", line, got, want)
		}
	}
}

// A machine that was suspended may notice the end of its command before anything else.
func TestCommandThatDidNotHearOfALossEndsWellIfTheServerHasTheHold(t *testing.T) {
	for away, want := range map[time.Duration]bool{9500 * time.Millisecond: true, 10500 * time.Millisecond: false} {
		bubble.Test(t, func(t *testing.T) {
			server := holdfasttest.Start(t)
			m := newMachine(t, server, "m")
			held := m.begin()
			server.GoAway()
			time.Sleep(away)
			if held.Err() == nil {
				t.Fatalf("after %v, the hold is not lost", away)
			}
			server.ComeBack()
			if got := m.stillHeld(m.locks, held, nil); got != want {
				t.Errorf("after %v without a server: the hold counts as held: %t, want %t", away, got, want)
			}
		})
	}
}

// A command that was told of the loss may take a while to end.
func TestLostHoldIsExtendedUntilItsCommandHasEnded(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		server := holdfasttest.Start(t)
		m := newMachine(t, server, "m")
		held := m.begin()
		// As after a restart, the server has the hold for longer than the client knows.
		if _, err := server.Extend(t.Context(), holdfast.ExtendRequest{UID: held.UID(), Exp: time.Minute}); err != nil {
			t.Fatal(err)
		}
		server.GoAway()
		time.Sleep(30 * time.Second)
		if held.Err() == nil {
			t.Fatal("the hold is not lost")
		}
		server.ComeBack()
		time.Sleep(5 * time.Minute) // the command ends
		next := newMachine(t, server, "next")
		next.NoWait = true
		if early, err := next.acquire(t.Context(), next.locks); holdfast.ErrorCode(err) != holdfast.CodeLocked {
			t.Errorf("another owner got %v, %v while the command ended, want a refusal", early, err)
		}
		m.unlock(held)
		if next.begin() == nil {
			t.Error("the job counts as done")
		}
	})
}

// With --keep-going, the hold after an outage takes the place of the one before.
func TestCommandThatWentOnHasOneHold(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		server := holdfasttest.Start(t)
		m := newMachine(t, server, "a")
		m.KeepGoing = true
		before := m.begin()
		if _, err := server.Extend(t.Context(), holdfast.ExtendRequest{UID: "a", Exp: time.Minute}); err != nil {
			t.Fatal(err)
		}
		server.GoAway()
		<-before.Context().Done()
		server.ComeBack()
		held, err := m.reacquire(t.Context(), m.locks)
		if err != nil {
			t.Fatal(err)
		}
		defer m.unlock(held)
		if time.Sleep(time.Hour); before.Err() == nil || held.Err() != nil {
			t.Errorf("the hold before the outage: %v, and after it: %v", before.Err(), held.Err())
		}
	})
}

func TestFailureNoteSharesTheTimeLimitOfTheUnlock(t *testing.T) {
	for _, test := range []struct {
		outage          time.Duration
		noted, unlocked bool
	}{
		{0, true, true},
		{2 * time.Second, true, true},
		{4100 * time.Millisecond, false, true},
		{time.Minute, false, false},
	} {
		bubble.Test(t, func(t *testing.T) {
			server := holdfasttest.Start(t)
			m := newMachine(t, server, "m")
			m.Exp, m.locks = jobExp, server.ClientWith(client.Options{Patience: jobPatience})
			held := m.begin()
			holders := func() []holdfast.Holder {
				lock, err := server.Get(t.Context(), m.Key[0])
				if err != nil {
					t.Fatal(err)
				}
				return lock.Holders
			}
			server.GoAway()
			time.AfterFunc(test.outage, server.ComeBack)
			began := time.Now()
			m.noteFailure(m.locks, held, exit.With(3, ""))
			noted := holders()[0].Note == "failed with status 3"
			m.unlock(held)
			if unlocked := len(holders()) == 0; noted != test.noted || unlocked != test.unlocked {
				t.Errorf("got noted %t and unlocked %t, want %+v", noted, unlocked, test)
			}
			if took := time.Since(began); took > unlockTimeout+500*time.Millisecond {
				t.Errorf("outage of %v: the run took %v to end, want about %v at most", test.outage, took, unlockTimeout)
			}
			time.Sleep(test.outage)
		})
	}
}

func TestFullTableDelaysTheDoneMarkForAtMostThePatience(t *testing.T) {
	for _, test := range []struct {
		full, took time.Duration
		want       holdfast.Code
	}{
		{3 * time.Minute, 3 * time.Minute, ""},
		{time.Hour, jobPatience, holdfast.CodeLimit},
	} {
		bubble.Test(t, func(t *testing.T) {
			server := holdfasttest.Start(t)
			server.Service.(*memory.Store).SetLimits(table.Limits{Holds: 2})
			m := newMachine(t, server, "m")
			m.Patience = jobPatience
			held := m.begin()
			if _, err := server.Lock(t.Context(), holdfast.LockRequest{UID: "leaky", Keys: holdfast.Keys("leak"), Exp: test.full}); err != nil {
				t.Fatal(err)
			}
			began := time.Now()
			err := m.lockDone(t.Context(), m.locks)
			if took := time.Since(began); holdfast.ErrorCode(err) != test.want || (took-test.took).Abs() > 2*retryInterval {
				t.Errorf("a table that is full for %v: got %v after %v, want the code %q after %v", test.full, err, took, test.want, test.took)
			}
			if err := held.Err(); err != nil {
				t.Errorf("got %v, want the run to keep its lock", err)
			}
		})
	}
}

func TestDoneMarkIsNotRetriedIfTheRunItselfUsesUpTheLimit(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		server := holdfasttest.Start(t)
		server.Service.(*memory.Store).SetLimits(table.Limits{HoldsOfUID: 1})
		m := newMachine(t, server, "")
		m.owner, m.Patience = m.newOwner(), jobPatience
		m.begin()
		began := time.Now()
		err := m.lockDone(t.Context(), m.locks)
		if took := time.Since(began); holdfast.ErrorCode(err) != holdfast.CodeLimit || took > 0 {
			t.Errorf("got %v after %v, want the code %q immediately", err, took, holdfast.CodeLimit)
		}
	})
}
