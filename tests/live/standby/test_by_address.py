"""A standby whose user has the installed wheel and only the addresses, CA and one password of the source."""

import json
import shutil
import time

import pytest

from tests.live.docker_hosts import ADDRESSES, ENVIRONMENT
from tests.live.harness import Result, Stack
from tests.live.ledger import Load, lost
from tests.live.new_user import give_to_user, new_user, wheel_of
from tests.live.receivers import WebServer, serving
from tests.live.two_sites import COMMON, HANG_SECONDS, ask, assert_follows, declared_sites, is_paused, load_images, promote
from tests.waiting import wait_until
from topologies.errors import ExitCode
from topologies.operations.promotion import FENCE_SECONDS
from topologies.spec.engine_candidates import BUILD_IMAGES

pytestmark = [pytest.mark.full, pytest.mark.monitored]

ENGINE, OLDER_ENGINE = {"engine": {"version": "7.4"}}, {"engine": {"version": "7.0"}}
SOURCE = {**COMMON, **ENGINE, "topology": "replication", "replicas": 1, "network": {"address": ADDRESSES["a"]}}
STANDBY = {**ENGINE, "persistence": {"policy": "rdb"}}
MISTAKES = [
    ({"link": {"password_file": "ca"}}, "refuses user backup"),
    ({"link": {"ca_file": "certs/ca.pem"}}, "has no valid certificate"),
    ({"link": {"addresses": [f"{ADDRESSES['a']}:9"]}}, "does not answer"),
    (OLDER_ENGINE, "cannot read the data of redis 7.4"),
]


class InstalledStack(Stack):
    """Its commands are those of a user of the wheel, with a Pulumi state of their own."""

    def __init__(self, stack, user):
        super().__init__(stack.name, user.folder, user.folder / f"{stack.name}.yaml")
        certificates = shutil.copytree(stack.extra_env["DOCKER_CERT_PATH"], user.folder / "certs")
        give_to_user(certificates)
        user.env.update({name: stack.extra_env[name] for name in ("DOCKER_HOST", "DOCKER_TLS_VERIFY", BUILD_IMAGES)})
        user.env.update(DOCKER_CERT_PATH=str(certificates), REQUESTS_CA_BUNDLE=str(certificates / "ca.pem"))
        self.user, self.saved = user, None

    def script(self, name, *arguments):
        began = time.monotonic()
        done = self.user.attempt("redis-topologies", name, *arguments, "--stack", self.name)
        return Result(name, done.returncode, done.stdout, done.stderr, time.monotonic() - began)

    def up(self):
        return self.script("up", self.spec.name)

    def outputs(self):
        self.saved = self.saved or json.loads(self.script("pulumi", "stack", "output", "--json", "--show-secrets").ok().output)
        return self.saved


@pytest.fixture(scope="module")
def sites(tmp_path_factory, installation):
    with declared_sites(tmp_path_factory.mktemp("sites"), SOURCE, {**STANDBY, "monitoring": {}}) as sites:
        load_images(sites.machines, "b", OLDER_ENGINE)
        sites.source.script("up").ok()
        sites.standby.stack_file.unlink()
        sites.standby = InstalledStack(sites.standby, new_user(installation, wheel_of(installation)))
        yield sites


def declare(sites, link=None, **fields):
    """What the guide tells the user to copy."""
    login = json.loads(sites.source.script("connection", "--user", "backup", "--json").ok().output)
    for name in ("ca", "password"):
        (sites.standby.folder / name).write_text(login[name] + "\n")
    nodes = json.loads(sites.source.script("status", "--json").output)["nodes"]
    addresses = [f"{ADDRESSES['a']}:{node['host_port']}" for node in nodes]
    source = {"stack": sites.source.name, "addresses": addresses, "ca_file": "ca", "password_file": "password"}
    sites.declare_standby(standby_of=source | (link or {}), **STANDBY | fields)


def check_a_mistake_is_refused_before_anything_is_created(sites, mistake, reason):
    declare(sites, **mistake)
    sites.standby.up().failed().says(reason)
    assert sites.machines.names("b", "container", "--all") + sites.machines.names("b", "volume") == []


def check_it_follows(sites):
    declare(sites)
    sites.standby.up().ok()
    assert_follows(sites, "first")
    sites.standby.script("status").ok().says("ok: standby,")


def check_up_takes_the_new_password_after_a_rotation(sites):
    sites.source.script("rotate", "passwords", "--grace", "0s").ok()
    declare(sites)
    sites.standby.up().ok()
    assert ask(sites.standby.access(), "node-1", "CLIENT", "KILL", "TYPE", "master") == 1
    assert_follows(sites, "rotated")
    assert sites.docker(sites.standby, "exec", "node-1", "find", "/data", "-name", "kept", "-o", "-name", "held.rdb") == ""


def check_a_cut_link_raises_the_alert(sites):
    with serving(WebServer(f"10.99.{ENVIRONMENT}.1")) as receiver:
        declare(sites, monitoring={"webhook": receiver.url})
        sites.standby.up().ok()
        with sites.cut_link():
            wait_until("the alert", lambda: "" if "RedisStandbyLag" in receiver.alerts else "none", HANG_SECONDS)
        assert "RedisShardWithoutPrimary" not in receiver.alerts


def check_a_planned_promotion_loses_nothing_and_the_source_stays_paused_until_the_sites_are_separated(sites):
    sites.wait_in_sync()
    source = sites.source.access()
    with Load(source, "planned") as load:
        load.wait_for(100)
        assert promote(sites.standby)["pause_seconds"]
    assert lost(sites.standby.access(), load.ledger) == []
    sites.docker(sites.standby, "restart", "node-1")
    time.sleep(FENCE_SECONDS)
    assert is_paused(source, "node-1")
    sites.standby.script("status").failed(ExitCode.MISSED).says(f"down --stack {sites.source.name}")
    sites.declare_standby(standby_of=None, **STANDBY)
    sites.standby.up().ok()
    wait_until("the end of the pause", lambda: "paused" if is_paused(source, "node-1") else "", HANG_SECONDS)


@pytest.mark.separate(seconds=240)
def test_the_life_of_a_standby_by_address(sites):
    for mistake, reason in MISTAKES:
        check_a_mistake_is_refused_before_anything_is_created(sites, mistake, reason)
    check_it_follows(sites)
    check_up_takes_the_new_password_after_a_rotation(sites)
    check_a_cut_link_raises_the_alert(sites)
    check_a_planned_promotion_loses_nothing_and_the_source_stays_paused_until_the_sites_are_separated(sites)
