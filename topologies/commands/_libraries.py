"""Imports the client libraries for commands that examine a stack."""

import importlib
import sys


def import_clients() -> None:
    """Call it before threads use them: two threads that import the same package can deadlock."""
    importlib.import_module("docker")
    if "opentelemetry" in sys.modules:
        importlib.import_module("redis")
        return
    # redis-py imports OpenTelemetry if it can, and Pulumi installs it. That would take a tenth of the command's time.
    sys.modules["opentelemetry"] = None  # type: ignore[assignment]
    try:
        importlib.import_module("redis")
    finally:
        del sys.modules["opentelemetry"]
