"""Docker is blamed only for its own errors."""

import pulumi
import pytest
import requests

from topologies.provision.pulumi_errors import as_pulumi_errors


@pytest.mark.parametrize(
    ("error", "is_of_docker"),
    [(requests.ConnectionError("aborted"), True), (PermissionError(13, "Permission denied", "/srv/ca"), False)],
)
def test_an_error_names_its_source(error, is_of_docker):
    with pytest.raises(pulumi.RunError) as raised, as_pulumi_errors():
        raise error
    assert str(error) in str(raised.value)
    assert ("the Docker engine" in str(raised.value)) == is_of_docker
