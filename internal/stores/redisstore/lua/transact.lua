-- transact OWNER LIMITS FLOOR (UID KEY VERSION NOTE RELEASE NEWNOTE EXP)…: makes all changes in one step if each key is as the server has
-- read it. Without a UID, the key is free, and OWNER gets it if EXP is not 0. RELEASE and NEWNOTE may be "". EXP is in ms, and
-- 0 leaves the time to live of a hold as it is. The version counter becomes at least FLOOR. See transact.go of the lock table.
--
-- {"done", version of the new holds, version counter, a record of each hold that was released, the index (from 0) of each change
-- that has shortened a TTL}, {"changed"}, {"queued", keys…} if free keys are promised to waiters, {"limit", name, uid or key}, or
-- {"exhausted"}. A Redis that is full takes no keys; the answer is its error then.
--
-- A transaction that changes the value or the TTL of a hold takes a number from the version counter, and returns it as the
-- counter. After a failover, the number tells whether Redis has the change, and which of two changes was later; see term.lua.

local full = requireRoom()
local floor = tonumber(ARGV[3])
local updates = false -- whether the transaction changes the value or the TTL of a hold
local names, r = {}, {uid = uid, asks = {}, position = '+inf'}
for i = 5, #ARGV, 7 do names[#names + 1] = ARGV[i] end
expireOn(names)

-- Whether all is as the server has read it. Notes which keys are taken.
local function unchanged()
  for i, name in ipairs(names) do
    local owner, _, version, note, ending, new, exp = unpack(ARGV, 7 * i - 3, 7 * i + 3)
    local k = key(name)
    local h = owner ~= '' and hold(k, owner)
    if owner == '' and k.n > 0 then return false end
    if owner ~= '' and (not h or h.version ~= tonumber(version) or h.note ~= note) then return false end
    if h and ending == '' and (new ~= '' or tonumber(exp) > 0) then updates = true end
    if owner == '' and tonumber(exp) > 0 then
      local a = ask('x', name)
      a.exp, a.note = tonumber(exp), new
      r.asks[#r.asks + 1] = a
    end
  end
  return true
end

local function transact()
  if not unchanged() then return {'changed'} end
  if not grantable(r) then
    local answer = {'queued'}
    for _, a in ipairs(r.asks) do
      if not grantable({uid = uid, asks = {a}, position = '+inf'}) then answer[#answer + 1] = a.key end
    end
    return answer
  end
  if r.asks[1] then
    if full or outOfNumbers() then return full or {'exhausted'} end
    local limit, owner = exceeded(r, false)
    if limit then return {'limit', limit, owner} end
  end
  if floor > counter() then newest, last = floor, floor end
  if updates and not outOfNumbers() then nextNumber() end
  local answer, shortened = {'done', 0, counter()}, {}
  for i, name in ipairs(names) do
    local owner, _, version, _, ending, new, exp = unpack(ARGV, 7 * i - 3, 7 * i + 3)
    local k = key(name)
    local h = owner ~= '' and hold(k, owner)
    exp = tonumber(exp)
    if h and ending ~= '' then
      answer[#answer + 1] = inlineHold(h)
      release(k, h, 'released')
      setReturned(owner, name, 'transact ' .. version) -- for confirm.lua; this is not its owner's unlock
    elseif h and (new ~= '' or exp > 0) then
      if exp > 0 and now + exp * 1000 < h.deadline then shortened[#shortened + 1] = i - 1 end
      extend(k, h, math.max(exp, 1), new)
      if exp > 0 then
        h.exp, h.deadline = exp, now + exp * 1000
        putHold(k, h)
      end
    end
  end
  if r.asks[1] then
    local _, fresh = grant(r)
    answer[2] = fresh
  end
  for _, index in ipairs(shortened) do answer[#answer + 1] = index end
  return answer
end

local answer = transact()
settle()
finish()
return answer
