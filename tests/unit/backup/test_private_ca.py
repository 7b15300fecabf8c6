"""Repositories behind a private CA: the certificates travel with the settings, and restic gets them as a file."""

from pathlib import Path

import pytest
from pydantic import ValidationError

from topologies.backup.job.job_context import JobContext
from topologies.backup.point_in_time.archiver import archive_repository
from topologies.backup.repository.home import BackupHome
from topologies.backup.stack_backups import StackBackups
from topologies.spec.checks import check
from topologies.spec.fields.backup import BackupSettings
from topologies.spec.fields.stack import Spec

PLACE = "rest:https://backups.example:8000/"
CERTIFICATE = """\
-----BEGIN CERTIFICATE-----
MIIBejCCASGgAwIBAgIUU3m8cwueH5VPvpNxpNcCfEFBAlkwCgYIKoZIzj0EAwIw
EjEQMA4GA1UEAwwHVGVzdCBDQTAgFw0yNjEyMTcxOTI1MzdaGA8yMTI2MTEyMzE5
MjUzN1owEjEQMA4GA1UEAwwHVGVzdCBDQTBZMBMGByqGSM49AgEGCCqGSM49AwEH
A0IABDH0x+Xceu0H4/Q2cp3lXYcxJoto53d2rS+FyKCKdPx6kgEyUuFv9rEVHOZQ
T0MTdvky5Hd4kwyWYjGz5GuiFbKjUzBRMB0GA1UdDgQWBBQboNA0XZwW9PitTj8T
XwMUB3+9XDAfBgNVHSMEGDAWgBQboNA0XZwW9PitTj8TXwMUB3+9XDAPBgNVHRMB
Af8EBTADAQH/MAoGCCqGSM49BAMCA0cAMEQCIFEb02NUgT1iUIKiNHqKlKXexUyD
thSf6qSmYLN2wvUrAiAwrAGu8u81G5ol+bxL8SoYTeRmMrpLWpkDXqOWCdnBqg==
-----END CERTIFICATE-----
"""


def test_a_job_checks_the_server_with_the_certificates_of_the_file_that_the_spec_names(tmp_path: Path) -> None:
    file = tmp_path / "our-ca.pem"
    file.write_text(CERTIFICATE)
    settings = BackupSettings(repository=PLACE, ca=str(file))
    request = StackBackups("shop", settings).setup()
    file.unlink()  # a container has no file of this machine
    session = JobContext(request, BackupHome(tmp_path / "home"), lambda _: None)
    for repository in (session.repository, session.repository.without_cache(), archive_repository(session)):
        assert Path(repository._environment["RESTIC_CACERT"]).read_text() == CERTIFICATE


def test_a_file_that_is_not_there_or_holds_no_certificate_is_refused(tmp_path: Path) -> None:
    with pytest.raises(ValidationError, match="cannot be read"):
        BackupSettings(ca="certificates/missing.pem")
    (tmp_path / "empty.pem").write_text("no certificate\n")
    with pytest.raises(ValidationError, match="holds no certificate"):
        BackupSettings(ca=str(tmp_path / "empty.pem"))


def test_certificates_for_a_repository_without_https_are_warned_of() -> None:
    def warnings(place: str) -> int:
        backup = {"repository": place, "ca": CERTIFICATE}
        found = check(Spec.model_validate({"topology": "standalone", "backup": backup}), "shop")
        return sum(one.path == "backup.ca" for one in found.warnings)

    assert [warnings(place) for place in (PLACE, "volume", "rest:http://backups.example:8000/")] == [0, 1, 1]
