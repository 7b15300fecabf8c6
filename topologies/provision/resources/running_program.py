"""Access to the Pulumi stack and configuration of the running program."""

from pathlib import Path

import pulumi

from topologies.pulumi_cli.pulumi_stack import PulumiStack
from topologies.pulumi_cli.workspace import Workspace


def running_home() -> PulumiStack:
    name = f"{pulumi.get_organization()}/{pulumi.get_project()}/{pulumi.get_stack()}"
    return PulumiStack(name, Workspace(Path(pulumi.get_root_directory() or ".").resolve()))


def running_settings(namespace: str) -> dict[str, str]:
    """The configuration values under `namespace:`, without that prefix."""
    prefix = f"{namespace}:"
    return {
        key.removeprefix(prefix): value for key, value in pulumi.runtime.config.CONFIG.get().items() if key.startswith(prefix)
    }
