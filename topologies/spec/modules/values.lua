-- Reads the keys whose DUMP cannot be compared (`read_types` in known.py), by their module's own answers. digest.lua follows.
--
-- A reader passes the elements of a key to `add`, as lists of words. It may stop early and return a position, from which another
-- call goes on; the first position is ''.
local function module_readers(call)
  local SAMPLES = 500

  local function word(reply)
    if type(reply) == 'table' then return reply['ok'] end
    return type(reply) == 'number' and string.format('%.0f', reply) or reply or ''
  end

  local function named(flat)
    local values = {}
    for i = 1, #flat, 2 do values[word(flat[i])] = flat[i + 1] end
    return values
  end

  local function add_named(add, values, ...)
    for _, name in ipairs({...}) do add({'o', name, word(values[name])}) end
  end

  return {
    -- Its DUMP has the compaction rules only on servers that were told so.
    ['TSDB-TYPE'] = function(key, position, add)
      if position == '' then
        local info = named(call('TS.INFO', key))
        add_named(add, info, 'retentionTime', 'chunkSize', 'chunkType', 'duplicatePolicy', 'sourceKey', 'ignoreMaxTimeDiff',
          'ignoreMaxValDiff')
        for _, label in ipairs(info['labels']) do add({'l', label[1], label[2]}) end
        for _, rule in ipairs(info['rules']) do add({'r', rule[1], word(rule[2]), word(rule[3]), word(rule[4])}) end
      end
      local samples = call('TS.RANGE', key, position == '' and '-' or position, '+', 'COUNT', SAMPLES)
      local words = {'s'}
      for i, sample in ipairs(samples) do words[2 * i], words[2 * i + 1] = word(sample[1]), word(sample[2]) end
      add(words)
      local last = #samples == SAMPLES and samples[SAMPLES][1]
      if not last then return '' end
      if last < 2 ^ 53 then return word(last + 1) end
      add({'d', word(named(call('TS.INFO', key))['totalSamples'])})  -- scripts cannot count beyond that time
      return ''
    end,

    -- Its DUMP holds memory addresses, and its sketch decays at random on each server.
    ['TopK-TYPE'] = function(key, _, add)
      add_named(add, named(call('TOPK.INFO', key)), 'k', 'width', 'depth', 'decay')
      local items = call('TOPK.LIST', key, 'WITHCOUNT')
      for i = 1, #items, 2 do add({'i', word(items[i]), word(items[i + 1])}) end
      return ''
    end,

    -- Every query and every DUMP merges its centroids, on that server alone.
    ['TDIS-TYPE'] = function(key, _, add)
      add_named(add, named(call('TDIGEST.INFO', key)), 'Compression', 'Observations')
      add({'e', word(call('TDIGEST.MIN', key)), word(call('TDIGEST.MAX', key))})
      return ''
    end,

    -- Suggestions. Their DUMP has a stray byte after each payload.
    ['trietype0'] = function(key, _, add)
      local count = call('FT.SUGLEN', key)
      local found = call('FT.SUGGET', key, '', 'MAX', math.max(1, count), 'WITHSCORES', 'WITHPAYLOADS') or {}
      add({'n', word(count)})
      for i = 1, #found, 3 do add({'w', found[i], word(found[i + 1]), word(found[i + 2])}) end
      return ''
    end,
  }
end

