"""Finds the Pulumi CLI and its Docker provider plugin, and installs what is missing."""

import hashlib
import logging
import os
import pwd
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
lazy from importlib.metadata import version
lazy from urllib.request import urlopen

from topologies.errors import Unreachable
from topologies.paths import cache_folder
from topologies.util.progress import Report

log = logging.getLogger(__name__)

OLDEST_VERSION = "3.255.0"
DOWNLOAD_SITE = "https://get.pulumi.com"
CLI_BY_HAND = (
    f"Put Pulumi {OLDEST_VERSION} or newer on PATH (https://www.pulumi.com/docs/install/), or run `make setup` in a checkout of "
    "redis-topologies, which builds it from Go modules"
)
PLUGIN = "pulumi-resource-docker"
PLUGIN_MIRRORS = "PULUMI_PLUGIN_DOWNLOAD_URL_OVERRIDES"
NO_NEWS = {"PULUMI_SKIP_UPDATE_CHECK": "true", "PULUMI_HIDE_NOTIFICATIONS": "true"}
"""Without these variables, Pulumi asks its makers' servers for updates and announcements."""
VERSION_SECONDS = 30
PROBE_SECONDS = 5
DOWNLOAD_SECONDS = 900
APOLOGY = "We're sorry, but it looks like something might have gone wrong"
INSTALLER = """
import subprocess, sys
from pulumi.automation import PulumiCommand
try:
    PulumiCommand.install(root=sys.argv[1])
except subprocess.CalledProcessError as error:
    sys.exit(error.output.decode(errors="replace").strip() or str(error))
"""
"""Automation API's installer. It has no timeout, so it runs in a process of its own."""


@dataclass(frozen=True)
class PulumiCli:
    """A Pulumi CLI that is new enough."""

    executable: Path
    version: str

    @property
    def environment(self) -> dict[str, str]:
        """Variables to add when it runs: its language host is next to it, and programs call `pulumi` again."""
        folders = [str(self.executable.parent), *os.get_exec_path()]
        is_on_path = shutil.which("pulumi") == str(self.executable)
        return {"PATH": os.pathsep.join(folders[1:] if is_on_path else folders), **NO_NEWS}


def provide_pulumi(report: Report) -> PulumiCli:
    """Return a Pulumi CLI that has the Docker provider plugin. Raises Unreachable when one of them cannot be installed."""
    cli = find_pulumi() or _install_cli(report)
    if not has_plugin():
        _install_plugin(cli, report)
    return cli


# ---- the CLI ----------------------------------------------------------------------------------------------------------------


def find_pulumi() -> PulumiCli | None:
    """The first Pulumi that is new enough: on PATH, else in the user's cache."""
    for executable in _candidates():
        if version := _accepted_version(executable):
            log.debug("using Pulumi %s at %s", version, executable)
            return PulumiCli(executable, version)
    return None


def why_no_pulumi() -> str:
    """What is wrong with the Pulumi on PATH, when `find_pulumi` has found none."""
    executable = shutil.which("pulumi")
    if executable is None:
        return "Pulumi is not installed"
    version = _ask_version(Path(executable))
    return f"{executable} is version {version}, which is too old" if version else f"`{executable} version` names no version"


def _candidates() -> Iterator[Path]:
    if on_path := shutil.which("pulumi"):
        yield Path(on_path).absolute()
    for pattern in ("toolchain-*/bin", "pulumi-*/bin"):  # built by `make setup`, installed by `_install_cli`
        hosts = cache_folder().glob(f"{pattern}/pulumi-resource-pulumi-python")  # the last file of a build
        yield from (host.with_name("pulumi") for host in sorted(hosts, key=lambda host: host.stat().st_mtime, reverse=True))


def _accepted_version(executable: Path) -> str | None:
    """The version of a CLI that is new enough. It is cached, because asking takes as long as a whole `status`."""
    try:
        status = executable.stat()
    except OSError:
        return None
    identity = f"{executable.resolve()} {status.st_size} {status.st_mtime_ns} {OLDEST_VERSION}"
    cached = cache_folder() / "versions" / hashlib.sha256(os.fsencode(identity)).hexdigest()[:16]
    with suppress(OSError):
        if known := cached.read_text():
            return known
    version = _ask_version(executable)
    if version is None or _numbers(version) < _numbers(OLDEST_VERSION):
        return None
    with suppress(OSError):  # with a read-only cache, every command asks again
        cached.parent.mkdir(parents=True, exist_ok=True)
        cached.write_text(version)
    return version


def _ask_version(executable: Path) -> str | None:
    try:
        printed = _run([str(executable), "version"], VERSION_SECONDS)
    except OSError as error:
        log.debug("%s does not run: %s", executable, error)
        return None
    found = re.search(r"^v?(\d+\.\d+\.\d+)", printed, re.MULTILINE)
    return found[1] if found else None


def _numbers(version: str) -> list[int]:
    return [int(part) for part in version.split(".")]


def cli_obstacle() -> str | None:
    """Why the CLI cannot be installed, and what to do; None when it can."""
    problem = _download_problem()
    return problem and f"{problem}. {CLI_BY_HAND}"


