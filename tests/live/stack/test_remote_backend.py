"""Pulumi's state in an object store, whose URL each colleague spells differently."""

import subprocess
from pathlib import Path
from urllib.parse import urlsplit

import pytest

from tests.live.backup.test_backup_s3 import LOGIN, bucket  # noqa: F401 - a fixture
from tests.live.harness import LABEL, Stack, engine, throw_away_stack
from tests.live.ledger import fill, lost
from topologies.stack.pulumi_cli.pulumi_stack import PulumiStack
from topologies.stack.pulumi_cli.workspace import Workspace
from topologies.stack.recorded_owner import OwnerRecord

pytestmark = [pytest.mark.live, pytest.mark.full]

SPEC = {"topology": "standalone", "memory": {"maxmemory": "64mb"}}


def containers(stack: Stack) -> dict[str, str]:
    """The owner of each container, by its id."""
    found = engine().containers.list(all=True, filters={"label": f"{LABEL}.stack={stack.name}"})
    return {container.id: container.labels[f"{LABEL}.owner"] for container in found}


def create_bucket(url: str) -> None:
    """The server of the fixture `bucket` accepts only requests that are signed with its LOGIN."""
    command = ["curl", "--fail-with-body", "--no-progress-meter", "--noproxy", "*", "--config", "-", "--request", "PUT", url]
    settings = f'aws-sigv4 = "aws:amz:us-east-1:s3"\nuser = "{":".join(LOGIN.values())}"\n'
    subprocess.run(command, input=settings, text=True, check=True, timeout=30)


def test_a_stack_stays_the_same_under_every_spelling(bucket: str, tmp_path: Path, pytestconfig: pytest.Config) -> None:  # noqa: F811
    endpoint = f"http://{urlsplit(bucket.removeprefix('s3:')).netloc}"
    create_bucket(f"{endpoint}/states")
    options = f"endpoint={endpoint}&s3ForcePathStyle=true"
    with throw_away_stack("remote", SPEC, tmp_path, pytestconfig) as stack:
        stack.extra_env |= {**LOGIN, "AWS_EC2_METADATA_DISABLED": "true"}

        def spell(query: str) -> None:
            stack.extra_env["PULUMI_BACKEND_URL"] = f"s3://states?{query}"

        spell(f"{options}&region=us-east-1")
        try:
            stack.script("up").ok()
            ledger, first = fill(stack.access(), "kept", 100), containers(stack)
            tag = OwnerRecord(stack.name, PulumiStack(stack.name, Workspace(tmp_path))).tag
            stack.pulumi("stack", "tag", "rm", tag, "--stack", stack.name).ok()  # as earlier releases leave it

            spell(f"region=us-east-1&{options}")
            stack.script("up").ok()
            assert containers(stack) == first
            assert stack.pulumi("stack", "tag", "get", tag, "--stack", stack.name).ok().output.strip() in first.values()
            stack.script("down").ok()

            spell(f"{options}&region=us-east-1&awssdk=v2")
            stack.up().ok()
            assert set(containers(stack).values()) == set(first.values())
            assert lost(stack.access(), ledger) == []
        finally:
            stack.script("down", "--data", "delete").ok()
        assert stack.leftovers() == []
