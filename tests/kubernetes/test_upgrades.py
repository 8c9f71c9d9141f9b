"""An upgrade of three racks restarts a pod only when no tablet would lose its quorum."""

import pytest
from application import Application
from environment.image import MISSING_TAG
from release import background, most_pods_down

PODS = [f"messina-{rack}-0" for rack in "abc"]


@pytest.fixture(scope="module")
def application(release):
    racks = [{"name": rack, "replicas": 1, "zone": f"zone-{rack}"} for rack in "abc"]
    release.install(racks=racks, podAntiAffinity="required", restart={"minReadySeconds": 0})
    with Application(release) as application:
        yield application


def test_each_rack_is_in_its_zone(release, application):
    for rack, pod in zip("abc", PODS, strict=True):
        assert release.pods()[pod]["spec"]["nodeName"].startswith(f"machine-{rack}")
        assert release.members(pod)[pod]["rack"] == rack


def test_an_upgrade_waits_while_another_replica_is_down(release, application):
    ids, uids, history = release.host_ids(PODS), release.uids(), release.read("history")
    with release.fault("down", PODS[1]):
        upgrade = background(release.upgrade, image={"tag": "next"})
        release.until(lambda: f"waiting: {PODS[1]} is not running" in release.job_log("restart"))
        application.check()
        assert not upgrade.done()
        assert all(release.uids()[pod] == uids[pod] for pod in PODS[::2])
    upgrade.result()
    assert release.images() == {"messina:next"}
    assert most_pods_down(release.read("history").removeprefix(history), PODS) == 1
    assert release.host_ids(PODS) == ids
    assert not application.unavailable
    application.check()


def test_an_upgrade_asks_the_nodes_although_all_pods_are_ready(release, application):
    uids = release.uids()
    with application.connect() as session:
        replication = "{'class': 'NetworkTopologyStrategy', 'replication_factor': 2}"
        session.execute(f"CREATE KEYSPACE pairs WITH replication = {replication} AND tablets = {{'initial': 8}}")
        session.execute("CREATE TABLE pairs.t (k int PRIMARY KEY)")
        output = release.upgrade(image={"tag": "other"}, fails=True)
        session.execute("DROP KEYSPACE pairs")
    assert "pairs" in output and "allowLowReplication" in output
    release.helm("rollback")
    assert release.uids() == uids


def test_a_bad_upgrade_stops_after_one_pod_and_is_rolled_back(release, application):
    ids, uids = release.host_ids(PODS), release.uids()
    # Only a node with data can notice that this is not its engine.
    assert "CrashLoopBackOff" in release.upgrade(options={"backend": "fjall"}, fails=True)
    application.check()
    release.helm("rollback")
    assert release.host_ids(PODS) == ids
    assert len(release.uids().items() - uids.items()) == 1
    assert not application.unavailable
    application.check()


def test_an_upgrade_that_cannot_work_stops_no_pod(release, application):
    uids = release.uids()
    assert "clusterName cannot change" in release.upgrade(clusterName="other", fails=True)
    assert "nothing was changed" in release.upgrade(options={"no_such_option": 1}, fails=True)
    assert "smp = many" in release.upgrade(options={"smp": "many"}, fails=True)
    variable = {"name": "MESSINA_START_WITHOUT_COMMITLOG", "value": "yesterday"}
    assert "not a commit log name" in release.upgrade(extraEnv=[variable], fails=True)
    assert "pre-upgrade" in release.upgrade("--timeout=3s", image={"tag": MISSING_TAG}, fails=True)
    release.upgrade()
    assert release.uids() == uids
    application.check()
