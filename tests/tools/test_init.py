"""Nodes with `wait_for_init`: `nodetool init`, credentials from files, probes, and addresses that change."""

import json
import os
import shutil
import urllib.error
import urllib.request
from pathlib import Path

import pytest
from background import TIMEOUT
from cassandra import ConsistencyLevel
from cassandra.auth import PlainTextAuthProvider
from cassandra.query import SimpleStatement
from messina.loopback import find_free

LOGINS = {"authenticator": "PasswordAuthenticator"}


class Site:
    """Addresses by number, at which nodes start from named directories."""

    def __init__(self, spawn, launch, directory):
        self.spawn, self.launch, self.directory = spawn, launch, directory
        self.addresses, self.ports = find_free(6)

    def start(self, workdir, at, seeds, **options):
        options = {
            "workdir": self.directory / workdir,
            "seeds": ",".join(self.addresses[seed] for seed in seeds),
            "wait_for_init": True,
            "smp": 1,
            "memory": "256MB",
            "commitlog_segment_size_in_mb": 4,
            **{f"{kind}_request_timeout_in_ms": TIMEOUT * 1000 for kind in ("read", "write", "range")},
            **options,
        }
        return self.launch(self.addresses[at], self.ports, options)

    def tool(self, at, *arguments):
        return self.spawn(*arguments, "--host", self.addresses[at], "--port", str(self.ports["api_port"]))

    def init(self, at, nodes, *arguments):
        return self.tool(at, "nodetool", "init", "--nodes", str(nodes), *arguments)

    def get(self, at, path, port="prometheus_port"):
        url = f"http://{self.addresses[at]}:{self.ports[port]}{path}"
        try:
            with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url, timeout=TIMEOUT) as response:
                return response.status, response.read().decode()
        except urllib.error.HTTPError as error:
            return error.code, error.read().decode()
        except OSError:
            return None, ""

    def await_cluster(self, nodes):
        """Waits until each node, by the number of its address, is ready and sees exactly these up."""

        def sees_all(at):
            status, live = self.get(at, "/gossiper/endpoint/live", "api_port")
            return status == 200 and sorted(json.loads(live)) == sorted(self.addresses[one] for one in nodes)

        for at, node in nodes.items():
            node.until(lambda at=at: self.get(at, "/ready")[0] == 200 and sees_all(at))

    def cql(self, at):
        return f"{self.addresses[at]}:{self.ports['native_transport_port']}"


@pytest.fixture
def site(spawn, launch, tmp_path):
    return Site(spawn, launch, tmp_path)


def test_requests_at_all_nodes_create_one_cluster_and_none_beside_kept_data(site, tmp_path):
    nodes = {at: site.start(f"n{at}", at, range(3)) for at in range(2)}
    requests = [site.init(at, 3) for at in range(3)]
    requests[0].expect("all seeds must respond")
    nodes[0].until(lambda: "nodetool init" in site.get(0, "/ready")[1])
    assert [site.get(0, path)[0] for path in ("/live", "/ready")] == [200, 503]
    nodes[2] = site.start("n2", 2, range(3))
    assert sum("was created" in request.end().text() for request in requests) <= 1
    site.await_cluster(nodes)
    assert sum("creating a new cluster" in node.text() for node in nodes.values()) == 1
    assert "exists already" in site.init(1, 3).end().text()

    for node in nodes.values():
        node.kill()
    shutil.rmtree(tmp_path / "n0")
    # It knows only itself, as after a partial answer of DNS.
    empty = site.start("n0", 0, [0])
    empty.expect("waiting for a cluster")
    assert "this one included: 1" in site.init(0, 3, "--timeout", "0").end(1).text()
    empty.process.terminate()
    empty.end()


@pytest.mark.parametrize("at", [0, 2], ids=["same address", "new address"])
def test_an_empty_seed_creates_no_cluster_while_a_member_calls_it(site, at):
    nodes = {0: site.start("seed", 0, [0]), 1: site.start("member", 1, [0, 2])}
    site.init(0, 1).end()
    site.await_cluster(nodes)
    nodes[0].kill()
    empty = site.start("empty", at, [at])
    reason = f"{site.addresses[1]}:{site.ports['storage_port']} is a member"
    empty.until(lambda: reason in site.get(at, "/ready")[1])
    assert reason in site.init(at, 1, "--timeout", "0").end(1).text()


def test_a_node_with_the_printed_cluster_id_joins_that_cluster_and_creates_none(site):
    first = site.start("n0", 0, [0], wait_for_init=False)
    site.await_cluster({0: first})
    cluster_id = site.tool(0, "nodetool", "clusterid").end().text().strip()
    first.expect(f"cluster_id={cluster_id}")
    options = {"wait_for_init": False, "cluster_id": cluster_id}
    site.await_cluster({0: first, 1: site.start("n1", 1, [0], **options)})
    findings = json.loads(site.tool(1, "nodetool", "checklist", "--json", "--strict").end(2).text())["findings"]
    assert [one["nodes"] for one in findings if one["check"] == "cluster-id"] == [[site.addresses[0]]]

    site.start("empty", 2, [2], **options).expect(f"no seed that responds belongs to the cluster {cluster_id}")
    site.init(2, 1).expect("remove cluster_id")


