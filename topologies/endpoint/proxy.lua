-- Runs in HAProxy: watches nodes and sentinels, routes each new connection, and closes those to a deposed primary.
--
-- HAProxy never reloads. Its configuration has a server for every address that a node can have, and `settings.lua`, the
-- password and the trusted certificates are read again every second.

local folder = ...
local routing = dofile(folder .. "/routing.lua")
local Startup = dofile(folder .. "/startup.lua")
local trust = dofile(folder .. "/trust.lua")
local Watch = dofile(folder .. "/watch.lua")

local TICK_MS = 20
local POLL_SECONDS = 0.25 -- while there is a primary; else every tick
local STARTUP_POLL_MS = 50
local RELOAD_SECONDS = 1
local ATTACH_SECONDS = 3 -- a promoted primary gets connections when it accepts writes, or after this time
local READER_GRACE_SECONDS = 1 -- a replica that only changes its primary keeps its connections
local CONNECT_SECONDS = 1.6 -- `timeout connect`, and a margin
local RESERVED_CLIENTS = 32 -- of each node, for operators, replicas and sentinels; and of HAProxy, to answer that it is full
local INFO = { "INFO", "server", "clients", "replication", "persistence" }

local settings, settings_text, password
local nodes, sentinels = {}, {} -- watches by address
local route = { readers = {} } -- also the `primary`, which keeps its connections; the `writer`, which gets new ones; `leaving`
local waiting, turn, last_change, routed = 0, 0, 0, 0
local connecting = {} -- connections that were routed and have not reached their node yet, by number

local function read_file(path)
    local file = io.open(path)
    if not file then return nil end
    local text = file:read("a")
    file:close()
    return text ~= "" and text or nil
end

-- An update replaces the files one by one. What is missing or incomplete at that moment stays as it was.
local function reload_settings()
    local text = read_file(folder .. "/settings.lua")
    local chunk = text and text ~= settings_text and load(text, "settings.lua", "t", {})
    if chunk then settings, settings_text = chunk() or settings, text end
    password = read_file(settings.password_file) or password
end

local function is_declared(watch)
    return settings.servers[watch.address].is_declared
end

