"""The agent that hands the primaries of a cluster back to a Docker host that has restarted."""
