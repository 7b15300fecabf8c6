"""docs/production.md as it stands there, from the installed package, over real SSH servers that forbid forwarding."""

import dataclasses
import re
import subprocess

import pytest

from tests.live.docker_hosts import HOSTS, three_hosts
from tests.live.harness import ROOT, build_image, fresh_name
from tests.live.new_user import WITHOUT_TIME_LIMITS, give_to_user, new_user, wheel_of
from tests.live.programs import remove_components
from tests.live.receivers import WebServer, bridge_address, serving
from tests.live.rest import USER, rest_server
from tests.live.shown_output import examples_in, missing_lines
from tests.live.ssh_servers import SshServers
from tests.waiting import wait_until

pytestmark = [pytest.mark.release, pytest.mark.monitored]

PAGE = ROOT / "docs" / "production.md"


def spec_of_page(rest, webhook, folder):
    (spec,) = re.findall(r"^```yaml\n(.*?)^```", PAGE.read_text(), re.DOTALL | re.MULTILINE)
    for number, host in enumerate(HOSTS.values(), start=1):
        spec = spec.replace(f"192.168.1.1{number}", host["address"])
    spec = re.sub(r"repository: .*", f'repository: "{rest.place}"\n  ca: {folder}/rest.pem', spec)
    return spec.replace("https://alerts.example.com/redis", webhook) + WITHOUT_TIME_LIMITS


@pytest.fixture
def servers(installation):
    with three_hosts(docker_28="abc") as machines:
        assert machines.docker("c", "version", "--format={{.Server.Version}}") >= "28"
        found = SshServers(machines, installation / fresh_name("ssh"))
        found.restart("DisableForwarding yes")
        give_to_user(found.folder)
        yield found


def run_with_one_login(user, servers, line):
    output = user.run("sh", "-c", line)
    assert max(servers.new_logins().values()) <= 1, line
    wait_until(f"the end of all that `{line}` has started", servers.leftovers, 60)
    return output


def test_an_operator_gets_from_nothing_to_production(servers, installation):
    for image in ("redis-8.0", "redis-8.8"):
        build_image(image)
    user, stack, printed = new_user(installation, wheel_of(installation)), fresh_name("shop"), {}
    user = dataclasses.replace(user, env={**user.env, **servers.environment(user.env["PATH"])})
    with rest_server() as rest, serving(WebServer(bridge_address())) as web:
        subprocess.run(["cp", rest.ca_file, user.folder / "rest.pem"], check=True)
        files = {f"{stack}.yaml": spec_of_page(rest, web.url, user.folder), "rest.user": USER, "rest.password": rest.password}
        for name, text in {**files, "key.passphrase": "a long passphrase for the key\n"}.items():
            (user.folder / name).write_text(text)
        give_to_user(user.folder)
        try:
            for example in examples_in(PAGE):
                outputs = {line: run_with_one_login(user, servers, line.replace("shop", stack)) for line in example.commands}
                assert missing_lines(example.shown, "".join(outputs.values()).replace(stack, "shop")) == [], outputs
                printed |= {line.removeprefix("redis-topologies "): text for line, text in outputs.items()}
            assert "redis 8.8" in run_with_one_login(user, servers, f"redis-topologies status --stack {stack}")
            run_with_one_login(user, servers, f"redis-topologies down --stack {stack} --data delete")
        finally:
            user.attempt("redis-topologies", "down", "--stack", stack, "--data", "delete")  # after a failure
            remove_components(stack)

    password = (user.folder / "app.password").read_text().strip()
    assert printed["connection --stack shop --url"].startswith(f"rediss://app:{password}@")
    assert printed["cli --stack shop GET greeting"] == "hello\n"
    assert "RedisTestAlert" in web.alerts and len(web.alerts) > 1, web.alerts
