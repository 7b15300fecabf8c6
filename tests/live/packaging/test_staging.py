"""docs/guide/staging.md as it stands there, from the installed package."""

import re

from tests.live.harness import ROOT, fresh_name
from tests.live.new_user import give_to_user, new_user, wheel_of
from tests.live.programs import remove_components
from tests.live.shown_output import examples_in, missing_lines
from topologies import PROGRAM

PAGE = ROOT / "docs" / "guide" / "staging.md"


def test_a_change_goes_through_staging_to_production(installation):
    user = new_user(installation, wheel_of(installation))
    staging, production = fresh_name("stage"), fresh_name("prod")

    def named(text):
        return text.replace("staging", staging).replace("production", production)

    def run(line):
        return user.run("sh", "-c", f"{named(line)} 2>&1")

    def follow(example):
        printed = "".join(map(run, example.commands))
        assert missing_lines(named(example.shown), printed) == [], printed

    def values():
        ask = ("CONFIG", "GET", "lazyfree-lazy-expire")
        return [user.run(PROGRAM, "cli", "--stack", stack, *ask).split()[-1] for stack in (staging, production)]

    *specs, change = re.findall(r"^```yaml\n(.*?)^```", PAGE.read_text(), re.DOTALL | re.MULTILINE)
    for name, text in zip(("base", production, staging), specs, strict=True):
        (user.folder / f"{name}.yaml").write_text(text)
    give_to_user(user.folder)
    base = user.folder / "base.yaml"
    create, review, to_staging, to_production = examples_in(PAGE)
    try:
        follow(create)
        base.write_text(base.read_text() + change)
        follow(review)
        assert values() == ["no", "no"]
        follow(to_staging)
        assert values() == ["yes", "no"]

        hidden = base.rename(base.with_suffix(".hidden"))
        user.run(PROGRAM, "backup", "create", "--stack", production)
        user.run(PROGRAM, "rotate", "passwords", "--stack", production, "--grace", "0s")
        assert values() == ["yes", "no"]
        hidden.rename(base)

        follow(to_production)
        assert values() == ["yes", "yes"]

        run("redis-topologies cli --stack production DEL a b")
        plan = "redis-topologies migrate plan --from stack:production --topology cluster"
        planned = " ".join(run(plan).split())
        assert "schedule: 0 3 * * *" in planned
        assert re.search(r"several keys:[^.]*\bDEL ", planned), planned
        run("redis-topologies up --stack production --set backup=null")
        assert "schedule" not in run(plan)
    finally:
        for stack in (staging, production):
            remove_components(stack)
