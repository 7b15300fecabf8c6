"""Nodes accept each other in every phase of a rotation, and nobody else."""

import ssl
from datetime import UTC, datetime
from itertools import pairwise

import pytest

from topologies.security.bus_certificate import bus_certificate
from topologies.security.certificate_authority import is_valid, load


@pytest.fixture
def connects(tmp_path):
    """Whether a node with the first file accepts one with the second; both check the other side, as on the bus."""

    def context(side, text):
        file = tmp_path / "bus.pem"
        file.write_text(text)
        made = ssl.SSLContext(side)
        made.check_hostname = False
        made.verify_mode = ssl.CERT_REQUIRED
        made.load_cert_chain(file)
        made.load_verify_locations(file)
        return made

    def handshake(server_file, client_file):
        there, back = ssl.MemoryBIO(), ssl.MemoryBIO()
        client = context(ssl.PROTOCOL_TLS_CLIENT, client_file).wrap_bio(back, there)
        server = context(ssl.PROTOCOL_TLS_SERVER, server_file).wrap_bio(there, back, server_side=True)
        for side in (client, server, client, server):
            try:
                side.do_handshake()
            except ssl.SSLWantReadError:
                continue
            except ssl.SSLCertVerificationError:
                return False
        return server.getpeercert() is not None

    return handshake


def test_each_phase_of_a_rotation_gets_along_with_the_one_before_and_the_last_revokes_the_old_key(connects):
    outputs = [bus_certificate(None, {})]
    for phase in ("accept", "use", "done"):
        outputs.append(bus_certificate({"generation": 1799415000.0, "phase": phase}, outputs[-1]))
    files = [output["file"] for output in outputs]
    for before, after in pairwise(files):
        assert connects(before, after)
        assert connects(after, before)
    assert not connects(files[-1], files[1])


def test_two_stacks_refuse_each_other(connects):
    assert not connects(bus_certificate(None, {})["file"], bus_certificate(None, {})["file"])


@pytest.mark.parametrize("rotation", [None, {"generation": 7, "phase": "done"}])
def test_an_update_without_a_new_instruction_changes_nothing(rotation):
    first = bus_certificate(rotation, {})
    assert bus_certificate(rotation, first) == bus_certificate(None, first) == first


@pytest.mark.parametrize("year", [1970, 2200])
def test_it_is_valid_whatever_the_clock_says(year):
    assert is_valid(load(bus_certificate(None, {})["file"]), datetime(year, 1, 1, tzinfo=UTC))
