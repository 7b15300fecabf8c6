"""What applications must change when they move from a source to a stack. An empty list needs evidence that nothing differs."""

import json
from collections.abc import Iterator, Mapping

from topologies.migration.same_password import accepts_login_of, user_in_stack
from topologies.migration.served import denied_commands, lacking_parameters, missing_commands
from topologies.migration.source import Source
from topologies.migration.source_facts import HIDDEN_CALLS, HIDDEN_PARAMETERS, SourceFacts, read_facts
from topologies.remedies import Message, Remedy, advised
from topologies.spec.app_commands import EXPOSES, exposure_notes
from topologies.spec.fields.stack import Spec
from topologies.spec.user_names import DEFAULT_USER, SERVICE_USERS
from topologies.stack.inventory import Access


def application_changes(source: Source, access: Access) -> Iterator[str | Message]:
    """What applications must change at the cut-over, if they log in to the source as the migration does. Raises Unreachable."""
    inventory = access.inventory
    facts = read_facts(source)
    yield from _connection_changes(source, facts, access)
    yield from usage_changes(facts, inventory.declared, inventory.stack)
    for what in (HIDDEN_CALLS, HIDDEN_PARAMETERS):
        if what in facts.hidden:
            yield f"whatever differs unseen, because this login may not read {what} at the source"


def _connection_changes(source: Source, facts: SourceFacts, access: Access) -> Iterator[str | Message]:
    inventory = access.inventory
    login = source.login
    if inventory.topology == "cluster" and source.topology != "cluster":
        yield "the client, to one for clusters"
    elif inventory.topology == "sentinel" and source.topology != "sentinel" and not inventory.endpoints:
        yield advised("the client, to one for Sentinel", Remedy.UP(inventory.stack, "--set", "endpoint={}", when="to keep it"))
    if not login.ca and not inventory.declared.tls.accepts_plaintext:
        yield "the connection, to TLS"
    if not accepts_login_of(access, login):
        yield "the user name and password"
    kept = {DEFAULT_USER, *SERVICE_USERS, *inventory.declared.passwords, user_in_stack(login, inventory.spec)}
    if others := sorted(facts.users.keys() - kept):
        yield f"the logins of {', '.join(others)}, unless the spec names them in `users` and `passwords`"
    if not source.primaries[0].is_container:
        yield advised("the address", Remedy.CONNECTION(inventory.stack, when="to see it"))
    elif socket := facts.config.get("unixsocket"):
        yield f"the address, if they use the unix socket {socket}"


def usage_changes(facts: SourceFacts, spec: Spec, stack: str | None) -> Iterator[str | Message]:
    """The commands and parameters of the source that a stack with this spec lacks, with the `up` that adds them. Pure."""
    denied = denied_commands(facts, spec)
    if addable := {command: calls for command, calls in denied.items() if command in EXPOSES}:
        setting = f"app_commands=[{', '.join(sorted({*spec.app_commands, *addable}))}]"
        risks = "; ".join(exposure_notes(addable))
        allow = Remedy.UP(stack, "--set", setting, when="to allow it")
        is_doubtful = facts.has_calls_of_modules and "CONFIG GET" in addable
        doubt = "; the source's modules can send CONFIG GET too" if is_doubtful else ""
        yield advised(f"their use of {_counted(addable)}, which the stack denies ({risks}{doubt})", allow)
    if others := {command: calls for command, calls in denied.items() if command not in EXPOSES}:
        yield f"their use of {_counted(others)}, which only the stack's user admin may run"
    if "config" in facts.calls and "CONFIG SET" not in spec.app_commands:
        yield f"any use of CONFIG SET, which Redis {facts.major_minor} does not count apart from CONFIG GET"
    if missing := missing_commands(facts, spec):
        yield f"their use of {_counted(missing)}, which {spec.engine.title} does not have"
    fields = {f"parameters.{name}": value for name, value in lacking_parameters(facts, spec).items()}
    if (eviction := facts.config.get("maxmemory-policy")) and eviction != spec.memory.eviction:
        fields["memory.eviction"] = eviction
    if fields:
        settings = [f"{path}={value if value.isalnum() else json.dumps(value)}" for path, value in fields.items()]
        keep = Remedy.UP(stack, *(word for setting in settings for word in ("--set", setting)), when="to keep the values")
        yield advised(f"what relies on the source's values of {', '.join(fields)}", keep)


def _counted(calls: Mapping[str, int]) -> str:
    return ", ".join(f"{command} ({count:,} {'call' if count == 1 else 'calls'})" for command, count in calls.items())
