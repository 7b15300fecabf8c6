-- Reads the values of keys, until they fill a number of bytes. Values are passed on untouched, because Lua hashes every string
-- that it makes.
--
-- ARGV: most bytes to return, bytes from which a key is large, key ...
-- Returns {values, expiries, forms, large keys}; the first three have one entry for each key that was read. A form is a letter: "s"
-- for a string, "d" for a DUMP, "-" for a key that is missing or large and has no value here. A large key is {key, type, expiry}.
-- Expiries are Unix times in ms, or -1. Arrays, vector sets and types of modules are never large: only DUMP has all that they hold.
local call, pcall, type = redis.call, redis.pcall, type
local allowed, limit = tonumber(ARGV[1]), tonumber(ARGV[2])
local END_OF_STRING = string.format('%.0f', limit - 1)
local IN_PARTS = {string = true, list = true, set = true, zset = true, hash = true, stream = true}
local has_expiries = call('INFO', 'keyspace'):find('expires=[1-9]')
local values, expiries, forms, large, bytes = {}, {}, {}, {}, 0

local function named(flat)
  local found = {}
  for i = 1, #flat, 2 do found[flat[i]] = flat[i + 1] end
  return found
end

-- No command reads the ids of idempotent producers (Redis 8.6), or the order of entries that XNACK has released (Redis 8.8).
local function needs_dump(key)
  local stream = named(call('XINFO', 'STREAM', key, 'FULL', 'COUNT', 1))
  for _, group in ipairs(stream['groups']) do
    if (named(group)['nacked-count'] or 0) > 0 then return true end
  end
  local default = 100
  return (stream['pids-tracked'] or 0) > 0 or (stream['idmp-duration'] or default) ~= default
    or (stream['idmp-maxsize'] or default) ~= default
end

-- A key is read as a string when the one before it was a string: a wrong guess costs no more than asking for the type.
local kind = 'string'

local function read(key, expiry)
  local text = kind == 'string' and pcall('GETRANGE', key, '0', END_OF_STRING)
  if type(text) ~= 'string' or text == '' then
    kind = call('TYPE', key)['ok']
    if kind == 'none' then return false, '-' end
    text = kind == 'string' and call('GETRANGE', key, '0', END_OF_STRING)
  end
  if text and #text < limit then return text, 's' end
  local is_large = text or (IN_PARTS[kind] and call('MEMORY', 'USAGE', key) > limit)
  if not is_large or (kind == 'stream' and needs_dump(key)) then return call('DUMP', key), 'd' end
  large[#large + 1] = {key, kind, expiry}
  return false, '-'
end

for i = 1, #ARGV - 2 do
  if bytes > allowed then break end
  local key = ARGV[i + 2]
  local expiry = has_expiries and call('PEXPIRETIME', key) or -1
  if expiry >= 2 ^ 53 then expiry = string.format('%.0f', expiry) end  -- as an integer it could overflow
  local value, form = read(key, expiry)
  values[i], expiries[i], forms[i] = value, expiry, form
  if value then bytes = bytes + #value end
end
return {values, expiries, table.concat(forms), large}
