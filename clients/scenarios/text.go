package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net/url"
	"regexp"
	"slices"
	"time"

	"holdfast"
	"holdfast/client"
)

// controls matches characters that an error message must escape.
var controls = regexp.MustCompile(`[\p{Cc}\x{2028}-\x{202e}]`)

// sendText decodes the percent-encoded text and note, and passes them through every client method,
// over both the stream and plain HTTP. It reports whether they came back unchanged.
func (w *work) sendText(encodedText, encodedNote string) {
	text, textErr := url.PathUnescape(encodedText)
	note, noteErr := url.PathUnescape(encodedNote)
	err := errors.Join(textErr, noteErr, roundTrip(text, note, false), roundTrip(text, note, true))
	if err != nil {
		log.Printf("%q: %v", text, err)
		w.say("changed")
		return
	}
	w.say("intact")
}

// roundTrip sends two strings to the server and checks that they come back unchanged. It uses the
// text argument as a key and as a uid, and the note argument as a note and as a reason.
func roundTrip(text, note string, plain bool) error {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	locks, err := client.Options{Plain: plain}.FromEnv()
	if err != nil {
		return err
	}
	defer locks.Close()
	events, err := locks.Watch(ctx, holdfast.WatchRequest{Prefix: text, UID: text})
	if err != nil {
		return err
	}
	var failures []error
	expect := func(call string, got any, err error, ok bool) {
		if err != nil || !ok {
			failures = append(failures, fmt.Errorf("%s returned %+v, %v", call, got, err))
		}
	}
	isOurs := func(key, uid, itsNote string) bool { return key == text && uid == text && itsNote == note }
	isHeld := func(lock holdfast.Lock) bool {
		return len(lock.Holders) == 1 && isOurs(lock.Key, lock.Holders[0].UID, lock.Holders[0].Note)
	}

	request := holdfast.LockRequest{UID: text, Keys: holdfast.Keys(text), Note: note, Exp: time.Minute}
	grant, err := locks.Lock(ctx, request)
	expect("Lock", grant, err, len(grant.Tokens) == 1 && grant.Tokens[0].Key == text)
	for event, err := range events {
		expect("Watch", event, err, isOurs(event.Key, event.UID, event.Note))
		break
	}
	for leader, err := range locks.Election(text).Observe(ctx) {
		expect("Observe", leader, err, isOurs(text, leader.UID, leader.Note))
		break
	}
	_, err = locks.Lock(ctx, holdfast.LockRequest{UID: "other", Keys: request.Keys, Within: []string{text}})
	refusal, refused := errors.AsType[*holdfast.Error](err)
	expect("Lock of another owner", err, nil, refused && slices.ContainsFunc(refusal.Blockers, func(b holdfast.Blocker) bool {
		return isOurs(b.Key, b.UID, b.Note)
	}))
	expect("Error of that rejection", err, nil, !controls.MatchString(fmt.Sprint(err)))
	locked, err := locks.Check(ctx, []string{text})
	expect("Check", locked, err, locked)
	lock, err := locks.Get(ctx, text)
	expect("Get", lock, err, isHeld(lock))
	page, err := locks.List(ctx, holdfast.ListRequest{Prefix: text, UID: text, Search: text})
	expect("List", page, err, slices.ContainsFunc(page.Locks, isHeld))
	extension, err := locks.Extend(ctx, holdfast.ExtendRequest{UID: text, Tokens: grant.Tokens})
	expect("Extend", extension, err, slices.Equal(extension.Tokens, grant.Tokens))
	keys, err := locks.Unlock(ctx, holdfast.UnlockRequest{UID: text, Tokens: grant.Tokens})
	expect("Unlock", keys, err, slices.Equal(keys, []string{text}))

	grant, err = locks.Lock(ctx, request)
	expect("Lock after Unlock", grant, err, true)
	released, err := locks.Force(ctx, holdfast.ForceRequest{Key: text, UID: text, Reason: note})
	expect("Force", released, err, len(released) == 1 && isOurs(released[0].Key, released[0].UID, note))
	history, err := locks.History(ctx, holdfast.HistoryRequest{Key: text, UID: text})
	expect("History", history, err, slices.ContainsFunc(history.Holds, func(h holdfast.PastHold) bool {
		return isOurs(h.Key, h.UID, h.Note) && h.Reason == note
	}))

	options := []client.Option{client.UID(text), client.Note(note)}
	inspect := func(ctx context.Context, _ []holdfast.Token) error {
		lock, err := locks.Get(ctx, text)
		expect("Get within the work", lock, err, isHeld(lock))
		return nil
	}
	expect("Do", nil, locks.Do(ctx, request.Keys, inspect, options...), true)
	ran, err := locks.Once(ctx, text, time.Minute, inspect, options...)
	expect("Once", ran, err, ran)
	released, err = locks.Force(ctx, holdfast.ForceRequest{Key: text + "/done"})
	expect("Force of the record of Once", released, err, len(released) == 1)
	slot, _, err := locks.Slot(ctx, text, 1, options...)
	expect("Slot", slot, err, err == nil && slot.Tokens()[0].Key == text+"/0")
	return errors.Join(append(failures, slot.Unlock(ctx))...)
}
