-- Arguments: uuid, party, seconds that an ended room is remembered
-- Returns: 1 if the room has ended, else 0
if not room.size then return {'room_not_found'} end
if room.ended then return {'', 1} end
if room['by:' .. ARGV[2]] ~= USED then return {'not_joined'} end
redis.call('DEL', 'relay:nothing') -- a full Redis lets a script go on after its first write, so rooms can still end
redis.call('SADD', DONE, ARGV[2])
redis.call('EXPIREAT', DONE, room.expires)
if redis.call('SCARD', DONE) == redis.call('HLEN', PARTIES) then
  for used in pairs(room) do
    if used:sub(1, 11) == 'relay:used:' then uncount(used, UUID) end
  end
  redis.call('UNLINK', PARTIES, DONE, LOG, BODIES)
  redis.call('HSET', ROOM, 'ended', 1)
  redis.call('EXPIRE', ROOM, ARGV[3])
  return {'', 1}
end
return {'', 0}
