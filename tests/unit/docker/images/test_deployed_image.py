"""One image has different ids in Docker's two image stores."""

from types import SimpleNamespace

import pytest

from tests.unit.observations import inventory_of
from topologies.docker.images.deployed_image import deployed_image_id

HOSTS = {name: {"docker": f"ssh://{name}", "address": f"192.0.2.{number}"} for number, name in enumerate("abc", 1)}


@pytest.mark.parametrize(
    ("hosts", "images", "wanted"),
    [(HOSTS, ["sha256:1", "sha256:other"], "sha256:1"), (HOSTS, ["sha256:other"], "sha256:other"), ({}, [], "sha256:1")],
    ids=["the same store", "another store", "one engine"],
)
def test_the_carrier_names_the_image_only_where_the_id_of_the_inventory_is_unknown(hosts, images, wanted):
    api = SimpleNamespace(
        images=lambda **_: [{"Id": image} for image in images],
        inspect_container={"redis-shop-carrier": {"Image": "sha256:other"}}.__getitem__,
    )
    assert deployed_image_id(SimpleNamespace(api=api), inventory_of("sentinel", hosts=hosts)) == wanted
