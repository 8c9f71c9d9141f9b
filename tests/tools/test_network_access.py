"""`ACCESS TO DATACENTERS` and `ACCESS FROM CIDRS`, with clients at several loopback addresses.

The tests that take `server` have the answers of Cassandra 5.0.8. To repeat them there, set `CASSANDRA_NETWORK=HOST:PORT`
to a node that has the options `AS_CASSANDRA` and `roles_validity: 0ms`, and whose cache has the groups of `GROUPS`.
"""

import os
import ssl
import subprocess
import time
from contextlib import closing, contextmanager
from pathlib import Path
from types import SimpleNamespace
from urllib.request import Request, urlopen

import pytest
from background import TIMEOUT
from cassandra import (
    AuthenticationFailed,
    ConsistencyLevel,
    InvalidRequest,
    Unauthorized,
)
from cassandra.auth import PlainTextAuthenticator
from cassandra.cluster import Cluster
from cassandra.connection import ConnectionException, DefaultEndPoint
from cassandra.protocol import QueryMessage, SyntaxException
from messina.node import NodeError
from slapd import Slapd

LOGINS = {"authenticator": "PasswordAuthenticator", "authorizer": "CassandraAuthorizer"}
ENFORCE = {"class_name": "CassandraCIDRAuthorizer", "parameters": {"cidr_authorizer_mode": "ENFORCE"}}
FOR_SUPERUSERS = ENFORCE | {"parameters": ENFORCE["parameters"] | {"cidr_checks_for_superusers": True}}
AS_CASSANDRA = LOGINS | {"network_authorizer": "CassandraNetworkAuthorizer", "cidr_authorizer": ENFORCE}
GROUPS = {"office": {("127.9.0.0", 16), ("2001:db8::", 32)}, "lab": {("127.9.1.7", 24)}, "twin": {("127.9.1.0", 24)}}
OFFICE, LAB, HOME = "127.9.0.1", "127.9.1.1", "127.8.0.1"
LOGIN = "LOGIN = true AND PASSWORD = 'cassandra'"
READ = "SELECT key FROM system.local"
INSERT = "INSERT INTO system_auth.cidr_groups (cidr_group, cidrs) VALUES"


@contextmanager
def client(node, role="cassandra", source=HOME, **arguments):
    """Yields a function that runs statements on one connection of the driver from the address `source`."""

    class Bound(Cluster.connection_class):
        def _initiate_connection(self, address):
            self._socket.bind((source, 0))
            super()._initiate_connection(address)

    def execute(statement):
        message = QueryMessage(statement, ConsistencyLevel.ONE)
        [(is_ok, response)] = connection.wait_for_responses(message, timeout=TIMEOUT, fail_on_error=False)
        if not is_ok:
            raise response
        return response

    Bound.initialize_reactor()
    arguments |= {"protocol_version": 4, "authenticator": PlainTextAuthenticator(role, "cassandra")}
    with closing(Bound.factory(DefaultEndPoint(node.address, node.port), TIMEOUT, **arguments)) as connection:
        yield execute


def run(node, *statements):
    with client(node) as execute:
        return [execute(statement) for statement in statements][-1]


def admits(node, role, source, **arguments):
    try:
        with client(node, role, source, **arguments) as execute:
            execute(READ)
    except (AuthenticationFailed, ConnectionException, Unauthorized) as error:
        if 'code=2100 [Unauthorized] message="You do not have access' not in str(error):
            raise
        return False
    return True


def add_groups(node):
    run(node, *(f"{INSERT} ('{name}', {cidrs})" for name, cidrs in GROUPS.items()))


def token(node):
    return "--token-file", str(next(node.workdir.rglob("rest.token")))


def nodetool(node, *arguments):
    return node.nodetool(*token(node), *arguments)


def wait_until(holds):
    deadline = time.monotonic() + TIMEOUT
    while not holds():
        assert time.monotonic() < deadline
        time.sleep(0.1)


def restart(cluster, node, **options):
    node.stop()
    node._options |= options
    cluster.start()


@pytest.fixture(scope="module")
def secured(start):
    with start(**AS_CASSANDRA) as cluster:
        add_groups(cluster.nodes[0])
        yield cluster.nodes[0]


@pytest.fixture(params=["messina", "cassandra"])
def server(request):
    """A node with `GROUPS` and with no role but `cassandra`."""
    if request.param == "messina":
        node = request.getfixturevalue("secured")
    else:
        host, port = (os.environ.get("CASSANDRA_NETWORK") or pytest.skip("set CASSANDRA_NETWORK")).rsplit(":", 1)
        node = SimpleNamespace(address=host, port=int(port))
        add_groups(node)
    with client(node) as execute:
        for role in {row[0] for row in execute("LIST ROLES").parsed_rows} - {"cassandra"}:
            execute(f"DROP ROLE '{role}'")
    return node


