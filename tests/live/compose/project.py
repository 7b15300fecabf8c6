"""A running Compose project of a user who has installed the package."""

import re
import shlex
import shutil
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path

from tests.live.harness import ROOT, build_image, engine, fresh_name
from tests.live.new_user import WITHOUT_TIME_LIMITS, give_to_user
from tests.live.programs import Program, remove_components
from tests.live.shown_output import examples_in
from tests.live.tools import conda_program
from tests.waiting import wait_until

HANG_SECONDS = 90


@dataclass
class Shop:
    user: Program
    stack: str

    def words(self, line: str) -> list[str]:
        return shlex.split(line.replace("shop", self.stack))

    def type(self, *lines: str) -> str:
        return "".join(self.user.run(*self.words(line)) for line in lines)

    def attempt(self, line: str):
        return self.user.attempt(*self.words(line))

    def container(self, service: str):
        return engine().containers.get(f"{self.stack}-{service}-1")

    def started_at(self, service: str) -> str:
        return self.container(service).attrs["State"]["StartedAt"]

    def orders(self, service: str, event: str) -> set[str]:
        return set(re.findall(rf"{event} (\d+)", self.user.run("docker", "compose", "logs", service)))

    def stranded_orders(self) -> set[str]:
        """Jobs that Redis holds, but whose worker was stopped just as it took them (issue 2236 of RQ)."""
        return set(self.user.run("docker", "compose", "exec", "-T", "web", "python3", "/shop/stranded.py").split())

    def await_work(self, is_complete: bool = False) -> None:
        """Wait until a new job is done and a new page cached; with `is_complete`, also until no acknowledged job is missing."""
        earlier = self.orders("web", "acknowledged")

        def missing() -> str:
            done = self.orders("worker", "fulfilled")
            if is_complete and (lost := earlier - done - self.stranded_orders()):
                return f"{len(lost)} of {len(earlier)} jobs, the first being number {sorted(earlier).index(min(lost)) + 1}"
            return "" if (done & self.orders("web", "cached")) - earlier else self.type("docker compose logs --tail 5")

        wait_until("the application", missing, HANG_SECONDS, 1)

    def await_scheduler(self) -> None:
        """Wait until the scheduler holds its lock."""
        earlier = self.orders("scheduler", "tick")
        wait_until("the scheduler", lambda: "" if self.orders("scheduler", "tick") - earlier else "no tick", HANG_SECONDS, 1)


@contextmanager
def running_shop(user: Program, password: str, port: int):
    for image in ("client", "redis-8.8", "forwarder"):
        build_image(image)
    stack, home = fresh_name("shop"), Path(user.env["HOME"])
    folder = shutil.copytree(Path(__file__).with_name("shop"), home / stack)
    (folder / ".env").write_text(f"ENCRYPTION_KEY=irreplaceable\nSECRET={password}\nPORT={port}\n")
    plugins = home / ".docker" / "cli-plugins"
    plugins.mkdir(parents=True, exist_ok=True)
    shutil.copy(conda_program("docker-compose", "docker-compose"), plugins)
    give_to_user(home)
    shop = Shop(replace(user, folder=folder), stack)
    shop.user.run(f"{home}/venv/bin/pip", "install", "--quiet", "--target", "libraries", "rq==3.1.0")
    try:
        shop.type("docker compose up --detach")
        shop.await_work()
        yield shop
    finally:
        shop.user.attempt("docker", "compose", "rm", "--stop", "--force")
        shop.user.attempt("redis-topologies", "down", "--stack", stack, "--data", "delete")
        shop.user.attempt("docker", "compose", "down", "--volumes")
        remove_components(stack)


def follow_the_page(shop: Shop) -> None:
    """Run the commands of docs/guide/compose.md as they stand there."""
    (init, *create), switch, prove, back = (example.commands for example in examples_in(ROOT / "docs/guide/compose.md"))
    own_files = {file: file.read_bytes() for file in (shop.user.folder / "compose.yaml", shop.user.folder / ".env")}
    shop.type(init)
    with (shop.user.folder / f"{shop.stack}.yaml").open("a") as spec:
        spec.write(WITHOUT_TIME_LIMITS)
    assert "applications must change nothing" in shop.type(*create)
    too_early = shop.user.attempt("redis-topologies", "compose", "--stack", shop.stack)
    assert "closed to applications" in too_early.stderr
    other_platform = "linux/arm64" if engine().version()["Arch"] == "amd64" else "linux/amd64"
    print(shop.type(*(f"env DOCKER_DEFAULT_PLATFORM={other_platform} {line}" for line in switch)))
    shop.await_work(is_complete=True)
    shop.await_scheduler()
    assert shop.type("""docker compose exec -T redis sh -c 'redis-cli -p $PORT ${SECRET:+-a $SECRET} PING'""") == "PONG\n"
    assert "Forwarders" in shop.type("redis-topologies verify --stack shop")

    onto_itself = shop.user.attempt("redis-topologies", "migrate", "back", "--stack", shop.stack, "--accept-loss")
    assert "is no server of its own" in onto_itself.stderr
    shop.type(*prove, "redis-topologies cli --stack shop SET since-the-switch -hello")
    shop.await_work()

    shop.type(*back)
    shop.await_work()
    read = "import os, redis; print(redis.from_url(os.environ['QUEUE_URL']).get('since-the-switch'))"
    assert shop.user.run("docker", "compose", "exec", "-T", "web", "python3", "-c", read) == "b'-hello'\n"
    assert own_files == {file: file.read_bytes() for file in own_files}
