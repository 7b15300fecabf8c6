"""The command `redis-topologies`: everything that scripts/ has, in one place.

A command is loaded when it runs, because most of them take long to import.
"""

import importlib
from dataclasses import dataclass
from typing import Annotated, Any

import typer
from typer.core import TyperCommand, TyperGroup

from topologies import PROGRAM, __version__
from topologies.commands._command import as_command, run


@dataclass(frozen=True)
class Listed:
    """A command in the overview. `examples` are its arguments, shown by --help."""

    summary: str
    examples: tuple[str, ...]


GROUPS = {
    "Create": {
        "init": Listed("Write the spec of a new stack.", ("shop --topology cluster", "shop --from compose.yaml")),
        "plan": Listed("Check a spec and show what it would create.", ("shop.yaml", "shop.yaml --set shards=5")),
        "check": Listed("Check spec files without Docker, for a pre-commit hook.", ("redis/*.yaml",)),
        "up": Listed(
            "Create a stack, or apply the changes of its spec.", ("shop.yaml", "--stack shop --set shards=5", "--project ~/shop")
        ),
        "down": Listed("Take a stack down; its data is kept.", ("--stack shop", "shop.yaml --data delete")),
        "doctor": Listed("Show what this machine lacks.", ("--json",)),
        "manual": Listed("Print a page of the manual.", ("backup",)),
        "hosts": Listed("Check the Docker hosts of a stack, and join them.", ("check --stack shop", "join --stack shop")),
    },
    "Connect": {
        "connection": Listed("Show how applications connect.", ("--stack cluster", "--stack cluster --env --inside")),
        "compose": Listed(
            "Replace the Redis of a Compose project with a stack.", ("--stack shop", "--stack shop --service cache")
        ),
        "cli": Listed(
            "Open redis-cli or valkey-cli on a node or a backup.",
            ("--stack cluster", "--stack cluster INFO replication", "--stack cluster --backup latest GET order:17"),
        ),
    },
    "Observe": {
        "ls": Listed("List all stacks with their verdict.", ("--json",)),
        "status": Listed(
            "Show every node, what is wrong, and what helps.", ("--stack cluster", "--stack cache --project ~/shop")
        ),
        "events": Listed(
            "Show what has happened, and who has changed what.",
            ("--stack cluster", "--stack cluster --since 02:00 --until 02:30"),
        ),
        "logs": Listed("Show the logs of the containers.", ("--stack cluster --since 10m", "node-1-1 --stack cluster --follow")),
        "console": Listed("Print the address of the live page.", ("--json",)),
        "alerts": Listed(
            "List, test and silence the alerts of a stack.", ("list --stack cluster", "test --stack cluster", "silence 2h")
        ),
        "drift": Listed("Show where a running stack differs from its spec.", ("--stack cluster",)),
        "advise": Listed("Find out what to change in a running stack.", ("--stack cluster",)),
        "metrics-config": Listed("Write the configuration of your own Prometheus.", ("--stack cluster",)),
    },
    "Operate": {
        "switchover": Listed("Make a replica the primary.", ("--stack cluster --shard 2",)),
        "promote": Listed("Move the writes to a standby at a second site.", ("--stack shop-dr", "--stack shop-dr --accept-loss")),
        "reshard": Listed("Move slots between shards.", ("--stack cluster --dry-run", "--stack cluster")),
        "rotate": Listed("Replace passwords and certificates without downtime.", ("passwords --stack cluster --grace 1h",)),
        "repair": Listed("Repair the roles and slots of the running servers.", ("--stack cluster --dry-run",)),
        "pulumi": Listed("Run Pulumi with the same backend and passphrase.", ("stack ls",)),
        "recover": Listed("Repair Pulumi's state after an interruption.", ("--stack cluster",)),
    },
    "Move data": {
        "backup": Listed("Make, list, verify, export and prune backups.", ("create --stack cluster", "list --stack cluster")),
        "restore": Listed(
            "Bring back the data of a backup or a point in time.",
            (
                "--stack cluster --accept-loss",
                "--stack cluster --match 'order:*' --merge",
                "--stack cluster --at 2026-05-04T12:00:00Z --into copy",
            ),
        ),
        "archive": Listed(
            "Show the points in time that can be restored.",
            ("ranges --stack cluster",),
        ),
        "migrate": Listed(
            "Move in from a running Redis without downtime.",
            (
                "plan --from redis://10.0.0.5:6379 --stack shop",
                "run --from redis://10.0.0.5:6379 --stack shop",
                "cut-over --stack shop",
            ),
        ),
        "replay": Listed(
            "Load RDB or append-only files into a stack.",
            ("--stack single dump.rdb", "--stack single --accept-loss /var/lib/redis"),
        ),
        "kept": Listed(
            "Bring back writes that a failover has lost.", ("list --stack cluster", "merge --stack cluster --dry-run")
        ),
        "digest": Listed("Compute a fingerprint of all data.", ("--stack cluster",)),
    },
    "Test": {
        "verify": Listed(
            "Test that a stack does what its spec declares.", ("--stack cluster", "shop.yaml --drill crash-primary")
        ),
        "drill": Listed("Break a stack under load, and report what it cost.", ("list", "run crash-primary --stack cluster")),
        "run": Listed(
            "Run your tests against a sandbox, with faults.",
            ("shop.yaml -- npm test", "sentinel --fault crash-primary -- pytest"),
        ),
        "demo": Listed("Crash a sandbox under load, and see the report.", ("--topology sentinel",)),
        "benchmark": Listed("Measure what a stack can do.", ("--stack cluster",)),
    },
}
COMMANDS = {name: listed for group in GROUPS.values() for name, listed in group.items()}


