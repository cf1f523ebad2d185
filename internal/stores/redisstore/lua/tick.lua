-- tick SERVER SILENCE WAITERS WATCHERS FLOOR MOST AGE [NEWEST]: each server runs this once a second, and
-- when a hold expires. WAITERS is "1" if it attends to any waiters, and SILENCE the ms after
-- which it counts as dead. WATCHERS is the ms for which Redis is to go on sending events; "0" if
-- the server follows none. No event sent from now on has an ID below FLOOR. At most MOST holds are
-- ended and, if AGE is "1", as many moved from young to old. NEWEST is the highest version that the server knows.
--
-- {how many holds and waiters were changed; ms until the next hold expires, or -1; 1 if the server
-- was known to have waiters; how many holds have expired since a server last counted them; the ID of
-- the last event; the error of a Redis that is full, or ""; TIME in µs; 1 if AGE is "1" and Redis had no
-- earlier heartbeat of the server; the feature level of the data}

-- This finds out whether Redis accepts writes, before a client does, and before a script fails
-- half-way. A Redis that is full still accepts what follows a write that frees memory, and the
-- rest of this script is due there, too.
local taken = redis.pcall('SET', P .. 'probe', 1, 'PX', 1)
local full = taken.err and taken.err:find('^OOM')
if taken.err and not full then return taken end
call('DEL', P .. 'probe')
call('PUBLISH', P .. 'probe', '')

-- Redis may have been set back to an earlier state. That matters if versions are ahead of the clock, after a move from another
-- store. A version that is ahead by more than a year was a mistake, and may have been corrected.
local newest = tonumber(ARGV[8] or 0)
if newest > now and newest < now + 365 * 86400 * 1000000 and newest > tonumber(call('GET', P .. 'last') or 0) then
  call('SET', P .. 'last', newest)
end

local server, silence = ARGV[1], tonumber(ARGV[2])
local known, id, unheard = 1, 0, 0
if ARGV[3] == '1' then
  known = call('ZSCORE', P .. 'servers', server) and 1 or 0
  heartbeat(server, silence)
end
call('PEXPIRE', P .. 'r:' .. server, 600000) -- see keep.lua
if ARGV[7] == '1' then
  unheard = call('ZADD', P .. 'present', now, server)
  call('ZREMRANGEBYSCORE', P .. 'present', '-inf', now - 60000000)
end
-- If all servers were silent, each gets the time to send a heartbeat.
if call('EXISTS', P .. 'servers') == 1 then
  if not anyServerAlive() then
    for _, server in ipairs(call('ZRANGE', P .. 'servers', 0, -1)) do heartbeat(server, silence) end
  end
  call('SET', P .. 'alive', string.format('%.0f %.0f', now, 1000 * math.max(1500, silence / 2)))
else
  call('DEL', P .. 'alive')
end
if ARGV[4] ~= '0' then
  local floor = tonumber(ARGV[5])
  id = tonumber(call('GET', P .. 'watched') or -1)
  if id >= 0 and id + 1 >= floor then
    call('PEXPIRE', P .. 'watched', ARGV[4])
  else -- no server has followed events lately, or Redis has lost the last ones
    id = math.max(now, floor)
    -- As digits: a number that ends in many zeros may be written with an exponent.
    call('SET', P .. 'watched', string.format('%.0f', id), 'PX', ARGV[4])
  end
end
local done = sweep(tonumber(ARGV[6]))
if ARGV[7] == '1' then done = done + age(tonumber(ARGV[6])) end
-- Some builds before 1.0 did not let a request overtake waiters for the sake of its outer holds.
-- Reevaluate a sample of the requests that such a server may have left waiting.
for _, member in ipairs(call('ZRANDMEMBER', P .. 'inner', 16)) do
  local w = innerWaiter(member)
  if w then addCandidate(w) else call('ZREM', P .. 'inner', member) end
end
settle()
local left = nextExpiry()
finish()
return {done, left, known, tonumber(call('GETDEL', P .. 'expired') or 0), tonumber(id), full and taken.err or '', now, unheard, level}
