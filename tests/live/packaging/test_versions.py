"""The tutorial works from a git URL, beside Celery, with the oldest packages that pyproject.toml allows."""

import subprocess
import tomllib

import pytest

from tests.live.harness import ROOT
from tests.live.new_user import follow_tutorial, give_to_user, new_user

pytestmark = pytest.mark.full


def test_from_a_git_url_with_the_lowest_versions_beside_celery(installation):
    dependencies = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["dependencies"]
    lowest = [dependency.partition(",")[0].replace(">=", "==") for dependency in dependencies]
    assert all("==" in pin for pin in lowest), "every dependency needs a lower bound"
    clone = installation / "clone"
    # Not a shallow clone: pip's partial clone of one starts `git fetch` recursively, without end.
    subprocess.run(["git", "checkout-index", "--all", f"--prefix={clone}/"], cwd=ROOT, check=True)
    for command in ("init --quiet", "add --all", "-c user.name=test -c user.email=test@example.org commit --message=package"):
        subprocess.run(["git", *command.split()], cwd=clone, check=True, stdout=subprocess.DEVNULL)
    give_to_user(clone)  # git refuses the repositories of others
    follow_tutorial(new_user(installation, f"git+{clone.as_uri()}", "celery[redis]==5.5.3", *lowest))
