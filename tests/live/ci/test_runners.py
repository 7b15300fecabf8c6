"""The action and the jobs of examples/ci as they are written, run by `act` and `gitlab-ci-local`."""

import re
from xml.etree import ElementTree

import pytest
import yaml

from tests.live.ci.runners import (
    BARE_IMAGE,
    SHARED,
    commit,
    gitlab_files,
    job_volumes,
    provide_packages,
    provide_uv,
    run_act,
    run_gitlab,
    shop_spec,
)
from tests.live.ci_jobs import EXAMPLES, IMAGES
from tests.live.harness import engine, fresh_name
from topologies.backup.docker_objects import home_volume

pytestmark = [pytest.mark.live, pytest.mark.release]

WORKFLOW = ".github/workflows/redis.yml"
ACTION = "OWNER/redis-topologies@main"


@pytest.fixture(scope="module")
def shared(installation):
    provide_packages(installation)
    return installation


@pytest.fixture
def shop(tmp_path):
    """The user's repository."""
    return tmp_path / "shop"


def github_example():
    """The example under a name of its own, because `act` names a job's container after the workflow."""
    return (EXAMPLES / "github.yml").read_text().replace("name: Redis topology", f"name: {fresh_name('redis')}")


def require_passed(reports, *parts):
    for part in parts:
        suite = ElementTree.parse(reports / part / "junit.xml").getroot()  # noqa: S314 - our own file
        assert (suite.get("failures"), suite.get("errors")) == ("0", "0")
        assert int(suite.get("tests")) > int(suite.get("skipped", 0))


@pytest.mark.separate(seconds=150)
def test_the_github_example_passes_and_then_fails_on_a_warning(shared, shop, tmp_path):
    commit(shop, {WORKFLOW: github_example(), "shop.yaml": shop_spec()})
    passed = run_act(shared, shop, network="host")
    assert passed.code == 0
    assert "Run Main Install uv" not in passed.log
    require_passed(tmp_path / "artifacts/reports", "verify", "crash-primary")

    (shop / "shop.yaml").write_text(shop_spec() + "sentinel: {quorum: 1}")
    assert run_act(shared, shop, network="host").code != 0
    assert "sentinel.quorum is 1" in (tmp_path / "artifacts/reports/verify/junit.xml").read_text()


def in_bare_container(shared, shop, *inputs):
    """Run the example in a container of Debian 12 without Python, with one step of the action for each of `inputs`."""
    workflow = yaml.safe_load(github_example())
    workflow["on"] = workflow.pop(True)  # YAML 1.1 reads `on` as a boolean
    job = workflow["jobs"]["verify"]
    job["container"] = {"image": BARE_IMAGE, "options": " ".join(job_volumes(shared, shop))}
    job["steps"][1:2] = [{"uses": ACTION, "with": given} for given in inputs]
    commit(shop, {WORKFLOW: yaml.safe_dump(workflow), "shop.yaml": shop_spec(), "app/README": ""})
    return run_act(shared, shop, network="bridge", variables=provide_uv(shared))


@pytest.mark.separate(seconds=120)
def test_the_action_verifies_a_spec_in_a_container_job(shared, shop, tmp_path):
    assert in_bare_container(shared, shop, {"spec": "./shop.yaml", "drills": "crash-primary"}).code == 0
    require_passed(tmp_path / "artifacts/reports", "verify", "crash-primary")


@pytest.mark.separate(seconds=120)
def test_the_action_verifies_its_default_and_then_runs_a_script_in_a_container_job(shared, shop, tmp_path):
    script = """
    test -z "$(command -v python3)"
    exec 3<>"/dev/tcp/$REDIS_HOST/$REDIS_PORT"; printf 'PING\\r\\n' >&3; head -n 1 <&3
    """
    default = {"set": f"engine.image={IMAGES[0]}"}
    done = in_bare_container(shared, shop, default, {"spec": "../shop.yaml", "working-directory": "app", "run": script})
    assert done.code == 0 and "| -NOAUTH" in done.log
    require_passed(tmp_path / "artifacts/reports", "verify")
    assert len(set(re.findall(r"\| cache key: (\S+)", done.log))) == 2, "the spec file is part of the key"


