-- This code precedes every script for a room. ARGV[1] is the room's uuid.
-- KEYS[1] belongs to the caller's API key. It has the key's rooms with the times at which they expire.
-- KEYS[1]:bytes has the size of each room.
local UUID, USED = ARGV[1], KEYS[1]
local ROOM = 'relay:room:' .. UUID
local PARTIES, DONE, LOG, BODIES = ROOM .. ':parties', ROOM .. ':done', ROOM .. ':log', ROOM .. ':bodies'
local clock = redis.call('TIME')
local NOW = tonumber(clock[1])

local function pairs_of(key)
  local flat, found = redis.call('HGETALL', key), {}
  for i = 1, #flat, 2 do found[flat[i]] = flat[i + 1] end
  return found
end

local room = pairs_of(ROOM)
if tonumber(room.format or 0) > ROOM_FORMAT then return {'room_format'} end
-- A room that was stored without a group has the empty one, and keeps its refusal in `refused`.
if room.kind and not room.group then room.group = '' end
room['refused:'] = room['refused:'] or room.refused

-- Wake all requests that wait in this room. The name 'changed' makes each process read the state of its signatures' rooms again.
local function wake_parties()
  local names = {'changed', 'join:' .. UUID}
  for _, party in ipairs(redis.call('HKEYS', PARTIES)) do names[#names + 1] = 'room:' .. UUID .. ':' .. party end
  wake(names)
end

-- Return the error type of a group's refusal, and after a space its party if it names one. Return nil if there is none.
local function refusal(group)
  local err_type, party = room['refused:' .. group], room['refuser:' .. group]
  return err_type and party and err_type .. ' ' .. party or err_type
end

-- Store the refusal of a group, and report it to all parties but `sender`. If `named`, they learn the sender.
local function refuse(group, err_type, sender, named)
  redis.call('HSET', ROOM, 'refused:' .. group, err_type)
  if named then redis.call('HSET', ROOM, 'refuser:' .. group, sender) end
  local by = named and '","refused_by":"' .. sender or ''
  local news = '{"room":"' .. UUID .. '","event":"refused","err_type":"' .. err_type .. by .. '"}'
  for party, inbox in pairs(pairs_of(PARTIES)) do
    if party ~= sender then notify(inbox, news) end
  end
  wake_parties()
end

-- Let this process of the relay keep the messages of a signature. Return what it must know about the room: refused or '',
-- size, seconds until the room expires, then id and API key of each party.
local function claim(process, refused)
  redis.call('HSET', ROOM, 'process', process)
  local state = {refused or '', room.size, room.expires - NOW}
  for name, used in pairs(room) do
    if name:sub(1, 3) == 'by:' then
      state[#state + 1] = name:sub(4)
      state[#state + 1] = used:sub(12) -- without 'relay:used:'
    end
  end
  return state
end

local function keep_until(expires)
  room.expires = expires
  redis.call('HSET', ROOM, 'expires', expires)
  for _, key in ipairs({ROOM, PARTIES, DONE, LOG, BODIES}) do redis.call('EXPIREAT', key, expires) end
end

-- Count a room and the bytes that were added to it for the caller's API key.
local function count(bytes)
  redis.call('HSET', ROOM, USED, 1)
  redis.call('ZADD', USED, room.expires, UUID)
  redis.call('HINCRBY', USED .. ':bytes', UUID, bytes)
  redis.call('HINCRBY', USED .. ':bytes', 'total', bytes)
end

local function uncount(used, uuid)
  redis.call('ZREM', used, uuid)
  redis.call('HINCRBY', used .. ':bytes', 'total', -(redis.call('HGET', used .. ':bytes', uuid) or 0))
  redis.call('HDEL', used .. ':bytes', uuid)
end

-- Return how many rooms the caller's API key has, and how many bytes it has added to them.
local function counted()
  for _, uuid in ipairs(redis.call('ZRANGEBYSCORE', USED, '-inf', NOW)) do
    -- The room expires later than was counted if parties have joined since.
    local expires = redis.call('HGET', 'relay:room:' .. uuid, 'expires')
    if expires and tonumber(expires) > NOW then redis.call('ZADD', USED, expires, uuid) else uncount(USED, uuid) end
  end
  return redis.call('ZCARD', USED), tonumber(redis.call('HGET', USED .. ':bytes', 'total') or 0)
end

-- Create the room, unless it exists with this size. Return the type of the error if that is refused.
local function make(size, limit)
  if room.ended then return 'room_used' end
  if room.size then return room.size ~= size and 'room_size' or nil end
  if counted() >= tonumber(limit) then return 'too_many_rooms' end
  room.size = size
  redis.call('HSET', ROOM, 'size', size, 'format', ROOM_FORMAT)
  keep_until(NOW + UNJOINED_LIFE)
  count(0)
end
