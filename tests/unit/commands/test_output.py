"""Users' text is printed as it is, and no locale makes a command fail."""

import json
import os
import subprocess
import sys

import pytest
from rich.table import Table
from rich.text import Text

from topologies.backup.job.protocol import BackupSummary
from topologies.commands import backup
from topologies.commands._console import new_table
from topologies.commands._output import make_console
from topologies.paths import PROJECT_FOLDER

ASCII_LOCALE = {"LC_ALL": "C", "PYTHONUTF8": "0", "PYTHONCOERCECLOCALE": "0"}


def table_of(text):
    table = Table("key")
    table.add_row(text)
    return table


@pytest.mark.parametrize("wrap", [str, Text, table_of])
@pytest.mark.parametrize(
    ("text", "shown"),
    [
        ("user:id:7", "user:id:7"),
        ("[bold]cart[/red]", "[bold]cart[/red]"),
        ("größe:東京", "größe:東京"),
        ("a\x1b[2Jb\x9bc\u202e", r"a\x1b[2Jb\x9bc\u202e"),
    ],
)
def test_text_is_neither_interpreted_nor_sent_to_the_terminal_as_a_command(capsys, wrap, text, shown):
    make_console().print(wrap(text))
    assert shown in capsys.readouterr().out


def test_styles_of_the_program_still_reach_a_terminal(capsys, monkeypatch):
    monkeypatch.setenv("FORCE_COLOR", "1")
    monkeypatch.setenv("TERM", "xterm")
    monkeypatch.delenv("NO_COLOR", raising=False)
    make_console().print("down", style="red")
    assert capsys.readouterr().out == "\x1b[31mdown\x1b[0m\n"


def in_ascii_locale(*arguments, stdin=""):
    environment = {name: value for name, value in os.environ.items() if name != "PYTHONIOENCODING"} | ASCII_LOCALE
    command = [sys.executable, *arguments]
    return subprocess.run(command, input=stdin.encode(), env=environment, cwd=PROJECT_FOLDER, capture_output=True, check=False)


def test_json_is_complete_in_an_ascii_locale():
    done = in_ascii_locale("scripts/plan.py", "-", "--json", stdin="topology: größe😀")
    assert json.loads(done.stdout.decode("ascii"))["problems"][0]["value"] == "größe😀"


def test_text_is_readable_in_an_ascii_locale():
    done = in_ascii_locale("scripts/plan.py", "configs/sentinel.yaml")
    assert (done.returncode, done.stderr) == (0, b"")
    assert "\\" not in done.stdout.decode("ascii")


def test_the_scripts_of_the_nodes_do_not_depend_on_the_locale():
    code = "import json; from topologies.plan.config_files import shared_files; print(json.dumps(shared_files()))"
    scripts = json.loads(in_ascii_locale("-c", code).stdout)
    expected = {path.read_text(encoding="utf-8") for path in (PROJECT_FOLDER / "topologies" / "node").glob("*.sh")}
    assert set(scripts.values()) == expected


def test_a_narrow_table_cuts_nothing_off(monkeypatch, capsys):
    monkeypatch.setenv("COLUMNS", "20")
    make_console().print(table_of("0123456789" * 4))
    assert "".join(filter(str.isdigit, capsys.readouterr().out)) == "0123456789" * 4


@pytest.mark.parametrize("columns", range(30, 120, 7))
def test_no_word_of_a_table_is_broken_while_a_line_has_room_for_it(monkeypatch, capsys, columns):
    row = ("session:*", "string", "2026-12-27T05:30:32Z", "1,234,567", "a sentence that is much longer than all the other cells")
    table = new_table("keys", "type", "began", "count", "advice", numbers=("count",))
    table.add_row(*row)
    monkeypatch.setenv("COLUMNS", str(columns))
    make_console().print(table)
    printed = capsys.readouterr().out
    assert set(" ".join(row).split()) <= set(printed.split())
    assert max(map(len, printed.splitlines())) <= columns
    assert ("keys" in printed.splitlines()[1] and "advice" in printed.splitlines()[1]) == (columns >= 72), (
        "columns where they fit"
    )


def test_the_name_of_a_backup_can_be_copied_from_a_terminal_of_80_columns(monkeypatch, capsys):
    at = "2026-12-27T05:30:32+00:00"
    row = BackupSummary("20261227T053032.788Z", "complete", at, at, None, None, 3, 300_005, 10**8, 0.23, False, "redis 8.0.2")
    monkeypatch.setenv("COLUMNS", "80")
    for name, result in {"stack_of": "shop", "backups_of": None, "_with_rehearsals": ([row], [])}.items():
        monkeypatch.setattr(backup, name, lambda *_, result=result: result)
    backup.list_command(None)
    assert {row.id, "complete", "300,005"} <= set(capsys.readouterr().out.split())


def test_closed_standard_streams_are_like_empty_ones(tmp_path):
    program = """
import subprocess, sys
from topologies.commands._command import run

def main():
    assert not any(stream.isatty() for stream in (sys.stdin, sys.stdout, sys.stderr))
    subprocess.run(["sh", "-c", "cat && echo && echo >&2"], check=True)

run(main)
"""
    command = ["sh", "-c", '"$@" <&- >&- 2>&-', "sh", sys.executable, "-c", program]
    env = {**os.environ, "XDG_STATE_HOME": str(tmp_path)}
    assert subprocess.run(command, cwd=PROJECT_FOLDER, env=env, check=False).returncode == 0
