"""The wheel alone in an empty folder: the files and the program of docs/guide/integrate.md, as they stand there."""

import dataclasses
import json
import os
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.live.harness import ROOT, build_image, engine, fresh_name
from tests.live.new_user import PYTHON, give_to_user, new_user, wheel_of
from tests.live.programs import IMAGE, Program, own_backend, remove_components, removed_at_the_end
from tests.waiting import wait_until

pytestmark = pytest.mark.live

APPLICATION = f"""
FROM {IMAGE}
ENTRYPOINT ["sh", "-c", "redis-cli -c -u $REDIS_URL --no-auth-warning INCR visits; exec sleep infinity"]
"""
NOBODY = {"user": "nobody", "group": "nogroup", "extra_groups": ["docker"], "umask": 0o022}


@pytest.fixture(scope="module")
def guide() -> dict[str, str]:
    """The first example of each language in the guide."""
    found = re.findall(r"```(\w+)\n(.*?)```", (ROOT / "docs" / "guide" / "integrate.md").read_text(), re.DOTALL)
    return dict(reversed(found))


@pytest.fixture(scope="module")
def application(guide: dict[str, str]) -> Iterator[None]:
    """An application under the name of the guide's; it counts a visit in the Redis at REDIS_URL."""
    build_image("redis-8.0")
    (name,) = re.findall(r'image="(.*?)"', guide["python"])
    subprocess.run(["docker", "build", "--quiet", "--tag", name, "-"], input=APPLICATION, text=True, check=True)
    yield
    engine().images.remove(name, force=True)


@pytest.mark.usefixtures("application")
def test_twelve_lines_make_a_cluster_and_an_application_that_uses_it(installation: Path, guide: dict[str, str]) -> None:
    folder = installation / "nobody"
    (folder / "shop").mkdir(parents=True)
    (folder / "home" / ".pulumi").mkdir(parents=True)
    (folder / "home" / ".pulumi" / "plugins").symlink_to(installation / "plugins")
    (folder / "shop" / "Pulumi.yaml").write_text(guide["yaml"])
    (folder / "shop" / "__main__.py").write_text(guide["python"])
    env = own_backend(folder) | {"HOME": f"{folder}/home", "PULUMI_HOME": f"{folder}/home/.pulumi"}
    env["PATH"] = f"{folder}/shop/.venv/bin:{installation}/bin:/usr/local/bin:/usr/bin:/bin:/usr/sbin:/sbin"
    subprocess.run(["chown", "--recursive", "--no-dereference", "nobody", folder], check=True)
    program = Program(folder / "shop", f"t{os.getpid()}", env, NOBODY)
    stack = f"shop-{program.stack}-cache"

    assert len([line for line in guide["python"].splitlines() if line]) <= 12
    program.run(PYTHON, "-m", "venv", ".venv")
    program.run("pip", "install", "--quiet", *map(str, installation.glob("*.whl")))
    program.init()
    with removed_at_the_end([program], stack):
        program.up()
        web = engine().containers.get("shop-web")
        wait_until("a counted visit", lambda: "" if web.logs() == b"1\n" else web.logs().decode() or "no output", 20)
        status = json.loads(program.run("redis-topologies", "status", "--json"))
        assert (status["stack"], status["state"]) == (stack, "ok")

        program.run("redis-topologies", "rotate", "passwords", "--user", "app", "--grace", "1s")
        assert engine().containers.get("shop-web").id != web.id

        def volumes() -> list[str]:
            return [volume.name for volume in engine().volumes.list(filters={"label": f"redis-topologies.stack={stack}"})]

        program.run("redis-topologies", "down")
        assert len(volumes()) == 6, "the data is kept"
        program.run("redis-topologies", "down", "--data", "delete")
        assert volumes() == []


def test_protect_keeps_the_data_and_lets_nodes_be_replaced_and_removed(installation, guide):
    for image in ("redis-8.0", "redis-8.8"):
        build_image(image)
    user, name = new_user(installation, wheel_of(installation)), fresh_name("own")
    home, stack = Path(user.env["HOME"]), f"shop-{name}-cache"
    backend = {key: value for key, value in own_backend(home).items() if key.startswith(("PULUMI_BACKEND", "PULUMI_CONFIG"))}
    path = f"{home}/venv/bin:{installation}/bin:{user.env['PATH']}"
    program = dataclasses.replace(user, stack=name, env={**user.env, **backend, "PATH": path})
    (program.folder / "Pulumi.yaml").write_text(guide["yaml"].replace(", virtualenv: .venv", ""))

    def declare(version, replicas, protect=True):
        arguments = f"pulumi.ResourceOptions(protect={protect}), replicas={replicas}, engine={{'version': '{version}'}}"
        (program.folder / "__main__.py").write_text(f"import pulumi, topologies\ntopologies.Replication('cache', {arguments})\n")

    declare("8.0", 2)
    give_to_user(home)
    program.init()
    try:
        program.up()
        program.run("redis-topologies", "cli", "SET", "order", "1")
        declare("8.8", 1)
        program.up()
        assert "redis 8.8" in program.run("redis-topologies", "status")

        refused = program.attempt("redis-topologies", "down", "--data", "delete")
        assert refused.returncode == 64 and "is protected, so nothing was changed" in refused.stderr, refused
        assert program.attempt("pulumi", "destroy", "--yes", "--skip-preview", "--continue-on-error").returncode
        (program.folder / "__main__.py").write_text("")
        assert program.attempt("pulumi", "up", "--yes", "--skip-preview").returncode
        declare("8.8", 1, protect=False)
        assert program.run("redis-topologies", "cli", "GET", "order") == "1\n"
        assert json.loads(program.run("redis-topologies", "status", "--json"))["state"] == "ok"

        program.run("redis-topologies", "up")
        program.run("redis-topologies", "down", "--data", "delete")
    finally:
        remove_components(stack)
