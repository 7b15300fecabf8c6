"""A refusal of `up` is one message with its own exit code, wherever it is raised; packaging/test_what_it_says.py has more."""

import pytest

from tests.live.harness import deployed_stack, engine, module_stack
from tests.live.ledger import fill
from topologies.errors import ExitCode

NOISE = ("unhandled", "tries again", "update failed", "Traceback", "RuntimeError", "[redis-topologies]", "stops here", "error:")

SPEC = {"topology": "standalone", "persistence": {"policy": "none"}}

stack = module_stack(deployed_stack, "refusal", SPEC)


@pytest.mark.usefixtures("access")
def test_a_refusal_is_also_told_when_pulumi_shows_its_own_display(stack):
    try:
        stack.script("up", "--diff", "--set", "tls=required").failed(ExitCode.INVALID).says("use tls: preferred first")
    finally:
        stack.configure()


def test_an_option_that_nobody_knows_is_a_usage_error(stack):
    refused = stack.script("up", "--fast").failed(ExitCode.USAGE)
    assert refused.text.strip().endswith("unknown flag: --fast") and len(refused.text.strip().splitlines()) == 1, refused.told()


def test_a_dry_run_makes_the_checks_and_stores_nothing(stack):
    stack.script("up").ok()
    before = stack.stack_file.read_text(), stack.outputs(), {container.id for container in stack.containers()}
    stack.script("up", "--dry-run", "--set", "tls=required").failed(ExitCode.INVALID).says("use tls: preferred first")
    stack.script("up", "--dry-run", "--set", "limits.processes=999").ok().says("would replace node-1")
    assert (stack.stack_file.read_text(), stack.outputs(), {container.id for container in stack.containers()}) == before


def test_the_consent_to_lose_data_lasts_for_one_update(make):
    stack = make(SPEC)
    access = stack.access()
    fill(access, "given-up", 10)
    stack.script("up", "--set", "limits.processes=998", "--accept-loss").ok().says("replacing node-1")
    fill(access, "kept", 10)
    stack.script("up", "--set", "limits.processes=997").failed(ExitCode.INVALID).says(f"up --stack {stack.name} --accept-loss`")


@pytest.mark.full
def test_a_failure_of_docker_is_told_in_docker_s_words(make):
    stack = make(SPEC)
    access = stack.access()
    volume = f"redis-{stack.name}-config"
    holder = engine().containers.create(access.inventory.engine.image, volumes=[f"{volume}:/config"], network_mode="none")
    try:
        failed = stack.script("down", "--data", "delete").failed(ExitCode.UNREACHABLE)
    finally:
        holder.remove(v=True)
    assert failed.errors.count("Docker failed on volume") == 1, failed.told()
    assert not [words for words in (*NOISE, "sdk", "occurred") if words in failed.text], failed.told()
    stack.script("down", "--data", "delete").ok()
