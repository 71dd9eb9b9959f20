-- Returns: PONG
return redis.call('PING')