def _install_cli(report: Report) -> PulumiCli:
    version = _sdk_version("pulumi")
    target = cache_folder() / f"pulumi-{version}"
    if obstacle := cli_obstacle():
        raise Unreachable(f"{why_no_pulumi()}, and {obstacle}")
    report(f"downloading Pulumi {version} to {target} (once)")
    try:
        target.parent.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(prefix=".download-", dir=target.parent) as scratch:
            _run([sys.executable, "-P", "-c", INSTALLER, f"{scratch}/root"], DOWNLOAD_SECONDS)
            if installed := find_pulumi():  # by another command, in the meantime
                return installed
            shutil.rmtree(target, ignore_errors=True)  # a damaged one
            Path(scratch, "root").rename(target)
    except OSError as error:
        raise Unreachable(f"Pulumi {version} could not be downloaded: {error}. {CLI_BY_HAND}") from None
    return PulumiCli(target / "bin" / "pulumi", version)


# ---- the Docker provider plugin ---------------------------------------------------------------------------------------------


def plugin_version() -> str:
    """The version of the plugin that the installed `pulumi_docker` asks for."""
    return _sdk_version("pulumi_docker")


def has_plugin() -> bool:
    """Whether Pulumi finds the Docker provider without a download."""
    home = Path(os.environ.get("PULUMI_HOME") or _account_home() / ".pulumi")
    folder = home / "plugins" / f"resource-docker-v{plugin_version()}"
    is_complete = os.access(folder / PLUGIN, os.X_OK) and not folder.with_name(f"{folder.name}.partial").exists()
    return is_complete or shutil.which(PLUGIN) is not None


def _account_home() -> Path:
    """The home folder as Pulumi finds it: in the system's list of users, whatever HOME says."""
    try:
        return Path(pwd.getpwuid(os.getuid()).pw_dir)
    except KeyError:
        return Path.home()


def plugin_obstacle() -> str | None:
    """Why the plugin cannot be installed, and what to do; None when it can."""
    problem = None if os.environ.get(PLUGIN_MIRRORS) or _built_plugin(plugin_version()) else _download_problem()
    return problem and f"{problem}. {_plugin_by_hand()}"


def _plugin_by_hand() -> str:
    return (
        "Download it on another machine from https://github.com/pulumi/pulumi-docker/releases, then run "
        f"`pulumi plugin install resource docker {plugin_version()} --file FILE`"
    )


def _install_plugin(cli: PulumiCli, report: Report) -> None:
    version = plugin_version()
    if obstacle := plugin_obstacle():
        raise Unreachable(f"Pulumi's Docker provider {version} is not installed, and {obstacle}")
    report(f"installing Pulumi's Docker provider {version} (once)")
    built = _built_plugin(version)
    source = ["--reinstall", "--file", str(built)] if built else []
    try:
        _run([str(cli.executable), "plugin", "install", "resource", "docker", version, *source], DOWNLOAD_SECONDS)
    except OSError as error:
        raise Unreachable(f"Pulumi's Docker provider {version} could not be installed: {error}. {_plugin_by_hand()}") from None


def _built_plugin(version: str) -> Path | None:
    """The plugin that `make setup` has built, if it has this version."""
    for built in cache_folder().glob(f"toolchain-*/bin/{PLUGIN}.built"):
        with suppress(OSError):
            if _run([str(built), "--version"], VERSION_SECONDS).strip().removeprefix("v") == version:
                return built
    return None


# ---- shared -----------------------------------------------------------------------------------------------------------------


def _sdk_version(distribution: str) -> str:
    return version(distribution)


def _download_problem() -> str | None:
    """Why nothing can be downloaded. It takes seconds on a machine without internet access; the installers retry for minutes."""
    try:
        urlopen(f"{DOWNLOAD_SITE}/install.sh", timeout=PROBE_SECONDS).close()  # noqa: S310 - a fixed https URL
    except OSError as error:
        return f"{DOWNLOAD_SITE} cannot be reached ({getattr(error, 'reason', error)})"
    return None


def _run(command: Sequence[str], seconds: float) -> str:
    """The output of a command. Raises OSError with its reason when it fails, and after `seconds`."""
    log.debug("running %s", " ".join(command))
    environment = {**os.environ, **NO_NEWS}
    try:
        done = subprocess.run(
            command, env=environment, stdin=subprocess.DEVNULL, capture_output=True, text=True, errors="replace",
            timeout=seconds, check=False,
        )  # fmt: skip
    except subprocess.TimeoutExpired:
        raise OSError(f"no result within {seconds:g} s") from None
    if done.returncode != 0:
        log.debug("exit code %d:\n%s%s", done.returncode, done.stdout, done.stderr)
        raise OSError(_reason(done.stderr.strip() or done.stdout.strip() or f"exit code {done.returncode}"))
    return done.stdout


def _reason(output: str) -> str:
    """The errors in a failed command's output, or else its last line. Pulumi's installer ends every failure with an apology."""
    plain = re.sub(r"\x1b\[[\d;]*m", "", output).partition(APOLOGY)[0]
    lines = [line.strip().rstrip(".") for line in plain.splitlines() if line.strip()] or ["no reason given"]
    errors = [found[0] for line in lines if (found := re.search(r"(curl: |^tar\b.*: |^gzip: |^error: ).*", line))]
    return "; ".join(dict.fromkeys(errors)) or lines[-1]
