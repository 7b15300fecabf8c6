"""The tests of the node scripts run twice: with this machine's shell and tools, and with busybox, as in an Alpine image."""

import os
import shutil
import subprocess
import sys

import pytest

SYSTEM_FOLDERS = ("/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin")


def pytest_configure(config):
    config.addinivalue_line("markers", "default_shell: too slow to run a second time with busybox")


def pytest_generate_tests(metafunc):
    if not metafunc.definition.get_closest_marker("default_shell"):
        metafunc.parametrize("tools", ["system", "busybox"], indirect=True)


@pytest.fixture(scope="session")
def busybox_folder(tmp_path_factory):
    if (busybox := shutil.which("busybox")) is None:
        pytest.skip("busybox is not installed (Debian: apt-get install busybox)")
    folder = tmp_path_factory.mktemp("busybox")
    subprocess.run([busybox, "--install", "-s", folder], check=True)
    return folder


@pytest.fixture(autouse=True)
def tools(request, monkeypatch):
    if sys.platform != "linux":
        pytest.skip("the scripts of nodes run in Linux containers, and read /proc")
    if getattr(request, "param", "system") == "system":
        return
    folder = request.getfixturevalue("busybox_folder")

    class WithBusybox(subprocess.Popen):
        def __init__(self, command, env=None, **options):
            if command[0] == "sh":
                env = dict(os.environ if env is None else env)
                own = [part for part in env.get("PATH", "").split(":") if part and part not in SYSTEM_FOLDERS]
                env["PATH"] = ":".join([*own, str(folder)])
            super().__init__(command, env=env, **options)

    monkeypatch.setattr(subprocess, "Popen", WithBusybox)
