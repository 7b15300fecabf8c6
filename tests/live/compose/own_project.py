"""A folder with Compose files, in the shell of a user who has installed the package."""

import shutil
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

from tests.live.harness import fresh_name
from tests.live.new_user import give_to_user
from tests.live.programs import Program, remove_components
from tests.live.tools import conda_program


@contextmanager
def own_project(user: Program, files: dict[str, str], template: Path | None = None):
    """Yield a shell in a new project. The project and a stack of the same name, `stack`, are removed afterwards."""
    name = fresh_name("shop")
    home = Path(user.env["HOME"])
    folder = home / name
    if template:
        shutil.copytree(template, folder)
    for path, text in files.items():
        (folder / path).parent.mkdir(parents=True, exist_ok=True)
        (folder / path).write_text(text)
    plugin = home / ".docker" / "cli-plugins" / "docker-compose"
    if not plugin.exists():
        plugin.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(conda_program("docker-compose", "docker-compose"), plugin)
    give_to_user(home / ".docker")
    give_to_user(folder)
    try:
        yield replace(user, folder=folder, stack=name)
    finally:
        user.attempt("docker", "compose", "--project-name", name, "down", "--volumes", "--timeout", "1")
        if (folder / f"{name}.yaml").exists():
            remove_components(name)
