-- This code precedes the script that reads an inbox.
local NEWS_OVERHEAD = 100 -- a letter's share of an answer besides its body, in bytes before base64

-- Delete the letters up to the number `acknowledged`. Return the number of the last letter to deliver, or '',
-- and a list with letterbox, body of each. `space` limits their bytes, but one letter always fits.
--
-- A letter gets its number when it is first delivered. Until it is acknowledged it leads each answer, so a number
-- never acknowledges a letter that was only in a lost answer. Then the letterboxes take turns, a letter at a time.
local function deliver(inbox, acknowledged, limit, space)
  local SENT, TURNS = 'relay:inbox:' .. inbox .. ':sent', 'relay:inbox:' .. inbox .. ':turns'
  local last, found, delivered = '', {}, {}

  -- Add a letter to the answer, or delete it if it has expired. Return false if the answer has no room for it.
  local function add(entry, number)
    local letter = parse(entry)
    local size = letter.size + NEWS_OVERHEAD
    if #found > 0 and (#found >= 2 * limit or size > space) then return false end
    local body = not letter.expired and redis.call('GET', letter.body)
    if not body then
      delete_letter(entry)
      return true
    end
    last, space, delivered[entry] = number or next_number(), space - size, true
    if not number then
      redis.call('ZADD', SENT, last, entry)
      redis.call('ZADD', TURNS, 'XX', last, letter.address)
    end
    found[#found + 1] = letter.address
    found[#found + 1] = body
    return true
  end

  local sent = redis.call('ZRANGE', SENT, 0, -1, 'WITHSCORES')
  for i = 1, #sent, 2 do
    local entry, number = sent[i], tonumber(sent[i + 1])
    if owner(parse(entry).address) ~= inbox then
      redis.call('ZREM', SENT, entry)
    elseif number <= acknowledged then
      delete_letter(entry)
    elseif not add(entry, whole(number)) then
      return last, found
    end
  end

  local waiting = {}
  for _, address in ipairs(redis.call('ZRANGE', TURNS, 0, -1)) do
    if owner(address) == inbox and redis.call('EXISTS', queue(address)) == 1 then
      waiting[#waiting + 1] = {address = address, at = 1}
    else
      redis.call('ZREM', TURNS, address)
    end
  end
  while #waiting > 0 do
    local again = {}
    for _, box in ipairs(waiting) do
      if #found >= 2 * limit then break end
      box.entries = box.entries or redis.call('LRANGE', queue(box.address), 0, -1)
      while delivered[box.entries[box.at]] do box.at = box.at + 1 end
      if box.entries[box.at] and add(box.entries[box.at]) then
        box.at = box.at + 1
        again[#again + 1] = box
      end
    end
    waiting = again
  end
  if #found > 0 then redis.call('EXPIRE', SENT, LETTER_LIFE) end
  return last, found
end
