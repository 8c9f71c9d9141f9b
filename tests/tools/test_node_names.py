"""Nodes with a `node_name` replace their former selves, and leave and return by `nodetool resize`."""

import json
import subprocess

import pytest
from background import TIMEOUT
from cassandra import ConsistencyLevel
from cassandra.query import SimpleStatement
from messina.loopback import find_free

KEYS = list(range(50))
READY = "Startup complete"


class Pods:
    """Nodes named `N.db`. By default, each has the address and the volume of its number."""

    def __init__(self, binary, launch, connect, directory):
        self.binary, self.launch, self.connect, self.directory = binary, launch, connect, directory
        self.addresses, self.ports = find_free(6)
        self.running = {}

    def start(self, number, volume=None, at=None, **options):
        address = self.addresses[number if at is None else at]
        workdir = self.directory / str(volume or number)
        (workdir / "data/lost+found").mkdir(parents=True, exist_ok=True)
        usual = {
            **{f"{kind}_request_timeout_in_ms": TIMEOUT * 1000 for kind in ("write", "range")},
            "smp": 1,
            "memory": "256MB",
            "num_tokens": 2,
            "commitlog_segment_size_in_mb": 4,
            "workdir": workdir,
            "seeds": self.addresses[0],
            "node_name": f"{number}.db",
            "wait_for_init": number > 0,
        }
        self.running[number] = self.launch(address, self.ports, usual | options)
        return self.running[number]

    def nodetool(self, *arguments, status=0):
        command = [self.binary, "nodetool", "-h", self.addresses[0], "-p", str(self.ports["api_port"]), *arguments]
        done = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT, check=False)
        assert done.returncode == status, done.stdout + done.stderr
        return done.stderr if status else done.stdout

    def resize(self, count, *arguments, status=0):
        keep = ",".join(f"{number}.db" for number in range(count))
        return self.nodetool("resize", "--match", "*.db", "--keep", keep, *arguments, status=status)

    def host_ids(self):
        return {node.get("name"): node["host_id"] for node in json.loads(self.nodetool("status", "--json"))}

    def session(self):
        return self.connect(f"{self.addresses[0]}:{self.ports['native_transport_port']}")

    def create(self, count, factor=3):
        for node in [self.running.get(number) or self.start(number) for number in range(count)]:
            node.expect(READY)
        self.running[0].until(lambda: self.nodetool("status").count("\nUN ") == count)
        with self.session() as session:
            replication = {"class": "NetworkTopologyStrategy", "datacenter1": factor}
            session.execute(f"CREATE KEYSPACE k WITH replication = {replication}")
            session.execute("CREATE TABLE k.t (p int PRIMARY KEY)")
            insert = SimpleStatement("INSERT INTO k.t (p) VALUES (%s)", consistency_level=ConsistencyLevel.ALL)
            for key in KEYS:
                session.execute(insert, [key])

    def keys(self):
        self.nodetool("rebuild")
        with self.session() as session:
            select = SimpleStatement("SELECT p FROM k.t", consistency_level=ConsistencyLevel.QUORUM)
            return sorted(row.p for row in session.execute(select))


@pytest.fixture
def pods(binary, launch, connect, tmp_path):
    return Pods(binary, launch, connect, tmp_path)


def test_two_empty_nodes_of_three_wait_for_a_recovery(pods):
    pods.create(3)
    before = pods.host_ids()
    for number in (1, 2):
        pods.running[number].kill()
    # Each gets the former address of the other.
    empty = [pods.start(1, "new-1", at=2), pods.start(2, "new-2", at=1)]
    for node in empty:
        node.expect("no quorum to replace")
    assert pods.host_ids() == before
    pods.nodetool("recover", "--confirm-dead", "1.db,2.db")
    for node in empty:
        node.expect(READY)
    assert pods.keys() == KEYS
    assert {name for name, host in pods.host_ids().items() if host != before[name]} == {"1.db", "2.db"}


def test_a_decommissioned_node_stays_out_until_the_cluster_grows_again(pods):
    pods.create(4, factor=2)
    before = pods.host_ids()
    assert "replication factor 2" in pods.resize(1, status=1)
    assert "Node 3.db is decommissioned" in pods.resize(2, "--dry-run")
    assert pods.host_ids() == before
    pods.resize(2)
    pods.running[2].end()
    pods.start(2).expect("nodetool recommission 2.db")
    pods.resize(2)
    assert pods.host_ids().keys() == {"0.db", "1.db"}
    assert (pods.directory / f"2/data/.former-{before['2.db']}-engine").is_dir()
    assert not list(pods.directory.glob("2/*/.former-*reserve"))
    pods.resize(3)
    pods.running[2].expect(READY)
    assert pods.keys() == KEYS
    assert pods.host_ids()["2.db"] != before["2.db"]
