-- This code precedes every script for letters. scripts.py sets LETTERBOX_LETTERS, LETTERBOX_BYTES and LETTER_LIFE.
-- Letters are not in the inbox's stream, so they push out no news.
--
-- relay:letterbox:ADDRESS          the inbox that has registered the letterbox
-- relay:letterbox:ADDRESS:letters  list of the entries of its letters, oldest first
-- relay:letter:ID                  a letter's body, which Redis deletes when the letter expires
-- relay:inbox:INBOX:turns          the inbox's letterboxes that may have letters, in the order in which they are served
-- relay:inbox:INBOX:sent           entries of the letters that were delivered but not acknowledged, with their numbers
--
-- An entry is 'size id expires address ledger'. `expires` is in Unix milliseconds.
local clock = redis.call('TIME')
local NOW = clock[1] * 1000 + math.floor(clock[2] / 1000)
local LETTER_OVERHEAD = 1024 -- bytes that a letter takes in Redis besides its body

local function whole(number) return string.format('%.0f', number) end
local function next_number() return whole(redis.call('INCR', 'relay:letters')) end
local function owner(address) return redis.call('GET', 'relay:letterbox:' .. address) end
local function queue(address) return 'relay:letterbox:' .. address .. ':letters' end

local function parse(entry)
  local size, id, expires, address, ledger = entry:match('(%d+) (%d+) (%d+) (%x+) (.+)')
  return {size = tonumber(size), body = 'relay:letter:' .. id, expired = tonumber(expires) <= NOW, address = address, ledger = ledger}
end

-- A ledger counts what one API key keeps. It is a sorted set of items by the time at which they expire, and their total.
local function charge(ledger, item, amount, expires, life)
  redis.call('ZADD', ledger, whole(expires), item)
  redis.call('INCRBY', ledger .. ':total', amount)
  for _, key in ipairs({ledger, ledger .. ':total'}) do redis.call('PEXPIREAT', key, whole(NOW + 1000 * life)) end
end

local function refund(ledger, item, amount)
  if redis.call('ZREM', ledger, item) == 1 then redis.call('DECRBY', ledger .. ':total', amount) end
end

-- Return whether the ledger has room for `amount`. First call `drop`, which must refund, for expired items.
-- It drops few more than it must, because Redis serves nobody else meanwhile.
local function affords(ledger, amount, limit, drop)
  while true do
    local expired = redis.call('ZRANGEBYSCORE', ledger, '-inf', whole(NOW), 'LIMIT', 0, 16)
    for _, item in ipairs(expired) do drop(item) end
    if (redis.call('GET', ledger .. ':total') or 0) + amount <= tonumber(limit) then return true end
    if #expired == 0 then return false end
  end
end

local function delete_letter(entry)
  local letter = parse(entry)
  local inbox = owner(letter.address)
  if inbox then redis.call('ZREM', 'relay:inbox:' .. inbox .. ':sent', entry) end
  redis.call('LREM', queue(letter.address), 1, entry)
  redis.call('UNLINK', letter.body)
  refund(letter.ledger, entry, letter.size + LETTER_OVERHEAD)
end

-- Let the inbox's next read look into this letterbox.
local function give_turn(inbox, address)
  local turns = 'relay:inbox:' .. inbox .. ':turns'
  redis.call('ZADD', turns, 'NX', next_number(), address)
  redis.call('EXPIRE', turns, LETTER_LIFE)
end