def test_a_node_that_has_moved_is_ready_only_when_others_can_use_its_replicas(site):
    nodes = {at: site.start(f"n{at}", at, [0]) for at in range(2)}
    site.init(0, 1).end()
    site.await_cluster(nodes)
    for node in nodes.values():
        node.kill()
    moved = site.start("n1", 2, [0])
    moved.expect("Startup complete")
    status, body = site.get(2, "/ready")
    assert status == 503
    assert "its new address" in body
    # With the options of release 0.4, a deployment may wait for this node before it starts the next.
    moved.kill()
    moved = site.start("n1", 2, [0], wait_for_init=False)
    moved.until(lambda: site.get(2, "/ready")[0] == 200)
    site.await_cluster({0: site.start("n0", 0, [0]), 2: moved})


def test_tls_handshakes_between_nodes_have_the_priority_of_the_shards(site):
    folder = Path(__file__).parents[2] / "node/base/rpc/testdata"
    files = {"certificate": "node.pem", "keyfile": "node.key", "truststore": "authority.pem"}
    tls = json.dumps({"internode_encryption": "all"} | {key: str(folder / name) for key, name in files.items()})
    seed = site.start("n0", 0, [0], server_encryption_options=tls)
    seed.expect("waiting for a cluster")
    threads = Path(f"/proc/{seed.process.pid}/task").iterdir()
    (thread,) = (one for one in threads if (one / "comm").read_text() == "internode TLS\n")
    assert os.getpriority(os.PRIO_PROCESS, int(thread.name)) == os.getpriority(os.PRIO_PROCESS, seed.process.pid)
    site.init(0, 1).end()
    site.await_cluster({0: seed, 1: site.start("n1", 1, [0], server_encryption_options=tls)})


def test_the_token_of_a_file_outlasts_the_first_password(site, connect, tmp_path, monkeypatch):
    for name, text in {"token": "ab" * 32, "wrong": "cd" * 32, "password": " open sesame"}.items():
        (tmp_path / name).write_text(text + "\n")
    files = {"api_token_file": tmp_path / "token", "auth_superuser_password_file": tmp_path / "password"}
    node = site.start("n", 0, [0], **LOGINS, **files)
    assert "protected" in site.init(0, 1).end(1).text()
    monkeypatch.setenv("NODETOOL_TOKEN_FILE", "token")
    assert "invalid token" in site.init(0, 1, "--token-file", "wrong").end(1).text()
    site.init(0, 1).end()
    node.expect("Startup complete")
    assert "incorrect" in site.init(0, 1, "-u", "cassandra", "-pw", "cassandra").end(1).text()
    with connect(site.cql(0), auth_provider=PlainTextAuthProvider("cassandra", " open sesame")) as session:
        session.execute("ALTER ROLE cassandra WITH PASSWORD = 'another one'")
    assert "exists already" in site.init(0, 1).end().text()


@pytest.mark.parametrize(
    ("option", "expected"), [("api_token_file", "64 hexadecimal digits"), ("auth_superuser_password_file", "one line")]
)
def test_an_empty_secret_ends_the_start(site, tmp_path, option, expected):
    (tmp_path / "secret").write_text("\n")
    assert expected in site.start("n", 0, [0], **LOGINS, **{option: tmp_path / "secret"}).end(1).text()


def test_nodes_swap_addresses_and_a_new_one_takes_that_of_a_dead_member(site, connect):
    def start(name, at):
        return site.start(name, at, range(3), node_name=name)

    nodes = {at: start(name, at) for at, name in enumerate("abc")}
    site.init(0, 3).end()
    site.await_cluster(nodes)
    with connect(site.cql(0)) as session:
        session.execute("CREATE KEYSPACE k WITH replication = {'class': 'NetworkTopologyStrategy', 'datacenter1': 3}")
        session.execute("CREATE TABLE k.t (p int PRIMARY KEY)")
        session.execute(SimpleStatement("INSERT INTO k.t (p) VALUES (7)", consistency_level=ConsistencyLevel.ALL))
    for node in nodes.values():
        node.kill()

    nodes = {at: start(name, at) for at, name in enumerate("bad")}
    site.await_cluster(nodes)
    hosts = {
        site.addresses[at]: json.loads(site.get(at, "/storage_service/hostid/local", "api_port")[1]) for at in (1, 2)
    }
    with connect(site.cql(0)) as session:
        peers = "SELECT peer, host_id FROM system.peers"
        nodes[0].until(lambda: {row.peer: str(row.host_id) for row in session.execute(peers)} == hosts)
        assert "several nodes" in site.tool(0, "nodetool", "maintenance", site.addresses[2]).end(1).text()
        site.await_cluster(nodes | {3: start("c", 3)})
        assert session.execute("SELECT p FROM k.t").one().p == 7


def test_backups_go_on_at_a_new_address_only_in_the_same_deployment(site, tmp_path):
    (tmp_path / "backups").mkdir()
    node = site.start("n", 0, [0], deployment_name="shop", backup_allowed_locations=tmp_path / "backups")
    site.init(0, 1).end()
    site.await_cluster({0: node})
    site.tool(0, "backup", "schedule", "set", tmp_path / "backups", "--interval", "12h", "--keep-for", "30d").end()
    site.tool(0, "backup", "schedule", "run").end()
    for at, name, status in [(1, "shop", 0), (2, "copy", 1)]:
        node.kill()
        node = site.start("n", at, [at], deployment_name=name, backup_allowed_locations=tmp_path / "backups")
        site.await_cluster({at: node})
        assert ("suspended" in site.tool(at, "backup", "schedule", "run").end(status).text()) == bool(status)
