"""A held upgrade from the previous release and its chart can be rolled back, and a finalized one cannot."""

import json
import subprocess

import pytest
from application import Application
from environment import PACKAGING
from environment.image import PREVIOUS_RELEASE, PREVIOUS_TAG
from release import PODS, most_pods_down, run

ROOT = PACKAGING.parents[2]
PREVIOUS = {"image": {"tag": PREVIOUS_TAG}, "holdUpgrade": False}
HELD = {"image": {"tag": "next"}, "holdUpgrade": True}


def previous_chart(folder):
    commit = run(ROOT / "tests/cluster/build-release", "--commit", PREVIOUS_RELEASE).strip()
    git = ("git", "-c", "safe.directory=*", "-C", ROOT)
    if subprocess.run([*git, "cat-file", "-e", commit], check=False).returncode:
        pytest.skip("this clone lacks the commit of the previous release")
    run(*git, "archive", f"--output={folder}/packaging.tar", commit, PACKAGING.relative_to(ROOT))
    run("tar", "--extract", "--file", folder / "packaging.tar", "--directory", folder)
    return folder / PACKAGING.relative_to(ROOT) / "helm/messina"


@pytest.fixture(scope="module")
def application(release):
    release.install(previous_chart(release.folder), image=PREVIOUS["image"], restart={"minReadySeconds": 0})
    with Application(release) as application:
        yield application


@pytest.fixture(autouse=True)
def keep_all_revisions(monkeypatch):
    monkeypatch.setenv("HELM_MAX_HISTORY", "0")


def upgrade_status(release):
    status = json.loads(release.exec(PODS[0], "messina", "nodetool", "upgrade", "status", "--json"))
    return status["downgrade"], {node["stage"] for node in status["nodes"]}


def test_the_previous_image_runs_with_this_chart_and_refuses_bad_options(release, application):
    uids = release.uids()
    assert "--no-such-option" in release.upgrade(**PREVIOUS, options={"no_such_option": 1}, fails=True)
    assert "smp = many" in release.upgrade(**PREVIOUS, options={"smp": "many"}, fails=True)
    release.upgrade(**PREVIOUS)
    assert "lacks --check-options" in release.job_log("resize")
    release.helm("rollback", "1")
    assert release.uids() == uids
    application.check()


@pytest.mark.parametrize("chart", ["previous", "this"])
def test_a_held_upgrade_is_rolled_back_without_an_outage(release, application, chart):
    """A rollback runs the Jobs of the revision that it returns to."""
    if chart == "this":
        release.upgrade(**PREVIOUS)
    ids, history = release.host_ids(), release.read("history")
    release.upgrade(**HELD)
    assert "are valid" in release.job_log("resize")
    assert release.images() == {"messina:next"}
    assert upgrade_status(release) == ("possible", {"held"})
    application.check()

    release.helm("rollback")
    assert ("is not finalized" in release.job_log("resize")) == (chart == "this")
    assert release.images() == {f"messina:{PREVIOUS_TAG}"}
    assert release.host_ids() == ids
    assert most_pods_down(release.read("history").removeprefix(history)) == 1
    assert not application.unavailable
    application.check()


def test_after_finalization_a_rollback_is_refused_or_stops_one_pod(release, application):
    """It comes last, because the cluster cannot go back afterwards."""
    release.upgrade(**PREVIOUS)
    guarded = release.revision()
    release.upgrade(**HELD)
    held, ids, uids = release.revision(), release.host_ids(), release.uids()
    release.exec(PODS[0], "messina", "nodetool", "upgrade", "finalize")
    assert upgrade_status(release) == ("impossible", {"finalized"})

    assert "the upgrade is finalized" in release.upgrade(**PREVIOUS, fails=True)
    release.helm("rollback", guarded, fails=True)
    assert "the upgrade is finalized" in release.job_log("resize")
    release.helm("rollback", held)
    assert release.uids() == uids

    # The Jobs of the previous chart do not ask the nodes.
    release.helm("rollback", "1", fails=True)
    assert "CrashLoopBackOff" in release.job_log("restart")
    application.check()
    release.helm("rollback", held)
    assert release.images() == {"messina:next"}
    assert release.host_ids() == ids
    assert len(release.uids().items() - uids.items()) == 1
    assert not application.unavailable
    application.check()
