"""TLS on running stacks: switched on and off without losing a write, with certificates that other programs accept, too."""

import subprocess
import time
from pathlib import Path

import pytest

from tests.explore import network
from tests.live.faults import roles, wait_until_failed
from tests.live.harness import ROOT, Stack, deployed_stack, engine, run_infra, throw_away_stack
from tests.live.ledger import Load, fill, lost
from tests.live.lifecycle import FAST, UP_SECONDS
from tests.unit.security.company import issued, write
from tests.waiting import wait_until
from topologies.errors import ExitCode
from topologies.servers.node_connections import endpoint
from topologies.stack.inventory import Access

SMALL = {"memory.maxmemory": "64mb", "replication.backlog": "8mb"}
VALKEY = {"engine.name": "valkey", "engine.version": "9.1"}
OPENSSL_SECONDS = 10
LIFE_SECONDS = 120
"""Of an authority that expires during a test; its stack comes up in this time."""
NOBODY = ("setpriv", "--reuid=65534", "--regid=65534", "--clear-groups")


def check_tls_is_switched_on_beside_plaintext(stack: Stack) -> None:
    stack.configure(tls="required")
    stack.up().failed().says("use tls: preferred first")
    switch(stack, "preferred")


def check_private_keys_are_for_the_nodes_alone(stack: Stack) -> None:
    exported = stack.pulumi("stack", "export", "--stack", stack.name).ok().output
    assert "BEGIN CERTIFICATE" in exported
    assert "PRIVATE KEY" not in exported
    files = Path(engine().volumes.get(f"redis-{stack.name}-config").attrs["Mountpoint"])
    key = files / stack.access().inventory.nodes[0].name / "tls.pem"
    assert "PRIVATE KEY" in key.read_text()
    by_another_user = subprocess.run([*NOBODY, "cat", key], capture_output=True, text=True, check=False)
    assert "Permission denied" in by_another_user.stderr


def check_plaintext_is_switched_off(stack: Stack) -> None:
    access = switch(stack, "required")
    assert all(node.plain_port == 0 for node in access.inventory.nodes)


def check_openssl_accepts_every_node_under_its_addresses_alone(stack: Stack, tmp_path: Path) -> None:
    inventory, ca = stack.access().inventory, tmp_path / "ca.crt"
    ca.write_text(inventory.ca)
    for node in inventory.nodes:
        for host, port in (endpoint(node), (node.address, node.port)):
            assert accepted_by_openssl(host, port, ca, host), f"{node.name} at {host}"
    assert not accepted_by_openssl(*endpoint(node), ca, "192.0.2.1")
    ca.write_text(issued("Other").pem)
    assert not accepted_by_openssl(*endpoint(node), ca, node.host)


def check_an_encrypted_stack_passes_the_suite_of_make_verify(stack: Stack) -> None:
    result, counts = run_infra(stack)
    result.ok()
    assert counts.others == 0, counts


def check_the_way_back_loses_nothing_either(stack: Stack) -> None:
    switch(stack, "preferred")
    switch(stack, "off")


@pytest.mark.separate(seconds=120)
@pytest.mark.parametrize(
    ("topology", "engine_settings"),
    [
        pytest.param("standalone", {}, id="standalone"),
        pytest.param("sentinel", VALKEY, id="valkey-sentinel", marks=pytest.mark.full),
        pytest.param("cluster", {"engine.version": "7.0"}, id="old-redis-cluster", marks=pytest.mark.full),
    ],
)
def test_tls_is_switched_on_and_off(topology, engine_settings, tmp_path, pytestconfig):
    settings = {**SMALL, **FAST.get(topology, {}), **engine_settings, "tls": "off"}
    with deployed_stack(f"tls-{topology}", ROOT / "configs" / f"{topology}.yaml", tmp_path, pytestconfig, **settings) as stack:
        check_tls_is_switched_on_beside_plaintext(stack)
        check_private_keys_are_for_the_nodes_alone(stack)
        check_plaintext_is_switched_off(stack)
        check_openssl_accepts_every_node_under_its_addresses_alone(stack, tmp_path)
        check_an_encrypted_stack_passes_the_suite_of_make_verify(stack)
        check_the_way_back_loses_nothing_either(stack)


def switch(stack: Stack, mode: str) -> Access:
    """Change the mode while clients of the former one write. None loses a write, or is shut out before the next step."""
    before = stack.access()
    with Load(before, f"to-{mode}") as load:
        load.wait_for(100)
        stack.configure(tls=mode)
        stack.up().ok()
        written = len(load.ledger.acknowledged)
        if mode == "preferred":
            load.wait_for(written + 100)
    after = stack.access()
    stack.wait_healthy(after, UP_SECONDS)
    assert lost(after, load.ledger) == []
    return after


