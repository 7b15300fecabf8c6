"""During a rotation, clients that trust the certificates of the previous update accept every node."""

from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest

from tests.unit.security.company import issued, write
from tests.unit.security.test_certificate_authority import handshake
from topologies.security.ca_folder import load_certificates
from topologies.security.certificate_authority import issue, new_authority
from topologies.security.node_certificates import has_changed, renewed
from topologies.security.rotation_phases import Rotation, Rotations

PROPS = {"stack": "shop", "names": {"node-1": ["10.213.7.10"], "node-2": ["10.213.7.58"]}}


def with_rotation(**rotations: Rotation) -> dict[str, Any]:
    return {**PROPS, "rotation": Rotations(**rotations).for_certificates}


def test_each_phase_of_a_new_authority_suits_clients_of_the_phase_before(tmp_path: Path) -> None:
    first = state = renewed(PROPS, {})
    trusted = []
    for phase in ("accept", "use", "done"):
        props = with_rotation(ca=Rotation(generation=1_800_000_000, phase=phase))
        assert has_changed(props, state)
        before, state = state, renewed(props, state)
        assert not has_changed(props, state)
        for node, (name,) in PROPS["names"].items():  # type: ignore[attr-defined]
            handshake(tmp_path, state["nodes"][node], before["ca"], name)
            handshake(tmp_path, before["nodes"][node], state["ca"], name)
            assert state["nodes"][node] != before["nodes"][node], "a sentinel would not restart for the trusted authorities"
        trusted.append(len(load_certificates(state["ca"])))
    assert trusted == [2, 2, 1]
    assert state["ca"] != first["ca"]
    assert not has_changed(PROPS, state), "a configuration that was lost changes nothing"


def test_certificates_are_replaced_once_for_each_order() -> None:
    state = renewed(PROPS, {})
    issued = load_certificates(state["nodes"]["node-1"])[0].not_valid_before_utc.timestamp() + 86400
    earlier, later = (with_rotation(certificates=Rotation(generation=int(issued) + s, phase="done")) for s in (0, 1))
    assert not has_changed(earlier, state)
    assert has_changed(later, state)


def test_a_stack_that_is_made_again_begins_with_the_last_generation() -> None:
    props = with_rotation(ca=Rotation(generation=7, phase="done"))
    state = renewed(props, {})
    assert list(state["authorities"]) == ["7"]
    assert not has_changed(props, state)


def as_of(now: datetime) -> dict[str, Any]:
    """The outputs of an `up` at another time."""
    authority = new_authority("shop", now)
    nodes = {node: issue(authority, node, names, now) for node, names in PROPS["names"].items()}  # type: ignore[attr-defined]
    signing = {"certificates": authority.certificates, "key": authority.key}
    return {**PROPS, "authority": signing, "authorities": {"1": signing}, "ca": authority.certificates, "nodes": nodes}


@pytest.mark.parametrize("days", [-4000, 400], ids=["expired", "clock was ahead"])
def test_an_authority_that_nobody_accepts_is_replaced_at_once(tmp_path: Path, days: int) -> None:
    """`up` still reaches the nodes, which show the former certificates until it has replaced them."""
    before = as_of(datetime.now(UTC) + timedelta(days=days))
    state = renewed(PROPS, before)
    assert before["ca"] in state["ca"]
    own = renewed(PROPS, state)
    assert before["ca"] not in own["ca"] and own["ca"] in state["ca"]
    assert not has_changed(PROPS, own)
    for node, (name,) in PROPS["names"].items():  # type: ignore[attr-defined]
        handshake(tmp_path, state["nodes"][node], own["ca"], name)


def test_an_authority_that_has_expired_gives_way_to_the_successor_that_clients_trust(tmp_path: Path) -> None:
    before, successor = as_of(datetime.now(UTC) - timedelta(days=3651)), new_authority("shop")
    before["authorities"]["2"] = {"certificates": successor.certificates, "key": successor.key}
    before["ca"] += successor.certificates
    state = renewed(with_rotation(ca=Rotation(generation=2, phase="use")), before)
    handshake(tmp_path, state["nodes"]["node-1"], before["ca"], "10.213.7.10")


def test_a_company_s_authority_that_has_expired_can_be_replaced_at_once(tmp_path: Path) -> None:
    old, new = issued("Old", days=(-20, -10)), issued("New")
    server = issued("redis", old, ("10.213.7.10", "10.213.7.58"), days=(-20, -10))
    before = {"ca": old.pem, "nodes": dict.fromkeys(("node-1", "node-2"), server.pem + server.key_pem())}
    props = {**PROPS, "ca_folder": str(write(tmp_path / "ca", ca_crt=new.pem, ca_key=new.key_pem()))}
    state = renewed(props, before)
    assert state["ca"] == new.pem + old.pem
    assert renewed(props, state)["ca"] == new.pem


def test_a_stack_that_is_created_after_a_rotation_keeps_its_authority():
    inputs = {"stack": "shop", "names": {"node-1": ["10.0.0.1"]}, "rotation": {"ca": {"generation": 7.0, "phase": "done"}}}
    first = renewed(inputs, {})
    assert list(first["authorities"]) == ["7"]
    assert renewed(inputs, first) == first
