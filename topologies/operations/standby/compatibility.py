"""Whether one stack can hold the data of another, and serve its applications. Pure."""

from collections.abc import Iterator
from pathlib import PurePosixPath

from topologies.errors import InvalidInput
from topologies.plan.memory import SERVER, container_limit
from topologies.remedies import Message, Remedy, advised
from topologies.servers.replies import ServerInfo
from topologies.spec.checks.standby import site_findings
from topologies.spec.engine_versions import Release, reads_data_of, release
from topologies.spec.fields.stack import Spec
from topologies.spec.server_bugs import REDIS_MISREADS_LONG_VALUES, VALKEY_MISREADS_LONG_VALUES
from topologies.stack.inventory import DEFAULT_DATABASES, Inventory
from topologies.util.byte_sizes import MIB, write_bytes


def require_compatible(stack: str, spec: Spec, source: Inventory) -> None:
    """Raises InvalidInput with every reason why `stack` cannot follow `source`."""
    reasons = (
        *(f"in {source.stack}, {found}" for found in site_findings(source.declared)),
        *_shortfalls(stack, spec, source.declared),
    )
    if reasons:
        raise InvalidInput(f"stack {stack} cannot be the standby of {source.stack}:", reasons)


def require_fits_server(stack: str, spec: Spec, source: str, primary: ServerInfo, addresses: int) -> None:
    """Like `require_compatible`, by the INFO of the source's primary, which shows no users."""
    writer = release(primary.engine, primary.version)
    reasons = list(_data_shortfalls(stack, spec, writer, primary.maxmemory_bytes, primary.highest_database + 1))
    if addresses < (nodes := len(primary.replication.replicas) + 1):
        reasons.append(f"the source has {nodes} data nodes, and any can become primary; list them all in standby_of.addresses")
    if reasons:
        raise InvalidInput(f"stack {stack} cannot be the standby of {source}:", tuple(reasons))


def require_same_encoding(stack: str, spec: Spec, writer: tuple[str, str]) -> None:
    """Raises InvalidInput if a bug lets the standby misread some values of this engine and exact version, at any full sync."""
    reader = spec.engine.name, spec.engine.exact_version
    for bug in (REDIS_MISREADS_LONG_VALUES, VALKEY_MISREADS_LONG_VALUES):
        if bug.affects(*reader) and not bug.affects(*writer):
            raise InvalidInput(
                f"stack {stack} cannot be a standby with {' '.join(reader)}, which misreads values of some lengths that "
                f"{' '.join(writer)} writes. Give it the source's version, or an engine.image with the fix "
                f"({bug.engine} {', '.join(bug.fixed_in)})"
            )


def _data_shortfalls(stack: str, spec: Spec, writer: Release, maxmemory: int, databases: int) -> Iterator[str | Message]:
    if not reads_data_of(reader := release(spec.engine.name, spec.engine.version), writer):
        yield f"its engine is {reader}, which cannot read the data of {writer}; use that engine"
    if spec.memory.maxmemory < maxmemory:
        size = write_bytes(maxmemory)
        larger = Remedy.UP(stack, "--set", f"memory.maxmemory={size}", when="to set it without an edit")
        yield advised(f"it has less memory; set memory.maxmemory to {size} in its spec", larger)
    if _databases(spec) < databases:
        yield f"it has fewer databases; set parameters.databases to {databases}"


def _shortfalls(stack: str, spec: Spec, source: Spec) -> Iterator[str | Message]:
    writer = release(source.engine.name, source.engine.version)
    yield from _data_shortfalls(stack, spec, writer, source.memory.maxmemory, _databases(source))
    if missing := _modules(source) - _modules(spec):
        yield f"it lacks the modules {', '.join(sorted(missing))}; use the same image and engine.modules"
    # Only the container of a node without replicas can lack this room.
    if source.replication.replica_buffer > (room := container_limit(source) - source.memory.maxmemory - SERVER):
        yield f"a slow link could exhaust the source's memory; there, set replication.replica_buffer to {room // MIB // 2}mb"
    if missing := source.users.keys() - spec.users.keys():
        yield f"it lacks the users {', '.join(sorted(missing))}; add them to `users`"
    if denied := sorted({*source.app_commands} - {*spec.app_commands}):
        yield f"its applications may not run {', '.join(denied)}; add that to `app_commands`"
    if source.passwordless_login:
        yield "the source has passwordless_login, so it talks to no other site; give its applications a password"
    if source.password_only_login and not spec.password_only_login:
        yield "it refuses logins without a user name; set password_only_login"


def _modules(spec: Spec) -> set[str]:
    return {PurePosixPath(module.split()[0]).name for module in spec.engine.modules or ()}


def _databases(spec: Spec) -> int:
    return int(spec.parameters.get("databases", DEFAULT_DATABASES))
