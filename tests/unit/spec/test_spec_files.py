"""A spec that extends other files."""

import json
from pathlib import Path

import pytest
import yaml

from tests.unit.backup.test_private_ca import CERTIFICATE
from topologies.commands._command import exit_code
from topologies.commands.main import app
from topologies.errors import ExitCode, InvalidInput
from topologies.spec.load import load_spec, parse_spec
from topologies.spec.spec_files import LONGEST_CHAIN, read_spec
from topologies.stack.spec_project import SpecProject
from topologies.testing.specs import sandbox_spec
from topologies.throwaway.spec_file import read_spec_file
from topologies.util.byte_sizes import GIB

BASE = """\
topology: cluster
shards: 6
memory: {maxmemory: 1gb, eviction: allkeys-lru}
persistence: both
app_commands: [CONFIG GET]
parameters: {hz: 20, maxmemory-samples: 7}
users: {reports: "~report:* +@read +@connection"}
backup:
  schedule: 0 4 * * *
monitoring: {slack: "https://hooks.slack.com/services/T0/B0/token"}
"""


@pytest.fixture(autouse=True)
def in_an_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("COLUMNS", "300")
    write("base.yaml", BASE)


def write(name, text):
    file = Path(name)
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(text)
    return file


def staging(text=""):
    return write("staging.yaml", f"extends: base.yaml\n{text}")


def refusal(file, overrides=None):
    with pytest.raises(InvalidInput) as error:
        load_spec(file, overrides)
    return str(error.value)


def test_mappings_merge_and_other_values_replace():
    spec = load_spec(staging("shards: 3\nmemory: {maxmemory: 2gb}\napp_commands: [FLUSHALL]\nparameters: {hz: 30}\n"))
    assert spec.shards == 3
    assert (spec.memory.maxmemory, spec.memory.eviction) == (2 * GIB, "allkeys-lru")
    assert spec.app_commands == ("FLUSHALL",)
    assert spec.parameters == {"hz": 30, "maxmemory-samples": 7}


def test_a_short_form_merges_like_its_section():
    persistence = load_spec(staging("persistence: {aof: {fsync: always}}")).persistence
    assert (persistence.policy, persistence.aof.fsync) == ("both", "always")


@pytest.mark.parametrize(
    "path",
    ["backup", "backup.schedule", "shards", "memory.eviction", "persistence", "parameters.hz", "users.reports", "monitoring"],
)
def test_null_gives_the_spec_without_that_field(path):
    section, _, name = path.partition(".")
    fields = yaml.safe_load(BASE)
    del (fields[section] if name else fields)[name or section]
    expected = parse_spec(yaml.safe_dump(fields)).spec
    assert expected != load_spec(Path("base.yaml"))

    assert load_spec(staging(f"{section}: {{{name}: null}}" if name else f"{section}: null")) == expected
    assert load_spec(Path("base.yaml"), {path: "null"}) == expected
    if name:
        assert load_spec(Path("base.yaml"), {section: f"{{{name}: ~}}"}) == expected


def test_null_for_a_field_does_not_turn_its_section_on():
    assert parse_spec("topology: cluster", {"monitoring.slack": "null"}).spec.monitoring is None


def test_off_turns_off_what_the_base_has():
    assert load_spec(staging("monitoring: off")).monitoring is None


@pytest.mark.parametrize("text", ["backup:\n  # schedule: 0 4 * * *\n", "monitoring:\n", "shards:\n", "memory: {maxmemory: }"])
def test_a_name_without_a_value_keeps_what_the_base_has(text):
    assert load_spec(staging(text)) == load_spec(Path("base.yaml"))


def test_a_null_of_an_anchor_counts_only_where_no_field_hides_it():
    text = "x-small: &small {maxmemory: null, eviction: null}\nmemory: {<<: *small, maxmemory: 2gb}\n"
    memory = load_spec(staging(text)).memory
    assert (memory.maxmemory, memory.eviction) == (2 * GIB, "noeviction")


def test_a_section_that_was_removed_starts_anew():
    staging("memory: null\n")
    memory = load_spec(write("mine.yaml", "extends: staging.yaml\nmemory: {maxmemory: 2gb}")).memory
    assert (memory.maxmemory, memory.eviction) == (2 * GIB, "noeviction")


def test_null_does_not_hide_a_misspelt_name():
    assert "did you mean backup? (staging.yaml, line 2)" in refusal(staging("backups: null"))
    assert "did you mean eviction?" in refusal(staging("memory: {evicton: null}"))
    assert "did you mean eviction?" in refusal(staging(), {"memory": "{evicton: null}"})


def test_a_path_is_relative_to_the_file_that_has_it(tmp_path):
    write("shared/ca.pem", CERTIFICATE)
    write(
        "shared/base.yaml",
        "topology: standalone\ntls: {mode: required, ca: company}\nusers: {jobs: +get}\n"
        "backup: {repository: 'rest:https://backups:8000/', ca: ca.pem}\npasswords: {app: {file: app.password}}",
    )
    file = write("sites/staging.yaml", "extends: ../shared/base.yaml\npasswords: {jobs: {file: jobs.password}}")
    spec = SpecProject(tmp_path / "state").stack("staging").spec_by({"spec": str(file.resolve())})
    assert spec.backup.ca == CERTIFICATE
    assert spec.tls.ca == str(tmp_path / "shared/company")
    assert spec.passwords["app"].file == str(tmp_path / "shared/app.password")
    assert spec.passwords["jobs"].file == str(tmp_path / "sites/jobs.password")


