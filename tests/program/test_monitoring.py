"""The resources of a monitored stack."""

from tests.program.test_components import plan_of, register
from tests.program.test_hosts import HOSTS, provider_of


def disk_reporters(**fields):
    recorder, _ = register(plan_of("cluster", monitoring={}, **fields))
    return [resource for resource in recorder.resources if str(resource.inputs.get("name")).endswith("-disk-reporter")]


def test_each_host_reports_its_disk_and_sees_no_volume_of_the_stack():
    reporters = disk_reporters(tls="required", hosts=HOSTS)
    places = {provider_of(reporter): reporter.inputs["ports"][0]["ip"] for reporter in reporters}
    assert places == {f"host-{name}": host["address"] for name, host in HOSTS.items()}
    assert all(reporter.inputs["volumes"] == [{"containerPath": "/disk"}] for reporter in reporters)


def test_on_one_engine_the_monitoring_container_sees_the_disk_itself():
    assert disk_reporters() == []
