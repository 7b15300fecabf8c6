"""Proxy settings and retries for image pulls and downloads."""

import os
import re
from collections.abc import Callable

from topologies.docker.engine.docker_client import address_of
from topologies.docker.engine.docker_context import configured_proxies
from topologies.docker.engine.http_proxy import has_proxy
from topologies.errors import Unreachable
from topologies.util.progress import Report
from topologies.util.waiting import Deadline

RETRY_SECONDS, PAUSE_SECONDS = 20, 5
TEMPORARY = re.compile(
    r"too ?many ?requests|rate limit|time(d )?out|deadline exceeded|connection (reset|broken|aborted)|\bEOF\b|stopped answering"
    r"|(HTTP|status|code|error)\W+(429|50[0234])\b|internal server error|bad gateway|service unavailable|try again later",
    re.IGNORECASE,
)
"""The engine, pip and micromamba report a server's answer as text only."""
SILENCE = re.compile(r"time(d )?out|deadline exceeded|stopped answering|temporary failure in name resolution", re.IGNORECASE)


def is_temporary(reason: str) -> bool:
    """Whether an error is worth a retry. An unknown host, a refused connection or login, and a missing image are not. Pure."""
    return TEMPORARY.search(reason) is not None


def is_unanswered(reason: str) -> bool:
    """Whether nobody has answered at all, as behind a firewall that drops outgoing packets. Waiting does not help there. Pure."""
    return SILENCE.search(reason) is not None


def carry_over(image: str, is_built: bool) -> str:
    """Advice on how to bring an image to a Docker engine that has no access to the internet. Pure."""
    file = f"{image.rpartition('/')[2].replace(':', '-')}.tar"
    fetch = "run the same command, which builds the image, then `" if is_built else f"run `docker pull {image} && "
    return (
        f"On a machine with access to the internet, {fetch}docker save -o {file} {image}`. Copy that file here, and run "
        f"`docker load -i {file}`"
    )


def with_retries[T](attempt: Callable[[], T], report: Report) -> T:
    """Retry `attempt` on a temporary Unreachable. The retry period starts at the first failure, so a slow one is retried too."""
    deadline = None
    while True:
        try:
            return attempt()
        except Unreachable as error:
            if not is_temporary(str(error)):
                raise
            if deadline is None:
                report(f"{error!s}; retrying")
                deadline = Deadline("a download", RETRY_SECONDS, PAUSE_SECONDS)
            if not deadline.pause(error):
                raise


def proxy_variables() -> dict[str, str]:
    """Proxy variables from Docker's config.json, for downloads. Empty if the environment already sets a proxy."""
    configured = {} if has_proxy(os.environ) else configured_proxies(address_of())
    return {name: value.replace("host.docker.internal", "127.0.0.1") for name, value in configured.items()}


def without_logins(text: str) -> str:
    """Strip user names and passwords from the URLs in a text."""
    return re.sub(r"(?<=://)[^/\s]*@", "", text)
