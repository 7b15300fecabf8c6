-- Encrypts and verifies the connections of the watches, with certificates that change while HAProxy runs.
--
-- Sockets in Lua cannot verify, so a watch connects to its own listener, `watch-NAME`. HAProxy does not apply a changed CA file
-- to a server without a client certificate. So each change adds servers, and disables the former ones; their connections stay.

local trust = {}

local generation, trusted = 0, nil

local function run(settings, command)
    local socket = core.tcp()
    local reply = socket:connect(settings.runtime_api) and socket:send(command .. "\n") and socket:receive("*a")
    socket:close()
    return reply or ""
end

-- `certificates` are in PEM form. A file that is being written is left for the next call.
function trust.update(settings, certificates)
    if certificates == trusted or not certificates:find("END CERTIFICATE%-+%s*$") then return end
    local former, name = "trust-" .. generation, "trust-" .. generation + 1
    generation, trusted = generation + 1, certificates
    run(settings, "new ssl ca-file " .. name)
    run(settings, "set ssl ca-file " .. name .. " <<\n" .. (certificates .. "\n"):gsub("%s*\n%s*", "\n"))
    local reply = run(settings, "commit ssl ca-file " .. name)
    if not reply:find("Success") then return core.Warning("the trusted certificates cannot be loaded: " .. reply) end
    for _, server in pairs(settings.servers) do
        local backend = "watch-" .. server.name .. "/"
        -- Without `verifyhost`: it compares only DNS names, which certificates that users issue need not have.
        run(settings, "add server " .. backend .. name .. " " .. server.tls_address .. " ssl verify required ca-file " .. name)
        run(settings, "enable server " .. backend .. name .. "; disable server " .. backend .. former)
    end
end

return trust
