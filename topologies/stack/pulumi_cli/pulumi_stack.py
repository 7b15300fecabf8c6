"""A stack in Pulumi's backend, and the Pulumi commands that work on one."""

import getpass
import importlib
import json
import os
import shutil
import sys
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import cached_property
from typing import IO, Any

from topologies.stack.pulumi_cli import state_file
from topologies.stack.pulumi_cli.failures import NoPassphrase
from topologies.stack.pulumi_cli.history import OWN_PROJECT, prune_history
from topologies.stack.pulumi_cli.processes import PulumiLock, locks_in, require_dead
from topologies.stack.pulumi_cli.workspace import Workspace, events_in

UPDATE_SECONDS = 600
ONE_STATE_WRITE = {"PULUMI_SKIP_CHECKPOINTS": "true"}
"""Makes Pulumi write the state once, at the end, not twice for each resource, which takes minutes with a hundred nodes.

Only for stacks that the state does not know yet: after a kill, what was created is found by its labels alone.
"""
SELECTED = "(selected)"
"""The name that messages use for the stack that `pulumi stack select` has chosen."""
_CHANGES = {"create": "created", "update": "updated", "replace": "replaced", "delete": "deleted", "same": "unchanged"}


class PulumiStack:
    """A stack in the backend. Without a `name`, the first export takes the name of the selected stack.

    The name then stays, so that `pulumi stack select` cannot redirect a command that has begun. `variables` tell the Pulumi
    program about this one run.
    """

    def __init__(self, name: str | None, workspace: Workspace) -> None:
        self.name = name
        self.workspace = workspace
        self.variables: dict[str, str] = {}

    @property
    def is_callable(self) -> bool:
        """Whether `pulumi` is on PATH. A program under the Automation API may have its own copy elsewhere."""
        return shutil.which("pulumi") is not None

    @property
    def _option(self) -> list[str]:
        return ["--stack", self.name] if self.name else []

    def run(self, *arguments: str, **options: Any) -> str:
        """The output of a Pulumi command on this stack; `options` are those of `Workspace.run`."""
        return self.workspace.run([*arguments, *self._option], self.name or SELECTED, variables=self.variables, **options)

    # ---- reading: each thing once, until `forget` -----------------------------------------------------------------------------

    @cached_property
    def outputs(self) -> dict[str, Any]:
        """All outputs, with secrets in the clear."""
        if state := self._from_file(with_secrets=True):
            return state_file.outputs_in(state)
        return dict(json.loads(self.run("stack", "output", "--json", "--show-secrets")))

    @cached_property
    def state(self) -> dict[str, Any]:
        """The state with secrets in the clear. Decrypting them finds a wrong passphrase before anything changes."""
        return self._from_file(with_secrets=True) or self._export("--show-secrets")

    def unlock(self) -> dict[str, Any]:
        """The `state`. At a terminal it asks for a passphrase that is not set, and keeps that for this stack's commands."""
        try:
            return self.state
        except NoPassphrase:
            if not sys.stdin.isatty():
                raise
        self.variables["PULUMI_CONFIG_PASSPHRASE"] = getpass.getpass("Enter your passphrase to unlock config/secrets: ")
        return self.state

    @contextmanager
    def deriving_key(self) -> Iterator[None]:
        """Derive the key of a local state on another CPU while the block runs. Later reads find it cached."""
        importlib.import_module("topologies.stack.pulumi_cli.state_key")  # imports in two threads can deadlock
        with ThreadPoolExecutor(1) as pool:
            reading = pool.submit(self._from_file, with_secrets=True)
            yield
            reading.result()

    def forget(self) -> None:
        """Read outputs and state again when they are next needed."""
        for name in ("outputs", "state"):
            vars(self).pop(name, None)

    def export(self) -> dict[str, Any]:
        """The state as it is now, with encrypted secrets."""
        return self._from_file(with_secrets=False) or self._export()

    def local_export(self) -> dict[str, Any]:
        """Like `export`, but Pulumi is never started: empty unless a local backend has the stack."""
        return self._from_file(with_secrets=False) or {}

    def _from_file(self, with_secrets: bool) -> dict[str, Any] | None:
        workspace = self.workspace
        if not (self.name and workspace.backend_folder):
            return None
        name = self.name.removeprefix(f"organization/{workspace.project_name}/")
        state = None if "/" in name else state_file.read_state(workspace.backend_folder, workspace.project_name, name)
        return self.decrypt(state) if state and with_secrets else state

    def decrypt(self, state: Mapping[str, Any]) -> dict[str, Any] | None:
        """Decrypt an exported state. Returns None unless the current passphrase opens it."""
        workspace = self.workspace
        return state_file.decrypted(dict(state), {**os.environ, **workspace.variables, **self.variables}, workspace.folder)

    def _export(self, *options: str) -> dict[str, Any]:
        state: dict[str, Any] = json.loads(self.run("stack", "export", *options))
        self.name = self.name or self._name_of(state)
        return state

    def _name_of(self, state: Mapping[str, Any]) -> str:
        """The stack's name from its state. On Pulumi Cloud the CLI is asked, because the state lacks the organization."""
        resources = (state.get("deployment") or {}).get("resources")
        if resources and not self.workspace.backend_url.startswith("http"):
            return str(resources[0]["urn"].partition("::")[0].rpartition(":")[2])
        return self.run("stack", "--show-name", "--fully-qualify-stack-names").strip()

    def exists(self) -> bool:
        listed = self.workspace.run(["stack", "ls", "--json", "--project", self.workspace.project_name], self.name or SELECTED)
        return any(entry["name"].rsplit("/", 1)[-1] == self.name for entry in json.loads(listed))

    def setting(self, key: str) -> str | None:
        """The value of `namespace:name` in the stack's configuration."""
        value: str | None = json.loads(self.run("config", "--json")).get(key, {}).get("value")
        return value

    # ---- changing -------------------------------------------------------------------------------------------------------------

    def configure(self, changes: Mapping[str, str | None]) -> None:
        """Set plain values in the stack's configuration; None removes one."""
        if values := [f"--plaintext={key}={value}" for key, value in changes.items() if value is not None]:
            self.run("config", "set-all", *values)
        if removed := [key for key, value in changes.items() if value is None]:
            self.run("config", "rm-all", *removed)

    def import_state(self, state: Mapping[str, Any]) -> None:
        """Replace the state with an edited one. Its secrets touch no disk, and Pulumi encrypts them again."""
        self.forget()
        self.run("stack", "import", text=json.dumps(state))

    def up(self, *options: str, seconds: float = UPDATE_SECONDS) -> str:
        """Run `pulumi up` without questions and output; returns what changed, for example `2 created, 17 unchanged`."""
        self._before_change()
        return changes_in(self.run("up", "--yes", "--skip-preview", "--json", *options, seconds=seconds))

    def run_in_terminal(
        self, arguments: Sequence[str], variables: Mapping[str, str] | None = None, stdout: IO[Any] | None = None
    ) -> int:
        """Run a Pulumi command with its own display; returns one of our exit codes."""
        self._before_change()
        return self.workspace.run_in_terminal([*arguments, *self._option], {**self.variables, **(variables or {})}, stdout)

    def _before_change(self) -> None:
        """The history of a user's own program is not ours to delete."""
        self.forget()
        if self.name and self.workspace.project_name == OWN_PROJECT and (backend := self.workspace.backend_folder):
            prune_history(backend, OWN_PROJECT, self.name)

    # ---- Pulumi's own locks ---------------------------------------------------------------------------------------------------

    def require_no_update(self, stack: str) -> tuple[PulumiLock, ...]:
        """Raises Busy, naming our `stack`, while a Pulumi may be running; returns the locks of those that were killed.

        Only Pulumi itself sees the locks of a backend that is not local.
        """
        backend, project = self.workspace.backend_folder, self.workspace.project_name
        locks = locks_in(backend, project, self.name) if backend and project and self.name else ()
        require_dead(stack, str(self.name), locks)
        return locks

    def release_stale_locks(self, stack: str) -> None:
        """Remove locks whose process is gone; raises Busy when a lock may be in use."""
        if locks := self.require_no_update(stack):
            killed = f"the Pulumi that locked stack {stack} was killed (process {locks[0].pid})"
            print(f"recover: {killed}; releasing its lock", file=sys.stderr, flush=True)
            self.run("cancel", "--yes")


def changes_in(events: str) -> str:
    """The numbers of changed resources from the events that `pulumi up --json` prints; `done` when it reports none."""
    counts: Mapping[str, int] = {}
    for event in events_in(events):
        counts = event.get("summaryEvent", {}).get("resourceChanges") or counts
    return ", ".join(f"{counts[name]} {text}" for name, text in _CHANGES.items() if counts.get(name)) or "done"
