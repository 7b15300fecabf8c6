"""A folder of the spec that a job's container and the Docker host do not share."""

import pytest

from topologies.docker.volumes import host_folders
from topologies.errors import InvalidInput


@pytest.fixture(params=["socket", "dind"])
def job(request, monkeypatch, tmp_path):
    """Returns a function that checks a folder, from a job whose workspace is `tmp_path`."""
    for name in host_folders.WORKSPACE_VARIABLES:
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("GITHUB_WORKSPACE", str(tmp_path))
    monkeypatch.chdir("/")
    monkeypatch.setattr(host_folders, "is_in_container", lambda: True)
    monkeypatch.setattr(host_folders, "is_engine_remote", lambda: True)
    monkeypatch.setattr(host_folders, "runs_in_vm", lambda: request.param == "socket")

    def check(folder, is_shared):
        monkeypatch.setattr(host_folders, "_is_shared", lambda *_: is_shared)
        host_folders.require_shared_folder.__wrapped__(str(folder), "backup.repository", "image")

    return check


@pytest.mark.parametrize("is_shared", [False, True])
def test_a_folder_of_the_workspace_gives_a_warning_unless_the_host_shares_it(job, tmp_path, capsys, is_shared):
    job(tmp_path / "out/backups", is_shared)
    assert ("does not share this job's workspace" in capsys.readouterr().err) != is_shared
    assert not any(tmp_path.iterdir())


def test_another_folder_is_meant_to_be_on_the_docker_host(job, capsys):
    job("/mnt/only-on-the-docker-host", is_shared=False)
    assert capsys.readouterr().err == ""


@pytest.mark.parametrize("job", ["socket"], indirect=True)
def test_the_refusal_of_an_existing_folder_blames_no_virtual_machine(job, tmp_path):
    with pytest.raises(InvalidInput, match="this command runs in a container"):
        job(tmp_path, is_shared=False)


def test_a_job_in_the_network_of_the_host_still_has_its_own_files(job, tmp_path, capsys, monkeypatch):
    monkeypatch.setattr(host_folders, "is_engine_remote", lambda: False)
    job(tmp_path / "out/backups", is_shared=False)
    assert "does not share this job's workspace" in capsys.readouterr().err


def test_outside_a_container_the_refusal_names_the_virtual_machine(job, tmp_path, monkeypatch):
    monkeypatch.setattr(host_folders, "runs_in_vm", lambda: True)
    for name in ("is_in_container", "is_engine_remote"):
        monkeypatch.setattr(host_folders, name, lambda: False)
    with pytest.raises(InvalidInput, match="Docker runs in a virtual machine that does not see it"):
        job(tmp_path, is_shared=False)
