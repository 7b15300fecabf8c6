"""The steps of examples/ci as they are written, in jobs that are containers, and after a job that was killed or cancelled."""

import re
import shlex
from xml.etree import ElementTree

import pytest
import yaml

from tests.live.ci_jobs import EXAMPLES, IMAGES, WORK, ci_runner
from tests.live.harness import ROOT
from tests.live.new_user import wheel_of
from tests.waiting import wait_until

pytestmark = pytest.mark.live


@pytest.fixture
def runner(installation):
    with ci_runner(installation) as made:
        yield made


def gitlab(runner):
    """Docker-in-Docker with TLS, as root. The runner restores the cache."""
    job = yaml.safe_load((EXAMPLES / "gitlab.yml").read_text())["redis-topology"]
    (cached,) = job["cache"]["paths"]
    steps = [f"mkdir .cache; ln -s {runner.cache} {cached}", *job["script"]]
    return {"way": "dind", "variables": job["variables"], "user": "0"}, steps


def jenkins(_runner):
    """The engine's socket, and a user id with neither a name nor a home folder."""
    return {"way": "socket"}, re.findall(r"^ +sh '(.*)'$", (EXAMPLES / "Jenkinsfile").read_text(), re.MULTILINE)


def github(runner):
    """The action's last step in a job with `container:`. test_runners.py runs the whole action, but cannot cancel it so."""
    workflow = yaml.safe_load((EXAMPLES / "github.yml").read_text())
    (given,) = (step["with"] for step in workflow["jobs"]["verify"]["steps"] if "redis-topologies" in step["uses"])
    action = yaml.safe_load((ROOT / "action.yml").read_text())
    values = {f"inputs.{name}": given.get(name, declared["default"]) for name, declared in action["inputs"].items()}
    last = action["runs"]["steps"][-1]
    exports = [f"export {name}={shlex.quote(values[value.split()[1]])}" for name, value in last["env"].items()]
    steps = [
        f"ln -s {runner.cache} /tmp/redis-topologies-images; ln -s {runner.installation}/python /tmp/redis-topologies",
        "\n".join([*exports, last["run"]]),
    ]
    return {"way": "socket", "variables": {"RUNNER_TEMP": "/tmp"}}, steps  # noqa: S108 - in the job's container


@pytest.mark.parametrize(
    ("service", "ending"),
    [
        pytest.param(gitlab, "killed", marks=[pytest.mark.release, pytest.mark.separate(seconds=90)]),
        pytest.param(jenkins, "killed", marks=[pytest.mark.release, pytest.mark.separate(seconds=90)]),
        (github, "cancelled"),
    ],
)
def test_an_example_verifies_its_spec_after_an_unfinished_job(runner, service, ending):
    settings, steps = service(runner)
    *setup, last = map(runner.installable, steps)
    with runner.job(**settings) as unfinished:
        for step in setup:
            unfinished.run(step)
        step = unfinished.start(last)
        wait_until("the nodes", lambda: "" if runner.running("sentinel-3") or step.poll() is not None else "none", 200)
        assert step.poll() is None
        if ending == "cancelled":
            unfinished.cancel(step)
    step.wait()
    wait_until("the end of that job's containers", lambda: " ".join(runner.running()), 90)
    assert runner.left() or ending == "cancelled", "the next job has nothing to remove"

    with runner.job(**settings) as job:
        for step in (*setup, last):
            job.run(step)
        assert runner.left() == []
        for part in ("verify", "crash-primary"):
            suite = ElementTree.fromstring(job.run(f"cat reports/{part}/junit.xml"))  # noqa: S314 - our own file
            assert (suite.get("name"), suite.get("failures"), suite.get("errors")) == (f"{part} on shop", "0", "0")
            assert int(suite.get("tests")) > 0 and float(suite.get("time")) > 0


PROGRAM = """
import pulumi, pulumi_docker as docker
from topologies import Standalone

cache = Standalone("cache", engine={"image": "IMAGE"}, objectives={"unavailable": {"restart": "any"}})
name, network = f"web-{pulumi.get_stack()}", [{"name": cache.network}]
docker.Container("web", name=name, image="IMAGE", entrypoints=["sleep", "infinity"], networks_advanced=network)
""".replace("IMAGE", IMAGES[0])
REPOSITORY = """
git init -q -b main; git config user.email test@example.com; git config user.name test
git commit -q --allow-empty -m First; git update-ref refs/remotes/origin/main HEAD; git add .; git commit -q -m Change
"""


@pytest.mark.separate(seconds=200)
def test_the_job_of_a_pulumi_program_passes_after_a_killed_one(runner):
    template = yaml.safe_load((EXAMPLES / "gitlab-pulumi.yml").read_text())["redis-topology"]
    variables = {name: value.replace("$CI_PROJECT_DIR", WORK) for name, value in template["variables"].items()}
    variables |= {"CI_MERGE_REQUEST_TARGET_BRANCH_NAME": "main", "DRILLS": "crash-restart", "HOME": WORK}
    script = "\n".join([*template["before_script"], *template["script"]])

    def check_out(job):
        job.write("infrastructure/check.sh", (EXAMPLES / "check.sh").read_text())
        job.write("infrastructure/Pulumi.yaml", "name: shop\nruntime: {name: python, options: {virtualenv: .venv}}")
        job.write("infrastructure/__main__.py", PROGRAM)
        job.write("infrastructure/requirements.txt", wheel_of(runner.installation))
        job.run(f"git config --global safe.directory '*'; {REPOSITORY}")
        job.run(f"mkdir -p .cache/pulumi; ln -s {runner.cache} .cache/; ln -s {runner.installation}/plugins .cache/pulumi/")

    with runner.job("dind", variables) as unfinished:
        check_out(unfinished)
        step = unfinished.start(script)
        wait_until("the program", lambda: "" if runner.running("web-") or step.poll() is not None else "none", 300)
        assert step.poll() is None
        own_containers = set(runner.running("web-"))
    step.wait()

    with runner.job("dind", variables) as job:
        check_out(job)
        job.run(script)
        # Docker removes the tunnel's container a moment after its end. That of the user's program is not ours to remove.
        wait_until("the removal of everything else", lambda: " ".join(set(runner.left()) - own_containers), 30)
        assert "what this change does" in job.run("cat reports/comment.md")
        assert job.run("ls reports/*/junit.xml").split() == ["reports/crash-restart/junit.xml", "reports/verify-cache/junit.xml"]
