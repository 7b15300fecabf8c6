"""Which version, image and modules a stack gets, by its spec, its past and what the machine can get."""

from types import SimpleNamespace

import pytest

from topologies.docker.engine.engine_state import EngineState, FoundContainer, FoundVolume
from topologies.docker.images import engine_choice, node_images
from topologies.docker.images.engine_choice import FormerEngine, former_engine, with_engine
from topologies.docker.images.image_facts import ImageFacts, parse_facts
from topologies.errors import InvalidInput, Unreachable
from topologies.provision.resources import stack_images
from topologies.spec.engine_versions import release
from topologies.spec.fields.stack import Spec
from topologies.spec.modules.known import Uncategorised
from topologies.stack.kept import CONVERGENCE_TYPE

BUILT = "redis-topologies/node:"
JSON, SEARCH = (f"/usr/local/lib/redis/modules/{name}.so" for name in ("rejson", "redisearch"))


def facts(name, version, *modules):
    return ImageFacts(name, version, modules, ("root", name))


DEBIAN = {
    f"{BUILT}redis-8.0": facts("redis", "8.0.2"),
    f"{BUILT}redis-7.0": facts("redis", "7.0.15"),
    f"{BUILT}valkey-8.1": facts("valkey", "8.1.1"),
    f"{BUILT}valkey-9.1": facts("valkey", "9.1.2"),
}
CONDA = DEBIAN | {f"{BUILT}redis-8.8": facts("redis", "8.8.0")}
REGISTRY = CONDA | {
    "redis:8.8": facts("redis", "8.8.1", SEARCH, JSON),
    "redis:8.10": facts("redis", "8.10.0", SEARCH, JSON),
    "redis:8.0": facts("redis", "8.0.6", SEARCH, JSON),
    "valkey/valkey:9.1": facts("valkey", "9.1.2"),
}


@pytest.fixture
def settle(monkeypatch):
    """settle(what the machine can get, former engine, **declared fields) -> the engine; `settle.notes` has what was reported."""

    def run(available, former=None, accept_loss=False, reason="no", **declared):
        def provide(_client, image, _report):
            if image not in available:
                raise Unreachable(f"{reason} {image}")

        monkeypatch.setattr(node_images, "provide_image", provide)
        monkeypatch.setattr(node_images, "read_facts", lambda _client, image: available[image])
        monkeypatch.setattr(engine_choice, "read_uncategorised", lambda *_: Uncategorised())
        spec = Spec.model_validate({"topology": "standalone", "engine": declared, "change": {"accept_loss": accept_loss}})
        return with_engine(spec, "shop", {"local": None}, run.notes.append, former).engine

    run.notes = []
    return run


def former(version, image, *modules):
    return FormerEngine(release("redis", version), image, modules)


@pytest.mark.parametrize(
    ("available", "declared", "image"),
    [
        (REGISTRY, {}, "redis:8.8"),
        (CONDA, {}, f"{BUILT}redis-8.8"),
        (DEBIAN, {}, f"{BUILT}redis-8.0"),
        (DEBIAN, {"version": "8"}, f"{BUILT}redis-8.0"),
        (REGISTRY, {"name": "valkey"}, "valkey/valkey:9.1"),
        (REGISTRY, {"version": "7.0"}, f"{BUILT}redis-7.0"),
        (REGISTRY, {"version": "8.10"}, "redis:8.10"),
        (CONDA | {"redis:8.8": facts("redis", "7.4.7")}, {}, f"{BUILT}redis-8.8"),
    ],
)
def test_a_new_stack_gets_the_newest_that_can_be_had_and_the_official_image_first(settle, available, declared, image):
    engine = settle(available, **declared)
    assert (engine.image, engine.version, engine.modules) == (image, available[image].release.version, available[image].modules)


def test_an_older_version_than_the_newest_is_explained(settle):
    settle(DEBIAN)
    assert settle.notes[0] == (
        f"warning: the stack gets and keeps {BUILT}redis-8.0, redis 8.0 instead of redis 8.8, "
        f"because no redis:8.8; no {BUILT}redis-8.8"
    )


