"""Stacks of the installed package grow old with nothing but the cron line of docs/production.md."""

import json
import re
import shutil
from contextlib import contextmanager
from itertools import product
from pathlib import Path
from urllib.parse import urlsplit

import pytest
import yaml

from tests.live.aging import DAY, ISSUED_EARLIER, LATER, PAGE, Application, run_cron, with_startup_code
from tests.live.harness import build_image, fresh_name
from tests.live.new_user import give_to_user, new_user, wheel_of, with_ssh
from tests.live.programs import remove_components
from tests.live.receivers import WebServer, bridge_address, serving
from tests.live.rest import USER, rest_server
from tests.live.ssh_servers import SSH_HOSTS
from tests.unit.security.company import issued, write
from tests.waiting import wait_until
from topologies.errors import ExitCode
from topologies.stack.pulumi_cli.history import KEPT_UPDATES

COMMAND = "redis-topologies"
SMALL = {"topology": "standalone", "tls": "required", "engine": {"version": "8.0"}, "memory": {"maxmemory": "64mb"}}
STEP_DAYS = 28
"""Less than the 30 days in which a certificate is due."""
QUIET_YEARS = 8
"""Each of the authority's first years is like the next one, so they are left out."""
ALERT_SECONDS = 120
LIFE_SECONDS = 90


@pytest.fixture(scope="module")
def user(installation):
    build_image("redis-8.0")
    return new_user(installation, wheel_of(installation), "time-machine")


@contextmanager
def declared(user, spec):
    """The name of a stack with this spec, which is not up yet."""
    stack = fresh_name("years")
    (user.folder / f"{stack}.yaml").write_text(yaml.safe_dump(spec))
    give_to_user(user.folder)
    try:
        yield stack
    finally:
        user.attempt(COMMAND, "down", "--stack", stack, "--data", "delete")
        remove_components(stack)


def up_with_old_certificates(user, stack, authority_days, node_days):
    earlier = with_startup_code(user, ISSUED_EARLIER.format(authority_days=authority_days, node_days=node_days))
    earlier.run(COMMAND, "up", f"{stack}.yaml")


def history_of(user, stack):
    backend = Path(user.env["HOME"], ".local/state/redis-topologies/pulumi/.pulumi")
    return [file for kind in ("history", "backups") for file in backend.glob(f"{kind}/*/{stack}/*")]


@pytest.mark.release
def test_certificates_are_renewed_and_the_history_is_bounded_without_a_setting(user, tmp_path):
    with declared(user, SMALL) as stack:
        up_with_old_certificates(user, stack, 340, 340)
        application = Application.of(user, stack, tmp_path / "ca.crt")
        assert application.ask("INCR visits") == ":1" and "expired" in application.ask("INCR visits", days=30)
        first_update = history_of(user, stack)
        for file, age in product(first_update, range(1, 2 * KEPT_UPDATES)):
            shutil.copy(file, file.with_name(re.sub(r"\d{19}", lambda time, age=age: str(int(time[0]) - age), file.name)))
        assert run_cron(user, stack) == (0, "rotate: all nodes have new certificates")
        assert len(history_of(user, stack)) == len(first_update) * (KEPT_UPDATES + 1) > 0
        assert application.ask("INCR visits", days=360) == ":2"
        assert run_cron(user, stack) == (0, "")


@pytest.mark.release
@pytest.mark.monitored
def test_a_person_hears_of_a_new_authority_months_before_and_can_finish_early(user, tmp_path):
    with serving(WebServer(bridge_address())) as web, declared(user, {**SMALL, "monitoring": {"webhook": web.url}}) as stack:
        up_with_old_certificates(user, stack, 3445, 100)
        uninformed = Application.of(user, stack, tmp_path / "old.crt")
        code, mail = run_cron(user, stack)
        assert code == 0 and "applications need the new `connection` by then" in mail, mail
        assert run_cron(user, stack) == (0, "")
        assert uninformed.ask("INCR visits", days=170) == ":1"
        wait_until("the alert", lambda: "" if "RedisAuthorityEnds" in web.alerts else str(web.alerts), ALERT_SECONDS)
        informed = Application.of(user, stack, tmp_path / "both.crt")
        user.run(COMMAND, "rotate", "--stack", stack, "ca", "--grace", "0s")
        assert informed.ask("INCR visits", days=360) == ":2" and "verify error" in uninformed.ask("INCR visits")


@pytest.mark.full
def test_certificates_that_are_issued_elsewhere_are_taken_from_the_folder_or_asked_for(user, tmp_path):
    authority, folder = issued("Root", days=(-100, 3000)), user.folder / "pki"

    def renew(days):
        node = issued("node", authority, ("10.214.9.10", "127.0.0.1"), days)
        give_to_user(write(folder, ca_crt=authority.pem, tls_crt=node.pem, tls_key=node.key_pem()))

    renew((-80, 10))
    with declared(
        user, {**SMALL, "tls": {"mode": "required", "ca": str(folder)}, "network": {"subnet": "10.214.9.0/24"}}
    ) as stack:
        user.run(COMMAND, "up", f"{stack}.yaml")
        code, mail = run_cron(user, stack)
        assert code == ExitCode.MISSED and f"put renewed ones into {folder}" in mail, mail
        renew((-1, 89))
        assert run_cron(user, stack) == (0, f"rotate: the nodes have the renewed certificates from {folder}")
        assert Application.of(user, stack, tmp_path / "ca.crt").ask("INCR visits", days=80) == ":1"


