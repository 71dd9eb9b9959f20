-- Arguments: inbox, limit on the letterboxes of the API key, the inbox's letterboxes (sorted, separated by spaces)
-- The same set is written again only after RENEW seconds, so all keys live that much longer than an inbox.
local RENEW = 30
local INBOX, LEDGER, ADDRESSES, LIFE = ARGV[1], KEYS[1] .. ':letterboxes', ARGV[3], INBOX_LIFE + RENEW
local KEY = 'relay:inbox:' .. INBOX
local STORED, FRESH = KEY .. ':letterboxes', KEY .. ':fresh'
local stored_ledger, stored_item, stored = unpack(redis.call('HMGET', STORED, 'ledger', 'item', 'addresses'))
if stored == ADDRESSES and stored_ledger == LEDGER and redis.call('EXISTS', FRESH) == 1 then return {''} end

local wanted, count = {}, 0
for address in ADDRESSES:gmatch('%x+') do wanted[address], count = true, count + 1 end

-- An item of the ledger is 'count inbox'.
local function count_of(item) return tonumber(item:match('%d+')) end
local function drop(item) refund(LEDGER, item, count_of(item)) end
local more = count - (stored_ledger == LEDGER and count_of(stored_item) or 0)
if not affords(LEDGER, more, ARGV[2], drop) and more > 0 then return {'too_many_letterboxes'} end
if stored then refund(stored_ledger, stored_item, count_of(stored_item)) end

for address in (stored or ''):gmatch('%x+') do
  if not wanted[address] and owner(address) == INBOX then
    for _, entry in ipairs(redis.call('LRANGE', queue(address), 0, -1)) do delete_letter(entry) end
    redis.call('ZREM', KEY .. ':turns', address)
    redis.call('DEL', 'relay:letterbox:' .. address)
  end
end
if count == 0 then
  redis.call('DEL', STORED, FRESH)
  return {''}
end

local has_letters = false
for address in pairs(wanted) do
  local before = redis.call('SET', 'relay:letterbox:' .. address, INBOX, 'EX', LIFE, 'GET')
  if before ~= INBOX then -- the letterbox comes with its letters
    local entries = redis.call('LRANGE', queue(address), 0, -1)
    if before then
      local other = 'relay:inbox:' .. before
      redis.call('DEL', other .. ':fresh') -- so that its next registration is the latest again
      redis.call('ZREM', other .. ':turns', address)
      if #entries > 0 then redis.call('ZREM', other .. ':sent', unpack(entries)) end
    end
    if #entries > 0 then
      give_turn(INBOX, address)
      has_letters = true
    end
  end
end
local item = count .. ' ' .. INBOX
drop(item) -- an expired registration may have left the same item
charge(LEDGER, item, count, NOW + 1000 * LIFE, LIFE)
redis.call('HSET', STORED, 'ledger', LEDGER, 'item', item, 'addresses', ADDRESSES)
redis.call('PEXPIREAT', STORED, whole(NOW + 1000 * LIFE - 1)) -- before its item, which `affords` must not have dropped
redis.call('SET', FRESH, 1, 'EX', RENEW)
if has_letters then wake({'inbox:' .. INBOX}) end
return {''}
