-- wait_again TERM SERVER SILENCE (POSITION TICKET UID ASKED EXP NOTE WAITED OUTER)…: corrects the
-- requests that wait at a server after a failover, before locks are granted; see term.lua. SILENCE
-- is the ms without a heartbeat after which the server counts as dead.
--
-- If UID is empty, the request has left its position, and ASKED is "claimed" if the server has
-- claimed its grant. Otherwise Redis may have lost the request, which was queued WAITED ms ago.
-- OUTER are the owners that the request names in LockRequest.Within.

call('DEL', P .. 'probe') -- as in extend.lua
local name, server = ARGV[1], ARGV[2]
local silence = tonumber(ARGV[3])
if (call('GET', P .. 'lease') or ''):sub(-#name) ~= name then return {'other'} end
local current, before = unpack(call('HMGET', P .. 'term', 'name', 'before'))
if current ~= name then return {'other'} end
call('HSET', P .. 'term', 'began', string.format('%.0f', now)) -- the other servers keep waiting

for i = 4, #ARGV, 8 do
  local position, ticket, uid, asked, exp, note, waited, outer = unpack(ARGV, i, i + 7)
  local w = waiter(position)
  if uid == '' then
    if w and w.servers[server] == ticket then
      if w.granted and asked == 'claimed' then
        countAnswers(w, server)
        received(w, server)
      else
        abandon(w, server)
      end
    end
  elseif w then
    attend(w, server, ticket)
  elseif tonumber(position) > tonumber(before) then -- otherwise it was granted, or has left
    newest = math.max(counter(), tonumber(position)) -- later requests come behind it, also if the clock of Redis is behind
    last = newest
    attend(enqueue({
      n = tonumber(position), uid = uid, asked = asked, asks = decodeAsks(asked), exp = tonumber(exp), note = note,
      since = now - waited * 1000, outer = outer ~= '' and decodeOuter(outer) or nil,
    }), server, ticket)
  end
end

-- A server that attends to a waiter must be in `servers`, because sweep looks only there for dead
-- servers. The failover may have lost this server's entry, and the server may stop before its next
-- heartbeat. Its waiters would then stay queued, and be granted locks that no client receives.
if call('EXISTS', P .. 's:' .. server) == 1 then
  call('ZADD', P .. 'servers', 'GT', now + silence * 1000, server)
end
finish()
return {'done'}
