"""Keeps the Docker provider from replacing an object that we have found to be as planned.

The provider compares inputs with what it reads back, and replaces an object even if only a spelling differs, such as "1" and
"1.0". It would do that for all nodes at once, and a replaced network or volume takes its containers with it.
"""

import inspect
from collections.abc import Collection


def all_inputs(arguments: type, but: Collection[str] = ()) -> list[str]:
    """The names for `ignore_changes` of all inputs that the installed provider has in a class such as `docker.VolumeArgs`.

    The wildcard "*" does not work: the provider gets it too, and knows only names.
    """
    return [name for name in inspect.signature(arguments).parameters if name not in but]
