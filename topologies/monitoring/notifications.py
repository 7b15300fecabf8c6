"""What commands ask of the monitoring container: alerts that fire, silences, and whether notifications arrive.

Requests go through `docker exec`. So they work with any engine and networking, and only for those who may use the engine.
"""

import json
import secrets
import shlex
from collections.abc import Mapping
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

from docker.errors import APIError, NotFound
from pydantic import AwareDatetime, BaseModel, Field

from topologies.docker.containers.node_containers import run_script
from topologies.docker.engine.docker_client import docker_client
from topologies.errors import ToolkitError, Unreachable
from topologies.monitoring import image, local_http
from topologies.monitoring.deliveries import TEST_LABEL, Delivery
from topologies.monitoring.receivers import HEARTBEAT
from topologies.remedies import Remedy
from topologies.spec.host_names import LOCAL_HOST
from topologies.util.waiting import Deadline

TEST_ALERT = "RedisTestAlert"
TEST_SECONDS = 30
"""How long a test alert fires. Alertmanager gives up an attempt after 10 s."""
POLL_SECONDS = 0.5


class RaisedAlert(BaseModel):
    """An alert as Prometheus reports it; one that is `pending` has not lasted long enough to fire."""

    labels: dict[str, str]
    annotations: dict[str, str]
    state: str
    since: AwareDatetime = Field(alias="activeAt")


class Silence(BaseModel):
    id: str
    matchers: list[dict[str, Any]]
    status: dict[str, str]
    until: AwareDatetime = Field(alias="endsAt")

    def is_for(self, stack: str) -> bool:
        return self.status["state"] == "active" and self._value_of("stack") == stack

    @property
    def alert(self) -> str | None:
        """The alert that is silenced; None for all."""
        return self._value_of("alertname")

    def _value_of(self, label: str) -> str | None:
        values = (matcher["value"] for matcher in self.matchers if matcher["name"] == label and matcher.get("isEqual", True))
        return next(values, None)


class State(BaseModel):
    """What the container knows of a stack. `registration` is the SHA-256 of its file; None when it is not watched."""

    registration: str | None
    alerts: list[RaisedAlert]
    silences: list[Silence]
    deliveries: dict[str, Delivery]


def find_container(client: Any) -> Any:
    """The monitoring container, or None; raises ToolkitError when the name belongs to a container that is not ours."""
    try:
        container = client.containers.get(image.CONTAINER)
    except NotFound:
        return None
    if image.LABEL not in container.labels:
        raise ToolkitError(f"the container {image.CONTAINER} was not made by this project; rename it, then try again")
    return container


def read_state(container: Any, stack: str) -> State:
    """Raises Unreachable while the container does not answer, or runs a release that cannot tell."""
    state = State.model_validate_json(_ask_agent(container, stack, f"/state?stack={stack}"))
    return state.model_copy(update={"silences": [silence for silence in state.silences if silence.is_for(stack)]})


def _ask_agent(container: Any, stack: str, path: str) -> str:
    """An agent answers with its metrics where it does not know the path."""
    answer = _request(container, image.AGENT_PORT, path)
    if not answer.startswith("{"):
        raise OlderRelease("the monitoring container runs an earlier release", Remedy.UP(stack, when="to replace it"))
    return answer


def _request(container: Any, port: int, path: str, method: str = "GET", body: object = None) -> str:
    script = Path(local_http.__file__).read_text(encoding="utf-8")
    command = ["python3", "-IS", "-c", script, str(port), path, method, "" if body is None else json.dumps(body)]
    try:
        code, output = run_script(container, shlex.join(command))
    except APIError as error:
        code, output = 1, str(error.explanation or error)
    if code:
        raise Unreachable(f"monitoring does not answer: {output}", Remedy.DOCKER_LOGS(None, image.CONTAINER))
    return output


class OlderRelease(Unreachable):
    """The container watches stacks, but was made by a release without these requests."""


class Notifications:
    """The alerts of one stack. Every method, and the constructor, raises Unreachable when the stack is not watched."""

    def __init__(self, stack: str) -> None:
        self._stack = stack
        self._container = find_container(docker_client(LOCAL_HOST))
        if self._container is None or self._container.status != "running":
            raise Unreachable("the monitoring container does not run", Remedy.UP(stack))

    def state(self) -> State:
        state = read_state(self._container, self._stack)
        if state.registration is None:
            raise Unreachable(f"monitoring does not know stack {self._stack}", Remedy.UP(self._stack))
        return state

    def ask_prometheus(self, path: str) -> str:
        """The answer to a query, as JSON."""
        return _ask_agent(self._container, self._stack, path)

    def test(self) -> dict[str, str | None]:
        """Send a test alert. Returns by receiver: "" if it arrived, else the error; None if that is not known in time."""
        before = {name: delivery for name, delivery in self.state().deliveries.items() if name != HEARTBEAT}
        if not before:
            return {}
        test = secrets.token_hex(4)
        self._alertmanager("alerts", "POST", [self._test_alert(test)])
        deadline = Deadline("the receivers", TEST_SECONDS, POLL_SECONDS)
        while True:
            after = self.state().deliveries
            outcomes = {name: outcome(test, before[name], after.get(name, before[name])) for name in before}
            if None not in outcomes.values() or not deadline.pause(outcomes):
                return outcomes

    def _test_alert(self, test: str) -> dict[str, Any]:
        return {
            "labels": {"alertname": TEST_ALERT, "stack": self._stack, "severity": "warning", TEST_LABEL: test},
            "annotations": {
                "summary": f"this is a test of the alerts of stack {self._stack}; nothing is wrong",
                "command": f"redis-topologies alerts list --stack {self._stack}",
            },
            "endsAt": (datetime.now(UTC) + timedelta(seconds=TEST_SECONDS)).isoformat(),
        }

    def silence(self, seconds: float, alert: str | None = None) -> datetime:
        """Send no notification of `alert`, or of any but tests, for some time. Returns when that ends.

        It replaces an earlier silence of the same alerts.
        """
        earlier = [silence for silence in self.state().silences if silence.alert == alert]
        now = datetime.now(UTC)
        until = now + timedelta(seconds=seconds)
        matchers = [_matcher("stack", self._stack), _matcher("alertname", alert or TEST_ALERT, is_equal=bool(alert))]
        silence = {"matchers": matchers, "startsAt": now.isoformat(), "endsAt": until.isoformat()}
        self._alertmanager(
            "silences", "POST", {**silence, "createdBy": "redis-topologies", "comment": "redis-topologies alerts silence"}
        )
        self._expire(earlier)
        return until

    def end_silences(self, alert: str | None = None) -> int:
        """End the silence of `alert`, or all silences of the stack. Returns how many there were."""
        ended = [silence for silence in self.state().silences if alert in (None, silence.alert)]
        self._expire(ended)
        return len(ended)

    def _expire(self, silences: list[Silence]) -> None:
        for silence in silences:
            self._alertmanager(f"silence/{silence.id}", "DELETE")

    def _alertmanager(self, path: str, method: str, body: object = None) -> None:
        _request(self._container, image.ALERTMANAGER_PORT, f"/api/v2/{path}", method, body)


def outcome(test: str, before: Delivery, after: Delivery) -> str | None:
    """What became of a test alert: "" if it arrived, the error of an attempt since it was sent, or None. Pure."""
    if after.test == test:
        return ""
    return after.error if after.error and after.attempts > before.attempts else None


def _matcher(label: str, value: str, is_equal: bool = True) -> Mapping[str, Any]:
    return {"name": label, "value": value, "isRegex": False, "isEqual": is_equal}
