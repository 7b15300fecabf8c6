-- Decides where connections go. Pure: `proxy.lua` observes the servers and carries out the decision.
--
-- A view has `nodes`, by address, and the `votes` of the `sentinels` (a count): the addresses that they name as primary.
-- A node has
--   is_declared   the spec has it; temporary and leaving nodes are watched while somebody names them
--   info          its last answer to INFO, also when it has fallen silent since
--   is_known      that answer is recent enough to count as a vote
--   is_answering  it can take connections
--   asked         when the question for `info` was sent
--   changed       when its role last changed

local routing = {}

local NO_PRIMARY_YET = "127.0.0.1" -- what an empty node follows until it gets a role
local SAMPLE_SECONDS = 1

local function is_primary(node)
    return node ~= nil and node.info ~= nil and node.info.role == "master"
end

local function was_promoted_from(node, former)
    return is_primary(node) and is_primary(former) and node.info.master_replid2 == former.info.master_replid
end

-- In a switchover the former primary follows the new one up to a second before the sentinels know.
local function successor_or_self(view, address)
    local node = view.nodes[address]
    local followed = node and node.is_answering and view.nodes[node.info.master_host]
    return followed and followed.is_answering and is_primary(followed) and node.info.master_host or address
end

-- The addresses with the most votes, and how many that is.
local function leaders(view, votes)
    local counts, most, found = {}, 0, {}
    for _, vote in ipairs(votes) do
        local address = successor_or_self(view, vote)
        counts[address] = (counts[address] or 0) + 1
        most = math.max(most, counts[address])
    end
    for address, count in pairs(counts) do
        if count == most then found[#found + 1] = address end
    end
    return found, most
end

-- A primary votes for itself, a replica for its primary. The second result lists declared nodes without a vote.
local function votes_of_nodes(view)
    local votes, silent = {}, {}
    for address, node in pairs(view.nodes) do
        if not node.is_known then
            silent[#silent + 1] = node.is_declared and address or nil
        elseif node.info.master_host ~= NO_PRIMARY_YET then
            votes[#votes + 1] = node.info.master_host or address
        end
    end
    return votes, silent
end

local function elected_by_sentinels(view)
    local found, most = leaders(view, view.votes)
    if most * 2 > view.sentinels then return found[1] end
    -- Losing the sentinels need not stop applications: if all other nodes follow one, nobody was promoted.
    local votes, silent = votes_of_nodes(view)
    found, most = leaders(view, votes)
    local is_complete = #silent == 0 or (#silent == 1 and silent[1] == found[1])
    if is_complete and #found == 1 and most == #votes then return found[1] end
    return nil, "neither a majority of the sentinels nor all nodes name the same primary"
end

local function elected_by_nodes(view)
    local found = leaders(view, (votes_of_nodes(view)))
    if #found == 1 then return found[1] end
    if #found == 2 then
        local first, second = view.nodes[found[1]], view.nodes[found[2]]
        if was_promoted_from(first, second) then return found[1] end
        if was_promoted_from(second, first) then return found[2] end
    end
    return nil, #found == 0 and "no node names a primary" or "the nodes name different primaries"
end

-- A switchover pauses the primary, then promotes a replica that has all its writes. A replica that was promoted by mistake
-- falls behind with the next write, so the primary's offset must have been read after the promotion.
local function is_handing_over(view, primary)
    for _, node in pairs(view.nodes) do
        if node.is_known and was_promoted_from(node, primary) and primary.asked >= node.changed then
            if tonumber(node.info.second_repl_offset) > tonumber(primary.info.master_repl_offset) then return true end
        end
    end
    return false
end

-- Replicas that are not further behind than the limit. If the primary has fallen silent, those that were not until then.
local function replicas_in_sync(view, address, max_lag)
    local primary, found = view.nodes[address], {}
    for replica, lag in pairs(primary.info.lags) do
        local node = view.nodes[replica]
        if node and node.info and node.info.master_host == address and lag <= max_lag then
            found[#found + 1] = replica
        end
    end
    table.sort(found)
    return found
end

-- A standby has no primary. It serves reads from the nodes that have been in sync with the other site (node/standby.sh).
local function standby_nodes(view)
    local found = {}
    for address, node in pairs(view.nodes) do
        if is_primary(node) then return {} end
        if node.is_known and node.info.replica_announced == "0" and node.info.slave_priority ~= "0" then found[#found + 1] = address end
    end
    table.sort(found)
    return found
end

-- Returns the address of the `primary`, or the `reason` why there is none, and the addresses of the `replicas` to read from.
-- A silent primary stays until it is voted out, and a silent replica until it lags: one slow command must not disconnect every client.
function routing.decide(view, max_lag)
    local standby = standby_nodes(view)
    if #standby > 0 then return { reason = "this stack is a standby", replicas = standby } end
    local address, reason = (view.sentinels > 0 and elected_by_sentinels or elected_by_nodes)(view)
    if not address then return { reason = reason, replicas = {} } end
    local node = view.nodes[address]
    if not is_primary(node) then return { reason = address .. " is named as primary, but has not confirmed it", replicas = {} } end
    local replicas = replicas_in_sync(view, address, max_lag)
    if is_handing_over(view, node) then return { reason = address .. " is handing over", replicas = replicas } end
    return { primary = address, replicas = replicas }
end

-- Whether a primary has the replicas without which it refuses writes. The field is missing when it needs none.
function routing.accepts_writes(info, min_replicas)
    local connected = tonumber(info.min_slaves_good_slaves)
    return connected == nil or connected >= min_replicas
end

-- The fields of a reply to INFO. By the address of each online replica, `offsets` has what it acknowledged, and `lags` the seconds
-- since then. `has_copying_replica`: another one is in a full sync.
function routing.parse_info(text)
    local info = { lags = {}, offsets = {} }
    for name, value in text:gmatch("([%w_]+):([^\r\n]*)") do
        local address, state, offset, lag = value:match("^ip=([^,]+),.*state=([%w_]+),offset=(%d+),lag=(%d+)")
        if not address then
            info[name] = value
        elseif state == "online" then
            info.lags[address], info.offsets[address] = tonumber(lag), tonumber(offset)
        else
            info.has_copying_replica = true
        end
    end
    return info
end

-- A replica acknowledges every second, however far behind it is. So this raises `info.lags` to the time for which the primary has
-- been beyond each replica's offset, as servers/offset_history.py does. `history` is what the last call for this server returned.
function routing.measure_lags(history, info, now, max_lag)
    if info.role ~= "master" then return nil end
    local offset = tonumber(info.master_repl_offset)
    if not history or offset < history[#history].offset then history = { { offset = offset, at = now } } end
    local last = history[#history]
    if offset > last.offset and now - last.at >= SAMPLE_SECONDS then history[#history + 1] = { offset = offset, at = now } end
    -- One sample beyond the limit is enough.
    while history[2] and now - history[2].at >= max_lag + 1 do table.remove(history, 1) end
    for address, acknowledged in pairs(info.offsets) do
        for _, sample in ipairs(history) do
            if sample.offset > acknowledged then
                info.lags[address] = math.max(info.lags[address], math.floor(now - sample.at))
                break
            end
        end
    end
    return history
end

return routing
