-- Store the load of one process, and delete that of the processes that have not stored theirs in time.
-- KEYS[1] has the load of each process, after the time until which it counts.
-- Arguments: the process's id, the seconds for which its load counts, its load
-- Returns: the load of each process that runs
local now = tonumber(redis.call('TIME')[1])
redis.call('HSET', KEYS[1], ARGV[1], (now + ARGV[2]) .. ' ' .. ARGV[3])
local stored, loads = redis.call('HGETALL', KEYS[1]), {}
for i = 1, #stored, 2 do
  local expires, load = stored[i + 1]:match('^(%d+) (.*)$')
  if tonumber(expires) > now then loads[#loads + 1] = load else redis.call('HDEL', KEYS[1], stored[i]) end
end
return loads
