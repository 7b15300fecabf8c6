"""The shell side of set-up: env.sh, the engine step's messages, the tables that the steps read."""

import os
import pwd
import re
import shlex
import shutil
import subprocess
from pathlib import Path

import pytest

from toolchain import images
from topologies.paths import PROJECT_FOLDER
from topologies.stack.pulumi_cli.backend import local_backend

SCRIPTS = sorted(
    [
        *PROJECT_FOLDER.glob("toolchain/**/*.sh"),
        PROJECT_FOLDER / "env.sh",
        PROJECT_FOLDER / ".ci" / "run",
    ]
)
BASH = shutil.which("bash") or "/bin/bash"
ENV_SH = shlex.quote(str(PROJECT_FOLDER / "env.sh"))
SHOW = "PATH PULUMI_BACKEND_URL PULUMI_CONFIG_PASSPHRASE_FILE PULUMI_SKIP_UPDATE_CHECK PULUMI_HOME DOCKER_HOST"
SHOW += " PULUMI_HIDE_NOTIFICATIONS REDIS_TOPOLOGIES_EMPTY no_grpc_proxy"


def sourced(home: Path, before: str = "", **environment: str) -> dict[str, str]:
    """Variables as they are after `source env.sh` in a fresh shell whose home is `home`, in another folder."""
    show = "; ".join(f'printf "%s\\0" "{name}=${{{name}-}}"' for name in SHOW.split())
    answer = subprocess.run(
        [BASH, "-euc", f"{before}\nsource {ENV_SH}\n{show}"],
        cwd=home,
        env={"HOME": str(home), "PATH": "/usr/local/bin:/usr/bin:/bin", **environment},
        capture_output=True,
        text=True,
        check=True,
    )
    return dict(entry.split("=", 1) for entry in answer.stdout.split("\0") if entry)


def step(name: str, **environment: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [BASH, str(PROJECT_FOLDER / "toolchain" / "steps" / name)],
        env={"HOME": "/nonexistent", "PATH": "/usr/local/bin:/usr/bin:/bin:/usr/sbin", **environment},
        capture_output=True,
        text=True,
        check=False,
    )


@pytest.mark.parametrize("script", SCRIPTS, ids=lambda path: str(path.relative_to(PROJECT_FOLDER)))
def test_every_shell_script_is_well_formed(script: Path) -> None:
    answer = subprocess.run([BASH, "-n", str(script)], capture_output=True, text=True, check=False)
    assert answer.returncode == 0, answer.stderr


def test_env_gives_a_private_passphrase_and_a_local_backend(tmp_path: Path) -> None:
    found = sourced(tmp_path)
    state = tmp_path / ".local" / "state" / "redis-topologies"
    assert found["PULUMI_BACKEND_URL"] == local_backend(Path(state) / "pulumi")
    passphrase = Path(found["PULUMI_CONFIG_PASSPHRASE_FILE"])
    assert passphrase.stat().st_mode & 0o777 == 0o600
    assert re.fullmatch("[0-9a-f]{64}", passphrase.read_text())
    assert found["PULUMI_HOME"] == f"{tmp_path}/.pulumi", "without it, Pulumi writes to the home folder that the system knows"
    assert (state / "pulumi").stat().st_mode & 0o777 == 0o700
    assert sorted(path.name for path in state.iterdir()) == ["passphrase", "pulumi"]


def test_env_fails_without_a_folder_to_write_to_and_still_names_a_local_backend() -> None:
    """Without a backend, Pulumi would use its cloud service."""
    program = f"source {ENV_SH}; echo $? $PULUMI_BACKEND_URL"
    answer = subprocess.run([BASH, "-c", program], env={"HOME": "/dev/null"}, capture_output=True, text=True, check=False)
    assert answer.stdout.startswith("1 file://")
    assert "set HOME to a folder where you can" in answer.stderr


def test_env_fails_in_a_plain_sh_that_cannot_know_where_it_lies(tmp_path: Path) -> None:
    """Otherwise a script would continue with neither backend nor passphrase."""
    program = f". {ENV_SH}; echo $?"
    answer = subprocess.run(["sh", "-c", program], cwd=tmp_path, capture_output=True, text=True, check=False)
    expected = "0\n" if Path("/bin/sh").resolve().name == "bash" else "1\n"
    assert answer.stdout == expected


def test_without_home_it_is_the_users_home_folder() -> None:
    program = f"source {ENV_SH}; echo $HOME"
    environment = {"PULUMI_BACKEND_URL": "s3://states", "PULUMI_CONFIG_PASSPHRASE": ""}
    answer = subprocess.run([BASH, "-euc", program], env=environment, capture_output=True, text=True, check=True)
    assert answer.stdout.strip() == pwd.getpwuid(os.getuid()).pw_dir


def test_env_leaves_no_other_variable_behind(tmp_path: Path) -> None:
    names = f"compgen -v | grep -v -E '^(BASH|_|SECONDS|RANDOM|SRANDOM|EPOCH|PIPESTATUS|{SHOW.replace(' ', '|')}$)'"
    answer = subprocess.run(
        [
            BASH,
            "-c",
            f"before=$({names}); source {ENV_SH}; diff <(echo \"$before\") <({names} | grep -v '^before$')",
        ],
        env={"HOME": str(tmp_path), "PATH": "/usr/local/bin:/usr/bin:/bin"},
        capture_output=True,
        text=True,
        check=False,
    )
    assert answer.returncode == 0, answer.stdout


