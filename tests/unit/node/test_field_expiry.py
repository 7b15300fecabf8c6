"""Which logs a node corrects, and when it takes a correction back (topologies/node/field_expiry.sh)."""

import subprocess

import pytest

from topologies.paths import NODE_SCRIPTS
from topologies.servers.resp import packed

PRELUDE = """
DATA=$PWD PINNED=$PWD/pinned ENGINE=redis
. "$0/field_expiry.sh"
say() { :; }; die() { echo "$*"; exit 78; }
last_append_only() { echo yes; }; log_files() { echo "$DATA/appendonlydir/log"; }; log_bytes() { echo 7; }
"""
REPLACE = """
mkdir -p appendonlydir pinned/appendonlydir; echo original > appendonlydir/log; ln appendonlydir/log pinned/appendonlydir/
write_corrected_copy() { echo corrected > "$2"; }
correct_increment "$DATA/appendonlydir/log"
"""


def run(folder, script):
    command = ["sh", "-uc", PRELUDE + script, NODE_SCRIPTS]
    done = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False, timeout=60)
    assert done.stderr == ""
    return done.stdout.strip()


@pytest.mark.parametrize(
    ("commands", "is_needed"),
    [
        (["hincrby h f 1", "HSETEX h KEEPTTL FIELDS 1 f 1.5", "SET k v PXAT 1", "SET hpersisted fxxx"], False),
        (["HPEXPIREAT h 1 FIELDS 1 f"], False),
        (["hincrby h f 1", "HPEXPIREAT h 1 FIELDS 1 f"], True),
        (["SET k \0\0", "hPersist h FIELDS 1 f"], True),
        (["HSETEX h fxx FIELDS 1 f v"], True),
    ],
)
def test_only_commands_that_miss_an_expired_field_need_a_correction(tmp_path, commands, is_needed):
    (tmp_path / "log").write_bytes(b"".join(packed(*command.encode().split()) for command in commands))
    assert run(tmp_path, "needs_correction log && echo yes") == ("yes" if is_needed else "")


@pytest.mark.parametrize(
    ("meanwhile", "content"),
    [
        (":", "original"),
        ("echo write >> appendonlydir/log", "corrected\nwrite"),
        ("echo other > other; mv other pinned/appendonlydir/log", "corrected"),
        ("rm -r pinned", "corrected"),
    ],
)
def test_the_original_returns_only_in_the_place_of_an_unchanged_copy(tmp_path, meanwhile, content):
    assert run(tmp_path, f"{REPLACE}{meanwhile}; restore_original_increments; cat appendonlydir/log") == content


@pytest.mark.parametrize(("primary", "said"), [("", "free up to 70 bytes"), ("10.0.0.12", "starts")])
def test_a_log_that_cannot_be_corrected_is_loaded_only_to_copy_a_primary(tmp_path, primary, said):
    stubs = f"needs_correction() {{ :; }}; with_filter() {{ false; }}; primary_to_copy() {{ echo {primary}; }}"
    assert said in run(tmp_path, f"{stubs}; correct_field_expiries; echo starts")
