-- Arguments: uuid, party, err_type, group, size of the room to create if there is none or else 0, limit on rooms,
-- 1 if the other parties may learn the party or else 0.
-- Only the first refusal of a group is kept.
-- Before the first party has joined, anybody can refuse, but only parties of the same group learn it.
-- A refusal is unsigned. So when all parties have joined, it can only end a signing session, and no other kind.
if not room.size and ARGV[5] ~= '0' then
  local why = make(ARGV[5], ARGV[6])
  if why then return {why} end
end
if not room.size then return {'room_not_found'} end
local MAX_REFUSALS = 8 -- for each room, because strangers can refuse too and must not fill Redis
local refusals = 0
for name in pairs(room) do if name:sub(1, 8) == 'refused:' then refusals = refusals + 1 end end
local refused = 'refused:' .. ARGV[4]
if room.ended or room[refused] or (room.filled and room.kind ~= 'sign') then return {''} end
if (room.group or ARGV[4]) ~= ARGV[4] or refusals >= MAX_REFUSALS then return {''} end
refuse(ARGV[4], ARGV[3], ARGV[2], ARGV[7] == '1')
return {''}
