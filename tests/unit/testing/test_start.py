"""What keeps a sandbox or `run` from starting."""

import pytest

from topologies.commands import run
from topologies.commands._command import exit_code


@pytest.mark.parametrize(
    ("arguments", "code", "sentence"),
    [
        ("cluster -- true", 69, "a sandbox needs Docker, but"),
        ("cluster --fault explode -- true", 64, "use crash, "),
        ("cluster --fault switchover-replica -- true", 64, "use crash, "),
        ("empty -- true", 69, "a sandbox needs Docker, but"),
        ("empty --fault switchover -- true", 64, "name a spec file"),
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
