-- This code precedes every script. Scripts compute the names of their keys, so a Redis Cluster is not supported.
-- INBOX_LIFE, UNJOINED_LIFE (seconds), INBOX_NEWS, ROOM_FORMAT and RELEASES_DIFFER are set by scripts.py.
-- A script returns {'', ...} if it succeeds, and {err_type} if it refuses. A script that refuses has changed no room, but for `messages_lost`.

-- The epoch changes when Redis loses its data. Cursors contain it, so that a cursor from an earlier epoch reads from the start.
local function epoch(candidate)
  redis.call('SET', 'relay:epoch', candidate, 'NX')
  return redis.call('GET', 'relay:epoch')
end

-- Wake the requests with these names in all processes of the relay.
local function wake(names) redis.call('PUBLISH', 'relay:wake', table.concat(names, ' ')) end

-- Add an event to an inbox, unless the inbox's last event is the same and has not been read yet.
local function notify(inbox, news)
  local key = 'relay:inbox:' .. inbox
  local last = redis.call('XREVRANGE', key, '+', '-', 'COUNT', 1)[1]
  if last and last[2][2] == news and last[1] ~= redis.call('GET', key .. ':read') then return end
  redis.call('XADD', key, 'MAXLEN', '~', INBOX_NEWS, '*', 'news', news)
  if not last then redis.call('EXPIRE', key, INBOX_LIFE) end
  wake({'inbox:' .. inbox})
end
