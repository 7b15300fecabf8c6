"""What plain `pulumi up` prints in a checkout."""

import json

from tests.live.harness import run


def test_an_unchanged_update_fits_a_screen_and_says_how_to_connect(make):
    stack = make({"topology": "cluster"})

    def pulumi(words):
        return run(["bash", "-c", f"source env.sh && pulumi {words} --stack {stack.name}"], stack.env).ok()

    screen = pulumi("up --yes").says(f"stack {stack.name} is up", "redis://app:***@", "redis-topologies connection --url").output
    assert len(screen.splitlines()) <= 40, screen
    assert stack.access().credentials.password("app") not in screen
    assert len(json.loads(pulumi("stack output inventory --json").output)["nodes"]) == 6