@pytest.fixture
def command(binary, tmp_path):
    def command(*arguments):
        done = subprocess.run(
            [binary, *arguments], cwd=tmp_path, capture_output=True, text=True, timeout=TIMEOUT, check=False
        )
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout + done.stderr

    return command


def test_statements_get_the_answers_of_cassandra(server):
    here = "ACCESS TO DATACENTERS {'datacenter1'}"
    with client(server) as execute:
        for clauses, error in {
            "ACCESS TO DATACENTERS {'datacenter1', 'nowhere'}": InvalidRequest,
            "ACCESS FROM CIDRS {'Office'}": InvalidRequest,
            "ACCESS FROM CIDRS {'127.9.0.0/16'}": InvalidRequest,
            "ACCESS TO DATACENTERS {}": SyntaxException,
            "ACCESS FROM CIDRS {}": SyntaxException,
            "ACCESS FROM CIDRS {'lab'} AND ACCESS FROM ALL CIDRS": SyntaxException,
            f"ACCESS TO ALL DATACENTERS AND {here}": SyntaxException,
        }.items():
            with pytest.raises(error):
                execute(f"CREATE ROLE IF NOT EXISTS a WITH {clauses}")
        execute(
            f"CREATE ROLE a WITH {LOGIN} AND {here} AND ACCESS FROM CIDRS {{'office'}} AND ACCESS FROM CIDRS {{'lab'}}"
        )
        execute(f"CREATE ROLE b WITH {here}")
        execute(f"CREATE ROLE s WITH {LOGIN} AND SUPERUSER = true AND {here}")
        execute("ALTER ROLE a WITH LOGIN = true")
        execute("GRANT ALL ON ALL ROLES TO a")
        assert [row[-1] for row in execute("LIST ROLES").parsed_rows] == ["datacenter1", "n/a", "ALL", "ALL"]
        assert execute("LIST USERS").parsed_rows[0] == ("a", False, "datacenter1")
        for table, columns, row in [
            ("network_permissions", ["role", "dcs"], ("roles/a", {"datacenter1"})),
            ("cidr_permissions", ["role", "cidr_groups"], ("a", {"lab", "office"})),
            ("cidr_groups", ["cidr_group", "cidrs"], ("lab", GROUPS["lab"])),
        ]:
            result = execute(f"SELECT * FROM system_auth.{table} WHERE {columns[0]} = '{row[0]}'")
            assert (result.column_names, result.parsed_rows) == (columns, [row])
    with client(server, "a", OFFICE) as execute:
        execute(f"CREATE ROLE c WITH {here}")
        for statement in [
            "ALTER ROLE a WITH ACCESS FROM ALL CIDRS",
            "ALTER ROLE a WITH ACCESS TO ALL DATACENTERS",
            "ALTER ROLE b WITH ACCESS FROM CIDRS {'lab'}",
            "SELECT * FROM system_auth.cidr_groups",
            "TRUNCATE system_auth.cidr_groups",
            f"{INSERT} ('lab', {{('0.0.0.0', 0)}})",
        ]:
            with pytest.raises(Unauthorized):
                execute(statement)


def test_the_longest_prefix_decides_and_nothing_is_inherited(server):
    run(
        server,
        *(f"CREATE ROLE {name} WITH {LOGIN} AND ACCESS FROM CIDRS {{'{name}'}}" for name in GROUPS),
        f"CREATE ROLE member WITH {LOGIN}",
        "GRANT lab TO member",
        f"CREATE ROLE admin WITH {LOGIN} AND ACCESS FROM CIDRS {{'lab'}}",
        "GRANT cassandra TO admin",
    )
    anywhere = [OFFICE, LAB, HOME]
    for role, sources in {
        "office": [OFFICE],
        "lab": [LAB],
        "twin": [LAB],
        "member": anywhere,
        "admin": anywhere,
    }.items():
        assert [source for source in anywhere if admits(server, role, source)] == sources, role
    run(server, "DROP ROLE lab", f"CREATE ROLE lab WITH {LOGIN}")
    assert admits(server, "lab", HOME)


