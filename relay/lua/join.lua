-- Arguments: uuid, party, inbox, kind, seconds that the party waits, smallest and largest size, longest wait,
-- seconds that a full room lives,
-- group, id of the relay's process, 1 if the request waits in this process until the room is full or else 0,
-- size of the room to create if there is none or else 0, limit on rooms, the party's round trip (ms) or 0
-- Returns: size, joined, filled or '', refused or '', then the result of `claim` if the party has filled a signature's room
local PROCESS, state = ARGV[11], {}
if not room.size and ARGV[13] ~= '0' then
  if tonumber(ARGV[13]) < tonumber(ARGV[6]) or tonumber(ARGV[13]) > tonumber(ARGV[7]) then return {'room_size'} end
  local why = make(ARGV[13], ARGV[14])
  if why then return {why} end
end
if not room.size then return {'room_not_found'} end
local refused = refusal(ARGV[10])
if room.ended and (room.filled or not refused) then return {'room_used'} end
if room.kind and (room.kind ~= ARGV[4] or room.group ~= ARGV[10]) then return {'room_kind'} end
local size = tonumber(room.size)
if size < tonumber(ARGV[6]) or size > tonumber(ARGV[7]) or ARGV[13] ~= '0' and ARGV[13] ~= room.size then return {'room_size'} end
local inbox = redis.call('HGET', PARTIES, ARGV[2])
if inbox and inbox ~= ARGV[3] then return {'party_taken'} end
if not inbox and room.filled then return {'room_full'} end

if inbox and not room['by:' .. ARGV[2]] then
  -- This party was stored without its API key. Count what it has sent for that key, and have it read the room again.
  local bytes = #ARGV[2] + #ARGV[3] + #USED
  for _, entry in ipairs(redis.call('XRANGE', LOG, '-', '+')) do
    local slot, sender = entry[2][2], entry[2][4]
    if sender == ARGV[2] then bytes = bytes + #slot + redis.call('HSTRLEN', BODIES, slot) end
  end
  count(bytes)
  redis.call('HSET', ROOM, 'by:' .. ARGV[2], USED)
  if room.filled then notify(inbox, '{"room":"' .. UUID .. '","event":"message"}') end
end

if not refused then
  if not inbox then
    redis.call('HSET', PARTIES, ARGV[2], ARGV[3])
    redis.call('HSET', ROOM, 'kind', ARGV[4], 'group', ARGV[10], 'at:' .. ARGV[2], clock[1] .. string.format('%03d', math.floor(clock[2] / 1000)))
    if ARGV[15] ~= '0' then redis.call('HSET', ROOM, 'trip:' .. ARGV[2], ARGV[15]) end
    count(#ARGV[2] + #ARGV[3] + #USED)
  end
  if room.process and room['by:' .. ARGV[2]] ~= USED then wake_parties() end
  room['by:' .. ARGV[2]] = USED -- only the API key that knows the inbox acts for the party
  redis.call('HSET', ROOM, 'by:' .. ARGV[2], USED)
  if not room.filled and redis.call('HLEN', PARTIES) == size then
    -- `filled` is the time in microseconds, but always above the last room's. So it orders rooms even if Redis loses its data.
    local last = tonumber(redis.call('GET', 'relay:filled') or 0)
    room.filled = string.format('%.0f', math.max(last + 1, NOW * 1000000 + clock[2]))
    redis.call('SET', 'relay:filled', room.filled)
    redis.call('HSET', ROOM, 'filled', room.filled)
    keep_until(NOW + ARGV[9])
    if ARGV[4] == 'sign' and (room.process or PROCESS) == PROCESS then state = claim(PROCESS) end
    local news = '{"room":"' .. UUID .. '","event":"full","filled":' .. room.filled .. ',"room_size":' .. room.size .. '}'
    for party, other in pairs(pairs_of(PARTIES)) do
      local waits = room['waits:' .. party] -- the process in which this party waits; this process wakes its own requests
      if party ~= ARGV[2] and waits ~= PROCESS then
        notify(other, news)
        if waits then wake({'join:' .. UUID}) end
      end
    end
  elseif not room.filled then
    local wait = NOW + math.min(tonumber(ARGV[5]), tonumber(ARGV[8]))
    if room.kind then wait = math.max(wait, tonumber(room.expires)) end
    keep_until(wait)
    if ARGV[12] == '1' then
      redis.call('HSET', ROOM, 'waits:' .. ARGV[2], PROCESS)
    elseif room['waits:' .. ARGV[2]] then
      redis.call('HDEL', ROOM, 'waits:' .. ARGV[2])
    end
  end
end
return {'', room.size, redis.call('HLEN', PARTIES), room.filled or '', refused or '', unpack(state)}
