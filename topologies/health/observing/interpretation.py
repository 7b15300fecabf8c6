"""Asks a server that has just started from the planned files what it has made of them.

Servers clamp some values, override some in a cluster, and rewrite ACL rules. A node that was compared with the spec's text
would then differ for ever.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace

from topologies.errors import InvalidInput
from topologies.health.observing.observation import AUTOMATIC_REWRITE, PRIORITY
from topologies.health.observing.parameters import EVENTS, WITHHOLDING, differing, live_values, shown
from topologies.node.engine_defaults import undeclared
from topologies.plan.interpretation import Interpretation
from topologies.plan.redis_conf_parameters import data_node_parameters
from topologies.security.acl_rules import DATA_NODES, data_node_rules
from topologies.servers.acl_users import User, user_differences
from topologies.servers.declared_users import command_categories, live_users
from topologies.servers.server_connection import Server
from topologies.spec.acl_syntax import Categories, read_rules, write_rules
from topologies.spec.fields.stack import Spec
from topologies.spec.server_parameters import parameter_text
from topologies.stack.inventory import DEFAULT_DATABASES

GUARDS = frozenset({PRIORITY, "cluster-replica-validity-factor", AUTOMATIC_REWRITE, *WITHHOLDING})
"""A node that has just started has values of its own for these (`guard_lines` in topologies/node/role.sh)."""


class NotAsWritten(InvalidInput):
    """A server would not do what the spec says. Each of the `reasons` names a field."""

    def __init__(self, reasons: tuple[str, ...]) -> None:
        super().__init__("the server does not take the spec as it is written:", reasons)
        self.reasons = reasons


@dataclass(frozen=True)
class ServerSettings:
    parameters: Mapping[str, str]
    users: Mapping[str, User]
    categories: Categories


def read_settings(server: Server, spec: Spec) -> ServerSettings:
    # The pattern leaves out the parameters that a server hides.
    return ServerSettings(live_values(server, ["*", *spec.parameters]), live_users(server), command_categories(server))


def interpret(spec: Spec, settings: ServerSettings) -> Interpretation:
    """What the real nodes are to be compared with. Pure. Raises NotAsWritten."""
    defaults = {"databases": str(DEFAULT_DATABASES), **undeclared(spec.engine.name, spec.engine.version)}
    users = _rewritten_users(spec, settings)
    reasons = (*_changed_values(spec, defaults, settings.parameters), *_unusable_users(users))
    if reasons:
        raise NotAsWritten(reasons)
    set_by_toolkit = data_node_parameters(spec).keys() - spec.parameters.keys()
    expected = defaults | _written_parameters(spec)
    if spec.topology == "cluster" and "databases" not in spec.parameters:
        del expected["databases"]  # as in `expected_parameters`
    names = [name for name in differing(expected, settings.parameters) if name not in GUARDS | set_by_toolkit]
    return Interpretation({name: settings.parameters[name] for name in names}, users)


def _written_parameters(spec: Spec) -> dict[str, str]:
    return {name: parameter_text(value) for name, value in spec.parameters.items()}


def _changed_values(spec: Spec, defaults: Mapping[str, str], live: Mapping[str, str]) -> Iterator[str]:
    """A line that only repeats the default is no reason: the server would do the same without it."""
    for name, value in differing(_written_parameters(spec), live).items():
        is_default = name in defaults and not differing({name: value}, defaults)
        if name in GUARDS or is_default:
            continue
        where = " in a cluster" if spec.topology == "cluster" and name == "databases" else ""
        # Some servers do not report the classes that `A` lacks, such as `n`, together with it.
        otherwise = "name the classes that you need without A" if name == EVENTS else "remove the parameter"
        yield (
            f"parameters.{name} is {shown(name, value)}, but {spec.engine.title} would use {shown(name, live[name])}{where}; "
            f"write that value, or {otherwise}"
        )


def _rewritten_users(spec: Spec, settings: ServerSettings) -> dict[str, str]:
    """The server's rules of each user for which these are not recognizable as the declared ones."""
    rewritten = {}
    for name, rules in data_node_rules(spec).items():
        live = settings.users[name]
        listed = " ".join(live.rules)
        if _reading_problem(listed):
            rewritten[name] = listed
        elif not _is_described_by(rules, live, settings.categories):
            stable = _with_declared_commands(live, rules)
            rewritten[name] = stable if _is_described_by(stable, live, settings.categories) else listed
    return rewritten


def _is_described_by(rules: str, live: User, categories: Categories) -> bool:
    return not any(user_differences(replace(live, rules=tuple(rules.split())), live, categories))


def _with_declared_commands(live: User, rules: str) -> str:
    """Redis 7.0 lists commands in another order after each start, with which every `up` would change the inventory."""
    pairs = zip(live.rights, read_rules(rules), strict=False)
    return write_rules(tuple(replace(listed, commands=declared.commands) for listed, declared in pairs))


def _unusable_users(rewritten: Mapping[str, str]) -> Iterator[str]:
    for name, rules in rewritten.items():
        if name in DATA_NODES:
            yield f"the toolkit's own user {name} would get other rights than it must have ({rules}); use a tested engine"
        elif problem := _reading_problem(rules):
            yield f"users.{name} would become {rules}, in which {problem}; remove that pattern"


def _reading_problem(rules: str) -> str | None:
    """A server merges `%R~* %W~*` into `~*`, and then lists further patterns that it would not accept after that one."""
    try:
        read_rules(rules)
    except ValueError as error:
        return str(error)
    return None
