"""Where the files of this project are."""

import os
from pathlib import Path

PACKAGE = Path(__file__).resolve().parent
PROJECT_FOLDER = PACKAGE.parent
"""The folder around the package: in a checkout, that with Pulumi.yaml, configs/ and scripts/."""

NODE_SCRIPTS = PACKAGE / "node"
"""Shell scripts that run inside the nodes."""
PARAMETER_LISTS = PACKAGE / "node" / "parameters"
"""For each engine version, the parameters that its server knows."""
COMMAND_LISTS = PACKAGE / "node" / "commands"
"""For each engine version, the commands that its server knows."""
MANUAL = PACKAGE / "manual" if (PACKAGE / "manual").is_dir() else PROJECT_FOLDER
"""The folder with docs/, SECURITY.md and CHANGELOG.md, of which a wheel has a copy."""


def state_folder() -> Path:
    """The user's folder for Pulumi's state, its passphrase and logs. toolchain/paths.sh names the same one."""
    return Path(os.environ.get("XDG_STATE_HOME") or Path.home() / ".local" / "state").absolute() / "redis-topologies"


def cache_folder() -> Path:
    """The user's folder for what can be downloaded or built again. toolchain/paths.sh names the same one."""
    default = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "redis-topologies"
    return Path(os.environ.get("REDIS_TOPOLOGIES_CACHE") or default).absolute()