@pytest.mark.separate(seconds=120)
def test_the_gitlab_example_waits_for_docker_and_passes(shared, shop):
    commit(shop, {**gitlab_files((EXAMPLES / "gitlab.yml").read_text()), "shop.yaml": shop_spec()})
    assert run_gitlab(shared, shop).code == 0
    require_passed(shop / "reports", "verify", "crash-primary")


PROGRAM = f"""
from topologies import Standalone

Standalone("cache", engine={{"image": "{IMAGES[0]}"}}, objectives={{"unavailable": {{"restart": "any"}}}})
"""
WITH_PULUMI = {"PATH": f"{SHARED}/bin:/usr/local/bin:/usr/sbin:/usr/bin"}


def with_cached_plugins(shop):
    (shop / ".cache/pulumi").mkdir(parents=True)
    (shop / ".cache/pulumi/plugins").symlink_to(f"{SHARED}/plugins")


@pytest.mark.separate(seconds=180)
def test_the_gitlab_job_of_a_pulumi_program_passes(shared, shop):
    files = {
        "infrastructure/check.sh": (EXAMPLES / "check.sh").read_text(),
        "infrastructure/Pulumi.yaml": "name: shop\nruntime: {name: python, options: {virtualenv: .venv}}",
        "infrastructure/__main__.py": PROGRAM,
        "infrastructure/requirements.txt": f"git+file://{SHARED}/toolkit",
    }
    with_cached_plugins(shop)
    commit(shop, files | gitlab_files((EXAMPLES / "gitlab-pulumi.yml").read_text()))
    merge_request = {"CI_PIPELINE_SOURCE": "merge_request_event", "CI_MERGE_REQUEST_TARGET_BRANCH_NAME": "main"}
    assert run_gitlab(shared, shop, {**merge_request, **WITH_PULUMI, "DRILLS": "crash-restart"}).code == 0
    assert "what this change does" in (shop / "reports/comment.md").read_text()
    require_passed(shop / "reports", "verify-cache", "crash-restart")


@pytest.mark.separate(seconds=120)
def test_a_backup_into_the_workspace_of_a_job_gives_a_warning(shared, shop, tmp_path):
    work = tmp_path / "work"  # in the job, and with the backup also on the Docker host
    steps = 'redis-topologies up cache.yaml --stack "$REDIS_SANDBOX"; redis-topologies backup create --stack "$REDIS_SANDBOX"'
    script = [
        f"pip install --quiet git+file://{SHARED}/toolkit",
        f"mkdir -p {work}; cp cache.yaml {work}; cd {work}",
        f"redis-topologies run empty -- sh -ec '{steps}'",
        "test ! -e backups",
    ]
    backup = {"repository": f"{work}/backups", "schedule": "never"}
    spec = {"topology": "standalone", "engine": {"image": IMAGES[0]}, "backup": backup}
    with_cached_plugins(shop)
    commit(shop, {**gitlab_files((EXAMPLES / "gitlab.yml").read_text(), script=script), "cache.yaml": yaml.safe_dump(spec)})
    done = run_gitlab(shared, shop, {**WITH_PULUMI, "PULUMI_HOME": "$CI_PROJECT_DIR/.cache/pulumi"})
    for stack in set(re.findall(r"\bsandbox-[0-9a-f]{8}\b", done.log)):  # the password of its backups outlives a stack
        engine().volumes.get(home_volume(stack)).remove()
    assert done.code == 0
    assert f"warning: backup.repository is {work}/backups, but the Docker host does not share" in done.log
    assert any((work / "backups/snapshots").iterdir())
