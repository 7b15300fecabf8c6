import json

from tests.explore.history import Advice
from tests.explore.terminal import read_advice

UP, FORCE = "redis-topologies up --stack shop", "redis-topologies promote --stack shop --accept-loss"


def test_advice_in_json_is_taken_as_it_is() -> None:
    error = json.dumps({"error": f"run `{UP}`", "exit_code": 10, "advice": [{"command": FORCE, "gives_up_data": True}]})
    assert read_advice("progress\n", f"run `{UP}`\n{error}\n") == (Advice(FORCE, True),)
    assert read_advice(json.dumps({"advice": [], "problems": [{"remedy": UP}]}, indent=2), "") == ()


def test_the_advice_of_release_0_4_is_read_from_its_text() -> None:
    text = f"to go on with the standby's data: {FORCE}; otherwise: {UP}"
    expected = (Advice(UP), Advice(FORCE, gives_up_data=True))
    assert read_advice(json.dumps({"problems": [{"remedy": text}]}, indent=2), "") == expected
    assert read_advice("", text) == expected
