-- Runs commands as they are on the wire, and notes in the same step how far the migration is. A transaction could not do that in a
-- cluster, because it takes the keys of one slot only.
--
-- The commands run later than at the source, so a key or field that they found there may have expired here. Guards say what the
-- next command depends on (router.py):
--   KEYS n key ...         the first n of its keys
--   FIELDS key field ...   these fields of a hash
-- When one is missing, or the command fails, its keys become stale: they are noted, to be copied again, and deleted, so that the
-- guards of later commands fail too. A key is therefore either right or absent.
--
-- ARGV: key of the checkpoint, checkpoint, key of the set of stale keys, commands.
-- Returns {stale keys as "database name", errors}.
local find, sub, call, pcall = string.find, string.sub, redis.call, redis.pcall
local checkpoint, stale_set, wire = ARGV[1], ARGV[3], ARGV[4]
local place, database, stale, errors = 1, '0', {}, {}

local function next_command()
  local stop = find(wire, '\r', place, true)
  local count = tonumber(sub(wire, place + 1, stop - 1))
  place = stop + 2
  local words = {}
  for i = 1, count do
    stop = find(wire, '\r', place, true)
    local length = tonumber(sub(wire, place + 1, stop - 1))
    words[i] = sub(wire, stop + 2, stop + 1 + length)
    place = stop + 4 + length
  end
  return words
end

local function add_stale(members)
  call('SELECT', 0)
  for _, member in ipairs(members) do
    call('SADD', stale_set, member)
    stale[#stale + 1] = member
  end
  call('SELECT', database)
end

local function make_stale(keys)
  local members = {}
  for i, key in ipairs(keys) do
    pcall('UNLINK', key)
    members[i] = database .. ' ' .. key
  end
  add_stale(members)
end

local function run(words)
  local reply = pcall(unpack(words))
  if type(reply) ~= 'table' or not reply.err then return true end
  errors[#errors + 1] = reply.err
  return false
end

-- The checkpoints must neither go with the keys of a database nor move with them.
local function run_on_databases(words)
  call('SELECT', 0)
  local members = call('SMEMBERS', stale_set)
  call('DEL', stale_set)
  call('DEL', checkpoint)
  call('SELECT', database)
  run(words)
  local swapped = words[1] == 'SWAPDB' and {[words[2]] = words[3], [words[3]] = words[2]} or {}
  for i = 1, #members do
    local number, name = members[i]:match('^(%d+) (.*)$')
    if swapped[number] then members[#members + 1] = swapped[number] .. ' ' .. name end
  end
  add_stale(members)
end

local function run_guarded(guard, words)
  local is_complete = true
  if guard[1] == 'KEYS' then
    for i = 3, 2 + tonumber(guard[2]) do is_complete = is_complete and pcall('EXISTS', guard[i]) == 1 end
  else
    for i = 3, #guard do is_complete = is_complete and pcall('HEXISTS', guard[2], guard[i]) == 1 end
  end
  if not (is_complete and run(words)) then make_stale(guard[1] == 'KEYS' and {unpack(guard, 3)} or {guard[2]}) end
end

call('SELECT', 0)
while place <= #wire do
  local words = next_command()
  local name = words[1]
  if name == 'KEYS' or name == 'FIELDS' then
    run_guarded(words, next_command())
  elseif name == 'SELECT' then
    database = words[2]
    call('SELECT', database)
  elseif name == 'FLUSHDB' or name == 'FLUSHALL' or name == 'SWAPDB' then
    run_on_databases(words)
  elseif words[2] == stale_set then
    call(unpack(words))
  elseif not run(words) then
    make_stale({words[2]})
  end
end
call('SELECT', 0)
call('SET', checkpoint, ARGV[2])
if #wire > 1048576 then collectgarbage() end  -- Redis 8 counts what scripts leave behind as memory
return {stale, errors}
