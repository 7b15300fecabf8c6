"""Each alert links to its own section of the guide."""

import re

from tests.live.harness import ROOT
from toolchain.manual.runbook import page
from topologies.monitoring import runbook
from topologies.monitoring.alerts import ALERTS, GUIDE


def test_every_alert_has_its_section() -> None:
    sections = re.findall(r"^### (Redis\w+)$", (ROOT / GUIDE).read_text(), re.MULTILINE)
    assert sections == [alert.name for alert in ALERTS]


def test_the_runbook_of_the_package_is_that_of_the_guide() -> None:
    assert runbook.SOURCE.read_text() == page(), "write it again: make generate"


def test_each_runbook_url_leads_to_a_heading_of_the_page() -> None:
    for alert in ALERTS:
        address, _, heading = runbook.url_of(alert.name).partition("#")
        assert address == "http://127.0.0.1:29384/user/runbook.html"
        assert f'<h2 id="{heading}">{alert.name}</h2>' in runbook.as_html()