def test_an_open_session_follows_its_role(server):
    run(server, f"CREATE ROLE a WITH {LOGIN}")
    with client(server, "a") as execute:
        execute(READ)
        run(server, "ALTER ROLE a WITH ACCESS FROM CIDRS {'office'}")
        for statement in [READ, "USE system", "LIST ROLES", "ALTER ROLE a WITH PASSWORD = 'other'"]:
            with pytest.raises(Unauthorized, match=f"You do not have access from this IP {HOME}"):
                execute(statement)
        run(server, "ALTER ROLE a WITH ACCESS FROM ALL CIDRS")
        execute(READ)


def test_nodetool_changes_groups_under_an_open_session(secured):
    name = "a&b/c d"
    nodetool(secured, "updatecidrgroup", name, "::1/128", "127.7.3.4/16")
    assert nodetool(secured, "listcidrgroups", name).splitlines() == ["CIDRs", "127.7.0.0/16", "::1/128"]
    assert nodetool(secured, "getcidrgroupsofip", f"::ffff:{LAB}").splitlines() == ["CIDR Groups", "lab", "twin"]
    run(secured, f"CREATE ROLE roaming WITH {LOGIN} AND ACCESS FROM CIDRS {{'{name}'}}")
    with client(secured, "roaming", "127.7.0.1") as execute:
        execute(READ)
        nodetool(secured, "dropcidrgroup", name)
        nodetool(secured, "reloadcidrgroupscache")
        with pytest.raises(Unauthorized):
            execute(READ)
    with pytest.raises(AuthenticationFailed, match="do not have access"), client(secured, "roaming"):
        pass


def test_bad_groups_change_nothing(secured):
    for arguments, message in [
        (["updatecidrgroup", "lab", "10.0.0.0/8", "10.0.0.1"], "not a valid CIDR"),
        (["updatecidrgroup", "lab", ""], "missing parameter"),
        (["updatecidrgroup", "a\nb", "10.0.0.0/8"], "control characters"),
        (["dropcidrgroup", "nowhere"], "doesn't exist"),
        (["getcidrgroupsofip", "localhost"], "invalid IP address"),
    ]:
        with pytest.raises(NodeError, match=message):
            nodetool(secured, *arguments)
    with client(secured) as execute:
        valid = f"{INSERT} ('lab', {{('10.0.0.0', 8)}})"
        for statement in [
            *(f"{INSERT} ('lab', {{('10.0.0.0', {length})}})" for length in (33, -1, "null")),
            f"{valid} USING TTL 5",
            f"BEGIN BATCH {valid} INSERT INTO system_auth.roles (role) VALUES ('x') APPLY BATCH",
        ]:
            with pytest.raises(InvalidRequest):
                execute(statement)
        assert dict(execute("SELECT * FROM system_auth.cidr_groups").parsed_rows) == GROUPS


def test_a_restriction_without_effect_warns(secured):
    with client(secured) as execute:
        assert not execute("CREATE ROLE team WITH ACCESS FROM CIDRS {'lab'}").warnings
        execute("CREATE ROLE player")
        assert "is not inherited" in execute("GRANT team TO player").warnings[0]
        assert "is not inherited" in execute("ALTER ROLE team WITH ACCESS FROM CIDRS {'office'}").warnings[0]
        assert "does not apply to superusers" in execute("ALTER ROLE team WITH SUPERUSER = true").warnings[0]


def test_data_centers_through_an_upgrade_a_recovery_and_a_restore(start, command, tmp_path):
    cluster = start(2, dc="east", **LOGINS)
    east, west = cluster.nodes
    old = [{"name": "suppress_features", "value": "network_permissions"}]
    east._options["error_injections_at_startup"] = old
    west._options["dc"] = "west"
    with cluster:
        run(west, f"CREATE ROLE a WITH {LOGIN} AND ACCESS TO ALL DATACENTERS", "CREATE ROLE b", "DROP ROLE b")
        for statement in ["ALTER ROLE a WITH ACCESS TO DATACENTERS {'west'}", f"{INSERT} ('x', {GROUPS['lab']})"]:
            with pytest.raises(InvalidRequest, match="feature network_permissions"):
                run(west, statement)
        restart(cluster, east, error_injections_at_startup=[])
        features = "SELECT enabled_features FROM system.topology"
        wait_until(lambda: "network_permissions" in run(west, features).parsed_rows[0][0])
        add_groups(west)
        with client(east, "a", OFFICE) as execute:
            execute(READ)
            run(west, "ALTER ROLE a WITH ACCESS TO DATACENTERS {'west'} AND ACCESS FROM CIDRS {'office'}")
            nodetool(east, "invalidatenetworkpermissionscache")
            with pytest.raises(Unauthorized, match=r"You do not have access to this datacenter \(east\)"):
                execute(READ)
        assert not admits(east, "a", OFFICE)
        east.kill()
        wait_until(lambda: "DN" in west.nodetool("status"))
        nodetool(west, "recover", "--all", "--remove-dead", "--confirm-dead", east.address)
        assert [admits(west, "a", source) for source in (OFFICE, LAB)] == [True, False]
        command("backup", tmp_path / "saved", "--host", west.address, "--port", str(west.api_port), *token(west))
    with start(**LOGINS) as cluster:
        [node] = cluster.nodes
        said = command(
            "restore", tmp_path / "saved", "--host", node.address, "--port", str(node.api_port), *token(node)
        )
        assert "the role keeps ACCESS TO DATACENTERS {'west'}" in said
        assert not admits(node, "a", OFFICE)
        run(node, "ALTER ROLE a WITH ACCESS TO ALL DATACENTERS")
        assert [admits(node, "a", source) for source in (OFFICE, LAB)] == [True, False]
        assert "gains the saved permissions" not in said
        address = ["--host", node.address, "--port", str(node.api_port)]
        said = command("restore", tmp_path / "saved", "--dry-run", *address, *token(node))
        assert "`ALTER ROLE 'a' WITH ACCESS TO DATACENTERS {'west'}`" in said


