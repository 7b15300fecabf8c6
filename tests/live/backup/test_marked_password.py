"""Releases up to 0.4 stored a piped repository password with its byte-order mark. Their repositories must open without it."""

import pytest

from tests.live.harness import container_output
from topologies.plan.nodes import CLIENT_IMAGE

pytestmark = pytest.mark.live

SCRIPT = r"""
cd /tmp && printf '\357\273\277secret' > marked && printf secret > plain
restic --no-cache -r repository --password-file marked init >/dev/null
restic --no-cache -r repository --password-file plain cat config
"""


def test_restic_skips_the_mark_in_its_password_file():
    output = container_output(CLIENT_IMAGE, ["-ec", SCRIPT], entrypoint="sh", network_mode="none")
    assert b"chunker_polynomial" in output
