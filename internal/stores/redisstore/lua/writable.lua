-- writable: returns 1 if Redis would run lease.lua, and otherwise the error with which that script
-- would fail. It changes nothing. See evalNewLease in lease.go.

local level = tonumber(call('GET', P .. 'level') or 0)
if level > LEVEL then return redis.error_reply(ABOVE_LEVEL) end
call('GET', leaseKey(level)) -- fails if the key has another type

call('DEL', P .. 'probe') -- A Redis that is full accepts what follows a write that frees memory.
call('SET', P .. 'probe', now)
return call('DEL', P .. 'probe')
