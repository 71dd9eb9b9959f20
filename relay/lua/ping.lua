-- Returns: PONG
redis.call('DEL', 'relay:nothing') -- a replica refuses this
return redis.call('PING')