@pytest.mark.full
def test_a_schedule_that_was_off_for_too_long_ends_the_outage(user, tmp_path):
    """The certificates of the nodes have expired, and so has their authority."""
    with declared(user, {**SMALL, "topology": "sentinel", "endpoint": {}}) as stack:
        up_with_old_certificates(user, stack, 3650 - LIFE_SECONDS / DAY, 365 - LIFE_SECONDS / DAY)
        application = Application.of(user, stack, tmp_path / "ca.crt")
        wait_until("the outage", lambda: "" if "expired" in application.ask("PING") else "none", 2 * LIFE_SECONDS, poll_seconds=2)
        code, mail = run_cron(user, stack)
        assert code == 0 and "need the new `connection`" in mail, mail
        assert Application.of(user, stack, tmp_path / "ca.crt").ask("INCR visits") == ":1"
        assert run_cron(user, stack) == (0, "")


@pytest.fixture
def stack_of_page(user, machines):
    """The operator, and the name of the page's stack, which is not up yet."""
    spec = yaml.safe_load(re.search(r"^```yaml\n(.*?)^```", PAGE.read_text(), re.DOTALL | re.MULTILINE)[1])
    operator = with_ssh(user, machines)
    with rest_server() as rest, serving(WebServer(bridge_address())) as web:
        spec["backup"] |= {"repository": rest.place, "ca": Path(rest.ca_file).read_text()}
        for name, text in {"app.password": "a" * 48, "RESTIC_REST_USERNAME": USER, "RESTIC_REST_PASSWORD": rest.password}.items():
            (user.folder / name).write_text(text)
            (user.folder / name).chmod(0o600)
        with declared(operator, spec | {"hosts": SSH_HOSTS, "monitoring": {"webhook": web.url}}) as stack:
            operator.run(COMMAND, "hosts", "join", "--stack", stack)
            yield operator, stack


@pytest.mark.monitored
@pytest.mark.full
@pytest.mark.separate(seconds=450)
def test_the_stack_of_the_page_outlives_its_authority(stack_of_page, tmp_path):
    operator, stack = stack_of_page
    age = QUIET_YEARS * 365
    first_day = with_startup_code(operator, LATER.format(days=0) + ISSUED_EARLIER.format(authority_days=age, node_days=0))
    first_day.run(COMMAND, "up", f"{stack}.yaml")
    for name in ("RESTIC_REST_USERNAME", "RESTIC_REST_PASSWORD"):
        first_day.run("sh", "-c", f"{COMMAND} backup secret {name} --stack {stack} < {name}")
    application = Application.of(first_day, stack, tmp_path / "ca.crt")
    endpoints = [urlsplit(urls["url"]) for urls in application.connection["host"]["endpoints"].values()]
    notice_day, files = None, {}
    for visits, day in enumerate(range(STEP_DAYS, 3 * 366, STEP_DAYS), start=1):
        today, endpoint = with_startup_code(operator, LATER.format(days=day)), endpoints[visits % len(endpoints)]
        code, mail = run_cron(today, stack)
        assert code == 0, f"on day {day}: {mail}"
        if "need the new `connection`" in mail:
            assert notice_day is None, f"a second notice on day {day}"
            notice_day = day
        if notice_day and day - notice_day == 5 * STEP_DAYS:  # the person takes months
            application = Application.of(today, stack, tmp_path / "ca.crt")
        # Nothing may expire before the next run.
        assert application.ask("INCR visits", day + STEP_DAYS, (endpoint.hostname, endpoint.port)) == f":{visits}", f"day {day}"
        for sentinel in application.connection["host"]["sentinels"]:
            assert application.ask("PING", day + STEP_DAYS, (sentinel[0], int(sentinel[1]))) == "+PONG", f"day {day}"
        if mail:
            print(f"day {day}: {mail}")
            found = (path for kept in (".local", ".pulumi", ".cache") for path in Path(operator.env["HOME"], kept).rglob("*"))
            files[day] = {path for path in found if path.is_file() and ".log" not in path.name} - {*history_of(operator, stack)}

    assert notice_day is not None and 3650 - age - notice_day > 6 * 30
    assert len(files) < 7, "something was renewed more than once a year"
    today.run(COMMAND, "backup", "create", "--stack", stack)
    assert json.loads(today.run(COMMAND, "connection", "--stack", stack, "--json"))["ca"].count("BEGIN CERTIFICATE") == 1
    assert files[max(files)] == files[min(files)], "something besides logs and Pulumi's history grows"
