# Objects that need more than one key: this program sends the same commands
# as Redisson's fair and fenced locks, its latch and its semaphores, and as
# dramatiq's barrier. Called with HOST PORT, it checks what their users would
# see.
import sys
import threading
import time
import uuid
from typing import Any

import redis

# A list has the waiting threads, and a sorted set the time at which each of
# them counts as gone.
DROP_STALE = """
while true do
  local first = redis.call('lindex', KEYS[2], 0)
  if first == false then break end
  local gone = tonumber(redis.call('zscore', KEYS[3], first))
  if gone > tonumber(ARGV[4]) then break end
  redis.call('zrem', KEYS[3], first)
  redis.call('lpop', KEYS[2])
end
"""
FAIR_TAKE = DROP_STALE + """
local first = redis.call('lindex', KEYS[2], 0)
if redis.call('exists', KEYS[1]) == 0
  and (first == false or first == ARGV[2]) then
  redis.call('lpop', KEYS[2])
  redis.call('zrem', KEYS[3], ARGV[2])
  for _, other in ipairs(redis.call('zrange', KEYS[3], 0, -1)) do
    redis.call('zincrby', KEYS[3], -tonumber(ARGV[3]), other)
  end
  redis.call('hset', KEYS[1], ARGV[2], 1)
  redis.call('pexpire', KEYS[1], ARGV[1])
  return nil
end
if redis.call('hexists', KEYS[1], ARGV[2]) == 1 then
  redis.call('hincrby', KEYS[1], ARGV[2], 1)
  redis.call('pexpire', KEYS[1], ARGV[1])
  return nil
end
local known = redis.call('zscore', KEYS[3], ARGV[2])
if known ~= false then
  return known - tonumber(ARGV[3]) - tonumber(ARGV[4])
end
local last, left = redis.call('lindex', KEYS[2], -1), nil
if last ~= false and last ~= ARGV[2] then
  left = tonumber(redis.call('zscore', KEYS[3], last)) - tonumber(ARGV[4])
else
  left = redis.call('pttl', KEYS[1])
end
local gone = left + tonumber(ARGV[3]) + tonumber(ARGV[4])
if redis.call('zadd', KEYS[3], gone, ARGV[2]) == 1 then
  redis.call('rpush', KEYS[2], ARGV[2])
end
return left
"""
FAIR_RELEASE = DROP_STALE + """
if redis.call('hexists', KEYS[1], ARGV[2]) == 0 then return nil end
if redis.call('hincrby', KEYS[1], ARGV[2], -1) > 0 then
  redis.call('pexpire', KEYS[1], ARGV[1])
  return 0
end
redis.call('del', KEYS[1])
local next = redis.call('lindex', KEYS[2], 0)
if next ~= false then
  redis.call('publish', KEYS[1] .. ':' .. next, 0)
end
return 1
"""
FAIR_GIVE_UP = """
redis.call('zrem', KEYS[3], ARGV[2])
return redis.call('lrem', KEYS[2], 0, ARGV[2])
"""


class FairLock:
    def __init__(self, client: Any) -> None:
        self.client, self.owner = client, f"{uuid.uuid4()}:1"

    def run(self, script: str) -> Any:
        return self.client.eval(
            script, 3, "fair", "queue:{fair}", "timeout:{fair}",
            30000, self.owner, 300000, int(time.time() * 1000))


def check_fair_lock(a: Any, b: Any) -> None:
    first, second, third, fourth = map(FairLock, (a, b, a, b))
    assert first.run(FAIR_TAKE) is None, "a free lock was refused"
    assert first.run(FAIR_TAKE) is None, "the lock is not reentrant"
    for other in second, third, fourth:
        assert other.run(FAIR_TAKE) > 0, "two threads have the lock"
    with b.pubsub() as messages:
        messages.subscribe("fair:" + second.owner)
        messages.get_message(timeout=5)
        assert second.run(FAIR_RELEASE) is None, "a waiting thread released it"
        assert (first.run(FAIR_RELEASE), first.run(FAIR_RELEASE)) == (0, 1)
        message = messages.get_message(timeout=10)
        assert message and message["type"] == "message", "no thread was woken"
    for other in fourth, first:
        assert other.run(FAIR_TAKE) > 0, "a thread has passed the queue"
    assert second.run(FAIR_TAKE) is None, "the next thread was refused"
    assert second.run(FAIR_RELEASE) == 1
    assert third.run(FAIR_GIVE_UP) == 1
    assert fourth.run(FAIR_TAKE) is None, "a thread that gave up still counts"
    assert fourth.run(FAIR_RELEASE) == 1
    assert first.run(FAIR_TAKE) is None and first.run(FAIR_RELEASE) == 1
    assert not a.keys("*{fair}*"), "the queue is left behind"


FENCED_TAKE = """
if redis.call('exists', KEYS[1]) == 0
  or redis.call('hexists', KEYS[1], ARGV[2]) == 1 then
  local token = redis.call('incr', KEYS[2])
  redis.call('hincrby', KEYS[1], ARGV[2], 1)
  redis.call('pexpire', KEYS[1], ARGV[1])
  return {-1, token}
end
return {redis.call('pttl', KEYS[1]), -1}
"""


def check_fenced_lock(a: Any, b: Any) -> None:
    counter = "redisson_lock_token:{fenced}"

    def take(client: Any, owner: str) -> Any:
        return client.eval(FENCED_TAKE, 2, "fenced", counter, 30000, owner)

    _, first = take(a, "a")
    assert take(b, "b")[1] == -1, "two threads have the lock"
    a.delete("fenced")
    _, second = take(b, "b")
    assert second > first, f"the token {second} follows {first}"
    assert int(a.get(counter)) == second


