package faults

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"

	"holdfast"
)

// redisClient acquires locks over the Redis protocol, as Redis lock libraries do. It uses a
// request's uid as the lock's value, and its tokens have no version.
type redisClient struct {
	holdfast.Service // always nil; embedded to supply the interface methods that are never called
	connection
	rng *rand.Rand
}

// The scripts of Spring's RedisLockRegistry, and the extension script that most libraries use.
const (
	obtainScript = `local value = redis.call("get", KEYS[1])
if value == ARGV[1] then return redis.call("pexpire", KEYS[1], ARGV[2]) end
if value then return 0 end
redis.call("set", KEYS[1], ARGV[1], "PX", ARGV[2])
return 1`
	releaseScript = `if redis.call("get", KEYS[1]) == ARGV[1] then return redis.call("del", KEYS[1]) else return 0 end`
	extendScript  = `if redis.call("get", KEYS[1]) == ARGV[1] then return redis.call("pexpire", KEYS[1], ARGV[2]) else return 0 end`
)

func newRedisClient(address string, seed uint64) *redisClient {
	return &redisClient{connection: connection{address: address}, rng: rand.New(rand.NewPCG(seed, 3))}
}

// Lock acquires the first key of req. It randomly uses either SET NX or a reentrant script, which
// also succeeds if the lock already has this value.
func (c *redisClient) Lock(ctx context.Context, req holdfast.LockRequest) (holdfast.Grant, error) {
	key, exp := req.Keys[0].Key, strconv.FormatInt(req.Exp.Milliseconds(), 10)
	var result string
	var err error
	if c.rng.IntN(2) == 0 {
		result, err = c.do(ctx, "SET", key, req.UID, "NX", "PX", exp)
	} else {
		result, err = c.do(ctx, "EVAL", obtainScript, "1", key, req.UID, exp)
	}
	switch {
	case err != nil:
		return holdfast.Grant{}, err
	case result == "+OK" || result == ":1":
		return holdfast.Grant{Tokens: []holdfast.Token{{Key: key}}, Exp: req.Exp}, nil
	case result == "$-1" || result == ":0":
		return holdfast.Grant{}, &holdfast.Error{Code: holdfast.CodeLocked, Message: "the lock is held"}
	}
	return holdfast.Grant{}, fmt.Errorf("an answer to another command: %s", result)
}

// Unlock releases one key.
func (c *redisClient) Unlock(ctx context.Context, req holdfast.UnlockRequest) ([]string, error) {
	key := req.Tokens[0].Key
	result, err := c.do(ctx, "EVAL", releaseScript, "1", key, req.UID)
	switch {
	case err != nil:
		return nil, err
	case result == ":1":
		return []string{key}, nil
	case result == ":0":
		return nil, nil
	}
	return nil, fmt.Errorf("an answer to another command: %s", result)
}

// Extend extends one key.
func (c *redisClient) Extend(ctx context.Context, req holdfast.ExtendRequest) (holdfast.Extension, error) {
	result, err := c.do(ctx, "EVAL", extendScript, "1", req.Tokens[0].Key, req.UID, strconv.FormatInt(req.Exp.Milliseconds(), 10))
	switch {
	case err != nil:
		return holdfast.Extension{}, err
	case result == ":1":
		return holdfast.Extension{Tokens: req.Tokens}, nil
	case result == ":0":
		return holdfast.Extension{Lost: req.Tokens}, nil
	}
	return holdfast.Extension{}, fmt.Errorf("an answer to another command: %s", result)
}

// do sends a command, and returns its single-line reply.
func (c *redisClient) do(ctx context.Context, words ...string) (string, error) {
	command := fmt.Appendf(nil, "*%d\r\n", len(words))
	for _, word := range words {
		command = fmt.Appendf(command, "$%d\r\n%s\r\n", len(word), word)
	}
	if err := c.send(ctx, command); err != nil {
		return "", err
	}
	result, err := c.reader.ReadString('\n')
	if err != nil {
		c.close()
		return "", err
	}
	result = strings.TrimSuffix(result, "\r\n")
	if refusal, done := strings.CutPrefix(result, "-TRYAGAIN"); done {
		return "", holdfast.Unavailable(nil, "%s", refusal) // the command had no effect
	}
	if refusal, isError := strings.CutPrefix(result, "-"); isError {
		return "", errors.New(refusal)
	}
	return result, nil
}
