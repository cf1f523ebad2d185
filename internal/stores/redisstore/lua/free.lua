-- free KEY…: returns those of the keys that have no hold.

requirePrimary()
local free = {}
for _, name in ipairs(ARGV) do
  if key(name).n == 0 then free[#free + 1] = name end
end
return free
