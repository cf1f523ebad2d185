-- wait_again TERM SERVER (POSITION TICKET UID ASKED EXP NOTE WAITED OUTER)…: corrects the requests that wait at a server after a
-- failover, before locks are granted; see term.lua. Without a UID, the request has left its position, and ASKED is "claimed" if the
-- server has claimed its grant. Otherwise Redis may have lost it, and it was queued WAITED ms ago. OUTER are the owners that it
-- names in LockRequest.Within.

call('DEL', P .. 'probe') -- as in extend.lua
local name, server = ARGV[1], ARGV[2]
if (call('GET', P .. 'lease') or ''):sub(-#name) ~= name then return {'other'} end
local current, before = unpack(call('HMGET', P .. 'term', 'name', 'before'))
if current ~= name then return {'other'} end
call('HSET', P .. 'term', 'began', string.format('%.0f', now)) -- the other servers keep waiting

for i = 3, #ARGV, 8 do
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
finish()
return {'done'}
