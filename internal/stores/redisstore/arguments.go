package redisstore

import (
	"strconv"
	"strings"

	"holdfast"
	"holdfast/internal/locks/storeapi"
)

// This file builds script arguments. The arguments of the batch script are derived from those of
// the lock and unlock scripts, so a request means the same whether it is sent alone or in a batch.

// argsBeforeAsks is the number of fixed arguments of lock.lua. After these come two arguments for
// each requested key: the mode and the key itself.
const argsBeforeAsks = 5

// lockArgs returns the arguments of lock.lua for a request that does not wait.
func lockArgs(req *holdfast.LockRequest, limits string) []string {
	args := []string{req.UID, millis(req.Exp), req.Note, "", limits}
	for i := range req.Keys {
		args = append(args, encodeMode(&req.Keys[i]), req.Keys[i].Key)
	}
	for _, uid := range req.Within {
		args = append(args, "in", uid)
	}
	return args
}

// unlockArgs returns the arguments of unlock.lua, without the optional argReturnRecords.
func unlockArgs(uid string, tokens []holdfast.Token) []string {
	return appendTokens([]string{uid}, tokens)
}

func appendTokens(args []string, tokens []holdfast.Token) []string {
	for _, token := range tokens {
		args = append(args, token.Key, strconv.FormatUint(token.Version, 10))
	}
	return args
}

// appendUpdates appends the arguments of transact.lua for each update.
func appendUpdates(args []string, updates []storeapi.Update) []string {
	for i := range updates {
		u := &updates[i]
		release := ""
		if u.Release {
			release = "release"
		}
		args = append(args, u.UID, u.Token.Key, strconv.FormatUint(u.Token.Version, 10), u.Note, release, u.NewNote, millis(u.Exp))
	}
	return args
}

// appendToBatch appends a single-key request to the arguments of batch.lua. The request is given in
// args, in the form that lock.lua or unlock.lua would take.
func appendToBatch(batch []string, lock bool, args []string) []string {
	if lock {
		uid, exp, note, key := args[0], args[1], args[2], args[argsBeforeAsks+1]
		return append(batch, "l", uid, key, exp, note)
	}
	uid, key, version := args[0], args[1], args[2]
	// The last argument is argReturnRecords if args contains it, and empty otherwise.
	return append(batch, "u", uid, key, version, strings.Join(args[3:], ""))
}
