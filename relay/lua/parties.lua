-- Arguments: uuid, party
-- Returns: size, then for each party that has joined: its id, the time (ms) at which it did or 0, its round trip (ms) or ''
if not room.size then return {'room_not_found'} end
if room['by:' .. ARGV[2]] ~= USED then return {'not_joined'} end
local answer = {'', room.size}
for name in pairs(room) do
  if name:sub(1, 3) == 'by:' then
    answer[#answer + 1] = name:sub(4)
    answer[#answer + 1] = room['at:' .. name:sub(4)] or '0'
    answer[#answer + 1] = room['trip:' .. name:sub(4)] or ''
  end
end
return answer
