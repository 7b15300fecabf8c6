"""What the pipelines of examples/ci do in cases that a local runner cannot produce."""

import os
import subprocess

import pytest
import yaml

from topologies.paths import PROJECT_FOLDER

EXAMPLES = PROJECT_FOLDER / "examples" / "ci"


def steps_of(name):
    (job,) = yaml.safe_load((EXAMPLES / name).read_text())["jobs"].values()
    return job["steps"]


@pytest.mark.parametrize("name", ["github.yml", "github-pulumi.yml"])
def test_a_job_without_junit_files_fails_and_a_fork_needs_no_right_to_write(name):
    (given,) = (step["with"] for step in steps_of(name) if "junit-report" in step.get("uses", ""))
    assert given["require_tests"] and given["annotate_only"]


@pytest.mark.parametrize(("origin", "calls"), [("shop/shop", "pr comment 7"), ("guest/shop", "")])
def test_the_preview_is_in_the_summary_and_a_fork_gets_no_comment(tmp_path, origin, calls):
    (step,) = (step for step in steps_of("github-pulumi.yml") if "gh pr comment" in step.get("run", ""))
    (tmp_path / "reports").mkdir()
    (tmp_path / "reports/comment.md").write_text("what this change does")
    env = {"PATH": os.environ["PATH"], "GITHUB_STEP_SUMMARY": "summary", "GITHUB_REPOSITORY": "shop/shop"}
    env |= {"NUMBER": "7", "FROM": origin}
    script = 'gh() { printf %s "$1 $2 $3"; }\n' + step["run"]
    assert subprocess.check_output(["bash", "-ec", script], cwd=tmp_path, env=env, text=True) == calls
    assert (tmp_path / "summary").read_text() == "what this change does"