@pytest.mark.full
@pytest.mark.separate(seconds=180)
def test_a_company_s_authority_signs_and_is_replaced_by_another(tmp_path: Path, pytestconfig: pytest.Config) -> None:
    """The steps of docs/guide/tls.md. Data nodes keep running, and clients write on."""
    root = issued("Root")
    first, second = issued("First", root), issued("Second")
    folder = write(tmp_path / "pki", ca_crt=first.pem + root.pem, ca_key=first.key_pem())
    settings = {**SMALL, **FAST["sentinel"], "tls": "required", "tls.ca": str(folder)}
    with throw_away_stack("tls-ca", ROOT / "configs" / "sentinel.yaml", tmp_path, pytestconfig, **settings) as stack:
        stack.up().ok()
        access = stack.access()
        run_infra(stack)[0].ok()
        data_nodes = [stack.container(node.name).attrs["State"]["StartedAt"] for node in access.inventory.data_nodes]
        sentinels = access.inventory.sentinels

        addresses = tuple({address for node in access.inventory.nodes for address in (node.address, node.host)})
        too_old = issued("redis", first, addresses, days=(-9, -1))
        (folder / "ca.key").unlink()
        write(folder, tls_crt=too_old.pem, tls_key=too_old.key_pem())
        stack.up().failed().says("the certificate in tls.crt expired on", "renew it")
        assert stack.access() == access

        server = issued("redis", first, addresses)
        steps = (
            {"tls_crt": server.pem, "tls_key": server.key_pem()},  # issued elsewhere from now on
            {"ca_crt": first.pem + root.pem + second.pem},
            {"tls_crt": (other := issued("redis", second, addresses)).pem, "tls_key": other.key_pem()},
            {"ca_crt": second.pem},
        )
        for step in steps:
            before, started = stack.access(), [stack.container(node.name).attrs["State"]["StartedAt"] for node in sentinels]
            with Load(before, f"step-{steps.index(step)}") as load:
                load.wait_for(100)
                write(folder, **step)
                stack.up().ok()
                load.wait_for(len(load.ledger.acknowledged) + 100)
            stack.wait_healthy(stack.access(), UP_SECONDS)
            for node, former in zip(sentinels, started, strict=True):  # they read both files only when they start
                assert stack.container(node.name).attrs["State"]["StartedAt"] != former
            assert load.ledger.unknown == 0
            assert lost(stack.access(), load.ledger) == []
        run_infra(stack)[0].ok()
        assert [stack.container(node.name).attrs["State"]["StartedAt"] for node in access.inventory.data_nodes] == data_nodes


@pytest.mark.full
@pytest.mark.separate(seconds=180)
def test_an_authority_that_has_expired_is_replaced_by_one_update(tmp_path: Path, pytestconfig: pytest.Config) -> None:
    """Nodes that restart are refused by the others until then."""
    ends = time.time() + LIFE_SECONDS
    first, second = issued("First", days=(-1, LIFE_SECONDS / 86400)), issued("Second")
    folder = write(tmp_path / "pki", ca_crt=first.pem, ca_key=first.key_pem())
    settings = {**SMALL, **FAST["sentinel"], "tls": "required", "tls.ca": str(folder)}
    with throw_away_stack("tls-old", ROOT / "configs" / "sentinel.yaml", tmp_path, pytestconfig, **settings) as stack:
        stack.up().ok()
        access = stack.access()
        ledger = fill(access, "before", 200)
        wait_until("the end of the authority", lambda: "" if time.time() > ends else "valid", LIFE_SECONDS)
        replica = next(name for name, role in roles(access).items() if role == "replica")
        stack.container(replica).restart()
        stack.script("status").failed(ExitCode.MISSED).says("expired on")
        stack.up().failed().says("'CN=First,O=Acme' in ca.crt expired on")
        write(folder, ca_crt=second.pem, ca_key=second.key_pem())
        stack.up().ok()
        stack.wait_healthy(stack.access(), UP_SECONDS)
        assert lost(stack.access(), ledger) == []
        run_infra(stack)[0].ok()


def accepted_by_openssl(host: str, port: int, ca: Path, name: str) -> bool:
    """Whether `openssl s_client` accepts the server as `name`, with every check that it has."""
    checks = ["-CAfile", str(ca), "-no-CApath", "-no-CAstore", "-verify_return_error", "-x509_strict", "-verify_ip", name]
    done = subprocess.run(
        ["openssl", "s_client", "-connect", f"{host}:{port}", *checks],
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=OPENSSL_SECONDS,
        check=False,
    )
    assert "CONNECTED" in done.stdout, done.stderr
    return done.returncode == 0 and "Verify return code: 0 (ok)" in done.stdout


@pytest.mark.full
@pytest.mark.parametrize(("name", "version"), [("redis", "7.0"), ("valkey", "9.1")])
@pytest.mark.separate(seconds=120)
def test_a_cluster_returns_to_plaintext_when_a_failed_switch_is_undone(make, name, version):
    """The update fails between the switch of the servers and the first replacement."""
    stack = make({"topology": "cluster", "engine": {"name": name, "version": version}, "cluster": {"node_timeout_seconds": 2}})
    access = stack.access()
    ledger = fill(access, "kept")
    replica = access.inventory.node("node-2-2")
    network.drop({replica.container: [node.address for node in access.inventory.nodes]})
    wait_until_failed(access, replica.name)
    stack.script("up", "--set", "tls=preferred", seconds=UP_SECONDS).failed().says("nodes use TLS among themselves")
    network.drop({replica.container: []})

    stack.script("up", "--unset", "tls", seconds=UP_SECONDS).ok()

    stack.container(replica.name).restart()  # it starts without TLS, and finds the others only if they use none
    stack.wait_healthy(access, 60)
    stack.script("drift").ok()
    assert lost(access, ledger) == []
