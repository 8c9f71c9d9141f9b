"""What the tests of both packages do with the driver."""

import pytest
from cassandra import ConsistencyLevel
from cassandra.cluster import EXEC_PROFILE_DEFAULT, Cluster, ExecutionProfile

pytest_plugins = ["pytester"]


@pytest.fixture
def connect():
    clusters = []

    def connect(contact_points, port, **arguments):
        profile = ExecutionProfile(consistency_level=ConsistencyLevel.QUORUM, request_timeout=60)
        profiles = {EXEC_PROFILE_DEFAULT: profile}
        clusters.append(Cluster(contact_points, port=port, execution_profiles=profiles, **arguments))
        return clusters[-1].connect()

    yield connect
    for cluster in clusters:
        cluster.shutdown()


@pytest.fixture
def write_and_read():
    def write_and_read(session, replicas):
        replication = f"{{'class': 'NetworkTopologyStrategy', 'replication_factor': {replicas}}}"
        session.execute(f"CREATE KEYSPACE shop WITH replication = {replication}")
        session.execute("CREATE TABLE shop.items (id int PRIMARY KEY, name text)")
        session.execute(session.prepare("INSERT INTO shop.items (id, name) VALUES (?, ?)"), (1, "lemon"))
        assert session.execute("SELECT name FROM shop.items WHERE id = 1").one().name == "lemon"

    return write_and_read
