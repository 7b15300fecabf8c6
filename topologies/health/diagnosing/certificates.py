"""What is wrong with the certificates that nodes show, or will be soon. Pure."""

from collections.abc import Iterable, Iterator
from typing import Literal

from topologies.health.diagnosing.problem_kinds import ProblemKind
from topologies.health.diagnosing.problem_types import PlainProblem, Problem, StackState
from topologies.health.observing.observation import NodeState, Observation
from topologies.remedies import Message, Remedy, advised
from topologies.security.certificate_lifetimes import alarm_time
from topologies.util.dates import day


def certificate_problems(observation: Observation) -> Iterator[Problem]:
    """Certificates that have expired or are not valid yet: clients and other nodes refuse new connections."""

    def problem(names: tuple[str, ...], reason: str) -> Problem:
        text = f"{_certificates_of(names)} {reason}, so clients refuse new connections"
        return PlainProblem(ProblemKind.CERTIFICATE, names, text, StackState.DOWN)

    for names, expires in _by_day(observation.nodes, "expires"):
        if expires <= observation.at:
            yield problem(names, f"expired on {day(expires)}")
    for names, begins in _by_day(observation.nodes, "begins"):
        if begins > observation.at:
            yield problem(names, f"will be valid from {day(begins)} on")


def certificate_warnings(observation: Observation) -> Iterator[Message]:
    """Certificates that expire soon and should have been replaced."""
    due = (
        node
        for node in observation.nodes
        if (shown := node.certificate) and alarm_time(shown.begins, shown.expires) <= observation.at < shown.expires
    )
    for names, expires in _by_day(due, "expires"):
        yield advised(f"{_certificates_of(names)} will expire on {day(expires)}", Remedy.UP(observation.stack, when="to renew"))


def first_expiry(observation: Observation) -> float | None:
    """When the first certificate of a stack expires; None without TLS."""
    return min((node.certificate.expires for node in observation.nodes if node.certificate), default=None)


def _by_day(nodes: Iterable[NodeState], moment: Literal["begins", "expires"]) -> Iterator[tuple[tuple[str, ...], float]]:
    """Names of nodes whose certificates begin or expire on the same day, with the first moment of that."""
    found: dict[int, list[tuple[str, float]]] = {}
    for node in nodes:
        if node.certificate:
            at: float = getattr(node.certificate, moment)
            found.setdefault(int(at // 86400), []).append((node.name, at))
    for several in found.values():
        yield tuple(name for name, _ in several), min(at for _, at in several)


def _certificates_of(names: tuple[str, ...]) -> str:
    return f"the certificate{'s' if len(names) > 1 else ''} of {', '.join(names)}"
