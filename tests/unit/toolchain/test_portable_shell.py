"""Set-up works with the programs that macOS has. It uses the first bash on PATH, so put a bash 3.2 there to try that, too."""

import fcntl
import hashlib
import io
import re
import shutil
import subprocess
import sys
import tarfile

import pytest

from topologies.paths import PROJECT_FOLDER

TOOLCHAIN = PROJECT_FOLDER / "toolchain"
PROGRAMS = (
    "awk bash cat chmod cp curl cut dirname env find grep gzip id ln ls mkdir mv od rm sed sh shasum sleep sort tail tar tr wc"
)
NOT_ON_MACOS = r"mapfile|readarray|globstar|declare -A|local -n|@Q\}|,,\}|\^\^\}|\{\w+\}[<>]|&>>|\|&|xargs -d|stat -c|sed -i|%N"


@pytest.fixture
def mac(tmp_path):
    """The environment of a user with an awkward home folder, and without flock, timeout and sha256sum."""
    folder = tmp_path / "bin"
    folder.mkdir()
    for name in (*PROGRAMS.split(), *(() if shutil.which("shasum") else ("sha256sum",))):
        if path := shutil.which(name):
            (folder / name).symlink_to(path)
    (folder / "python3").symlink_to(sys.executable)
    for name, text in {"uname": '[ "$1" = -s ] && echo Darwin || echo arm64', "docker": '[ "$1" = ps ] || echo 28.0'}.items():
        (folder / name).write_text(f"#!/bin/sh\n{text}\n")
        (folder / name).chmod(0o755)
    return {"PATH": str(folder), "HOME": str(tmp_path / "it's my & $home"), "REDIS_TOPOLOGIES_CACHE": str(tmp_path)}


def command(script):
    return ["bash", "-euc", f". ./lib.sh; {script}"]


def run(script, environment):
    return subprocess.run(command(script), cwd=TOOLCHAIN, env=environment, capture_output=True, text=True, check=False)


def test_no_script_needs_bash_4_or_a_gnu_option():
    scripts = [*TOOLCHAIN.glob("**/*.sh"), PROJECT_FOLDER / "env.sh", PROJECT_FOLDER / "Makefile"]
    assert [(script.name, found) for script in scripts for found in re.findall(NOT_ON_MACOS, script.read_text())] == []


def test_plain_sh_gets_every_character_of_a_folder(mac):
    done = run("""cd ..; sh -c '. ./env.sh && echo "$PULUMI_CONFIG_PASSPHRASE_FILE"'""", mac)
    assert done.stdout == f"{mac['HOME']}/.local/state/redis-topologies/passphrase\n"


def test_the_hashes_are_those_of_other_machines(mac):
    script = "echo $TOOLCHAIN_ID; hash_of requirements.txt Makefile"
    assert re.fullmatch(r"([0-9a-f]{16}\n){2}", found := run(script, mac).stdout)
    assert found == run(script, {**mac, "PATH": "/usr/bin:/bin"}).stdout


def test_the_engine_is_found(mac):
    assert "Docker 28.0 at unix:///var/run/docker.sock, 0 containers" in run("bash steps/engine.sh", mac).stdout


def test_a_command_that_hangs_is_ended_and_others_keep_their_status(mac):
    assert run("within 0 sleep 600 || echo $?; within 600 sh -c 'exit 3' || echo $?", mac).stdout == "137\n3\n"


def test_a_step_waits_for_the_lock_and_then_holds_it(mac, tmp_path):
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
    with (tmp_path / "step.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        with subprocess.Popen(command("take_lock step; echo mine; cat"), cwd=TOOLCHAIN, env=mac, **pipes) as step:
            first = step.stdout.readline()
            fcntl.flock(lock, fcntl.LOCK_UN)
            assert "waiting for another process" in first
            assert step.stdout.readline() == "mine\n"
            with pytest.raises(BlockingIOError):
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)


@pytest.mark.skipif(not shutil.which("curl"), reason="needs curl")
@pytest.mark.parametrize("is_intact", [True, False])
def test_a_download_is_installed_only_with_its_checksum(mac, tmp_path, is_intact):
    version = run("printf $PULUMI_VERSION", mac).stdout
    archive, work = tmp_path / "releases" / "sdk" / f"pulumi-v{version}-darwin-arm64.tar.gz", tmp_path / "work"
    archive.parent.mkdir(parents=True)
    work.mkdir()
    with tarfile.open(archive, "w:gz") as packed:
        for name in ("", "-language-python", "-language-python-exec", "-resource-pulumi-python"):
            packed.addfile(tarfile.TarInfo(f"pulumi/pulumi{name}"), io.BytesIO())
    checksum = hashlib.sha256(archive.read_bytes() if is_intact else b"another").hexdigest()
    (work / "checksums.txt").write_text(f"{checksum}  {archive.name}\n")
    done = run(f"bash steps/pulumi.sh download '{work}'", {**mac, "PULUMI_DOWNLOAD_SITE": tmp_path.as_uri()})
    assert (done.returncode, len(list(tmp_path.glob("toolchain-*/bin/*")))) == ((0, 4) if is_intact else (30, 0))
