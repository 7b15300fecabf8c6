"""Stacks without Pulumi, for live tests whose subject is not Pulumi. Commands reach them through saved outputs."""

import contextlib
import json
import os
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.conftest import TLS_MODE
from tests.live.harness import Stack, deployed_stack, engine
from topologies.docker.network.remove_network import NetworkInUse, remove_network
from topologies.spec.load import parse_spec
from topologies.stack.ownership import THROWAWAY_OWNER
from topologies.stack.program_project import OUTPUTS_VARIABLE
from topologies.throwaway.removal import abandoned_sandboxes, remove_sandbox
from topologies.throwaway.stack import throwaway_stack


class SandboxStack(Stack):
    @property
    def owner(self) -> str:
        return THROWAWAY_OWNER

    @property
    def env(self) -> dict[str, str]:
        return {**os.environ, OUTPUTS_VARIABLE: str(self.folder / "outputs.json"), "NO_COLOR": "1", **self.extra_env}

    def outputs(self) -> dict[str, Any]:
        return json.loads((self.folder / "outputs.json").read_text())

    def pulumi(self, *arguments: str, **_options: float):
        pytest.fail(f"a sandbox has no Pulumi for `{' '.join(arguments)}`; use deployed_stack")


@contextlib.contextmanager
def running_stack(
    topic: str, spec: Path | Mapping[str, Any], folder: Path, config: pytest.Config | None = None, **settings: str
) -> Iterator[Stack]:
    """Like `deployed_stack`, without Pulumi. The spec is taken as it is, except for what `throwaway.isolation` leaves out.

    Its containers have another command and restart policy, which `verify` reports.
    With --keep-failed, Pulumi creates it, because a sandbox ends with its process.
    """
    if config is not None and config.getoption("--keep-failed"):
        with deployed_stack(topic, spec, folder, config, **settings) as deployed:
            yield deployed
        return
    settings = {**({"tls": mode} if (mode := os.environ.get(TLS_MODE)) else {}), **settings}
    loaded = parse_spec(spec.read_text() if isinstance(spec, Path) else yaml.safe_dump(dict(spec)), settings)
    loaded.findings.raise_if_invalid(topic)
    for name in abandoned_sandboxes(engine()):
        remove_sandbox(engine(), name)
    with throwaway_stack(loaded.spec.model_dump(mode="json", exclude_unset=True)) as made:
        stack = SandboxStack(made.name, folder / made.name, folder / made.name / "spec.yaml")
        stack.folder.mkdir(mode=0o700, parents=True)
        passwords = {user: made.access.credentials.password(user) for user in made.access.credentials.passwords}
        outputs = {"inventory": made.access.inventory.model_dump(mode="json"), "credentials": passwords}
        (stack.folder / "outputs.json").write_text(json.dumps({**outputs, "connection": made.connection}))
        try:
            yield stack
        finally:
            stack.remove_backups()
    left = [name for name in stack.leftovers() if not _is_miscounted_network(name)]
    assert not left, f"stack {stack.name} left behind: {left}"


def _is_miscounted_network(name: str) -> bool:
    """Whether Docker refuses to remove this network although it is empty. One that can be removed is a leftover."""
    try:
        remove_network(engine(), name)
    except NetworkInUse as refusal:
        return not refusal.containers
    return False
