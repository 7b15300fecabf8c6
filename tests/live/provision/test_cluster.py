"""The life of a stack of topology cluster, on the default engine, with TLS."""

from typing import ClassVar

from tests.live.lifecycle import Lifecycle


class TestCluster(Lifecycle):
    topology = "cluster"
    settings: ClassVar[dict[str, str]] = {"tls": "required"}
