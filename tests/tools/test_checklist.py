"""`messina nodetool checklist` against real nodes."""

import json
import subprocess
from urllib.request import Request, urlopen

from background import TIMEOUT
from cassandra.auth import PlainTextAuthProvider
from slapd import Slapd
from test_ldap import as_superuser, log_in, query, until


def checklist(binary, node, *flags):
    command = [binary, "nodetool", "-h", node.address, "-p", str(node.api_port), "checklist", *flags]
    return subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT, check=False)


def findings(done):
    return {finding["check"]: finding["nodes"] for finding in json.loads(done.stdout)["findings"]}


def post(node, path):
    token = (node.workdir / "data/rest.token").read_text().strip()
    url = f"http://{node.address}:{node.api_port}{path}"
    urlopen(Request(url, method="POST", headers={"Authorization": f"Bearer {token}"}), timeout=TIMEOUT).close()


def test_one_node_checks_the_whole_cluster(binary, start, connect):
    with start(2, authenticator="PasswordAuthenticator", commitlog_sync="batch", require_lease_to_answer_alone=True) as cluster:
        seed, asked = cluster.nodes
        both = [seed.address, asked.address]

        def run(*flags):
            return checklist(binary, asked, "--token-file", asked.workdir / "data/rest.token", *flags)

        refused = checklist(binary, asked)
        assert (refused.returncode, refused.stdout) == (1, "")
        assert "protected" in refused.stderr

        login = PlainTextAuthProvider("cassandra", "cassandra")
        with connect(f"{asked.address}:{asked.port}", auth_provider=login) as session:
            done = run("--json")
            assert done.returncode == 2
            on_both = dict.fromkeys(["default-password", "cluster-id", "backup-schedule"], both)
            assert findings(done) == on_both | {"only-seed": [seed.address]}
            assert "CRITICAL default-password on all 2 nodes" in run().stdout

            session.execute("ALTER ROLE cassandra WITH PASSWORD = 'another'")
            assert run("--ignore", "only-seed").returncode == 0
            assert run("--ignore", "only-seed", "--strict").returncode == 2
            assert run("--ignore", "only-seed,cluster-id,backup-schedule", "--strict").returncode == 0
            assert "unknown check" in run("--ignore", "only-sed").stderr

            replication = {"class": "SimpleStrategy", "replication_factor": 2}
            session.execute(f"CREATE KEYSPACE ks WITH replication = {replication}")
        post(seed, "/v2/config/audit?value=log")
        post(asked, "/v2/config/require_lease_to_answer_alone?value=false")
        post(seed, "/v2/error_injection/injection/stop_begins")
        # On a busy machine, a changed option takes effect some time after the response.
        until(asked, lambda: {"answers-alone", "nodes-differ"} <= findings(run("--json")).keys())
        found = findings(run("--json"))
        assert found["answers-alone"] == [asked.address]
        assert found["error-injection"] == [seed.address]
        assert len(found["nodes-differ"]) == 1
        assert asked.address in found["replication"]

        seed.kill()
        done = run("--json")
        assert done.returncode == 3
        assert [group["nodes"] for group in json.loads(done.stdout)["unchecked"]] == [[seed.address]]


def test_the_log_has_the_critical_findings_of_the_options(binary, start):
    # The node only advertises this address, and no driver learns of it.
    with start(broadcast_rpc_address="192.0.2.1", backend="memory") as cluster:
        node = cluster.nodes[0]
        found = json.loads(checklist(binary, node, "--json").stdout)["findings"]
        critical = [finding["check"] for finding in found if finding["severity"] == "critical"]
        assert critical == ["commitlog-sync", "cql-authentication", "cql-tls", "memory-engine"]
        assert [one["check"] for one in found if f"{one['problem']}; {one['remedy']}" in node.log()] == critical


def test_the_risks_of_a_directory(binary, start, tmp_path):
    with Slapd(tmp_path) as directory, start(**directory.options(), broadcast_rpc_address="192.0.2.1") as cluster:
        node = cluster.nodes[0]
        flags = ["--json", "--token-file", node.workdir / "data/rest.token"]
        # A single connection never dials the advertised address.
        as_superuser(node, "CREATE ROLE admin WITH SUPERUSER = true AND LOGIN = true")
        before = set(findings(checklist(binary, node, *flags)))
        assert "external-credentials" in before

        directory.add_user("ann", "secret", "admins")
        with log_in(node, "ann", "secret") as connection:
            query(connection, "DROP ROLE cassandra")
        assert before ^ set(findings(checklist(binary, node, *flags))) == {"default-password", "local-superuser"}


def test_a_node_that_admits_other_users_of_the_directory_is_named(binary, start, tmp_path):
    cluster = start(2, **Slapd(tmp_path).options())
    node = cluster.nodes[0]
    node._options["ldap_user_filter"] = "(!(employeeType=disabled))"
    with cluster:
        assert "ldap_user_filter is" in checklist(binary, node, "--token-file", node.workdir / "data/rest.token").stdout
