"""Writes docs/images/advise.svg from a run of `advise` on a throwaway stack: python -m toolchain.manual.advise_picture"""

import io
import json
import os
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from redis import Redis
from rich.console import Console
from rich.text import Text

from topologies import PROGRAM
from topologies.paths import PROJECT_FOLDER
from topologies.throwaway.stack import ThrowawayStack, throwaway_stack

PICTURE = PROJECT_FOLDER / "docs" / "images" / "advise.svg"
SHOWN_NAME = "shop"
"""Replaces the random name of the throwaway stack."""
COLUMNS = 132
TIMEOUT_SECONDS = 90
FILL = """
local text = string.rep('x', 200)
for i = 1, 50000 do redis.call('SET', 'page:' .. i, text, 'EX', 3600) end
for i = 1, 100000 do redis.call('HSET', 'cart:everything', 'item:' .. i, text) end
for i = 1, 20000 do redis.call('SADD', 'tags', 'tag:' .. i) end
"""
"""Ordinary keys, one that is too large, and a set that is too long to read as a whole."""
SVG = """\
<svg viewBox="0 0 {width} {height}" xmlns="http://www.w3.org/2000/svg">
<style>
.{unique_id}-matrix {{ font-family: monospace; font-size: {char_height}px; }}
.{unique_id}-title {{ font-family: monospace; font-size: 18px; }}
{styles}
</style>
<defs>{lines}</defs>
{chrome}
<g transform="translate({terminal_x}, {terminal_y})">{backgrounds}<g class="{unique_id}-matrix">{matrix}</g></g>
</svg>
"""
"""Rich's own template loads a font from the internet."""


def advise_under_load(stack: ThrowawayStack, client: Redis, folder: Path) -> str:
    """The coloured output of the command, while the client reads pages and the whole set."""
    outputs = folder / "outputs.json"
    credentials = {user: stack.access.credentials.password(user) for user in stack.access.credentials.passwords}
    outputs.write_text(json.dumps({"inventory": stack.access.inventory.model_dump(mode="json"), "credentials": credentials}))
    command = [sys.executable, str(PROJECT_FOLDER / "scripts" / "advise.py"), "--outputs", str(outputs)]
    environment = os.environ | {"FORCE_COLOR": "1", "TERM": "xterm-256color", "COLUMNS": str(COLUMNS)}
    deadline = time.monotonic() + TIMEOUT_SECONDS
    with subprocess.Popen(command, env=environment, stdout=subprocess.PIPE, text=True) as advise:
        while advise.poll() is None and time.monotonic() < deadline:
            client.smembers("tags")
            for page in range(1, 21):
                client.get(f"page:{page}")
            time.sleep(0.1)
        advise.terminate()
        output, _ = advise.communicate()
    if advise.returncode:
        raise subprocess.CalledProcessError(advise.returncode, command, output)
    return output


def picture(output: str) -> str:
    console = Console(record=True, width=COLUMNS, file=io.StringIO())
    console.print(Text.from_ansi(output.rstrip()))
    return console.export_svg(title=f"{PROGRAM} advise --stack {SHOWN_NAME}", code_format=SVG, unique_id="t")


def main() -> None:
    with (
        throwaway_stack({"topology": "standalone", "persistence": "rdb"}) as stack,
        Redis.from_url(stack.connection["host"]["url"]) as client,
        tempfile.TemporaryDirectory() as folder,
    ):
        client.eval(FILL, 0)
        output = advise_under_load(stack, client, Path(folder))
    PICTURE.write_text(picture(output.replace(stack.name, SHOWN_NAME)))


if __name__ == "__main__":
    main()
