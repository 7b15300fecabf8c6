"""Nobody is locked out, whatever the configuration says and wherever a rotation is interrupted."""

import random
from datetime import UTC, datetime, timedelta

import pytest

from topologies.errors import InvalidInput
from topologies.security.generations import Generations, next_generations
from topologies.security.password_generations import credentials, is_current, password_hash
from topologies.security.rotation_phases import Rotation, Rotations, parse
from topologies.stack.earlier_releases import completed

NOW = datetime(2026, 12, 18, tzinfo=UTC)


def test_a_rotation_takes_its_steps_and_waits_out_the_grace_period() -> None:
    rotation = Rotation(generation=2, grace_seconds=60)
    used = rotation.advanced(NOW, "use")
    waiting = used.advanced(NOW, "use")
    assert (used.phase, waiting.ends) == ("use", NOW + timedelta(seconds=60))
    assert waiting.advanced(NOW + timedelta(seconds=59), "use") == waiting
    done = waiting.advanced(NOW + timedelta(seconds=60), "use")
    assert done == Rotation(generation=2, phase="done")
    assert done.advanced(NOW, "use") == done


def test_applications_get_time_for_a_new_authority_before_its_certificates_are_used() -> None:
    waiting = Rotations(ca=Rotation(generation=2, grace_seconds=60)).advanced(NOW)
    assert waiting.ca == Rotation(generation=2, grace_seconds=60, ends=NOW + timedelta(seconds=60))
    used = waiting.advanced(NOW + timedelta(seconds=60))
    assert used.ca and used.ca.phase == "use"
    assert not used.waiting, "an interrupted rotation has to go on with the update for this phase"
    assert not used.advanced(NOW + timedelta(seconds=60)).unfinished


def test_whatever_the_configuration_says_an_update_keeps_what_was_in_use_valid() -> None:
    chance = random.Random(1)  # noqa: S311 - the same choices each time
    for _ in range(2000):
        known = Generations(frozenset({3}), 3)
        for _ in range(8):
            phase = chance.choice(["accept", "use", "done"])
            wanted = chance.choice([None, {"generation": chance.randint(1, 6), "phase": phase}])
            after = next_generations(known, wanted)
            assert known.in_use in after.valid, "nodes that were not reached yet still use it"
            assert after.in_use in known.valid, "no server has heard of it yet"
            assert max(after.valid) >= max(known.valid)
            known = after


def test_a_damaged_setting_is_refused_with_the_way_out() -> None:
    with pytest.raises(InvalidInput, match="pulumi config rm rotation-of-shop"):
        parse('{"passwords": {"app": 3}}', "shop")
    assert parse(None, "shop") == Rotations()


def test_the_passwords_of_an_earlier_release_stay_until_they_are_rotated() -> None:
    earlier = completed({"users": ["app", "admin"], "passwords": {"app": "first", "admin": "a"}})
    assert not is_current(["admin", "app"], {}, earlier), "previews take an output that is missing for unknown"
    known = credentials(["admin", "app"], {}, earlier)
    assert known["passwords"] == earlier["passwords"]
    assert is_current(["admin", "app"], {}, known)
    wanted = {"app": {"generation": 2, "phase": "accept"}}
    assert not is_current(["admin", "app"], wanted, known)
    accepted = credentials(["admin", "app"], wanted, known)
    assert accepted["passwords"] == {"app": "first", "admin": "a"}
    new = accepted["valid"]["app"]["2"]
    assert accepted["logins"]["app"]["also_valid"] == [password_hash(new)]
    assert is_current(["admin", "app"], wanted, accepted)

    used = credentials(["admin", "app"], {"app": {"generation": 2, "phase": "use", "grace_seconds": 60}}, accepted)
    assert used["passwords"]["app"] == new
    assert used["logins"]["app"]["also_valid"] == [password_hash("first")]

    done = credentials(["admin", "app"], {"app": {"generation": 2, "phase": "done"}}, used)
    assert done["valid"]["app"] == {"2": new}
    assert done["logins"]["app"]["also_valid"] == []
    assert done["logins"]["app"]["retired"] == [password_hash("first")]
    assert is_current(["admin", "app"], {}, done), "a configuration that was lost changes nothing"


def test_a_new_user_gets_a_password_and_one_that_left_loses_it() -> None:
    known = credentials(["app"], {}, {})
    after = credentials(["app", "shop"], {}, known)
    assert after["passwords"]["app"] == known["passwords"]["app"]
    assert len(after["passwords"]["shop"]) == 64
    assert not is_current(["app"], {}, after)
    assert set(credentials(["app"], {}, after)["valid"]) == {"app"}
