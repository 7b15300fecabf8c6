"""A missing seccomp filter is a failure of the stack only if the engine has one."""

from types import SimpleNamespace

import pytest

from topologies.verify import test_process as checks


def hints(options, mode):
    engine = SimpleNamespace(info=lambda: {"SecurityOptions": options})
    node = SimpleNamespace(name="node-1", engine=engine, server=SimpleNamespace(status={"Seccomp": mode}))
    found = []
    checks.test_a_system_call_filter_is_in_force_as_far_as_the_engine_has_one(node, lambda _name, text: found.append(text))
    return found


@pytest.mark.parametrize("options", [["name=seccomp,profile=unconfined", "name=cgroupns"], ["name=apparmor"], None])
def test_an_engine_without_a_filter_gets_a_hint(options):
    assert len(hints(options, "0")) == 1
    assert hints(options, "2") == [], "an engine inside a container inherits that container's filter"


@pytest.mark.parametrize("profile", ["builtin", "default", "/etc/docker/seccomp.json"])
def test_a_node_must_have_the_filter_of_its_engine(profile):
    assert hints([f"name=seccomp,profile={profile}"], "2") == []
    with pytest.raises(AssertionError, match="without the engine's seccomp filter"):
        hints([f"name=seccomp,profile={profile}"], "0")
