-- Returns ordinary commands, ready for the wire, that write the given keys to a target that cannot read this server's DUMP, because
-- it is older or another engine. Reads only.
--
-- ARGV: most bytes to return, (unused), key ...
-- Returns {commands, their number, how many of the keys were packed}.
local call, pcall, format = redis.call, redis.pcall, string.format
local ELEMENTS = 1000
local allowed, out, count, bytes, last = tonumber(ARGV[1]), {}, 0, 0, #ARGV

local function put(words)
  local parts = {'*' .. #words .. '\r\n'}
  for i = 1, #words do parts[i + 1] = '$' .. #words[i] .. '\r\n' .. words[i] .. '\r\n' end
  count = count + 1
  out[count] = table.concat(parts)
  bytes = bytes + #out[count]
end

-- One command for every `ELEMENTS` elements, each of `width` words; `order` says in which order they are written.
local function put_all(head, found, width, order)
  for from = 1, #found, ELEMENTS * width do
    local words = {unpack(head)}
    for i = from, math.min(#found, from + ELEMENTS * width - 1), width do
      for _, place in ipairs(order) do words[#words + 1] = found[i + place] end
    end
    put(words)
  end
end

local function fields(flat)
  local found = {}
  for i = 1, #flat, 2 do found[flat[i]] = flat[i + 1] end
  return found
end

local function number(value) return format('%.0f', value) end

local function before(first, second)
  local ms, sequence = first:match('(%d+)-(%d+)')
  local other_ms, other = second:match('(%d+)-(%d+)')
  if ms == other_ms then return tonumber(sequence) < tonumber(other) end
  return tonumber(ms) < tonumber(other_ms)
end

local WRITE = {
  string = function(key) put({'SET', key, call('GET', key)}) end,
  list = function(key) put_all({'RPUSH', key}, call('LRANGE', key, 0, -1), 1, {0}) end,
  set = function(key) put_all({'SADD', key}, call('SMEMBERS', key), 1, {0}) end,
  zset = function(key) put_all({'ZADD', key}, call('ZRANGE', key, 0, -1, 'WITHSCORES'), 2, {1, 0}) end,
  hash = function(key)
    local found = call('HGETALL', key)
    put_all({'HSET', key}, found, 2, {0, 1})
    for i = 1, #found, 2 do
      local times = pcall('HPEXPIRETIME', key, 'FIELDS', 1, found[i])
      if times.err then break end
      if times[1] > 0 then put({'HPEXPIREAT', key, number(times[1]), 'FIELDS', '1', found[i]}) end
    end
  end,
  stream = function(key)
    local state = fields(call('XINFO', 'STREAM', key, 'FULL', 'COUNT', 0))  -- only this has the times of delivery
    local entries, present, added = state.entries, {}, {}
    local function add(id)  -- an entry that is removed again
      if present[id] then return end
      present[id] = true
      added[#added + 1] = id
      entries[#entries + 1] = {id, {'', ''}}
    end
    for _, entry in ipairs(entries) do present[entry[1]] = true end
    for i, flat in ipairs(state.groups) do
      state.groups[i] = fields(flat)
      for _, row in ipairs(state.groups[i].pending) do add(row[1]) end  -- XCLAIM wants the entry, which may have been deleted
    end
    if #entries == 0 then add('0-1') end
    table.sort(entries, function(a, b) return before(a[1], b[1]) end)
    for _, entry in ipairs(entries) do put({'XADD', key, entry[1], unpack(entry[2])}) end
    for _, group in ipairs(state.groups) do
      local read = group['entries-read']
      put({'XGROUP', 'CREATE', key, group.name, group['last-delivered-id'], 'ENTRIESREAD', read and number(read) or '-1'})
      for _, consumer in ipairs(group.consumers) do put({'XGROUP', 'CREATECONSUMER', key, group.name, fields(consumer).name}) end
      for _, row in ipairs(group.pending) do
        put({'XCLAIM', key, group.name, row[2], '0', row[1], 'TIME', number(row[3]), 'RETRYCOUNT', number(row[4]), 'FORCE', 'JUSTID'})
      end
    end
    if state['max-deleted-entry-id'] == '0-0' then  -- only trimmed: XDEL would leave a trace
      put({'XTRIM', key, 'MAXLEN', number(#entries - #added)})
    else
      for _, id in ipairs(added) do put({'XDEL', key, id}) end
    end
    put({'XSETID', key, state['last-generated-id'], 'ENTRIESADDED', number(state['entries-added']), 'MAXDELETEDID',
      state['max-deleted-entry-id']})
  end,
}

for i = 3, #ARGV do
  if bytes > allowed then
    last = i - 1
    break
  end
  local key = ARGV[i]
  local expiry, kind = call('PEXPIRETIME', key), call('TYPE', key)['ok']
  if expiry ~= -2 and kind ~= 'none' then
    if not WRITE[kind] then return redis.error_reply('keys of type ' .. kind .. ' (' .. key .. ') cannot be copied to this target') end
    if kind ~= 'string' then put({'DEL', key}) end
    WRITE[kind](key)
    if expiry >= 0 then put({'PEXPIREAT', key, number(expiry)}) end
  end
end
return {table.concat(out), count, last - 2}
