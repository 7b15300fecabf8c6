"""An alert reaches its receiver through the user's proxy."""

import pytest

from tests.live.harness import throw_away_stack
from tests.live.monitored import SMALL, command
from tests.live.receivers import WebServer, bridge_address, serving
from tests.live.rest import unused_place

pytestmark = [pytest.mark.live, pytest.mark.full, pytest.mark.monitored]


def test_a_webhook_that_only_the_proxy_reaches_gets_its_alert(tmp_path, pytestconfig):
    webhook = "http://{}:{}/hook".format(*unused_place())
    spec = {"topology": "standalone", "memory": SMALL["memory"], "monitoring": {"webhook": webhook}}
    with serving(WebServer(bridge_address())) as proxy, throw_away_stack("proxy", spec, tmp_path, pytestconfig) as stack:
        own = "127.0.0.1,localhost"
        stack.extra_env |= {"HTTP_PROXY": proxy.url, "NO_PROXY": own, "no_proxy": own, "no_grpc_proxy": own}
        stack.up().ok()
        command(stack, "alerts", "test").ok()
        assert proxy.received(webhook, "RedisTestAlert")