def test_a_temporary_failure_never_decides_the_version(settle):
    with pytest.raises(Unreachable, match=r'redis 8\.8 is not available at the moment.*version: "8\.0"'):
        settle(DEBIAN, reason="toomanyrequests")
    assert settle(DEBIAN, reason="toomanyrequests", version="8.0").version == "8.0"
    assert settle(CONDA, reason="toomanyrequests").version == "8.8"
    assert any(f"{BUILT}redis-8.8, which has no modules" in note for note in settle.notes)


@pytest.mark.parametrize("declared", [{}, {"version": "8.8"}])
def test_behind_a_firewall_the_advice_is_not_to_wait(settle, declared):
    with pytest.raises(Unreachable) as refusal:
        settle({}, reason="dial tcp: i/o timeout", **declared)
    assert "later" not in str(refusal.value)
    assert "docker save -o redis-8.8.tar redis:8.8`" in str(refusal.value)
    assert ('version: "8.0"' in str(refusal.value)) is not bool(declared)
    assert settle({"redis:8.8": REGISTRY["redis:8.8"]}, reason="dial tcp: i/o timeout", **declared).image == "redis:8.8"


def test_a_declared_version_is_never_exchanged_for_another(settle):
    with pytest.raises(Unreachable, match=r"(?s)there is no image of redis 8\.8:.*no redis:8\.8.*engine\.image"):
        settle(DEBIAN, version="8.8")


@pytest.mark.parametrize("declared", [{}, {"version": "8"}, {"version": "8.0"}])
@pytest.mark.parametrize("image", [f"{BUILT}redis-8.0", "redis:8.0"])
def test_an_existing_stack_keeps_version_image_and_modules(settle, declared, image):
    engine = settle(REGISTRY, former("8.0", image), **declared)
    assert (engine.version, engine.image, engine.modules) == ("8.0", image, ())
    assert any("(redisearch, rejson); `engine.modules: all`" in note for note in settle.notes) == (image == "redis:8.0")


def test_an_existing_stack_does_not_change_its_image_because_the_registry_is_down(settle):
    with pytest.raises(Unreachable):
        settle(CONDA, former("8.8", "redis:8.8"))


@pytest.mark.parametrize("version", ["8", "8.8"])
def test_an_upgrade_is_what_the_spec_says(settle, version):
    assert settle(REGISTRY, former("7.0", f"{BUILT}redis-7.0"), version=version).image == "redis:8.8"


def test_a_declared_image_is_asked_what_it_is(settle):
    assert settle({"mine:8.0": facts("valkey", "9.1.0")}, image="mine:8.0").model_dump(include={"name", "version"}) == {
        "name": "valkey",
        "version": "9.1",
    }
    assert settle.notes == []
    assert settle({"mine:1": facts("redis", "7.4.7")}, image="mine:1", version="8.8").version == "7.4"
    assert "contains redis 7.4, and that counts" in settle.notes[0]
    with pytest.raises(InvalidInput, match="has no user redis"):
        settle({"mine:1": ImageFacts("redis", "8.8.0", users=("root",))}, image="mine:1")


@pytest.mark.parametrize(
    ("modules", "expected"),
    [
        ([], ()),
        (["JSON"], (JSON,)),
        (["all", "search TIMEOUT 50", "/opt/own.so a"], (f"{SEARCH} TIMEOUT 50", JSON, "/opt/own.so a")),
    ],
)
def test_modules_by_name_and_path(settle, modules, expected):
    assert settle(REGISTRY, modules=modules).modules == expected


def test_a_module_that_the_image_lacks_is_refused(settle):
    with pytest.raises(InvalidInput, match=r"names bloom, which is no module of the image redis:8\.8; use redisearch or rejson"):
        settle(REGISTRY, modules=["bloom"])


def test_a_module_is_not_taken_from_a_stack_with_data(settle):
    past = former("8.8", "redis:8.8", SEARCH, JSON)
    with pytest.raises(InvalidInput, match=r"has run with redisearch\.so"):
        settle(REGISTRY, past, modules=["json"])
    assert settle(REGISTRY, past, accept_loss=True, modules=["json"]).modules == (JSON,)


