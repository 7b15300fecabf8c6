import pytest

from topologies.util.ssh.destination import Destination, parse_address, parse_arguments, ssh_options


@pytest.mark.parametrize(
    ("address", "machine"),
    [
        ("ssh://deploy@Rack1-A", "Rack1-A"),
        ("ssh://Rack1-A:22/", "Rack1-A"),
        ("ssh://deploy@2:22", "2"),
        ("ssh://deploy@[FE80::1]:22", "FE80::1"),
    ],
)
def test_ssh_gets_the_name_of_the_machine_as_it_is_written(address, machine):
    assert parse_address(address).arguments[-2:] == ["--", machine]


@pytest.mark.parametrize(
    ("address", "arguments"),
    [
        ("ssh://a", ["--", "a", "docker", "system", "dial-stdio"]),
        (
            "ssh://me@a:2",
            [
                *ssh_options({"connecttimeout": "40"}),
                "-o ConnectTimeout=30",
                "-T",
                "-l",
                "me",
                "-p",
                "2",
                "--",
                "a",
                "docker system dial-stdio",
            ],
        ),
        ("ssh://me%40corp@a", ["-l", "me@corp", "--", "a", "docker system dial-stdio"]),
        ("ssh://a/run/d.sock", ["--", "a", "docker", "--host", "unix:///run/d.sock", "system", "dial-stdio"]),
        ("ssh://a/run/d.sock", ["--", "a", "docker '--host=unix:///run/d.sock' system dial-stdio"]),
    ],
)
def test_dockers_call_of_ssh_leads_to_the_same_multiplexer_as_its_address(address, arguments):
    assert parse_arguments(arguments) == parse_address(address)


@pytest.mark.parametrize(
    "arguments",
    [
        [],
        ["--"],
        ["git@a", "git-upload-pack 'shop'"],
        ["--", "a", "docker", "ps"],
        ["--", "a", "echo 'unclosed"],
        ["-i", "other-key", "--", "a", "docker system dial-stdio"],
        ["-o", "ProxyJump=b", "--", "a", "docker system dial-stdio"],
    ],
)
def test_other_calls_are_left_to_ssh(arguments):
    assert parse_arguments(arguments) is None


def test_the_path_of_a_socket_is_quoted_for_the_remote_shell():
    assert Destination("a", socket="/my run/d;x").command == "docker '--host=unix:///my run/d;x' system dial-stdio"


@pytest.mark.parametrize(("own", "used"), [("none", 5), ("40", 40)])
def test_the_users_own_connect_timeout_stays(own, used):
    assert f"ConnectTimeout={used}" in ssh_options({"connecttimeout": own})