def test_the_files_of_a_standby_are_relative_to_their_base(tmp_path):
    write("shared/base.yaml", "standby_of: {stack: shop, outputs: shop.json, ca_file: ~/ca.pem, password_file: /run/password}")
    files = read_spec(write("dr.yaml", "extends: shared/base.yaml")).data["standby_of"]
    assert files["outputs"] == str(tmp_path / "shared/shop.json")
    assert (files["ca_file"], files["password_file"]) == ("~/ca.pem", "/run/password")


def test_a_link_to_a_spec_finds_the_base_beside_its_target():
    Path("elsewhere").mkdir()
    Path("elsewhere/redis.yaml").symlink_to(staging("shards: 3").resolve())
    assert load_spec(Path("elsewhere/redis.yaml")) == load_spec(Path("staging.yaml"))


def test_a_problem_names_its_file_and_line():
    write("shared/base.yaml", "topology: cluster\nreplicas: 9\npersistence: {policy: aof}\nshards: 3\nshards: 4\n")
    lines = refusal(write("staging.yaml", "extends: shared/base.yaml\n\npersistence: sometimes\n")).splitlines()
    places = {line.split()[1]: line.rpartition(" (")[2] for line in lines[1:]}
    assert places == {
        "shards": "shared/base.yaml, line 4)",
        "replicas": "shared/base.yaml, line 2)",
        "persistence.policy": "staging.yaml, line 3)",
    }


def test_a_chain_has_a_limit():
    write("1.yaml", "topology: standalone")
    for number in range(2, LONGEST_CHAIN + 2):
        write(f"{number}.yaml", f"extends: {number - 1}.yaml")
    assert load_spec(Path("8.yaml")).topology == "standalone"
    assert refusal(Path("9.yaml")).startswith("a spec may have 8 files, and this one has more: 9.yaml -> 8.yaml -> ")


@pytest.mark.parametrize(
    ("base", "sentence"),
    [
        ("extends: ./staging.yaml", "in a circle: staging.yaml -> base.yaml -> staging.yaml"),
        ("extends: base.yaml", "in a circle: staging.yaml -> base.yaml -> base.yaml"),
        ("\nextends: comon.yaml", "base.yaml, line 2: there is no file comon.yaml; did you mean common.yaml?"),
        ("extends: bsae.yaml", "there is no file bsae.yaml; in . are common.yaml"),
        ("extends: [a.yaml, b.yaml]", "base.yaml, line 1: `extends` must name one file"),
        ("extends:", "base.yaml, line 1: `extends` must name one file"),
        ('extends: "a\\0b"', "base.yaml, line 1: `extends` must name one file"),
        ("extends: .", "is a folder"),
        ("extend: other.yaml", "did you mean extends?"),
        ("- topology", "base.yaml holds a list"),
        ("shards: [", "base.yaml is not YAML in line 1"),
    ],
)
def test_a_base_that_cannot_be_used_is_explained(base, sentence):
    write("base.yaml", base)
    write("common.yaml", "shards: 3")
    assert sentence in refusal(staging())


def test_check_accepts_a_base_and_judges_its_fields(capfd):
    write("base.yaml", "hosts: {a: {zone: north}}\nmemory: {maxmemory: 1gb}")
    assert exit_code(app, ["check", "base.yaml"]) == ExitCode.OK
    assert "base.yaml has no topology, so it is checked as a base" in capfd.readouterr().err
    assert "topology is missing" in refusal(Path("base.yaml"))

    write("base.yaml", "topolgy: cluster\nmemory: {maxmemory: much}")
    assert exit_code(app, ["check", "base.yaml"]) == ExitCode.INVALID
    printed = capfd.readouterr().err
    assert "did you mean topology?" in printed
    assert "memory.maxmemory is much" in printed


def test_plan_prints_the_merged_spec_without_secrets(capfd):
    staging("shards: 3\nbackup: null\nmonitoring: {alertmanager: {opsgenie_configs: [{api_key: token}]}}")
    arguments = ["plan", "staging.yaml", "--merged", "--set", "parameters.hz=40"]
    assert exit_code(app, arguments) == ExitCode.OK
    printed = capfd.readouterr().out
    fields = yaml.safe_load(printed)
    assert "token" not in printed
    assert fields["monitoring"] == {"slack": "***", "alertmanager": "***"}
    assert exit_code(app, [*arguments, "--json"]) == ExitCode.OK
    assert json.loads(capfd.readouterr().out) == fields

    without_receivers = {"monitoring": "null"}
    expected = load_spec(Path("staging.yaml"), {"parameters.hz": "40", **without_receivers})
    assert parse_spec(printed, without_receivers).spec == expected


def test_sandboxes_and_verify_read_the_base():
    file = staging("parameters: {hz: null}")
    assert sandbox_spec(file, {})["parameters"] == {"maxmemory-samples": 7}
    assert read_spec_file(file, {}, Path()).data["parameters"] == {"maxmemory-samples": 7}


def test_two_files_for_one_stack_lead_to_extends(capfd):
    assert exit_code(app, ["up", "base.yaml", str(staging())]) == ExitCode.USAGE
    assert "write `extends: base.yaml` in staging.yaml" in capfd.readouterr().err
