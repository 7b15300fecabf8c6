"""Finding and installing Pulumi. The CLI and the download site are local stand-ins; Automation API's installer is real."""

import os
import re
import shlex
import socket
from importlib.metadata import version
from pathlib import Path

import pytest

from topologies.errors import Unreachable
from topologies.stack.pulumi_cli import install
from topologies.stack.pulumi_cli.install import find_pulumi, has_plugin, plugin_version, provide_pulumi

CLI = """#!/bin/sh
echo "$@" >> "$CALLS"
case "$1" in
version) echo v{version} ;;
plugin) folder="$PULUMI_HOME/plugins/resource-docker-v$5"; mkdir -p "$folder"; cp "$0" "$folder/pulumi-resource-docker" ;;
esac
"""
READ_SITE_FROM_FOLDER = """
import os, urllib.request
urlopen = urllib.request.urlopen
urllib.request.urlopen = lambda url: urlopen(url.replace("https://get.pulumi.com", os.environ["SITE"]))
"""


def script(path, text):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)
    path.chmod(0o755)
    return path


def calls():
    return Path(os.environ["CALLS"]).read_text().splitlines()


@pytest.fixture(autouse=True)
def bare_machine(tmp_path, monkeypatch):
    """No Pulumi, an empty cache, and a proxy that refuses every connection."""
    (tmp_path / "path").mkdir()
    for tool in ("cp", "mkdir"):
        (tmp_path / "path" / tool).symlink_to(f"/bin/{tool}")
    for name, value in {"PATH": "path", "REDIS_TOPOLOGIES_CACHE": "cache", "PULUMI_HOME": "home", "CALLS": "calls"}.items():
        monkeypatch.setenv(name, str(tmp_path / value))
    for name in ("no_proxy", "NO_PROXY", install.PLUGIN_MIRRORS):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setattr("urllib.request._opener", None)  # it remembers the proxy
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        monkeypatch.setenv("https_proxy", f"http://127.0.0.1:{closed.getsockname()[1]}")
        yield


@pytest.fixture
def site(tmp_path, monkeypatch):
    """A download site whose install.sh copies a stand-in."""
    folder = tmp_path / "site"
    cli = script(folder / "pulumi", CLI.format(version=version("pulumi")))
    copy = f'mkdir -p "$3/bin"; cp {cli} "$3/bin/pulumi"; cp {cli} "$3/bin/pulumi-resource-pulumi-python"'
    script(folder / "install.sh", f"#!/bin/sh\n{copy}\n")
    monkeypatch.setenv("SITE", folder.as_uri())
    monkeypatch.setattr(install, "DOWNLOAD_SITE", folder.as_uri())
    monkeypatch.setattr(install, "INSTALLER", READ_SITE_FROM_FOLDER + install.INSTALLER)
    return folder


def toolchain(tmp_path):
    folder = tmp_path / "cache" / "toolchain-0123" / "bin"
    script(folder / "pulumi-resource-pulumi-python", "")
    script(folder / "pulumi-resource-docker.built", f"#!/bin/sh\necho {plugin_version()}\n")
    return script(folder / "pulumi", CLI.format(version="3.259.0"))


def test_a_pulumi_on_path_comes_first_and_is_asked_for_its_version_once(tmp_path):
    toolchain(tmp_path)
    own = script(tmp_path / "path" / "pulumi", CLI.format(version="3.300.1"))
    found = find_pulumi()
    assert (found.executable, found.version, found.environment["PATH"]) == (own, "3.300.1", os.environ["PATH"])
    assert find_pulumi() == found
    assert calls() == ["version"]


def test_a_pulumi_that_was_replaced_by_an_old_one_gives_way_to_the_toolchain(tmp_path):
    built = toolchain(tmp_path)
    script(tmp_path / "path" / "pulumi", CLI.format(version="3.300.1"))
    find_pulumi()
    script(tmp_path / "path" / "pulumi", CLI.format(version="3.99.0"))
    found = find_pulumi()
    assert found.executable == built
    assert found.environment["PATH"] == f"{built.parent}:{os.environ['PATH']}"


def test_the_toolchain_s_plugin_is_installed_without_a_download(tmp_path):
    built = toolchain(tmp_path).with_name("pulumi-resource-docker.built")
    provide_pulumi(print)
    assert calls()[-1] == f"plugin install resource docker {plugin_version()} --reinstall --file {built}"
    assert has_plugin()
    (tmp_path / "home" / "plugins" / f"resource-docker-v{plugin_version()}.partial").touch()
    assert not has_plugin()


@pytest.mark.usefixtures("site")
def test_pulumi_and_its_plugin_are_downloaded_once(tmp_path):
    lines = []
    installed = provide_pulumi(lines.append)
    assert installed.executable == tmp_path / "cache" / f"pulumi-{version('pulumi')}" / "bin" / "pulumi"
    assert provide_pulumi(lines.append) == installed
    assert [line.split()[0] for line in lines] == ["downloading", "installing"]


def test_a_failed_download_says_why_and_leaves_nothing_behind(tmp_path, site):
    script(site / "install.sh", '#!/bin/sh\nmkdir -p "$3/bin"; curl\n')
    with pytest.raises(Unreachable, match=r"could not be downloaded: .*curl: not found"):
        provide_pulumi(print)
    assert list((tmp_path / "cache").iterdir()) == []


@pytest.mark.parametrize(
    ("said", "reason"),
    [
        (
            "  % Total\n\r  0     0 --:--:--     0curl: (6) Could not resolve host: github.com\n"
            "\x1b[31;1merror: failed to download pulumi.tar.gz\x1b[0m\n       check your internet and try again",
            "curl: (6) Could not resolve host: github.com; error: failed to download pulumi.tar.gz",
        ),
        ("+ Extracting\ncp: error writing 'bin/pulumi': No space left", "cp: error writing 'bin/pulumi': No space left"),
    ],
)
def test_a_failed_download_gives_its_cause_and_not_the_installers_last_words(site, said, reason):
    last_words = f"{install.APOLOGY} during installation.\nIf you need help, please join us in our chat"
    script(site / "install.sh", f"#!/bin/sh\nprintf %s {shlex.quote(said)} {shlex.quote(chr(10) + last_words)}; exit 1\n")
    with pytest.raises(Unreachable, match=re.escape(f"could not be downloaded: {reason}. ")):
        provide_pulumi(print)


def test_a_download_that_hangs_is_ended(monkeypatch):
    monkeypatch.setattr(install, "_download_problem", lambda: None)
    monkeypatch.setattr(install, "INSTALLER", "import signal; signal.pause()")
    monkeypatch.setattr(install, "DOWNLOAD_SECONDS", 0.01)
    with pytest.raises(Unreachable, match=r"no result within 0\.01 s"):
        provide_pulumi(print)


@pytest.mark.parametrize(("own", "reason"), [(None, "Pulumi is not installed"), ("3.99.0", "3.99.0, which is too old")])
def test_without_internet_access_the_error_says_what_to_install(tmp_path, own, reason):
    if own:
        script(tmp_path / "path" / "pulumi", CLI.format(version=own))
    with pytest.raises(Unreachable, match=f"{reason}, .* cannot be reached .* Put Pulumi 3.255.0 or newer on PATH"):
        provide_pulumi(print)


def test_without_internet_access_the_error_says_how_to_install_the_plugin(tmp_path):
    script(tmp_path / "path" / "pulumi", CLI.format(version="3.259.0"))
    with pytest.raises(Unreachable, match=f"plugin install resource docker {plugin_version()} --file FILE"):
        provide_pulumi(print)
    assert calls() == ["version"]
