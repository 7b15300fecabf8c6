
-- Answers the health check of a load balancer: whether a new connection to this endpoint would reach a node now.
-- `files.py` appends this to `proxy.lua` if the endpoint has a name of the user's.
core.register_service("check", "http", function(applet)
    local leads_to = { ["/write"] = route.writer ~= nil, ["/read"] = route.writer ~= nil or #route.readers > 0 }
    local is_ready = leads_to[applet.path]
    applet:set_status(is_ready == nil and 404 or is_ready and 200 or 503)
    applet:add_header("content-length", "0")
    applet:start_response()
end)
