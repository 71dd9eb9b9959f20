-- Returns: PONG
redis.call('SET', 'relay:nothing', 1, 'XX') -- stores nothing, but a replica and a full Redis refuse it
return redis.call('PING')
