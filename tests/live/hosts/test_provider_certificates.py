"""The provider of a socket does not get the certificates of tcp:// hosts: the released one would ping the socket over TLS."""

import os
import shlex
from pathlib import Path

from tests.live.harness import engine, fresh_name
from topologies.stack.pulumi_cli.backend import local_backend
from topologies.stack.pulumi_cli.install import PLUGIN, plugin_version
from topologies.stack.pulumi_cli.workspace import Workspace, events_in

PROGRAM = """
import os, pulumi, pulumi_docker as docker
from topologies.provision.resources.docker_hosts import _provider_for, address_of

if "AS_RELEASE_0_3" in os.environ:
    provider = docker.Provider("local", host=address_of(), cert_path="")
else:
    provider = _provider_for("local", address_of(), pulumi.ResourceOptions())
docker.Volume("data", name=pulumi.get_stack(), opts=pulumi.ResourceOptions(provider=provider))
"""


def test_it_starts_without_them_and_replaces_nothing_of_an_earlier_release(tmp_path):
    real = Path(os.environ["PULUMI_HOME"], "plugins", f"resource-docker-v{plugin_version()}", PLUGIN)
    (tmp_path / PLUGIN).write_text(f'#!/bin/sh\n[ -z "$DOCKER_CERT_PATH" ] && exec {shlex.quote(str(real))} "$@"\n')
    (tmp_path / PLUGIN).chmod(0o755)
    (tmp_path / "Pulumi.yaml").write_text("{name: certificates, runtime: python}")
    (tmp_path / "__main__.py").write_text(PROGRAM)
    settings = {"PULUMI_BACKEND_URL": local_backend(tmp_path), "PULUMI_CONFIG_PASSPHRASE": "test"}
    workspace, name = Workspace(tmp_path, {**settings, "PATH": f"{tmp_path}:{os.environ['PATH']}"}), fresh_name("certs")

    def pulumi(verb, **variables):
        output = workspace.run([verb, "--yes", "--skip-preview", "--json"], name, variables=variables, seconds=120)
        return [event["summaryEvent"]["resourceChanges"] for event in events_in(output) if "summaryEvent" in event]

    workspace.run(["stack", "init", name], name)
    try:
        pulumi("up", AS_RELEASE_0_3="1")
        (changes,) = pulumi("up", DOCKER_CERT_PATH=str(tmp_path))
        assert changes.keys() <= {"same", "update"}
        pulumi("destroy", DOCKER_CERT_PATH=str(tmp_path))
        assert not engine().volumes.list(filters={"name": name})
    finally:
        for volume in engine().volumes.list(filters={"name": name}):
            volume.remove()
