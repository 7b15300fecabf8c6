"""Secrets"""

import json
from urllib.parse import quote

import docker

from topologies.remedies import Remedy
from topologies.stack.inventory import Access
from topologies.verify.subject import LABEL, SHORT_LIVED, Subject

SHORTEST_SEARCHED = 16
"""A shorter password, which only a user can have chosen, may be a word that stands in a log or a label by chance."""


def passwords(access: Access) -> dict[str, str]:
    return {user: access.credentials.password(user) for user in access.credentials.passwords}


def spellings(password: str) -> set[str]:
    """A password as it is, in JSON and in a URL."""
    return {password, json.dumps(password)[1:-1], quote(password, safe="")}


def found_in(text: str, access: Access) -> list[str]:
    """Secrets that stand in the text: users whose password it has, and private keys."""
    searched = {user: password for user, password in passwords(access).items() if len(password) >= SHORTEST_SEARCHED}
    return [
        *(user for user, password in searched.items() if any(form in text for form in spellings(password))),
        *(["a private key"] if "PRIVATE KEY-" in text else []),
    ]


def test_every_user_has_a_long_password_of_its_own(access: Access) -> None:
    generated = [password for user, password in passwords(access).items() if user not in access.inventory.own_password_users]
    rotate = Remedy.ROTATE(None, "passwords")
    assert min(map(len, generated)) >= 32, f"`{rotate.command()}` replaces a password that was once your own"
    assert len(set(generated)) == len(generated)


def test_docker_inspect_shows_no_secret_of_any_container_of_the_stack(
    access: Access, engines: dict[str, docker.DockerClient]
) -> None:
    labels: dict[str, str | list[str] | bool] = {"label": f"{LABEL}.stack={access.inventory.stack}"}
    listed = (engine.containers.list(all=True, filters=labels, ignore_removed=True) for engine in engines.values())
    inspected = [container for found in listed for container in found]
    reachable = {entry.container for entry in access.inventory.nodes if entry.docker_host in engines}
    assert {container.name for container in inspected} >= reachable
    shown = {container.name: found_in(json.dumps(container.attrs), access) for container in inspected}
    assert not any(shown.values()), shown


def test_labels_of_volumes_and_network_hold_no_secret(access: Access, engines: dict[str, docker.DockerClient]) -> None:
    attributes = [thing.attrs for engine in engines.values() for thing in (*engine.volumes.list(), *engine.networks.list())]
    own = [one for one in attributes if access.inventory.stack in one["Name"]]
    assert len(own) > len([node for node in access.inventory.nodes if node.docker_host in engines])
    assert found_in(json.dumps(own), access) == []


def test_no_process_was_started_with_a_secret_in_its_arguments(node: Subject) -> None:
    started = {process.name: found_in(" ".join(process.arguments), node.access) for process in node.processes}
    assert not any(started.values()), started


def test_no_process_that_stays_has_a_secret_in_its_environment(node: Subject) -> None:
    stay = [process for process in node.processes if process.name not in SHORT_LIVED]
    assert len(stay) >= 3, "init, start script and server"
    shown = {process.name: found_in("\n".join(process.environment), node.access) for process in stay}
    assert not any(shown.values()), shown


def test_the_log_of_the_container_shows_no_secret(node: Subject) -> None:
    log = node.engine.containers.get(node.entry.container).logs(tail=5000).decode(errors="replace")
    assert log, f"{node.entry.container} has logged nothing at all"
    assert found_in(log, node.access) == []


def test_the_server_lists_its_users_with_hashes_only(node: Subject) -> None:
    assert found_in(json.dumps(node.ask("ACL", "LIST")), node.access) == []
