-- Arguments: limit on the bytes of the API key, limit on the bytes of a letter, then letterbox, seconds, body of each letter
-- Returns: '' or an err_type for each letter
-- Letters count for the sender's API key, apart from its rooms. So a flood uses up no other allowance.
local LEDGER = KEYS[1] .. ':letters'
local answer, contents, woken, names = {''}, {}, {}, {}

-- Return the number and the bytes of a letterbox's letters. Delete those that have expired.
local function content(address)
  if not contents[address] then
    local found = {letters = 0, bytes = 0}
    for _, entry in ipairs(redis.call('LRANGE', queue(address), 0, -1)) do
      local letter = parse(entry)
      if letter.expired then
        delete_letter(entry)
      else
        found.letters, found.bytes = found.letters + 1, found.bytes + letter.size
      end
    end
    contents[address] = found
  end
  return contents[address]
end

local function post(address, seconds, body)
  if #body > tonumber(ARGV[2]) then return 'too_large' end
  local inbox = owner(address)
  if not inbox then return 'letterbox_not_found' end
  local kept = content(address)
  if kept.letters >= LETTERBOX_LETTERS or kept.bytes + #body > LETTERBOX_BYTES then return 'letterbox_full' end
  if not affords(LEDGER, #body + LETTER_OVERHEAD, ARGV[1], delete_letter) then return 'too_many_bytes' end
  local id, expires = next_number(), NOW + 1000 * seconds
  local entry = table.concat({#body, id, whole(expires), address, LEDGER}, ' ')
  redis.call('SET', 'relay:letter:' .. id, body, 'PXAT', whole(expires))
  redis.call('RPUSH', queue(address), entry)
  redis.call('EXPIRE', queue(address), LETTER_LIFE)
  charge(LEDGER, entry, #body + LETTER_OVERHEAD, expires, LETTER_LIFE)
  kept.letters, kept.bytes = kept.letters + 1, kept.bytes + #body
  give_turn(inbox, address)
  if not woken[inbox] then woken[inbox], names[#names + 1] = true, 'inbox:' .. inbox end
  return ''
end

for i = 3, #ARGV, 3 do answer[#answer + 1] = post(ARGV[i], ARGV[i + 1], ARGV[i + 2]) end
if #names > 0 then wake(names) end
return answer
