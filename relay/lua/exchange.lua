-- Arguments: uuid, party, epoch and position to read after, least number of messages to return, epoch for an empty Redis,
-- limits on messages and bytes of the room, on bytes of the API key and on bytes of the answer, id of the relay's process,
-- seconds that the request waits if there are too few messages, protocol version of the party's hello or '',
-- then slot, receiver, body of each message
-- Returns: epoch, position, refused or '', then slot, body of each message
-- In the room of a signature, it stores no messages, and returns: '', then the result of `claim`
local ME, PROCESS, PROTOCOL, FIRST = ARGV[2], ARGV[11], ARGV[13], 14
if not room.size then return {'room_not_found'} end
if room.ended then return {'room_used'} end
if room['by:' .. ME] ~= USED then return {'not_joined'} end
local refused = refusal(room.group)

if room.kind == 'sign' then
  if (room.process or PROCESS) ~= PROCESS then
    -- Another process has the messages. The signature can only fail, so the other parties must not wait for this one.
    if redis.call('HSETNX', ROOM, 'refused:' .. room.group, 'messages_lost') == 1 then wake_parties() end
    return {'messages_lost'}
  end
  return {'', '', unpack(claim(PROCESS, refused))}
end

-- A slot is a list in msgpack, whose first item is the session.
local FAILURE = string.char(0x94, 0xa0 + #FAILURE_SLOT) .. FAILURE_SLOT
local function is_failure(slot) return slot:sub(1, #FAILURE) == FAILURE end

local fresh, seen, bytes, failed = {}, {}, 0, false
for i = FIRST, #ARGV, 3 do
  local slot, body = ARGV[i], ARGV[i + 2]
  local old = seen[slot] or redis.call('HGET', BODIES, slot)
  if not old then
    seen[slot] = body
    fresh[#fresh + 1] = i
    bytes = bytes + #slot + #body
    failed = failed or is_failure(slot)
  elseif old ~= body then
    return {'slot_taken'}
  end
end

if #fresh > 0 then
  if (room.messages or 0) + #fresh > tonumber(ARGV[7]) or (room.bytes or 0) + bytes > tonumber(ARGV[8]) then
    return {'room_limit'}
  end
  local _, kept = counted()
  if kept + bytes > tonumber(ARGV[9]) then return {'too_many_bytes'} end
  redis.call('HINCRBY', ROOM, 'messages', #fresh)
  redis.call('HINCRBY', ROOM, 'bytes', bytes)
  count(bytes)
  local addressed = {}
  for _, i in ipairs(fresh) do
    redis.call('HSET', BODIES, ARGV[i], ARGV[i + 2])
    redis.call('XADD', LOG, '*', 'slot', ARGV[i], 'sender', ME, 'receiver', ARGV[i + 1])
    addressed[ARGV[i + 1]] = (addressed[ARGV[i + 1]] or 0) + 1
  end
  redis.call('EXPIREAT', BODIES, room.expires)
  redis.call('EXPIREAT', LOG, room.expires)
  local names = {}
  for party, inbox in pairs(pairs_of(PARTIES)) do
    local new = (addressed[''] or 0) + (addressed[party] or 0)
    if party ~= ME and new > 0 then
      -- Wake the party's request only when it lacks no more messages, or when some of them may never come.
      if redis.call('HINCRBY', ROOM, 'lacks:' .. party, -new) <= 0 or failed then
        names[#names + 1] = 'room:' .. UUID .. ':' .. party
      end
      if tonumber(room['reads:' .. party] or 0) < NOW then notify(inbox, '{"room":"' .. UUID .. '","event":"message"}') end
    end
  end
  if #names > 0 then wake(names) end
end

-- Compare only the hellos, because parties with different protocol versions can still exchange receipts.
if PROTOCOL ~= '' and not room.protocol then
  redis.call('HSET', ROOM, 'protocol', PROTOCOL)
elseif PROTOCOL ~= '' and PROTOCOL ~= room.protocol and not refused then
  refused = RELEASES_DIFFER
  refuse(room.group, refused, ME)
end

local age, position, start = epoch(ARGV[6]), '0-0', '-'
if age == ARGV[3] then position, start = ARGV[4], '(' .. ARGV[4] end
local entries, mine, urgent = redis.call('XRANGE', LOG, start, '+'), {}, refused
for _, entry in ipairs(entries) do
  local sender, receiver = entry[2][4], entry[2][6]
  if sender ~= ME and (receiver == '' or receiver == ME) then
    mine[#mine + 1] = entry
    urgent = urgent or is_failure(entry[2][2])
  end
end
local answer = {'', age, position, refused or ''}
-- A party that waits for messages needs no news in its inbox. Nor does one that has just got all it wanted, because it
-- computes and then asks again. News are sent again when a wait has run out.
local lacks = ARGV[5] - #mine
redis.call('HSET', ROOM, 'lacks:' .. ME, lacks, 'reads:' .. ME, ARGV[5] == '0' and 0 or NOW + ARGV[12])
if lacks > 0 and not urgent then return answer end

local size = 0
for _, entry in ipairs(mine) do
  local body = redis.call('HGET', BODIES, entry[2][2])
  size = size + #body
  if size > tonumber(ARGV[10]) and #answer > 4 then return answer end -- the next exchange returns the rest
  answer[#answer + 1] = entry[2][2]
  answer[#answer + 1] = body
  answer[3] = entry[1]
end
if #entries > 0 then answer[3] = entries[#entries][1] end
return answer
