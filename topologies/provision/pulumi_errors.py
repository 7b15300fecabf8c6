"""Turns our errors into those of a Pulumi program."""

from collections.abc import Iterator
from contextlib import contextmanager

import pulumi
from docker.errors import DockerException
from requests import RequestException

from topologies.docker.engine.docker_client import address_of
from topologies.errors import ToolkitError, Unreachable
from topologies.stack.pulumi_cli.failure_log import as_failure, record


@contextmanager
def as_pulumi_errors() -> Iterator[None]:
    """Record errors in the failure log. Those that the user can fix become pulumi.RunError, which prints no traceback."""
    try:
        yield
    except (DockerException, RequestException) as error:
        unreachable = Unreachable(f"the Docker engine at {address_of()} failed: {error}; run the same command again")
        record(unreachable)
        raise pulumi.RunError(str(unreachable)) from None
    except (ToolkitError, OSError) as error:
        failure = as_failure(error)
        record(failure)
        raise pulumi.RunError(str(failure)) from None
    except Exception as error:
        record(as_failure(error))
        raise
