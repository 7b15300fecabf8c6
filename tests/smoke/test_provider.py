"""The provider that is installed and the Python package know the same inputs."""

from importlib.metadata import version

from toolchain.check_schema import compare, installed_schema


def test_the_installed_provider_agrees_with_the_package() -> None:
    compared, differences = compare(installed_schema(version("pulumi-docker")))
    assert differences == ()
    assert compared > 80
