"""Keeps the Docker provider from replacing an object that we have found to be as planned.

The provider compares inputs with what it reads back, and replaces an object even if only a spelling differs, such as "1" and
"1.0". It would do that for all nodes at once, and a replaced network or volume takes its containers with it.
"""

import inspect
from collections.abc import Collection

import pulumi_docker as docker

UPDATED_INPUTS = ("memory", "memory_swap", "cpu_shares", "restart", "must_run")
"""The provider applies these to an existing container."""


def all_inputs(arguments: type, but: Collection[str] = ()) -> list[str]:
    """The names for `ignore_changes` of all inputs that the installed provider has in a class such as `docker.VolumeArgs`.

    The wildcard "*" does not work: the provider gets it too, and knows only names.
    """
    return [name for name in inspect.signature(arguments).parameters if name not in but]


def replacing_inputs() -> list[str]:
    """The inputs that only a new container can have."""
    return all_inputs(docker.ContainerArgs, but=UPDATED_INPUTS)
