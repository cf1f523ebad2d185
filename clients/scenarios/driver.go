// Command scenarios is the scenario driver for the Go client. run.py describes its protocol.
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"log"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"holdfast"
	"holdfast/client"
)

// work is the hold or job of one owner in a scenario.
type work struct {
	name   string
	hangs  bool // the job ignores its context
	giveUp context.CancelFunc
	held   chan *client.Held // contains the hold once it is granted
	ended  chan error        // receives the result that the job should return
}

func main() {
	suspend := simulateSuspends()
	locks, err := client.FromEnv()
	if err != nil {
		log.Fatal(err)
	}
	works := map[string]*work{}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		words := strings.Fields(lines.Text())
		name, verb := words[0], words[1]
		if verb == "connect" {
			locks = connect(words[2], milliseconds(words[3]))
			continue
		}
		if verb == "schedule" {
			works[name] = startSchedule(locks, name, words[2:])
			continue
		}
		if verb == "text" {
			go (&work{name: name}).sendText(words[2], words[3])
			continue
		}
		if verb == "suspend" {
			suspend(milliseconds(words[2]))
			continue
		}
		if verb == "block" {
			go works[name].block(number(words[2]), milliseconds(words[3]), milliseconds(words[4]))
			continue
		}
		if verb == "lock" || verb == "upgrade" {
			go works[name].requestInside(locks, verb, keysOf(words[2], words[3:]))
			continue
		}
		if verb != "hold" && verb != "once" && verb != "lead" {
			works[name].do(verb)
			continue
		}
		w := &work{name: name, held: make(chan *client.Held, 1), ended: make(chan error, 1)}
		ctx, cancel := context.WithCancel(context.Background())
		w.giveUp = cancel
		w.hangs = slices.Contains(words, "hangs=yes")
		works[name] = w
		switch verb {
		case "hold":
			go w.hold(ctx, locks, words[2], words[3:], w.options(words[3:], works))
		case "lead":
			go w.lead(ctx, locks.Election(words[2], w.options(words[3:], works)...))
		default:
			go w.once(ctx, locks, words[2], milliseconds(words[3]), w.options(words[4:], works))
		}
	}
}

// connect returns a client for server that takes its other settings from the environment.
func connect(server string, patience time.Duration) *client.Client {
	if err := os.Setenv("HOLDFAST_SERVER", server); err != nil {
		log.Fatal(err)
	}
	locks, err := client.Options{Patience: patience, Observer: jobWarner{}}.FromEnv()
	if err != nil {
		log.Fatal(err)
	}
	return locks
}

// jobWarner logs a success that was not recorded, as the other clients do by themselves.
type jobWarner struct{}

func (jobWarner) Observe(_ context.Context, e client.Event) {
	if e.Type == client.NotRecorded {
		log.Printf("the job may run again: %v", e.Err)
	}
}

// keysOf returns the request for key with the arguments mode=, limit= and weight=.
func keysOf(key string, words []string) []holdfast.Ask {
	ask := holdfast.Ask{Key: key}
	for _, word := range words {
		name, value, _ := strings.Cut(word, "=")
		switch {
		case word == "mode=shared":
			ask.Mode = holdfast.Shared
		case name == "limit":
			ask.Limit = number(value)
		case name == "weight":
			ask.Weight = int32(number(value))
		}
	}
	return []holdfast.Ask{ask}
}

// options converts the arguments exp=, wait=, timelimit= and within= to client options.
func (w *work) options(words []string, works map[string]*work) []client.Option {
	var options []client.Option
	for _, word := range words {
		name, value, _ := strings.Cut(word, "=")
		switch name {
		case "exp":
			options = append(options, client.Exp(milliseconds(value)))
		case "wait":
			options = append(options, client.Wait(milliseconds(value)))
		case "timelimit":
			options = append(options, client.TimeLimit(milliseconds(value)))
		case "within":
			outer := <-works[value].held
			works[value].held <- outer
			options = append(options, client.Within(outer.UID()))
		}
	}
	return options
}

func number(text string) int {
	n, err := strconv.Atoi(text)
	if err != nil {
		log.Fatal(err)
	}
	return n
}

func milliseconds(text string) time.Duration { return time.Duration(number(text)) * time.Millisecond }

func (w *work) say(word string) { fmt.Println(w.name, word) }

// sayRejected reports the message of err, and then its error code, or "gave-up" if it has none.
func (w *work) sayRejected(err error) {
	fmt.Println(w.name+"/error", url.PathEscape(fmt.Sprintf("%T: %v", err, err)))
	if code := holdfast.ErrorCode(err); code != "" {
		w.say(string(code))
	} else {
		w.say("gave-up")
	}
}

