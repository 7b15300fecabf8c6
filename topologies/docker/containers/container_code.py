"""Packs the modules that a process in a helper container needs, so that it always runs the same release as its caller."""

import importlib.util
import io
import re
import zipfile
from collections.abc import Iterable, Iterator
from functools import cache
from pathlib import Path

from topologies.errors import ToolkitError
from topologies.paths import PROJECT_FOLDER

NOT_IN_CONTAINERS = ("topologies.provision", "topologies.providers")
"""They need pulumi, which the client image does not have."""
DATA_FILES = "*.lua"
LIBRARY_FILES = (".py", ".lua")
ZIP_TIME = (1980, 1, 1, 0, 0, 0)
"""A constant, so that the same code gives the same bytes in every checkout."""
_FOR_TYPE_CHECKERS = re.compile(r"^if TYPE_CHECKING:.*\n(?:(?: .*)?\n)*", re.MULTILINE)
_IMPORT = re.compile(r"^ *(?:lazy )?from (topologies[\w.]*) import (\([^)]*\)|[\w, ]+)", re.MULTILINE)


def bootstrap(module: str, read: str = "sys.stdin.buffer.readline()") -> str:
    """The Python program that unpacks the code (base64) from the expression `read` and runs `main` of `module`."""
    return (
        "import sys,base64,tempfile,pathlib;"
        "code=tempfile.NamedTemporaryFile(suffix='.zip');"
        f"code.write(base64.b64decode({read}));code.flush();sys.path.insert(0,code.name);"
        f"from {module} import main;main()"
    )


def pack(entry: str, libraries: Iterable[str] = ()) -> bytes:
    """A zip archive with the module `entry`, everything of this package that it imports, and installed `libraries`.

    Raises ToolkitError when a library is not installed here.
    """
    buffer = io.BytesIO()
    with zipfile.ZipFile(buffer, "w", zipfile.ZIP_DEFLATED) as archive:

        def add(file: Path, folder: Path) -> None:
            archive.writestr(
                zipfile.ZipInfo(file.relative_to(folder).as_posix(), ZIP_TIME), file.read_bytes(), zipfile.ZIP_DEFLATED
            )

        for file in needed_files(entry):
            add(file, PROJECT_FOLDER)
        for name in libraries:
            library = _library(name)
            for file in sorted(file for file in library.rglob("*") if file.suffix in LIBRARY_FILES):
                add(file, library.parent)
            for file in library.parent.glob(f"{name}-*.dist-info/METADATA"):  # some libraries read their own version
                add(file, library.parent)
    return buffer.getvalue()


@cache
def needed_files(entry: str) -> tuple[Path, ...]:
    """The files of the module `entry` and of all that it imports from this package."""
    found: set[Path] = set()
    seen: set[str] = set()
    pending = [entry]
    while pending:
        name = pending.pop()
        if name in seen or name.startswith(NOT_IN_CONTAINERS):
            continue
        seen.add(name)
        file = _file_of(name)
        if file is None:
            continue
        found.add(file)
        if file.name != "__init__.py":
            found.update(file.parent.glob(DATA_FILES))
        pending.append(name.rpartition(".")[0])
        pending.extend(_imports(file.read_text(encoding="utf-8")))
    return tuple(sorted(found))


def _file_of(module: str) -> Path | None:
    path = PROJECT_FOLDER.joinpath(*module.split("."))
    candidates = (path.with_suffix(".py"), path / "__init__.py") if module else ()
    return next((file for file in candidates if file.is_file()), None)


def _imports(source: str) -> Iterator[str]:
    """What a file imports from this package, except under TYPE_CHECKING. Parsing the files would delay every job by 0.2 s."""
    for module, names in _IMPORT.findall(_FOR_TYPE_CHECKERS.sub("", source)):
        yield module
        yield from (f"{module}.{name}" for name in re.findall(r"\w+", names))


def _library(name: str) -> Path:
    found = importlib.util.find_spec(name)
    if found is None or not found.submodule_search_locations:
        raise ToolkitError(f"the library {name} is not installed here; install redis-topologies again")
    return Path(found.submodule_search_locations[0])
