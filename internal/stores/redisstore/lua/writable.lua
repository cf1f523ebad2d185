-- writable: returns 1 if Redis would run lease.lua, and otherwise the error with which it rejects
-- writes. It changes nothing. See evalNewLease in lease.go.

call('DEL', P .. 'probe') -- A Redis that is full accepts what follows a write that frees memory.
call('SET', P .. 'probe', now)
return call('DEL', P .. 'probe')