// watch reports the lock tokens with which the work starts, and later its interruption through ctx.
func (w *work) watch(ctx context.Context, tokens []holdfast.Token) {
	var texts []string
	for _, token := range tokens {
		texts = append(texts, fmt.Sprintf("%s@%d", token.Key, token.Version))
	}
	fmt.Println(w.name+"/tokens", strings.Join(texts, ","))
	context.AfterFunc(ctx, func() { fmt.Println(w.name+"/work", "interrupted") })
}

// acquire locks key, or one of its slots if words has the argument slots=.
func acquire(ctx context.Context, locks *client.Client, key string, words []string, options []client.Option) (*client.Held, error) {
	for _, word := range words {
		if slots, found := strings.CutPrefix(word, "slots="); found {
			held, _, err := locks.Slot(ctx, key, number(slots), options...)
			return held, err
		}
	}
	return locks.Hold(ctx, keysOf(key, words), options...)
}

func (w *work) hold(ctx context.Context, locks *client.Client, key string, words []string, options []client.Option) {
	held, err := acquire(ctx, locks, key, words, options)
	if err != nil {
		w.sayRejected(err)
		return
	}
	w.watch(held.Context(), held.Tokens())
	w.say("held")
	w.held <- held
	<-held.Context().Done()
	if errors.Is(held.Err(), client.ErrLost) {
		w.say("lost")
	}
}

func (w *work) lead(ctx context.Context, election *client.Election) {
	w.sayRejected(election.Lead(ctx, func(ctx context.Context, token holdfast.Token) error {
		w.watch(ctx, []holdfast.Token{token})
		w.say("held")
		<-ctx.Done()
		return nil
	}))
}

// block only sleeps, because a Go program has no event loop that its work could block.
func (w *work) block(count int, pause, gap time.Duration) {
	time.Sleep(time.Duration(count) * (pause + gap))
	w.say("blocked")
}

// requestInside runs the command "lock" or "upgrade" inside the work of w's hold.
func (w *work) requestInside(locks *client.Client, verb string, keys []holdfast.Ask) {
	held := <-w.held
	w.held <- held
	uid := "inside-" + w.name
	var err error
	if verb == "lock" {
		_, err = locks.Lock(held.Context(), holdfast.LockRequest{UID: uid, Keys: keys, Wait: 10 * time.Minute})
	} else {
		err = upgrade(held.Context(), locks, uid, keys[0].Key)
	}
	if err != nil {
		w.sayRejected(err)
		return
	}
	w.say("granted")
}

// upgrade locks key in shared mode, upgrades the lock and releases it.
func upgrade(ctx context.Context, locks *client.Client, uid, key string) error {
	reader, err := locks.Hold(ctx, []holdfast.Ask{{Key: key, Mode: holdfast.Shared}}, client.UID(uid))
	if err != nil {
		return err
	}
	writer, err := locks.Hold(ctx, holdfast.Keys(key), client.UID(uid))
	if err != nil {
		return errors.Join(err, reader.Unlock(ctx))
	}
	return writer.Unlock(ctx)
}

var errFailed = errors.New("the job has failed")

// errLate is a special result that a scenario can send to a job. It makes the job cancel the
// context of its own call during its last step, and then succeed anyway.
var errLate = errors.New("the job finishes late")

func (w *work) once(ctx context.Context, locks *client.Client, key string, done time.Duration, options []client.Option) {
	ran, err := locks.Once(ctx, key, done, func(ctx context.Context, tokens []holdfast.Token) error {
		w.watch(ctx, tokens)
		w.say("works")
		if w.hangs {
			return <-w.ended
		}
		select {
		case err := <-w.ended:
			if err == errLate {
				w.giveUp()
				return nil
			}
			return err
		case <-ctx.Done():
			return ctx.Err()
		}
	}, options...)
	switch {
	case errors.Is(err, errFailed):
		w.say("failed")
	case errors.Is(err, client.ErrTimeLimit):
		w.say("time_limit")
	case errors.Is(err, client.ErrLost):
		w.say("lost")
	case err != nil:
		w.sayRejected(err)
	case ran:
		w.say("did")
	default:
		w.say("done")
	}
}

func (w *work) do(verb string) {
	switch verb {
	case "give-up":
		w.giveUp()
		return
	case "finish":
		w.ended <- nil
		return
	case "finish-late":
		w.ended <- errLate
		return
	case "fail":
		w.ended <- errFailed
		return
	}
	held := <-w.held
	w.held <- held
	switch {
	case verb == "book":
		go w.book(held.Tokens())
	case verb == "unlock":
		go func() {
			if err := held.Unlock(context.Background()); err != nil {
				log.Print(err)
			}
			w.say("unlocked")
		}()
	case held.Err() != nil:
		w.say("lost")
	default:
		w.say("holds")
	}
}
