"""What keeps a sandbox or `run` from starting."""

import pytest

from topologies.commands import run
from topologies.commands._command import exit_code
from topologies.testing import DockerUnavailable, sandbox, start


@pytest.mark.parametrize("address", ["ssh://deploy@127.0.0.1", "tcp://192.0.2.1:2376"])
def test_an_engine_on_another_machine_is_refused_before_it_is_asked(monkeypatch, address):
    monkeypatch.setenv("DOCKER_HOST", address)
    monkeypatch.setattr(start, "docker_client", lambda _host: pytest.fail("it was asked"))
    with pytest.raises(DockerUnavailable, match="needs Docker on this machine"), sandbox():
        pytest.fail("it started")


@pytest.mark.parametrize(
    ("arguments", "code", "sentence"),
    [
        ("cluster -- true", 69, "a sandbox needs Docker, but"),
        ("cluster --fault crash -- true", 64, "use crash-primary, "),
        ("cluster --after 1 -- true", 64, "add for example --fault"),
        ("cluster --set shard=4 -- true", 65, "did you mean shards?"),
        ("cluster -- no-such-program", 127, "there is no program"),
        (f"cluster -- {__file__}", 126, "is not executable"),
        ("shopp.yaml -- true", 65, "there is no file shopp.yaml"),
        ("-- true", 64, "COMMAND"),
        ("-- npm test", 64, "begin with a spec file"),
    ],
)
def test_run_says_what_is_wrong(capsys, arguments, code, sentence):
    assert exit_code(run.main, arguments.split()) == code
    assert sentence in " ".join(capsys.readouterr().err.split())