def test_an_import_keeps_the_restrictions(server, start, command):
    run(
        server,
        f"CREATE ROLE a WITH {LOGIN} AND ACCESS FROM CIDRS {{'office'}}",
        f"CREATE ROLE b WITH {LOGIN} AND ACCESS TO DATACENTERS {{'datacenter1'}}",
        f"CREATE ROLE c WITH {LOGIN} AND ACCESS FROM CIDRS {{'lab'}}",
        f"CREATE ROLE d WITH {LOGIN}",
        "CREATE KEYSPACE IF NOT EXISTS moved WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}",
    )
    login = ["--from-username", "cassandra", "--from-password", "cassandra"]
    report = command("copy", "--check", "--from", f"{server.address}:{server.port}", *login)
    assert "a: office" in report
    assert "b: datacenter1" in report
    with start(dc="elsewhere", **LOGINS) as cluster:
        [node] = cluster.nodes
        run(node, f"CREATE ROLE c WITH {LOGIN}")
        for one, way in [(server, "TO"), (node, "FROM")]:
            tables = ["roles", "network_permissions", "cidr_permissions", "cidr_groups"]
            script = "".join(f"COPY system_auth.{table} {way} '{table}.csv';\n" for table in tables)
            command("cql", one.address, str(one.port), "-u", "cassandra", "-p", "cassandra", "-e", script)
        with pytest.raises(
            NodeError, match=r'(?s)tables: 2.*"b": Data center datacenter1.*"c": the role exists already'
        ):
            nodetool(node, "importroles")
        nodetool(node, "importroles", "--skip-invalid")
        assert [admits(node, role, OFFICE) for role in "abcd"] == [True, False, True, True]
        assert not admits(node, "a", LAB)
        run(node, "TRUNCATE system_auth.cidr_groups")
        assert not admits(node, "a", OFFICE)


def test_the_modes_and_the_ways_back_from_a_lockout(start):
    restrict = "ALTER ROLE cassandra WITH ACCESS FROM CIDRS {'office'}"
    by_password = ["-u", "cassandra", "-pw", "cassandra", "listcidrgroups"]
    with start(cidr_authorizer=FOR_SUPERUSERS, **LOGINS) as cluster:
        [node] = cluster.nodes
        add_groups(node)
        [(salted,)] = run(node, "SELECT salted_hash FROM system.roles").parsed_rows
        run(node, f"CREATE ROLE a WITH {LOGIN} AND ACCESS FROM CIDRS {{'lab'}}", restrict)
        assert not admits(node, "cassandra", HOME)
        with pytest.raises(NodeError, match="do not have access from this IP"):
            node.nodetool(*by_password)
        nodetool(node, "updatecidrgroup", "office", "127.0.0.0/8")
        assert "office" in node.nodetool(*by_password)

        restart(cluster, node, cidr_authorizer="CassandraCIDRAuthorizer")
        assert "only logs" in run(node, restrict).warnings[0]
        assert admits(node, "a", HOME)
        wait_until(lambda: "allowed only because cidr_authorizer_mode is MONITOR" in node.log())

        off = {"cidr_authorizer": "AllowAllCIDRAuthorizer", "network_authorizer": "AllowAllNetworkAuthorizer"}
        restart(cluster, node, auth_superuser_reset=True, auth_superuser_salted_password=salted, **off)
        wait_until(lambda: run(node, "SELECT role FROM system.cidr_permissions").parsed_rows == [("a",)])
        wait_until(
            lambda: (
                "roles are restricted to data centers or CIDR groups, but this node does not enforce that" in node.log()
            )
        )
        assert admits(node, "a", HOME)
        for statement in [restrict, "ALTER ROLE a WITH ACCESS TO DATACENTERS {'datacenter1'}"]:
            with pytest.raises(InvalidRequest, match="does not enforce"):
                run(node, statement)


