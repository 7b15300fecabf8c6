"""The code that goes into helper containers: complete, and free of what the client image does not have."""

import ast
import base64
import io
import re
import subprocess
import sys
import zipfile
from pathlib import Path

import pytest

from tests.unit.observations import inventory_of
from toolchain import container_modules
from topologies.docker.containers.container_code import NOT_IN_CONTAINERS, bootstrap, needed_files, pack
from topologies.drills.load.launcher import CLIENTS, LIMITS, POSTGRES, WATCHER, WORKLOADS
from topologies.errors import ToolkitError
from topologies.monitoring.shared_container import AGENT
from topologies.paths import PROJECT_FOLDER

BACKUP_JOBS = (
    "topologies.backup.agent.main",
    "topologies.backup.job.main",
    "topologies.backup.point_in_time.file_server",
)
AGENTS = ("topologies.spreader.agent", "topologies.monitoring.disk_reporter", AGENT)
RECEIVER = "topologies.backup.restore.receiver"


def imported_packages(archive: bytes) -> set[str]:
    with zipfile.ZipFile(io.BytesIO(archive)) as found:
        texts = [found.read(name).decode() for name in found.namelist() if name.endswith(".py")]
    return {package for text in texts for package in re.findall(r"^(?:from|import) (\w+)", text, re.MULTILINE)}


@pytest.mark.parametrize("entry", [CLIENTS, WATCHER, WORKLOADS, *BACKUP_JOBS, *AGENTS])
def test_the_module_can_be_imported_from_the_archive_alone(entry: str, tmp_path: Path) -> None:
    archive = tmp_path / "code.zip"
    archive.write_bytes(pack(entry))
    program = f"import sys; sys.path.insert(0, sys.argv[1]); import {entry}; print({entry}.__file__)"
    answer = subprocess.run(
        [sys.executable, "-c", program, str(archive)], cwd=tmp_path, capture_output=True, text=True, check=False
    )
    assert answer.stdout.startswith(str(archive)), answer.stderr


def test_the_monitoring_agent_diagnoses_with_the_archive_and_the_libraries_of_its_image(tmp_path: Path) -> None:
    archive = tmp_path / "code.zip"
    archive.write_bytes(pack(AGENT))
    inventory = inventory_of("cluster", backup={"schedule": "0 3 * * *"}, monitoring={})
    program = f"""
import sys
sys.path.insert(0, sys.argv[1])
sys.modules.update(dict.fromkeys(["docker", "yaml", "cryptography", "rich", "typer", "jinja2", "requests"]))
import {AGENT}
from topologies.health.diagnosing.diagnosis import diagnose
from topologies.health.observing.facts import Facts
from topologies.health.observing.observation import NodeState, Observation
from topologies.stack.inventory import Inventory
inventory = Inventory.model_validate_json(sys.stdin.read())
nodes = tuple(NodeState(node.name, problem="silent") for node in inventory.nodes)
print(diagnose(Facts(inventory, Observation("shop", "cluster", 0, 0, nodes))).line)"""
    command = [sys.executable, "-c", program, str(archive)]
    answer = subprocess.run(command, input=inventory.model_dump_json(), cwd=tmp_path, capture_output=True, text=True, check=False)
    assert answer.stdout.startswith("unknown: no node answers"), answer.stderr


@pytest.mark.parametrize("entry", [CLIENTS, WATCHER, WORKLOADS, *BACKUP_JOBS])
def test_it_needs_only_what_the_client_image_has(entry: str) -> None:
    packed_with_it = {*LIMITS, *POSTGRES} if entry == WORKLOADS else set()
    known = {"topologies", "redis", "hiredis", "pydantic", "cronsim", *packed_with_it}
    assert imported_packages(pack(entry)) - sys.stdlib_module_names <= known


@pytest.mark.parametrize(
    ("libraries", "module"),
    [(LIMITS, "topologies.recipes.limits_library"), (POSTGRES, "topologies.drills.workloads.postgres_database")],
    ids=["limits", "pg8000"],
)
def test_a_library_works_without_its_compiled_parts(libraries: tuple[str, ...], module: str, tmp_path: Path) -> None:
    archive = tmp_path / "code.zip"
    archive.write_bytes(pack(WORKLOADS, libraries))
    program = (
        f"import sys; sys.path.insert(0, sys.argv[1]); import {module}, {','.join(libraries)}; print({libraries[-1]}.__file__)"
    )
    answer = subprocess.run([sys.executable, "-I", "-c", program, str(archive)], capture_output=True, text=True, check=False)
    assert answer.stdout.startswith(str(archive)), answer.stderr
    assert len(pack(WORKLOADS)) < len(pack(WORKLOADS, libraries))


def test_a_library_that_is_not_installed_is_named() -> None:
    with pytest.raises(ToolkitError, match="no_such_library is not installed here; install"):
        pack(WORKLOADS, ["no_such_library"])


def test_the_python_of_the_images_can_parse_it() -> None:
    trees = {file: ast.parse(file.read_bytes(), file, feature_version=(3, 13)) for file in container_modules.modules()}
    lazy = {file for file, tree in trees.items() for node in ast.walk(tree) if getattr(node, "is_lazy", False)}
    assert lazy == set(), "these modules run on Python 3.13, which has no `lazy import`"


def test_the_linters_know_every_module_that_runs_in_a_container() -> None:
    assert {CLIENTS, WATCHER, WORKLOADS, RECEIVER, *BACKUP_JOBS, *AGENTS} <= set(container_modules.programs())
    assert container_modules.FILE.read_text() == container_modules.text(), "write it again: make generate"


def imported_modules(tree):
    for node in ast.iter_child_nodes(tree):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            assert node.level == 0, "a relative import is not packed"
            yield node.module
            yield from (f"{node.module}.{alias.name}" for alias in node.names)
        elif not (isinstance(node, ast.If) and ast.unparse(node.test) == "TYPE_CHECKING"):
            yield from imported_modules(node)


def test_every_import_that_the_parser_finds_is_packed() -> None:
    imports = {file: set(imported_modules(ast.parse(file.read_bytes()))) for file in container_modules.modules()}
    for program in container_modules.programs():
        packed = set(needed_files(program))
        names = {name for file in packed for name in imports.get(file, ()) if not name.startswith(NOT_IN_CONTAINERS)}
        files = {PROJECT_FOLDER / f"{name.replace('.', '/')}.py" for name in names}
        assert {file for file in files if file.exists()} <= packed, program


def test_the_bootstrap_runs_the_archive_and_leaves_no_file(tmp_path: Path) -> None:
    archive = io.BytesIO()
    with zipfile.ZipFile(archive, "w") as files:
        files.writestr("job.py", "def main(): print(input())")
    lines = base64.b64encode(archive.getvalue()) + b"\nrequest\n"
    printed = subprocess.check_output([sys.executable, "-c", bootstrap("job")], input=lines, env={"TMPDIR": str(tmp_path)})
    assert printed == b"request\n"
    assert list(tmp_path.iterdir()) == []
