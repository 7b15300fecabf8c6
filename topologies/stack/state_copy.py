"""A stack's part of Pulumi's state, as its Docker hosts keep it. Secrets stay encrypted, as in the backend. Pure."""

import base64
import json
import zlib
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from topologies.stack.earlier_releases import completed
from topologies.stack.generation import Generation
from topologies.stack.kept import CONVERGENCE_TYPE
from topologies.stack.program_state import COMPONENT_TYPE, CREDENTIALS_TYPE
from topologies.stack.pulumi_cli.state_file import STACK_TYPE, revealed
from topologies.stack.state_resources import (
    Resource,
    State,
    in_dependency_order,
    inputs_of,
    outputs_of,
    own_resources,
    provider_urn,
    resources_in,
)


@dataclass(frozen=True)
class StateCopy:
    """`state` has the format of `pulumi stack export`."""

    stack: str
    state: State

    @classmethod
    def of(cls, exported: State, stack: str) -> "StateCopy":
        """The stack's resources with their providers and parents. The outputs of a user's program are left out."""
        own = own_resources(exported, stack)
        urns = {resource["urn"] for resource in own}
        needed, resources = set(urns), []
        for resource in reversed(resources_in(exported) if own else []):
            if resource["urn"] in needed:
                needed |= {resource.get("parent"), provider_urn(resource)}
                is_whole = resource["urn"] in urns or resource.get("custom") or _is_from_spec_file(own)
                resources.append(resource if is_whole else {**resource, "inputs": {}, "outputs": {}})
        header = {name: (exported.get("deployment") or {}).get(name) for name in ("manifest", "secrets_providers")}
        return cls(stack, {**exported, "deployment": {**header, "resources": resources[::-1]}})

    @classmethod
    def unpack(cls, text: str, stack: str) -> "StateCopy":
        """Raises ValueError and zlib.error for a damaged text."""
        return cls(stack, json.loads(zlib.decompress(base64.b64decode(text))))

    def pack(self) -> str:
        return base64.b64encode(zlib.compress(json.dumps(self.state).encode())).decode()

    @property
    def resources(self) -> list[Resource]:
        return own_resources(self.state, self.stack)

    @property
    def generation(self) -> Generation:
        return Generation.parse(completed(inputs_of(self.resources, CREDENTIALS_TYPE))["generation"])

    @property
    def written(self) -> datetime:
        return datetime.fromisoformat(self.state["deployment"]["manifest"]["time"])

    @property
    def secrets_provider(self) -> dict[str, Any]:
        return self.state["deployment"]["secrets_providers"] or {}

    @property
    def content(self) -> object:
        """A value that identifies the deployment. It leaves out ciphertexts and times, which change with every write."""
        resources = self.resources
        return (
            sorted((resource["urn"], resource.get("id", "")) for resource in resources),
            [inputs_of(resources, CREDENTIALS_TYPE).get(name) for name in ("spec", "settings")],
            revealed(outputs_of(resources, CREDENTIALS_TYPE).get("logins")),
            [revealed(outputs_of(resources, kind).get("inventory")) for kind in (CONVERGENCE_TYPE, COMPONENT_TYPE)],
            self.secrets_provider,
        )

    def is_behind(self, copies: Sequence["StateCopy"]) -> bool:
        """Whether this state is older than the hosts' `copies`, which are sorted oldest first.

        The clock decides only where generations cannot: within one update, and for an earlier release, which writes none.
        """
        if self.generation in (Generation(), copies[-1].generation):
            return self.written < copies[-1].written
        return self.generation.is_behind([copy.generation for copy in copies])

    def merged_into(self, older: State) -> dict[str, Any]:
        """`older` with this copy in place of its part of the stack.

        `older` must be decrypted, because the result has the secrets provider of the copy.
        """
        replaced = {resource["urn"] for resource in (*own_resources(older, self.stack), *self.resources)}
        if _is_from_spec_file(self.resources):
            replaced |= {resource["urn"] for resource in resources_in(older) if resource["type"] == STACK_TYPE}
        staying = [resource for resource in resources_in(older) if resource["urn"] not in replaced]
        present = {resource["urn"] for resource in staying}
        added = [resource for resource in resources_in(self.state) if resource["urn"] not in present]
        resources = in_dependency_order([*staying, *added])
        return {**self.state, **older, "deployment": {**self.state["deployment"], "resources": resources}}


def _is_from_spec_file(own: list[Resource]) -> bool:
    return "settings" in inputs_of(own, CREDENTIALS_TYPE)
