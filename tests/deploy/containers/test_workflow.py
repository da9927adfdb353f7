"""Which jobs the GitHub workflow runs for each event, and which of them a release waits for."""

import json
import os

import pytest

from box import TOP, run
from manifests import documents

JOBS = documents(f"{TOP}/.github/workflows/ci.yaml")[0]["jobs"]


def planned(tmp_path, event, ref_type):
    run("bash", "-ec", JOBS["plan"]["steps"][-1]["run"], cwd=TOP,
        env={**os.environ, "GITHUB_EVENT_NAME": event, "GITHUB_REF_TYPE": ref_type, "GITHUB_OUTPUT": str(tmp_path / "output")})
    return json.loads((tmp_path / "output").read_text().removeprefix("commands="))


def nightly():
    """The runner has no Python packages, which -S imitates."""
    return [f"nightly {name}" for name in json.loads(run("python3", "-BS", f"{TOP}/tests/run.py", "--list", "nightly"))]


def with_prerequisites(job):
    needs = JOBS[job].get("needs", [])
    return {job}.union(*map(with_prerequisites, [needs] if isinstance(needs, str) else needs))


@pytest.mark.parametrize("event", ["push", "pull_request"])
def test_a_change_runs_no_nightly_suite(tmp_path, event):
    assert planned(tmp_path, event, "branch") == ["run"]


@pytest.mark.parametrize(("event", "others"), [("schedule", []), ("workflow_dispatch", ["run"])])
def test_each_nightly_suite_is_a_job(tmp_path, event, others):
    assert planned(tmp_path, event, "branch") == others + nightly()


def test_a_tag_runs_every_suite_except_the_one_on_sid(tmp_path):
    assert {"run", *nightly()} - set(planned(tmp_path, "push", "tag")) == {"nightly test-deploy-sid"}


def test_a_release_does_not_wait_for_images_from_sid():
    on_sid = {name for name, job in JOBS.items() if "DB=mysql" in str(job)}
    assert set(JOBS) - with_prerequisites("release") == on_sid == {"mysql-images"}


def test_containers_have_an_init_process():
    assert {"--init" in job["container"]["options"].split() for job in JOBS.values() if "container" in job} == {True}
