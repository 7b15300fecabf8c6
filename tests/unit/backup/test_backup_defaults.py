"""What a `backup` section turns on, which repositories it takes, and how restic reaches them."""

from pathlib import Path
from urllib.parse import urlsplit

import pytest

from topologies.backup.job.job_context import JobContext
from topologies.backup.repository.home import BackupHome
from topologies.backup.repository.rest_server import _proxies
from topologies.backup.repository.restic import Repository
from topologies.backup.stack_backups import StackBackups
from topologies.docker.engine.http_proxy import for_containers
from topologies.migration.carried_spec import with_fields_of
from topologies.spec.fields.backup import BackupSettings
from topologies.spec.fields.stack import Spec
from topologies.spec.load import parse_spec
from topologies.spec.stored import stored_spec

PROXY = "http://joe:secret@proxy.example:3128"


@pytest.mark.parametrize(
    ("lines", "schedule"),
    [
        ("", None),
        ("backup: {}", "0 3 * * *"),
        ("backup: {repository: /srv/backups}", "0 3 * * *"),
        ("backup: {schedule: never}", None),
    ],
)
def test_a_section_means_a_daily_backup(lines, schedule):
    spec = parse_spec(f"topology: standalone\n{lines}").spec
    assert spec.backup.schedule == stored_spec(spec.as_data()).backup.schedule == schedule


@pytest.mark.parametrize("stored", [{"schedule": None}, {"repository": "volume"}], ids=["as JSON", "through Pulumi"])
def test_a_stack_that_was_deployed_without_a_schedule_has_none_until_its_next_up(stored):
    assert not stored_spec({"topology": "standalone", "backup": stored}).backup.needs_agent


@pytest.mark.parametrize("section", ["{}", "{schedule: never, source: primary}"])
def test_a_migration_carries_the_schedule_and_its_absence(section):
    old = parse_spec(f"topology: standalone\nbackup: {section}").spec
    data, _ = with_fields_of(old, {"topology": "standalone"})
    assert Spec.model_validate(data).backup == old.backup


@pytest.mark.parametrize(
    "lines", ["backup: {repository: 'azure:shop:/'}", "restore_from: {stack: a, repository: 'azure:shop:/'}"]
)
def test_azure_is_refused(lines):
    (problem,) = parse_spec(f"topology: standalone\n{lines}").findings.problems
    assert "cannot reach Azure" in str(problem)


def test_a_stored_spec_with_azure_still_opens():
    assert stored_spec({"topology": "standalone", "backup": {"repository": "azure:shop:/"}}).backup.is_remote


@pytest.mark.parametrize(
    ("repository", "proxy"), [("s3:https://s3.example/shop", PROXY), ("sftp:host:/shop", None), ("volume", None)]
)
def test_restic_gets_the_proxy_of_the_user(tmp_path, monkeypatch, repository, proxy):
    monkeypatch.setenv("HTTPS_PROXY", PROXY)
    setup = StackBackups("shop", BackupSettings(repository=repository)).setup()
    assert JobContext(setup, BackupHome(tmp_path), print).repository._environment.get("https_proxy") == proxy
    assert "secret" not in repr(setup)


@pytest.mark.parametrize("address", ["http://127.0.0.1:3128", "localhost:3128", "http://joe:secret@[::1]:3128/"])
def test_a_proxy_that_no_container_reaches_is_left_out(address):
    assert for_containers({"https_proxy": address}) == {}


@pytest.mark.parametrize(
    ("host", "is_direct"), [("10.1.2.3", True), ("nas.office", True), ("192.0.2.1", False), ("myoffice", False)]
)
def test_own_requests_take_the_way_that_restic_takes(host, is_direct):
    variables = for_containers({"HTTPS_PROXY": PROXY, "NO_PROXY": "10.0.0.0/8, .office"})
    repository = Repository(f"rest:https://{host}/", Path("/nowhere"), None, lambda: variables)
    assert _proxies(repository, urlsplit(f"https://{host}/")) == ({} if is_direct else {"https": PROXY})


@pytest.mark.parametrize(
    ("file", "said"),
    [
        ("/backup/restic-temp-pack-1", "the disk of the Docker host is full"),
        ("/backup/archive-cache/0a/index/tmp-1", "the disk of the Docker host is full"),
        ("/tmp/restic-temp-pack-1", "the memory of its container"),  # noqa: S108 - the container's own
        ("/repository/data/0a/0a1-tmp-1", "the repository at /repository is full"),
        ("/backup/data/0a/0a1", "the repository at /repository is full"),
    ],
)
def test_an_error_names_the_disk_that_is_full(monkeypatch, file, said):
    monkeypatch.setattr("tempfile.gettempdir", lambda: "/tmp")  # noqa: S108 - the container's own
    repository = Repository("/repository", Path("/backup/password"), None)
    assert said in str(repository.explain(1, f"Fatal: write {file}: no space left on device", "backup"))
