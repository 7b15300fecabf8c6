"""The life of a stack of topology standalone, on the default engine, with TLS."""

from typing import ClassVar

from tests.live.lifecycle import Lifecycle


class TestStandalone(Lifecycle):
    topology = "standalone"
    settings: ClassVar[dict[str, str]] = {"tls": "required"}