@pytest.mark.parametrize(
    ("line", "name"),
    [("Redis server v=8.8.0 sha=0", "redis"), ("Valkey server v=8.8.0 sha=0", "valkey"), ("Server v=8.8.0 sha=0", "valkey")],
)
def test_what_an_image_says(line, name):
    answer = f"server {line}\nmodule {JSON}\nuser root\nend\n"
    assert parse_facts(answer) == ImageFacts(name, "8.8.0", (JSON,), ("root",))
    with pytest.raises(ValueError, match="does not tell"):
        parse_facts(answer.removesuffix("user root\nend\n"))


LABELS = {"redis-topologies.stack": "shop", "redis-topologies.shard": "1"}
OLD = {"identity": "engine=redis\nversion=8.0.2\n"}


def past_of(monkeypatch, files, images=(f"{BUILT}redis-8.0",), containers=()):
    """`files` are those of node-1, node-2, …"""
    volumes = {f"redis-shop-node-{number}-data": content for number, content in enumerate(files, start=1)}
    monkeypatch.setattr(engine_choice, "read_files", lambda _c, _s, names, _i, path: {n: volumes[n].get(path) for n in names})
    state = EngineState(
        "",
        tuple(containers),
        volumes=tuple(FoundVolume(name, LABELS) for name in volumes),
        images={name: name for name in images},
    )
    return former_engine(Spec(topology="replication"), "shop", {"local": None}, [state])


@pytest.mark.parametrize(
    ("files", "expected"),
    [
        ([], None),
        ([{}, {"identity": "left the stack\n", "server.conf": "x"}], None),
        ([{}, OLD], former("8.0", f"{BUILT}redis-8.0")),
        ([{"server.conf": "x"}], former("8.0", f"{BUILT}redis-8.0")),
        ([{"identity": "stack=shop\n"}], former("8.0", f"{BUILT}redis-8.0")),
        (
            [OLD, {"identity": f"engine=redis\nversion=8.10.1\nimage=redis:8.10\nmodules={JSON},/own.so a\n"}],
            former("8.10", "redis:8.10", JSON, "/own.so a"),
        ),
    ],
)
def test_what_kept_volumes_mean(monkeypatch, files, expected):
    assert past_of(monkeypatch, files) == expected


def test_earlier_releases_used_the_official_image_only_where_the_built_one_was_missing(monkeypatch):
    both = ("redis:8.0", f"{BUILT}redis-8.0")
    assert past_of(monkeypatch, [OLD], both[:1]).image == both[0]
    assert past_of(monkeypatch, [OLD], both).image == both[1]
    running = FoundContainer("redis-shop-node-1", LABELS, "redis:8.0", frozenset(), running=True)
    assert past_of(monkeypatch, [OLD], both, [running]).image == both[0]


def test_a_stale_volume_does_not_upgrade_running_nodes(monkeypatch):
    running = FoundContainer("redis-shop-node-1", LABELS, "", frozenset(), running=True)
    files = [OLD, {"identity": "engine=redis\nversion=8.8.0\n"}]
    assert past_of(monkeypatch, files, containers=[running]).release.version == "8.0"


def test_a_stack_that_only_the_state_knows_is_not_new(monkeypatch):
    def convergence(stack, spec):
        inventory = {"stack": stack, "engine": {"name": "redis", "version": "", "image": f"{BUILT}x"}, "spec": spec}
        return {"type": CONVERGENCE_TYPE, "outputs": {"inventory": inventory}}

    resources = [convergence("old", {}), convergence("shop", {"engine": {"version": "7.0"}})]
    home = SimpleNamespace(is_callable=True, export=lambda: {"deployment": {"resources": resources}})
    monkeypatch.setattr(stack_images, "running_home", lambda: home)
    found = [stack_images._deployed_engine(stack) for stack in ("shop", "old", "new")]
    assert found == [former("7.0", f"{BUILT}x"), former("8.0", f"{BUILT}x"), None]