class Commands(TyperGroup):
    """The overview; `resolve_command` puts the real command in place of its line."""

    def __init__(self, **settings: Any) -> None:
        super().__init__(**settings)
        self.commands = {name: TyperCommand(name, help=listed.summary) for name, listed in COMMANDS.items()}

    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:
        for flag in self.get_params(ctx):
            flag.default = False  # those for help and completion have None, which typer would import pydantic to check
        return super().parse_args(ctx, args)

    def format_commands(self, _ctx: Any, formatter: Any) -> None:
        width = max(map(len, COMMANDS))
        for title, group in GROUPS.items():
            with formatter.section(title):
                formatter.write_dl([(name.ljust(width), listed.summary) for name, listed in group.items()])

    def resolve_command(self, ctx: Any, args: list[str]) -> Any:
        name, listed, rest = super().resolve_command(ctx, args)
        return name, load(str(name)) if listed else None, rest  # a shell that completes a line may ask for an unknown one


def load(name: str) -> Any:
    """The command as its module defines it, with examples."""
    module = importlib.import_module(f"topologies.commands.{name.replace('-', '_')}")
    command = as_command(getattr(module, "app", None) or module.main)
    command.name = name
    command.epilog = "\b\nExamples:\n" + "\n".join(f"  {PROGRAM} {name} {example}" for example in COMMANDS[name].examples)
    return command


app = typer.Typer(
    cls=Commands,
    rich_markup_mode=None,
    pretty_exceptions_enable=False,
    no_args_is_help=True,
    context_settings={"help_option_names": ["-h", "--help"]},
)


def _print_version(is_wanted: bool) -> None:
    if is_wanted:
        print(PROGRAM, __version__)
        raise typer.Exit


@app.callback()
def overview(
    _version: Annotated[
        bool, typer.Option("--version", help="Print the version.", callback=_print_version, is_eager=True)
    ] = False,
) -> None:
    """Redis topologies on Docker: created, operated, and proven by failure drills.

    Begin with `init NAME`, then `up NAME.yaml`. In every command that has them, --dry-run previews, --accept-loss allows it to
    give up data, and --yes skips its question.
    """


def main() -> None:
    """Entry point of the installed package."""
    run(app)
