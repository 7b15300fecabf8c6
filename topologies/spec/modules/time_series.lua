-- The compaction rules of time series; see time_series.py.
--
-- ARGV: families key ...                      the family of each of these keys that has one, each once, the source first
--       link key is_copy (rule) ...           creates the rules that are missing; answers the destinations that were refused
-- What is no series here counts as missing, also a key that a move of slots has taken away.
local call, pcall = redis.call, redis.pcall

local function text(reply)
  return type(reply) == 'table' and reply['ok'] or type(reply) == 'number' and string.format('%.0f', reply) or reply
end

local function series(key)
  if pcall('TYPE', key)['ok'] ~= 'TSDB-TYPE' then return nil end
  local flat, info = call('TS.INFO', key), {}
  for i = 1, #flat, 2 do info[text(flat[i])] = flat[i + 1] end
  return info
end

local function families()
  local found, seen = {}, {}
  for i = 2, #ARGV do
    local source = ARGV[i]
    local info = not seen[source] and series(source)
    if info and info['sourceKey'] then
      source = info['sourceKey']
      info = series(source)
    end
    if info and #info['rules'] > 0 then
      local family = {source}
      for _, rule in ipairs(info['rules']) do family[#family + 1] = rule[1] end
      for _, key in ipairs(family) do seen[key] = true end
      found[#found + 1] = family
    end
  end
  return found
end

-- A new rule starts its open bucket with the next sample. So the last sample is taken out and added again, and then repeated: that
-- makes the module compute the bucket from all samples in it.
local function link(key, is_copy)
  local info, linked, refused = series(key), {}, {}
  for _, rule in ipairs(info and info['rules'] or {}) do
    if is_copy then call('TS.DELETERULE', key, rule[1]) else linked[rule[1]] = true end
  end
  local last = info and is_copy and call('TS.GET', key) or {}
  local time = last[1] and last[1] < 2 ^ 53 and text(last[1])
  if time then call('TS.DEL', key, time, time) end
  for i = 4, #ARGV, 4 do
    if not linked[ARGV[i]] and pcall('TS.CREATERULE', key, ARGV[i], 'AGGREGATION', ARGV[i + 2], ARGV[i + 1], ARGV[i + 3])['err'] then
      refused[#refused + 1] = ARGV[i]
    end
  end
  for _ = 1, time and 2 or 0 do call('TS.ADD', key, time, text(last[2]), 'ON_DUPLICATE', 'FIRST') end
  return refused
end

if ARGV[1] == 'families' then return families() end
return link(ARGV[2], ARGV[3] == '1')
