-- Keeps a connection to one server, and the server's last answer to a question.
--
-- A task of its own reads all the time, so a closed connection is noticed at once. A promotion closes it on purpose.

local Watch = {}
Watch.__index = Watch

local TIMEOUT_SECONDS = 1
local RETRY_MS, UNUSED_MS = 50, 500

local function encode(words)
    local parts = { "*" .. #words }
    for _, word in ipairs(words) do parts[#parts + 1] = "$" .. #word .. "\r\n" .. word end
    return table.concat(parts, "\r\n") .. "\r\n"
end

-- A reply as text, with spaces between the items of an array; "" for null. Returns nil and the reason for an error.
local function read_reply(socket)
    local line = socket:receive("*l")
    if not line then return nil, "no answer" end
    local kind, size = line:sub(1, 1), tonumber(line:sub(2))
    if kind == "+" then return line end
    if kind ~= "$" and kind ~= "*" then return nil, line end
    if size < 0 then return "" end
    if kind == "$" then
        local text = socket:receive(size + 2)
        return text and text:sub(1, size), "no answer"
    end
    local items = {}
    for position = 1, size do
        items[position] = read_reply(socket)
        if not items[position] then return nil, "no answer" end
    end
    return table.concat(items, " ")
end

function Watch.now()
    local time = core.now()
    return time.sec + time.usec / 1e6
end

-- Repeat `step` for ever. After an error HAProxy would go on with routes that nobody updates, so it exits and Docker restarts it.
function Watch.forever(step)
    core.register_task(function()
        local _, problem = xpcall(function() while true do step() end end, debug.traceback)
        io.stderr:write(problem, "\n")
        os.exit(1)
    end)
end

-- `login()` returns the addresses to try in turn and the password, or nothing while this server is of no interest.
-- `on_answer(watch, text)` is called for each answer, `on_loss()` when a connection has ended.
function Watch.start(name, login, on_answer, on_loss)
    local watch = setmetatable({ name = name, login = login, on_answer = on_answer, attempts = 0, sent = 0 }, Watch)
    Watch.forever(function()
        if watch:connect_and_read() then on_loss() else core.msleep(login() and RETRY_MS or UNUSED_MS) end
    end)
    return watch
end

-- Returns whether the server has answered a question on this connection.
function Watch:connect_and_read()
    local addresses, password = self.login()
    if not addresses then return false end
    self.silent_since = self.silent_since or Watch.now()
    local socket = core.tcp()
    socket:settimeout(TIMEOUT_SECONDS)
    local reply, problem, has_answered = nil, "no connection", false
    self.connected_to = addresses[self.attempts % #addresses + 1]
    if socket:connect(self.connected_to) and socket:send(encode({ "AUTH", "monitor", password })) then
        reply, problem = read_reply(socket)
    end
    if reply then self.socket, self.sent, self.pending, self.told = socket, 0, false, nil end
    if reply and self.question then self:ask(self.question) end
    while reply and self.login() do
        reply, problem = read_reply(socket)
        if reply and reply ~= "+OK" then
            has_answered, self.pending, self.silent_since, self.problem = true, false, nil, nil
            self.on_answer(self, reply)
        end
    end
    self.socket, self.silent_since = nil, self.silent_since or Watch.now()
    socket:close()
    if not has_answered then
        self.attempts = self.attempts + 1
        if problem ~= self.problem and self.attempts >= #addresses then core.Warning(self.name .. ": " .. problem) end
        self.problem = problem
    end
    return has_answered
end

-- Does nothing while an earlier question is unanswered.
function Watch:ask(question)
    self.question = question
    if not self.socket or self.pending then return end
    self.pending, self.sent = true, Watch.now()
    self.silent_since = self.silent_since or self.sent
    self.socket:send(encode(question))
end

-- Asks as another user, on a connection of its own. Returns the answers, or nil unless all were given.
function Watch:ask_as(user, password, questions)
    local socket, answers = core.tcp(), {}
    socket:settimeout(TIMEOUT_SECONDS)
    if socket:connect(self.connected_to) and socket:send(encode({ "AUTH", user, password })) and read_reply(socket) then
        for position, question in ipairs(questions) do
            answers[position] = socket:send(encode(question)) and read_reply(socket) or nil
            if not answers[position] then break end
        end
    end
    socket:close()
    return #answers == #questions and answers or nil
end

-- Name the connection, for CLIENT LIST.
function Watch:tell(name)
    if not self.socket or self.told == name then return end
    self.told = name
    self.socket:send(encode({ "CLIENT", "SETNAME", name }))
end

-- Counted from the first question without an answer, so a stall of this process does not count against the server.
function Watch:silent_seconds(now)
    return self.silent_since and now - self.silent_since or 0
end

return Watch
