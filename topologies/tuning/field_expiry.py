"""A fault of Redis 7.4 to 8.8, and maybe later ones: hash fields get lost when append-only files are loaded.

HPERSIST, HGETEX PERSIST, HSETEX FXX and HINCRBY take a field for missing if its former expiry has passed by the time of loading.
A rewrite of the files removes the risk for all commands until then. Valkey is not affected.
"""

from collections.abc import Mapping

SET_EXPIRY = ("hexpire", "hpexpire", "hexpireat", "hpexpireat", "hsetex", "hgetex")
UNDONE = ("hpersist", "hgetex", "hsetex", "hincrby")
RESTART_REMEDY = (
    "Redis drops such a field when it loads its append-only file after the former expiry. Write the whole field again with HSET "
    "in place of these commands, or use Valkey 9. Failovers, backups and point-in-time recovery are not affected."
)


def commands_that_a_restart_undoes(info: Mapping[str, str]) -> list[str]:
    """The affected commands that a server has run, given its INFO with the sections server, persistence and commandstats."""
    if "valkey_version" in info or info.get("aof_enabled") != "1" or not any(f"cmdstat_{name}" in info for name in SET_EXPIRY):
        return []
    return [name.upper() for name in UNDONE if f"cmdstat_{name}" in info]
