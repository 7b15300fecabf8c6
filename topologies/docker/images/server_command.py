"""The shell command that starts a temporary server in any node image. Nodes start theirs in topologies/node/start.sh."""

import shlex
from collections.abc import Iterable

from topologies.spec.modules.known import load_arguments

FIND_SERVER = "command -v redis-server || command -v valkey-server"
FIND_CLIENT = "command -v redis-cli || command -v valkey-cli"
BUS_OPTION = "cluster-bus-port-protected-mode"
"""From Redis 8.12 on, a cluster node without TLS starts only with this option off. Older servers reject the option."""


def server_command(*arguments: str, modules: Iterable[str] = ()) -> str:
    """One simple command, so that `exec` may precede it and `&` may follow it. `modules` are entries of `engine.modules`.

    A server in cluster mode must get no network, because its bus is not protected.
    """
    server = f'"$({FIND_SERVER})"'
    words = shlex.join([*arguments, *load_arguments(modules)])
    bus_arguments = f"$(if grep -qF {BUS_OPTION} {server}; then echo --{BUS_OPTION} no; fi)"
    return f"{server} {words} {bus_arguments}"