LATCH_SET = """
if redis.call('exists', KEYS[1]) == 1 then return 0 end
redis.call('set', KEYS[1], ARGV[2])
redis.call('publish', KEYS[2], ARGV[1])
return 1
"""
LATCH_COUNT = """
local left = redis.call('decr', KEYS[1])
if left <= 0 then redis.call('del', KEYS[1]) end
if left == 0 then redis.call('publish', KEYS[2], ARGV[1]) end
"""


def check_latch(a: Any, b: Any) -> None:
    keys = "latch", "latch-channel"
    assert a.eval(LATCH_SET, 2, *keys, 1, 2) == 1
    assert b.eval(LATCH_SET, 2, *keys, 1, 2) == 0, "the latch was set twice"
    with a.pubsub() as messages:
        messages.subscribe("latch-channel")
        messages.get_message(timeout=5)
        b.eval(LATCH_COUNT, 2, *keys, 0)
        assert a.get("latch") == b"1"
        a.eval(LATCH_COUNT, 2, *keys, 0)
        message = messages.get_message(timeout=10)
        assert message and message["data"] == b"0", "the latch did not open"
    assert not a.exists("latch")


TAKE_PERMIT = """
local left = redis.call('get', KEYS[1])
if left ~= false and tonumber(left) >= tonumber(ARGV[1]) then
  redis.call('decrby', KEYS[1], ARGV[1])
  return 1
end
return 0
"""


def check_semaphore(a: Any, b: Any) -> None:
    a.set("permits", 2, ex=60)
    taken = [c.eval(TAKE_PERMIT, 1, "permits", 1) for c in (a, b, a)]
    assert taken == [1, 1, 0], f"of two permits, {taken} were granted"
    assert b.incr("permits", 1) == 1
    assert a.eval(TAKE_PERMIT, 1, "permits", 1) == 1, "no permit came back"
    a.set("endless-permits", 2)
    try:
        a.eval(TAKE_PERMIT, 1, "endless-permits", 1)
    except redis.ResponseError as error:
        assert "without a TTL" in str(error), error
    else:
        raise AssertionError("permits were granted that end after a day")


# A sorted set has the permits that were taken, and when each of them ends.
TAKE_LEASED = """
local over = redis.call('zrangebyscore', KEYS[2], 0, ARGV[2], 'limit', 0, 1)
if #over > 0 then
  redis.call('zrem', KEYS[2], unpack(over))
  redis.call('incrby', KEYS[1], #over)
end
local left = redis.call('get', KEYS[1])
if left == false or tonumber(left) < 1 then return 0 end
redis.call('decrby', KEYS[1], 1)
redis.call('zadd', KEYS[2], ARGV[1], ARGV[3])
redis.call('pexpire', KEYS[2], redis.call('pttl', KEYS[1]))
return 1
"""


def check_leased_permits(a: Any, b: Any) -> None:
    def take(client: Any, now: int, lease: int) -> Any:
        keys = "leased", "leased:timeout"
        permit = uuid.uuid4().bytes
        return client.eval(TAKE_LEASED, 2, *keys, now + lease, now, permit)

    a.set("leased", 1, ex=60)
    taken = take(a, 1000, 500), take(b, 1400, 500), take(b, 1600, 500)
    assert taken == (1, 0, 1), f"one permit of 0.5 s: {taken}"


COUNT_DOWN = """
local left = tonumber(redis.call('get', KEYS[1]) or 0)
if left - tonumber(ARGV[1]) < tonumber(ARGV[2]) then return 0 end
redis.call('set', KEYS[1], left - tonumber(ARGV[1]), 'px', ARGV[3])
return 1
"""


class Barrier:
    """dramatiq: the last party puts a signal into a list for all others."""

    def __init__(self, client: Any) -> None:
        self.client = client

    def arrive(self) -> bool:
        events = "barrier@events"
        if self.client.eval(COUNT_DOWN, 1, "barrier", 1, 1, 30000) == 1:
            return bool(self.client.brpoplpush(events, events, 20) == b"x")
        with self.client.pipeline() as pipe:
            pipe.rpush(events, b"x")
            pipe.pexpire(events, 30000)
            pipe.execute()
        return True


def check_barrier(a: Any, b: Any) -> None:
    created = [c.set("barrier", 3, px=30000, nx=True) for c in (a, b)]
    assert created == [True, None], "the barrier was created twice"
    passed: list[bool] = []

    def arrive(client: Any) -> None:
        passed.append(Barrier(client).arrive())

    parties = [threading.Thread(target=arrive, args=[c]) for c in (a, b)]
    for party in parties:
        party.start()
    time.sleep(0.3)
    assert not passed, "a party passed before the last one"
    assert Barrier(b).arrive()
    for party in parties:
        party.join()
    assert passed == [True, True], "a party did not pass the barrier"


if __name__ == "__main__":
    ports = sys.argv[2], sys.argv[-1]
    servers = [redis.Redis(sys.argv[1], int(port)) for port in ports]
    check_fair_lock(*servers)
    check_fenced_lock(*servers)
    check_latch(*servers)
    check_semaphore(*servers)
    check_leased_permits(*servers)
    check_barrier(*servers)
    keys = "fenced redisson_lock_token:{fenced} permits endless-permits"
    keys += " leased leased:timeout barrier barrier@events"
    servers[0].delete(*keys.split())
