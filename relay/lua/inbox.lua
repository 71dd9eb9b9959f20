-- Arguments: inbox, epoch and position to read after, epoch for an empty Redis, limit on news and on letters,
-- number of the last letter that is acknowledged or '' if the client takes no letters, limit on the bytes of letters
-- Returns: epoch, position, number of the last letter or '', a list with letterbox, body of each letter, news ...
local KEY, age, position, start = 'relay:inbox:' .. ARGV[1], epoch(ARGV[4]), '0-0', '-'
if age == ARGV[2] then position, start = ARGV[3], '(' .. ARGV[3] end
local answer = {'', age, position, '', {}}
if ARGV[6] ~= '' then
  answer[4], answer[5] = deliver(ARGV[1], age == ARGV[2] and tonumber(ARGV[6]) or 0, tonumber(ARGV[5]), tonumber(ARGV[7]))
end
for _, entry in ipairs(redis.call('XRANGE', KEY, start, '+', 'COUNT', ARGV[5])) do
  answer[3] = entry[1]
  answer[#answer + 1] = entry[2][2]
end
if #answer > 5 then redis.call('SET', KEY .. ':read', answer[3], 'EX', INBOX_LIFE) end
redis.call('EXPIRE', KEY, INBOX_LIFE)
return answer