def test_the_upgrade_of_the_role_tables_keeps_the_restrictions(start):
    with start(consistent_cluster_management=False, **LOGINS) as cluster:
        [node] = cluster.nodes
        add_groups(node)
        run(node, f"CREATE ROLE a WITH {LOGIN} AND ACCESS FROM CIDRS {{'office'}}")
        with pytest.raises(InvalidRequest, match="the key must be 'roles/'"):
            run(node, "INSERT INTO system_auth.network_permissions (role, dcs) VALUES ('a', {'west'})")
        assert not admits(node, "a", HOME)
        restart(cluster, node, consistent_cluster_management=True)
        markers = "SELECT key, value FROM system.scylla_local"
        wait_until(lambda: ("group0_upgrade_state", "use_post_raft_procedures") in run(node, markers).parsed_rows)
        headers = {"Authorization": f"Bearer {Path(token(node)[1]).read_text().strip()}"}
        url = f"http://{node.address}:{node.api_port}/storage_service/raft_topology/upgrade"
        urlopen(Request(url, b"", headers), timeout=TIMEOUT).close()
        wait_until(lambda: ("auth_version", "2") in run(node, markers).parsed_rows)
        assert [admits(node, "a", source) for source in (OFFICE, HOME)] == [True, False]


def test_each_mapped_role_must_admit_a_user_of_the_directory(start, tmp_path):
    with Slapd(tmp_path, "127.0.73.2") as slapd, start(**slapd.options()) as cluster:
        [node] = cluster.nodes
        add_groups(node)
        run(node, "CREATE ROLE reader", "CREATE ROLE writer WITH ACCESS FROM CIDRS {'office'}")
        slapd.add_user("reading", "cassandra", "readers")
        slapd.add_user("writing", "cassandra", "readers", "writers")
        assert [admits(node, "writing", source) for source in (OFFICE, HOME)] == [True, False]
        with client(node, "reading") as execute:
            execute(READ)
            run(node, "ALTER ROLE reader WITH ACCESS FROM CIDRS {'lab'}")
            with pytest.raises(Unauthorized, match="for role reader"):
                execute(READ)


def test_a_certificate_is_no_way_around(start):
    data = Path(__file__).parents[2] / "node/base/tls/testdata"
    files = {"certificate": "plain.pem", "keyfile": "p256.key", "truststore": "ca.pem"}
    tls = {"enabled": True, "require_client_auth": True} | {key: str(data / name) for key, name in files.items()}
    context = ssl.create_default_context(cafile=data / "ca.pem")
    context.check_hostname, context.verify_flags = False, ssl.VERIFY_DEFAULT
    context.load_cert_chain(data / "plain.pem", data / "p256.key")
    options = {"authenticator": "CertificateAuthenticator", "auth_superuser_name": "plain"}
    with start(client_encryption_options=tls, cidr_authorizer=FOR_SUPERUSERS, **options) as cluster:
        [node] = cluster.nodes
        nodetool(node, "updatecidrgroup", "office", f"{OFFICE}/32")
        with client(node, ssl_context=context) as execute:
            execute("ALTER ROLE plain WITH ACCESS FROM CIDRS {'office'}")
        assert [admits(node, "", source, ssl_context=context) for source in (OFFICE, HOME)] == [True, False]


def test_nodetool_names_a_live_node_that_keeps_the_previous_group(start):
    with start(3, **LOGINS) as cluster:
        node, _, stalled = cluster.nodes
        run(node, "CREATE KEYSPACE k WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 3}")
        run(node, "CREATE TABLE k.t (p int PRIMARY KEY)")
        # As on a full disk, the node applies nothing until it can save the snapshot of the DROP.
        obstacle = stalled.workdir / "data/restore.new"
        obstacle.mkdir()
        run(node, "DROP TABLE k.t")
        assert stalled.address in run(node, "CREATE ROLE a").warnings[0]
        with pytest.raises(NodeError, match=f"have not confirmed it .*{stalled.address}"):
            nodetool(node, "updatecidrgroup", "office", "10.1.0.0/16")
        obstacle.rmdir()
        wait_until(lambda: "office" in nodetool(stalled, "listcidrgroups"))
