-- lease SHA [REPLACED ESTIMATE] ["level N"]: advances the lease clock. The answer is the SHA of the script
-- that is in charge of the clock and the time in µs. If that is another script, this one has
-- changed nothing, and the answer has 0 and TIME in place of the time.
--
-- The lease clock decides which holds have expired. It cannot be TIME: after a failover, TIME
-- is the clock of another machine, which may be ahead. TIME is steady only within one process
-- of Redis, and a script cannot ask which process runs it. But a process that was a replica
-- does not know the scripts that its primary ran. So this script has a text of its own for
-- each process (see lease.go), and `lease` names it: where that text is known, TIME has been
-- steady since it was loaded.
--
-- A new text replaces the one that it names. The clock then continues from its last time, or
-- from the ESTIMATE of the server, and is behind TIME by a constant. Deadlines are counted
-- from TIME all the same, as servers do that know no lease clock. So all holds expire late by
-- that constant, until postpone.lua has changed those that may be older than the failover, or
-- until these have ended; then the clock is TIME again. It is never ahead of TIME, or such
-- servers would grant holds that have expired.
--
-- Servers of other versions run this script by its SHA, so arguments and answer stay. N is the highest
-- feature level that the caller supports; servers up to 1.3 omit it. The script rejects a caller
-- below the level of the data, which keeps that server from running any other script.

local level = tonumber(call('GET', P .. 'level') or 0)
if level > tonumber(ARGV[#ARGV]:match('^level (%d+)$') or 0) then return redis.error_reply(ABOVE_LEVEL) end

local state = call('GET', leaseKey(level)) or ''
local time, behind, latest, sha = state:match('^(%d+) (%d+) (%d+) (%x+)$')
time, behind, latest, sha = tonumber(time or 0), tonumber(behind), tonumber(latest), sha or ''

local function latestDeadline()
  local deadline = 0
  for _, set in ipairs({'young', 'old'}) do
    deadline = math.max(deadline, tonumber(call('ZREVRANGE', P .. set, 0, 0, 'WITHSCORES')[2] or 0))
  end
  return deadline
end

if ARGV[2] == sha then
  time = math.max(time, tonumber(ARGV[3]))
  behind, latest, sha = time > 0 and math.max(0, now - time) or 0, math.huge, ARGV[1]
elseif ARGV[1] ~= sha then
  requirePrimary()
  return {sha, 0, now}
end
if behind > 0 then
  latest = math.min(latest, latestDeadline())
  if now - behind >= latest then behind = 0 end
end
if behind == 0 then latest = 0 end
-- A Redis that is full accepts what follows a write that frees memory.
call('DEL', P .. 'probe')
call('SET', leaseKey(level), string.format('%.0f %.0f %.0f %s', now - behind, behind, latest, sha))
return {sha, now - behind}
