"""Access to the Pulumi stack and configuration of the running program."""

import json
import os
from pathlib import Path

import pulumi

from topologies.stack.pulumi_cli.pulumi_stack import PulumiStack
from topologies.stack.pulumi_cli.workspace import Workspace
from topologies.stack.spec_project import PREVIEW_VARIABLE


def running_home() -> PulumiStack:
    name = f"{pulumi.get_organization()}/{pulumi.get_project()}/{pulumi.get_stack()}"
    return PulumiStack(name, Workspace(Path(pulumi.get_root_directory() or ".").resolve()))


def running_settings(namespace: str) -> dict[str, str]:
    """The configuration values under `namespace:`, without that prefix. A dry run may change them without storing them."""
    prefix = f"{namespace}:"
    config = {**pulumi.runtime.config.CONFIG.get(), **json.loads(os.environ.get(PREVIEW_VARIABLE) or "{}")}
    return {key.removeprefix(prefix): value for key, value in config.items() if key.startswith(prefix) and value is not None}
