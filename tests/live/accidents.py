"""What administrators do to a running stack by hand, and a user who types whatever `status` advises."""

import json
import shlex
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from docker.models.containers import Container

from tests.live.harness import Result, engine, run
from topologies.health.observing.observation import observe_stack
from topologies.servers.node_connections import Link
from topologies.stack.inventory import Access


@dataclass(frozen=True)
class Subject:
    """A running stack; `status` is the command line that shows it."""

    access: Access
    env: Mapping[str, str]
    status: str

    def type(self, line: str) -> Result:
        """Run a command line as a message names it."""
        return run(shlex.split(line), self.env)

    def verdict(self) -> dict[str, Any]:
        result = self.type(f"{self.status} --json")
        assert result.output, result.told()
        found: dict[str, Any] = json.loads(result.output)
        assert (result.code == 0) == (found["state"] == "ok"), result.told()
        return found

    def follow_advice(self) -> None:
        """`status` has to object, and its first advice has to put everything right."""
        before = self.verdict()
        assert before["problems"], f"status says {before['verdict']}"
        self.type(before["problems"][0]["remedy"]).ok()
        after = self.verdict()
        assert after["reasons"] == [], f"before: {before['problems']}\nafter: {after['problems']}"

    def node(self, role: str) -> str:
        """The first node that is `primary`, `replica` or `sentinel` at this moment."""
        roles = {
            one.name: one.replication.role if one.replication else "sentinel" for one in observe_stack(self.access).answering
        }
        return next(name for name, found in roles.items() if found == role)

    def container(self, role: str) -> Container:
        return engine().containers.get(self.access.inventory.node(self.node(role)).container)

    def containers(self) -> list[Container]:
        """All of them, with the carrier."""
        return list(
            engine().containers.list(all=True, filters={"label": f"redis-topologies.stack={self.access.inventory.stack}"})
        )

    def ask(self, role: str, *commands: str) -> None:
        link = Link(self.access, self.access.inventory.node(self.node(role)))
        link.ensure_ours()
        for command in commands:
            link.ask(*command.split())
        link.close()


Accident = Callable[[Subject], object]


def sends(role: str, *commands: str) -> Accident:
    return lambda subject: subject.ask(role, *commands)


def docker(role: str, method: str, **arguments: Any) -> Accident:
    return lambda subject: getattr(subject.container(role), method)(**arguments)


def disconnects(role: str) -> Accident:
    return lambda subject: _network(subject).disconnect(subject.container(role))


def renames(subject: Subject) -> None:
    container = subject.container("primary")
    container.rename(f"{container.name}-old")


def freezes_the_server(subject: Subject) -> None:
    script = 'for file in /proc/[0-9]*/comm; do grep -qs "server$" "$file" && kill -STOP "$(basename "${file%/*}")"; done; true'
    assert subject.container("primary").exec_run(["sh", "-c", script]).exit_code == 0


def joins_the_default_bridge(subject: Subject) -> None:
    engine().networks.get("bridge").connect(subject.container("replica"))


def stops_all_and_removes_the_network(subject: Subject) -> None:
    _stop(subject.containers())
    _network(subject).remove()


def disconnects_all_and_removes_the_network(subject: Subject) -> None:
    for node in subject.access.inventory.nodes:
        _network(subject).disconnect(node.container)
    _network(subject).remove()


def removes_all_but_the_data(subject: Subject) -> None:
    """What `docker system prune` does to a stopped stack, and the volume with the configuration."""
    containers = subject.containers()
    _stop(containers)
    for container in containers:
        container.remove()
    _network(subject).remove()
    engine().volumes.get(f"redis-{subject.access.inventory.stack}-config").remove()


def removes_with_its_volume(role: str) -> Accident:
    def remove(subject: Subject) -> None:
        node = subject.access.inventory.node(subject.node(role))
        engine().containers.get(node.container).remove(force=True)
        engine().volumes.get(node.volume).remove()

    return remove


def _stop(containers: Sequence[Container]) -> None:
    """The last node first, so that the primary finds nobody to hand over to."""
    for container in sorted(containers, key=lambda one: str(one.name), reverse=True):
        container.stop()


def _network(subject: Subject) -> Any:
    return engine().networks.get(subject.access.inventory.network.name)
