-- asked UID POSITION returns the keys that UID waits for, in batches of about MANY. It starts after
-- the queue position POSITION, which is "0" for the first batch. The reply is {next, key…}, where
-- next is the POSITION of the next batch, or "" after the last one. A key may appear more than once.

requirePrimary()
local some = call('ZRANGEBYSCORE', P .. 'q:' .. ARGV[1], '(' .. ARGV[2], '+inf', 'LIMIT', 0, MANY)
local answer = {some[MANY] or ''}
for i, position in ipairs(some) do
  if #answer > MANY then
    answer[1] = some[i - 1]
    break
  end
  for _, a in ipairs(decodeAsks(call('HGET', P .. 'w:' .. position, 'asked') or '')) do answer[#answer + 1] = a.key end
end
return answer
