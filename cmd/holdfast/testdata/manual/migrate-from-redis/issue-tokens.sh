# shellcheck shell=bash
# Simulates a library that issues its own fencing tokens, first in Redis and then in Holdfast.

# library_token ARGS... takes a new lock on the server that redis-cli's ARGS select, and prints its token.
library_token() {
	redis-cli --raw "$@" EVAL 'redis.call("SET", KEYS[1], "me", "NX", "PX", 60000) return redis.call("INCR", KEYS[2])' \
		2 job fencing-counter &&
		redis-cli "$@" DEL job >/dev/null
}

library_token -p 6379 && holdfast_token=$(library_token -p 6380) && test "$holdfast_token" -gt 1
