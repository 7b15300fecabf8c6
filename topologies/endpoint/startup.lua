-- Follows the start of a node, so that no client reaches it too early.
--
-- A server that has loaded its data still refuses the login with a password alone (node/password_login.sh). A primary also refuses
-- writes, until the others have confirmed it (node/confirm.sh) and its replicas have copied it. Clients exit on these errors, but
-- they retry a connection.

local Startup = {}
Startup.__index = Startup

local STALLED_SECONDS = 20 -- without progress. Less than the default of `endpoint.wait_seconds`, so waiting clients get their reads.
local LONGEST_SECONDS = 300 -- after the data was loaded: a full sync can fail and begin again forever
local HELD = "min-replicas-to-write 1000000"
local CLOSED = " closed-for-restore:"

-- INFO does not show these guards, and only `admin` may ask for them.
Startup.QUESTIONS = { { "CONFIG", "GET", "min-replicas-to-write", "proc-title-template" }, { "ACL", "GETUSER", "default" } }

-- Returns the startup of the server that has answered `info`. That is `known`, unless the server has restarted.
function Startup.follow(known, info, now)
    local startup = known
    if not startup or startup.run_id ~= info.run_id then
        local booted = now - tonumber(info.uptime_in_seconds)
        startup = setmetatable({ run_id = info.run_id, loaded = booted, advanced = now, has_guards = true }, Startup)
    end
    if info.loading == "1" and startup.has_guards then
        startup.loaded, startup.advanced = now, now
    elseif info.has_copying_replica and startup:is_under_way(now) then
        startup.advanced = now
    end
    return startup
end

-- Takes the answers to QUESTIONS. A node that is closed for a restore keeps its login off on purpose.
function Startup:note_guards(parameters, default_user, has_password_login, now)
    local is_held = parameters:find(HELD, 1, true)
    local lacks_login = has_password_login and default_user:find("^flags off") and not parameters:find(CLOSED, 1, true)
    if is_held or lacks_login then
        self.advanced = now
    else
        self.has_guards = false
    end
end

-- Whether a refusal of writes is likely to end soon.
function Startup:is_under_way(now)
    return now - self.advanced < STALLED_SECONDS and now - self.loaded < LONGEST_SECONDS
end

function Startup:keeps_clients_out(now)
    return self.has_guards and self:is_under_way(now)
end

return Startup
