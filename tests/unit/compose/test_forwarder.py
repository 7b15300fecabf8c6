"""The override that replaces a service by a forwarder, and the clients that stop for it."""

import sys
from ipaddress import ip_address
from pathlib import Path

import pytest

from tests.unit.observations import inventory_of
from topologies.compose.forwarder import for_trial, forwarder, require_replaceable
from topologies.compose.override import draft_of, is_read_by_compose, override_path, with_forwarder, without_stack
from topologies.compose.override_file import Replacement, override_text, read_override
from topologies.compose.project import ComposeProject
from topologies.compose.services import client_services, peers_of
from topologies.errors import UsageError
from topologies.plan.nodes import FORWARDER_LABEL, ONE_HOP

INVENTORY = inventory_of("standalone")
REDIS = {
    "build": {"context": "."},
    "command": ["--requirepass", "the-password"],
    "environment": {"REDISCLI_AUTH": "the-password"},
    "networks": {"back": {"ipv4_address": "172.30.0.5"}},
}


def project_of(folder=Path(), files=("compose.yaml",), named=(), **services):
    config = {"name": "shop", "services": {"redis": REDIS, **services}}
    return ComposeProject(tuple(folder / name for name in files), config, named_files=tuple(folder / name for name in named))


def service(is_exposed=False):
    return forwarder(project_of(), "redis", 6379, INVENTORY, platform="linux/amd64", is_exposed=is_exposed)


def test_the_users_variables_stay_in_the_users_files_and_other_settings_are_removed():
    text = override_text({"services": {"redis": service()}})
    assert "the-password" not in text
    assert "build: !reset" in text and "environment:\n" in text


def test_other_machines_are_kept_out_also_while_the_stack_has_a_password():
    assert not INVENTORY.has_passwordless_login
    assert (service(is_exposed=True)["sysctls"], service()["sysctls"]) == (ONE_HOP, {})


def test_the_trial_takes_neither_the_clients_nor_the_address_of_the_running_service():
    assert list(for_trial(service(), INVENTORY.network.name)["networks"]) == [INVENTORY.network.name]


def test_an_override_of_release_0_7_takes_a_second_forwarder_and_gives_it_back(tmp_path):
    file = tmp_path / "compose.override.yaml"
    earlier = Replacement(labels={FORWARDER_LABEL: "pages"}, networks={"redis-pages": None})
    file.write_text(override_text({"services": {"pages": earlier}, "networks": {"redis-pages": {"external": True}}}))
    before = read_override(file)
    with draft_of(file, with_forwarder(file, "redis", service(), INVENTORY)) as draft:
        draft.replace(file)
    assert override_text(read_override(file)) == file.read_text()
    with draft_of(file, without_stack(file, INVENTORY.stack, None)) as draft:
        assert read_override(draft) == before and "pages: !override" in draft.read_text()


@pytest.mark.parametrize("source", ["redis", "redis:ro"])
def test_no_other_service_may_inherit_the_volume_with_the_passwords(source):
    with pytest.raises(UsageError, match="backup"):
        require_replaceable(project_of(backup={"volumes_from": [source]}), "redis", "shop")


def test_no_other_service_may_go_on_copying_the_former_data(tmp_path):
    (conf := tmp_path / "redis.conf").touch()
    data = {"type": "volume", "source": "data", "target": "/data"}
    others = [
        {"type": "bind", "source": str(conf), "target": "/etc/redis.conf"},
        {"type": "volume", "source": "certificates", "target": "/tls", "read_only": True},
    ]
    redis = {**REDIS, "volumes": [data, *others]}
    require_replaceable(project_of(redis=redis, web={"volumes": others}), "redis", "shop")
    with pytest.raises(UsageError, match="the service backup mounts data"):
        require_replaceable(project_of(redis=redis, backup={"volumes": [{**data, "read_only": True}]}), "redis", "shop")


@pytest.mark.parametrize(
    ("files", "named", "name", "is_read"),
    [
        (["compose.yaml"], [], "compose.override.yaml", True),
        (["docker-compose.yml"], [], "docker-compose.override.yml", True),
        (["compose.yaml"], ["compose.yaml"], "compose.redis.yaml", False),
        (["compose.yaml", "compose.prod.yaml"], [], "compose.redis.yaml", False),
        (["compose.yaml"], ["compose.yaml", "compose.redis.yaml"], "compose.redis.yaml", True),
    ],
)
def test_whether_compose_reads_the_override_automatically(tmp_path, files, named, name, is_read):
    project = project_of(tmp_path, files, named)
    assert override_path(project) == tmp_path / name
    assert is_read_by_compose(project, tmp_path / name) == is_read


SERVICES = {
    "proxy": {"depends_on": {"web": {}}},
    "web": {"depends_on": {"redis": {}, "database": {}}},
    "scheduler": {},
    "database": {},
    "redis": {},
}


def test_clients_are_connected_or_dependent_and_start_after_what_they_depend_on():
    assert client_services(SERVICES, "redis", {"scheduler", "redis"}, ()) == ["scheduler", "web", "proxy"]


def test_a_spared_client_also_spares_its_proxy():
    assert client_services(SERVICES, "redis", {"scheduler", "web"}, {"web"}) == ["scheduler"]


def socket_row(port, peer):
    packed = ip_address(peer).packed
    digits = "".join(f"{int.from_bytes(packed[start : start + 4], sys.byteorder):08X}" for start in range(0, len(packed), 4))
    return f"0: {'0' * len(digits)}:{port:04X} {digits}:{0 if peer == '::' else 50000:04X} 01 0:0 0:0 0 0 0 1\n"


def test_peers_are_read_from_both_tables_of_sockets():
    rows = [(6379, "::"), (6379, "172.18.0.3"), (6379, "::ffff:172.18.0.4"), (6379, "fd00::5"), (40000, "172.18.0.6")]
    sockets = "  sl  local_address rem_address   st\n" + "".join(socket_row(*row) for row in rows)
    assert peers_of(sockets, 6379) == {"172.18.0.3", "172.18.0.4", "fd00::5"}