local function observe(now)
    local view = { nodes = nodes, votes = {}, sentinels = 0 }
    for _, node in pairs(nodes) do
        node.is_declared = is_declared(node)
        node.is_known = node.info ~= nil and node:silent_seconds(now) < settings.silence_seconds
        node.is_answering = node.socket ~= nil and node.socket == node.answered_on and node.info.loading == "0"
    end
    for _, sentinel in pairs(sentinels) do
        sentinel.is_voter = sentinel.is_voter and is_declared(sentinel)
        if sentinel.is_voter then
            view.sentinels = view.sentinels + 1
            if sentinel:silent_seconds(now) < settings.silence_seconds then view.votes[#view.votes + 1] = sentinel.vote end
        end
    end
    return view
end

local function is_named(address)
    for _, sentinel in pairs(sentinels) do
        if sentinel.is_voter and sentinel.vote == address then return true end
    end
    for _, node in pairs(nodes) do
        if is_declared(node) and node.info and node.info.master_host == address then return true end
    end
    return false
end

local function choose_writer(primary, now)
    if not (primary and primary.is_answering) then
        route.candidate = nil
        return nil
    end
    if route.candidate ~= primary then route.candidate, route.candidate_since = primary, now end
    if route.writer == primary then return primary end
    if primary.startup:keeps_clients_out(now) then return nil end
    if routing.accepts_writes(primary.info, settings.min_replicas) then return primary end
    local expects_replicas = primary.startup:is_under_way(now) or now - route.candidate_since < ATTACH_SECONDS
    if expects_replicas then return nil end
    return primary -- it still serves reads
end

-- Returns whether the node has no connections left. HAProxy 3.0 never closes the client's side of a session that is shut down
-- while it connects to its server, so this has to wait for those.
local function disconnect(node, purpose)
    for _, attempt in pairs(connecting) do
        if attempt.node == node and attempt.purpose == purpose then return false end
    end
    for _, server in ipairs(node.servers[purpose]) do
        if server:get_cur_sess() > 0 then server:shut_sess() end
    end
    return true
end

local function close_connections(now)
    for number, attempt in pairs(connecting) do
        if now - attempt.since > CONNECT_SECONDS then connecting[number] = nil end -- it has failed
    end
    route.leaving = nil
    for _, node in pairs(nodes) do
        if node ~= route.primary and not disconnect(node, "write") then route.leaving = node end
        if now - node.last_readable > READER_GRACE_SECONDS then disconnect(node, "read") end
    end
end

local function update()
    local now = Watch.now()
    local decision = routing.decide(observe(now), settings.max_lag_seconds)
    local primary, readers = nodes[decision.primary], {}
    for _, address in ipairs(decision.replicas) do
        local replica = nodes[address]
        replica.last_readable = now
        if replica.is_answering and not replica.startup:keeps_clients_out(now) then readers[#readers + 1] = replica end
    end
    if primary then primary.last_readable = now end
    route.primary, route.writer, route.readers = primary, choose_writer(primary, now), readers
    close_connections(now)
    local state = route.writer and "writes go to " .. primary.name or "writes wait: " .. (decision.reason or primary.name .. " is not ready")
    if state ~= route.state then core.Info(state) end
    route.state = state
end

-- A switchover demotes the former primary only when no endpoint names it any more (handover.py).
local function announce_route()
    local connected = route.leaving or route.primary
    for _, node in pairs(nodes) do node:tell("endpoint:" .. (connected and connected.name or "-")) end
end

local function poll()
    announce_route()
    for _, node in pairs(nodes) do node:ask(INFO) end
    for _, sentinel in pairs(sentinels) do sentinel:ask({ "SENTINEL", "get-master-addr-by-name", settings.service }) end
end

local function sessions_of(node)
    local count = 0
    for _, servers in pairs(node.servers) do
        for _, server in ipairs(servers) do count = count + server:get_cur_sess() end
    end
    return count
end

local own_limit
local function is_full(txn, node)
    own_limit = own_limit or core.get_info().Maxconn
    local free_here = own_limit - txn.f:act_conn()
    local free_there = tonumber(node.info.maxclients) - node.other_clients - sessions_of(node)
    return math.min(free_here, free_there) <= RESERVED_CLIENTS
end

local function on_info(node, text)
    local before, info = node.info, routing.parse_info(text)
    node.history = routing.measure_lags(node.history, info, Watch.now(), settings.max_lag_seconds)
    node.info, node.asked, node.answered_on = info, node.sent, node.socket
    node.startup = Startup.follow(node.startup, info, Watch.now())
    node.other_clients = math.max(0, tonumber(info.connected_clients) + tonumber(info.connected_slaves) - sessions_of(node))
    if not before or before.role ~= info.role or before.master_host ~= info.master_host then
        node.changed, last_change = Watch.now(), Watch.now()
    end
    update()
    if node.asked < last_change then poll() else announce_route() end -- answers from before a change may mislead
end

local function on_vote(sentinel, text)
    local vote = text:match("^%S+") -- the address, without the port
    local is_news = vote ~= sentinel.vote
    -- A sentinel that is added counts from its first vote, or the majority would be lost until then.
    sentinel.vote, sentinel.is_voter = vote, sentinel.is_voter or vote ~= nil
    if not is_news then return end
    update()
    poll()
end

local function ask_for_guards(node)
    local startup, admin_password = node.startup, read_file(settings.admin_password_file)
    local answers = admin_password and node:ask_as("admin", admin_password, Startup.QUESTIONS)
    if answers then startup:note_guards(answers[1], answers[2], settings.has_password_login, Watch.now()) end
end

local function start_watch(address, server)
    local function login()
        local current = settings.servers[address]
        if current.is_declared or is_named(address) then return current.watched_at, password end
    end
    local watch = Watch.start(server.name, login, server.is_sentinel and on_vote or on_info, update)
    watch.address, watch.is_voter, watch.last_readable = address, server.is_declared, 0
    if server.is_sentinel then
        sentinels[address] = watch
        return
    end
    nodes[address], watch.servers = watch, { write = {}, read = {} }
    for name, backend in pairs(core.backends) do
        table.insert(watch.servers[name:match("^%a+")] or {}, backend.servers[server.name])
    end
end

local function next_reader()
    turn = turn + 1
    return #route.readers > 0 and route.readers[turn % #route.readers + 1] or route.writer
end

-- Returns the node for a connection that has to wait, or nil. A client that has closed may have repeated its request elsewhere, so
-- that request must never run. HAProxy stops reading when its buffer is full, and then cannot see a close: such a client waits
-- too, and is disconnected when its next attempt can succeed.
local function wait_for_node(request, choose)
    local deadline = Watch.now() + settings.wait_seconds
    while Watch.now() < deadline do
        waiting = waiting + 1
        core.msleep(5 + waiting // 20) -- thousands of waiting connections must leave time to find the primary
        local is_open, node = request:may_recv(), choose()
        if node then return is_open and node or nil end
        if not (is_open or request:is_full()) then return nil end
    end
end

-- Without `txn.node` the connection is closed.
local function register_route(name, choose)
    core.register_action(name, { "tcp-req" }, function(txn)
        local node = choose() or wait_for_node(txn.req, choose)
        if not node then return end
        if is_full(txn, node) then
            txn:set_var("txn.is_full", true)
            return
        end
        routed = routed + 1
        connecting[routed] = { node = node, purpose = name, since = Watch.now() }
        txn:set_var("txn.number", routed)
        txn:set_var("txn.node", node.name)
    end)
end

core.register_service("full", "tcp", function(client) client:send("-ERR max number of clients reached\r\n") end)
register_route("write", function() return route.writer end)
register_route("read", next_reader)
core.register_action("connected", { "tcp-res" }, function(txn)
    local number = txn:get_var("txn.number")
    if number then connecting[number] = nil end -- a client that was refused has none
end)

core.register_init(function()
    reload_settings()
    for address, server in pairs(settings.servers) do start_watch(address, server) end
end)

local next_poll = 0
Watch.forever(function()
    if route.leaving or not route.writer or Watch.now() >= next_poll then
        next_poll, waiting = Watch.now() + POLL_SECONDS, 0
        update()
        poll()
    end
    core.msleep(TICK_MS)
end)

Watch.forever(function()
    for _, node in pairs(nodes) do
        if node.is_answering and node.startup:keeps_clients_out(Watch.now()) then ask_for_guards(node) end
    end
    core.msleep(STARTUP_POLL_MS)
end)

Watch.forever(function()
    if settings.ca_file then trust.update(settings, read_file(settings.ca_file) or "") end
    core.sleep(RELOAD_SECONDS)
    reload_settings()
end)