def test_two_shells_at_the_same_time_agree_on_one_passphrase(tmp_path: Path) -> None:
    program = f"source {ENV_SH}; cat $PULUMI_CONFIG_PASSPHRASE_FILE"
    environment = {"HOME": str(tmp_path), "PATH": "/usr/local/bin:/usr/bin:/bin"}
    shells = [subprocess.Popen([BASH, "-c", program], env=environment, stdout=subprocess.PIPE) for _ in range(6)]
    assert len({shell.communicate()[0] for shell in shells}) == 1


def test_env_keeps_the_passphrase_of_the_first_time(tmp_path: Path) -> None:
    first = Path(sourced(tmp_path)["PULUMI_CONFIG_PASSPHRASE_FILE"]).read_text()
    assert Path(sourced(tmp_path)["PULUMI_CONFIG_PASSPHRASE_FILE"]).read_text() == first


def test_env_makes_no_new_passphrase_for_stacks_that_exist(tmp_path: Path) -> None:
    passphrase = Path(sourced(tmp_path)["PULUMI_CONFIG_PASSPHRASE_FILE"])
    stacks = passphrase.parent / "pulumi" / ".pulumi" / "stacks" / "redis-topologies"
    stacks.mkdir(parents=True)
    (stacks / "shop.json").touch()
    passphrase.unlink()
    assert sourced(tmp_path)["PULUMI_CONFIG_PASSPHRASE_FILE"] == ""
    assert not passphrase.exists()


def test_env_keeps_pulumi_away_from_a_proxy(tmp_path: Path) -> None:
    found = sourced(tmp_path, f"source {ENV_SH}", https_proxy="http://127.0.0.1:9", no_proxy="example.org")
    assert found["no_grpc_proxy"] == "example.org,127.0.0.1,localhost"


def test_env_leaves_what_the_user_has_set(tmp_path: Path) -> None:
    found = sourced(tmp_path, PULUMI_BACKEND_URL="s3://states", PULUMI_CONFIG_PASSPHRASE="", DOCKER_HOST="tcp://engine:2375")
    assert found["PULUMI_BACKEND_URL"] == "s3://states"
    assert found["PULUMI_CONFIG_PASSPHRASE_FILE"] == ""
    assert found["DOCKER_HOST"] == "tcp://engine:2375"
    assert not (tmp_path / ".local").exists()


def test_env_sourced_twice_does_not_make_the_path_longer(tmp_path: Path) -> None:
    once = sourced(tmp_path)["PATH"]
    assert sourced(tmp_path, before=f"source {ENV_SH}")["PATH"] == once
    assert once.split(":")[0] == f"{PROJECT_FOLDER}/.venv/bin"


@pytest.mark.skipif(shutil.which("docker") is None, reason="needs the docker command")
def test_env_hands_on_the_engine_of_a_docker_context(tmp_path: Path) -> None:
    docker = "docker context create far --docker host=tcp://engine:2375 >/dev/null && docker context use far >/dev/null"
    assert sourced(tmp_path, before=docker)["DOCKER_HOST"] == "tcp://engine:2375"
    (tmp_path / "other").mkdir()
    assert sourced(tmp_path / "other")["DOCKER_HOST"] == ""


def test_an_engine_that_was_named_and_does_not_answer_is_not_replaced_by_another(tmp_path: Path) -> None:
    answer = step("engine.sh", DOCKER_HOST=f"unix://{tmp_path}/none.sock", HOME=str(tmp_path))
    assert answer.returncode == 69
    assert "none.sock (named by DOCKER_HOST) does not answer" in answer.stderr


def test_an_image_that_nobody_described_is_bad_usage(capsys: pytest.CaptureFixture[str]) -> None:
    assert images.main(["postgres"]) == 64
    assert "there is no image 'postgres'; use client, monitoring, endpoint, forwarder, redis-7.0" in capsys.readouterr().err


def test_the_docker_package_has_the_version_of_the_provider() -> None:
    versions = dict(re.findall(r"^(\w+)=([\d.]+)$", (PROJECT_FOLDER / "toolchain" / "versions.env").read_text(), re.MULTILINE))
    locked = dict(re.findall(r"^([a-z-]+)==([\d.]+)", (PROJECT_FOLDER / "requirements.txt").read_text(), re.MULTILINE))
    assert locked["pulumi-docker"] == versions["PULUMI_DOCKER_VERSION"]


@pytest.mark.parametrize(("folder", "least"), [(".", 41), ("topologies/recipes", 5)])
def test_every_locked_package_has_hashes_and_no_index_is_named(folder: str, least: int) -> None:
    text = (PROJECT_FOLDER / folder / "requirements.txt").read_text()
    entries = re.findall(r"^[A-Za-z0-9_.-]+==.*?(?=^[A-Za-z0-9]|\Z)", text, re.MULTILINE | re.DOTALL)
    assert len(entries) >= least
    assert [entry.split()[0] for entry in entries if "--hash=sha256:" not in entry] == []
    assert "://" not in text


def locked_in(folder: str) -> dict[str, str]:
    return dict(re.findall(r"^([a-z0-9-]+)==(\S+)", (PROJECT_FOLDER / folder / "requirements.txt").read_text(), re.MULTILINE))


@pytest.mark.parametrize("folder", [".", "topologies/recipes"])
def test_everything_that_is_asked_for_is_locked(folder: str) -> None:
    asked = re.findall(r"^([A-Za-z0-9-]+)", (PROJECT_FOLDER / folder / "requirements.in").read_text(), re.MULTILINE)
    assert [name for name in asked if name.lower() not in locked_in(folder)] == []


def test_a_package_of_both_locks_has_one_version() -> None:
    ours, theirs = locked_in("."), locked_in("topologies/recipes")
    assert {name: theirs[name] for name in ours if name in theirs} == {name: ours[name] for name in theirs if name in ours}
