-- Arguments: letterboxes
-- Returns: those that an inbox has registered
local answer = {''}
for _, address in ipairs(ARGV) do
  if owner(address) then answer[#answer + 1] = address end
end
return answer
