"""docs/production.md as it stands there, from the installed package, with this machine's stand-ins for its addresses."""

import dataclasses
import re
import subprocess

import pytest

from tests.live.docker_hosts import HOSTS
from tests.live.harness import ROOT, build_image, fresh_name
from tests.live.new_user import WITHOUT_TIME_LIMITS, give_to_user, new_user, wheel_of
from tests.live.programs import remove_components
from tests.live.receivers import WebServer, bridge_address, serving
from tests.live.rest import USER, rest_server
from tests.live.shown_output import examples_in, missing_lines

pytestmark = [pytest.mark.release, pytest.mark.monitored]

PAGE = ROOT / "docs" / "production.md"


def spec_of_page(rest, webhook, folder):
    (spec,) = re.findall(r"^```yaml\n(.*?)^```", PAGE.read_text(), re.DOTALL | re.MULTILINE)
    for number, host in enumerate(HOSTS.values(), start=1):
        spec = spec.replace(f"ssh://deploy@192.168.1.1{number}", host["docker"]).replace(f"192.168.1.1{number}", host["address"])
    spec = re.sub(r"repository: .*", f'repository: "{rest.place}"\n  ca: {folder}/rest.pem', spec)
    return spec.replace("https://alerts.example.com/redis", webhook) + WITHOUT_TIME_LIMITS


def test_an_operator_gets_from_nothing_to_production(machines, installation):
    for image in ("redis-8.0", "redis-8.8"):
        build_image(image)
    user, stack, printed = new_user(installation, wheel_of(installation)), fresh_name("shop"), {}
    certificates = user.folder / "certs"
    subprocess.run(["cp", "-r", machines.environment["DOCKER_CERT_PATH"], certificates], check=True)
    hosts = {**machines.environment, "DOCKER_CERT_PATH": str(certificates), "REQUESTS_CA_BUNDLE": str(certificates / "ca.pem")}
    user = dataclasses.replace(user, env={**user.env, **hosts})
    with rest_server() as rest, serving(WebServer(bridge_address())) as web:
        subprocess.run(["cp", rest.ca_file, user.folder / "rest.pem"], check=True)
        files = {f"{stack}.yaml": spec_of_page(rest, web.url, user.folder), "rest.user": USER, "rest.password": rest.password}
        for name, text in {**files, "key.passphrase": "a long passphrase for the key\n"}.items():
            (user.folder / name).write_text(text)
        give_to_user(user.folder)
        try:
            for example in examples_in(PAGE):
                outputs = {line: user.run("sh", "-c", line.replace("shop", stack)) for line in example.commands}
                assert missing_lines(example.shown, "".join(outputs.values()).replace(stack, "shop")) == [], outputs
                printed |= {line.removeprefix("redis-topologies "): text for line, text in outputs.items()}
            assert "redis 8.8" in user.run("redis-topologies", "status", "--stack", stack)
        finally:
            user.attempt("redis-topologies", "down", "--stack", stack, "--data", "delete")
            remove_components(stack)

    password = (user.folder / "app.password").read_text().strip()
    assert printed["connection --stack shop --url"].startswith(f"rediss://app:{password}@")
    assert printed["cli --stack shop GET greeting"] == "hello\n"
    assert "RedisTestAlert" in web.alerts and len(web.alerts) > 1, web.alerts
