"""Refuses specs that cannot work, and warns of those that may not do what was intended. Pure.

Each check is a generator of findings. To add one, write it in the file of its subject and list it here.
"""

from collections.abc import Callable, Iterator

from topologies.spec.checks.announce import announced_hosts, announced_name
from topologies.spec.checks.backup import certificate_authority, point_in_time, rehearsal, repository_kind, time_zone
from topologies.spec.checks.endpoint import endpoint
from topologies.spec.checks.engine import engine_and_image, traps_in_parameters
from topologies.spec.checks.failover import cluster, lag_limits, restart_policy, stopping
from topologies.spec.checks.host_fit import client_limit, cpu_limit, data_folder, own_labels
from topologies.spec.checks.hosts import hosts
from topologies.spec.checks.memory import eviction, memory
from topologies.spec.checks.network import network
from topologies.spec.checks.objectives import objectives
from topologies.spec.checks.parameters import parameters
from topologies.spec.checks.persistence import persistence
from topologies.spec.checks.sentinel import sentinels
from topologies.spec.checks.shape import applicable_fields, shape, surge
from topologies.spec.checks.standby import standby
from topologies.spec.checks.tls import encryption, rotation
from topologies.spec.checks.users import app_commands, passwordless_login, passwords, users
from topologies.spec.fields.stack import Spec
from topologies.spec.problems import SpecFinding, SpecFindings, refuse
from topologies.spec.stack_name import STACK_NAME

__all__ = ["check"]

CHECKS: tuple[Callable[[Spec], Iterator[SpecFinding]], ...] = (
    applicable_fields,
    persistence,
    shape,
    surge,
    engine_and_image,
    sentinels,
    cluster,
    restart_policy,
    stopping,
    lag_limits,
    memory,
    eviction,
    network,
    endpoint,
    announced_name,
    announced_hosts,
    encryption,
    rotation,
    hosts,
    standby,
    traps_in_parameters,
    users,
    app_commands,
    passwords,
    parameters,
    objectives,
    time_zone,
    repository_kind,
    certificate_authority,
    point_in_time,
    rehearsal,
    passwordless_login,
    data_folder,
    cpu_limit,
    client_limit,
    own_labels,
)


def check(spec: Spec, stack: str) -> SpecFindings:
    """All problems and warnings that can be known from a spec and the name of its stack."""
    found = [*_stack_name(stack), *(finding for one in CHECKS for finding in one(spec))]
    return SpecFindings(
        problems=tuple(finding for finding in found if not finding.is_warning),
        warnings=tuple(finding for finding in found if finding.is_warning),
    )


def _stack_name(stack: str) -> Iterator[SpecFinding]:
    if not STACK_NAME.fullmatch(stack):
        reason = "but becomes part of container and volume names"
        yield refuse("stack", stack, reason, "use up to 40 lower-case letters, digits and hyphens")
