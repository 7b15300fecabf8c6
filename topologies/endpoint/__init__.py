"""One address for the primary and one for replicas: HAProxy, steered by `routing.lua`."""
