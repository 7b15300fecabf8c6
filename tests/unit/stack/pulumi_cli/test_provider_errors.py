"""What the installed SDK's provider process tells Pulumi when one of our providers fails."""

import subprocess
import sys

import grpc
import pytest
from pulumi.dynamic.dynamic import serialize_provider
from pulumi.runtime.proto import provider_pb2, provider_pb2_grpc

from topologies import providers
from topologies.stack.pulumi_cli.provider_errors import provider_message

PROVIDERS = [kind for name, kind in vars(providers).items() if name.endswith("Provider") and "create" in vars(kind)]


@pytest.fixture(scope="module")
def sdk():
    with subprocess.Popen([sys.executable, "-u", "-m", "pulumi.dynamic"], stdout=subprocess.PIPE) as process:
        try:
            with grpc.insecure_channel(f"127.0.0.1:{int(process.stdout.readline())}", [("grpc.enable_http_proxy", 0)]) as channel:
                yield provider_pb2_grpc.ResourceProviderStub(channel)
        finally:
            process.kill()


def test_a_refusal_is_its_sentence(sdk):
    request = provider_pb2.UpdateRequest()
    request.news.update({"__provider": serialize_provider(providers.GateProvider()), "node": "node-1", "container": "1"})
    with pytest.raises(grpc.RpcError) as failure:
        sdk.Update(request)
    assert "Traceback" not in failure.value.details()
    assert provider_message(failure.value.details()).startswith("node-1 is replaced only in an update of the whole stack")


@pytest.mark.parametrize("provider", [kind for kind in PROVIDERS if kind.__module__ == providers.__name__])
def test_an_unexpected_error_of_any_provider_is_one_line_with_its_type(sdk, provider):
    request = provider_pb2.CreateRequest()
    request.properties.update({"__provider": serialize_provider(provider())})
    with pytest.raises(grpc.RpcError) as failure:
        sdk.Create(request)
    assert len(failure.value.details().splitlines()) == 1
    assert provider_message(failure.value.details()).startswith("KeyError: ")
