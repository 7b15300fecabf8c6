"""Kernel settings of the Docker host that harm the servers, with the command that changes each. Containers cannot change them."""

import subprocess
from collections.abc import Mapping

from topologies.docker.engine.docker_cli import exec_command
from topologies.docker.engine.virtual_machine import is_surely_in_vm
from topologies.spec.host_names import LOCAL_HOST
from topologies.stack.inventory import Inventory

OVERCOMMIT = "/proc/sys/vm/overcommit_memory"
HUGE_PAGES = "/sys/kernel/mm/transparent_hugepage/enabled"
BACKLOG = "/proc/sys/net/core/somaxconn"
SERVER_HUGE_PAGES = "THP_enabled"
"""Line of /proc/<pid>/status: 0 when the server has disabled huge pages for itself (`disable-thp yes`)."""

WANTED_BACKLOG = 511
"""The servers' default for tcp-backlog."""

READ_SECONDS = 5.0

READ_KERNEL = f"""
for file in {OVERCOMMIT} {HUGE_PAGES} {BACKLOG}; do echo "$file=$(cat $file 2>/dev/null)"; done
for process in /proc/[0-9]*; do
  case "$(cat $process/comm 2>/dev/null)" in
    redis-server|valkey-server) echo "{SERVER_HUGE_PAGES}=$(sed -n 's/^{SERVER_HUGE_PAGES}:[^0-9]*//p' $process/status)";;
  esac
done
"""
"""A script for a shell in a container."""


def kernel_hints(settings: Mapping[str, str], docker_host: str, is_vm: bool = False) -> tuple[str, ...]:
    """Recommended changes for a Docker host, from the output of `read_kernel`. Pure. Unknown settings give no hint."""
    hints = []
    where = "in Docker's virtual machine" if is_vm else f"on Docker host {docker_host}"
    more_memory = "for development, it is enough to give that machine more memory in Docker's settings"
    overcommit = settings.get(OVERCOMMIT, "")
    if overcommit and overcommit != "1":
        hints.append(
            f"vm.overcommit_memory is {overcommit} {where}: snapshots and rewrites fail when memory is short; "
            + (more_memory if is_vm else "run `sysctl -w vm.overcommit_memory=1` there")
        )
    if "[always]" in settings.get(HUGE_PAGES, "") and settings.get(SERVER_HUGE_PAGES) != "0":
        hints.append(
            f"transparent huge pages are always on {where}: snapshots cost more memory and time; "
            + (more_memory if is_vm else f"run `echo madvise > {HUGE_PAGES}` there")
        )
    backlog = settings.get(BACKLOG, "")
    if backlog.isdigit() and int(backlog) < WANTED_BACKLOG:
        hints.append(
            f"net.core.somaxconn is {backlog} in the nodes {where}: bursts of new connections are refused; "
            f"set it to {WANTED_BACKLOG} or more"
        )
    return tuple(hints)


def read_kernel(container: str, engine: str = LOCAL_HOST) -> dict[str, str]:
    """The settings by file, read in a container of an engine; empty when that fails."""
    try:
        answer = subprocess.run(
            [*exec_command(container, engine), "sh", "-c", READ_KERNEL],
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=READ_SECONDS,
            check=False,
        )
    except OSError, subprocess.TimeoutExpired:
        return {}
    return parse_kernel(answer.stdout)


def parse_kernel(printed: str) -> dict[str, str]:
    """The settings by file, from what READ_KERNEL prints. Pure."""
    lines = (line.partition("=") for line in printed.splitlines())
    return {name: value.strip() for name, _, value in lines if value.strip()}


def host_hints(inventory: Inventory, running: list[str]) -> tuple[str, ...]:
    """Recommended changes for every Docker host of a stack, read in one of its `running` data nodes.

    Hosts with the same settings share their hints.
    """
    hosts: dict[tuple[tuple[str, str], ...], list[str]] = {}
    for host in inventory.docker_hosts:
        node = next((n for n in inventory.data_nodes if n.docker_host == host and n.name in running), None)
        if node is not None:
            found = read_kernel(node.container, inventory.engine_address(host))
            hosts.setdefault(tuple(sorted(found.items())), []).append(host)
    is_vm = bool(hosts) and not inventory.is_on_hosts and is_surely_in_vm()
    return tuple(hint for found, names in hosts.items() for hint in kernel_hints(dict(found), ", ".join(sorted(names)), is_vm))
