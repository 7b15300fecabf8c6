"""Access to the Pulumi stack and configuration of the running program."""

import json
import os
from pathlib import Path

import pulumi
from pulumi.runtime.mocks import MockMonitor
from pulumi.runtime.settings import get_monitor

from topologies.stack.pulumi_cli.failures import NoPassphrase, NoStack
from topologies.stack.pulumi_cli.pulumi_stack import PulumiStack
from topologies.stack.pulumi_cli.workspace import Workspace
from topologies.stack.spec_project import PREVIEW_VARIABLE
from topologies.stack.state_resources import Resource, State, resources_in


def is_mocked() -> bool:
    """Whether a test runs the program, with `pulumi.runtime.set_mocks`."""
    return isinstance(get_monitor(), MockMonitor)


def running_home() -> PulumiStack:
    name = f"{pulumi.get_organization()}/{pulumi.get_project()}/{pulumi.get_stack()}"
    return PulumiStack(name, Workspace(Path(pulumi.get_root_directory() or ".").resolve()))


def exported_state() -> State | None:
    """The state of the running program; None if Pulumi's command line cannot export it from here."""
    home = running_home()
    if not home.is_callable:
        return None
    try:
        return home.export()
    except NoStack, NoPassphrase:  # an inline program gets neither the backend nor the passphrase of its workspace
        return None


def deployed_resources() -> list[Resource]:
    """The resources in the state of the running program. Of each, only `urn`, `type` and `outputs` are certain to be there."""
    if (state := exported_state()) is not None:
        return resources_in(state)
    try:  # Pulumi's engine has the backend in any case, but this function of it is not documented
        found = pulumi.runtime.invoke("pulumi:pulumi:readStackResourceOutputs", {"stackName": running_home().name}).value
    except Exception as error:  # the SDK raises no more specific type
        pulumi.log.warn(f"Pulumi's state cannot be read, so a renamed component would replace its stack unnoticed: {error}")
        return []
    return [{"urn": urn, **resource} for urn, resource in (found or {}).get("outputs", {}).items()]


def running_settings(namespace: str) -> dict[str, str]:
    """The configuration values under `namespace:`, without that prefix. A dry run may change them without storing them."""
    prefix = f"{namespace}:"
    config = {**pulumi.runtime.config.CONFIG.get(), **json.loads(os.environ.get(PREVIEW_VARIABLE) or "{}")}
    return {key.removeprefix(prefix): value for key, value in config.items() if key.startswith(prefix) and value is not None}
