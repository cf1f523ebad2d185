# A lock by hand with redis-rb, with loaded scripts.
require "redis"

host, port = ARGV
a, b = Array.new(2) { Redis.new(host: host, port: port) }
def check(is, what) = is || abort("failed: #{what}")

release = a.script(:load, 'if redis.call("get", KEYS[1]) == ARGV[1] then return redis.call("del", KEYS[1]) else return 0 end')
extend_if_mine = a.script(:load, <<~LUA)
  if redis.call("get", KEYS[1]) == ARGV[1] then
    return redis.call("set", KEYS[1], ARGV[1], "XX", "PX", ARGV[2])
  end
  return false
LUA

check a.set("rb", "me", nx: true, px: 5000), "taken"
check !b.set("rb", "me", nx: true, px: 5000), "refused"
check b.evalsha(extend_if_mine, ["rb"], ["you", 60_000]).nil?, "extended by another one"
check a.evalsha(extend_if_mine, ["rb"], ["me", 60_000]) == "OK" && a.pttl("rb") > 50_000, "extended"
check a.evalsha(extend_if_mine, ["rb"], ["me", 1_000]) == "OK" && a.pttl("rb") <= 1_000, "shortened"
check b.evalsha(release, ["rb"], ["you"]) == 0, "released by another one"
check a.evalsha(release, ["rb"], ["me"]) == 1, "released"
check a.set("rb", "me", nx: true, px: 100), "taken again"
100.times { a.get("rb") ? sleep(0.05) : break } # until it has expired
check b.set("rb", "you", nx: true, px: 5000), "expired"
check b.del("rb") == 1, "deleted"
