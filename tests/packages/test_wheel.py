"""The installed wheel: its programs and its pytest fixtures."""

import socket
import subprocess
import sys
import tempfile
from importlib import metadata
from pathlib import Path

import messina
import pytest
from cassandra.auth import PlainTextAuthProvider
from cassandra.cluster import NoHostAvailable


@pytest.mark.parametrize("program", ["messina", "schema-dsl"])
def test_the_programs_are_installed(program):
    assert program in subprocess.check_output([Path(sys.executable).with_name(program), "--help"], text=True)


def test_the_licences_of_others_are_included():
    assert "tokio" in Path(messina.__file__).with_name("NOTICES.txt").read_text()


def test_one_node(messina_node, connect, write_and_read):
    assert metadata.version("messina") in messina_node.log()
    write_and_read(connect([messina_node.address], messina_node.port), 1)


def test_from_schema_files_to_a_vector_search(messina_node, tmp_path):
    def run(*arguments):
        address = ["--host", f"{messina_node.address}:{messina_node.port}"]
        command = [Path(sys.executable).with_name("messina"), *arguments, *address]
        return subprocess.check_output(command, cwd=tmp_path, text=True, stdin=subprocess.DEVNULL)

    def describe(*lines):
        table = "\n".join(["table geo.cities {", "partition name text", *lines, "}"])
        (tmp_path / "geo.tables").write_text(f"keyspace geo {{ replication = 1 }}\n{table}\n")

    describe("column people int?")
    run("schema", "apply", "geo.tables")
    (tmp_path / "cities.csv").write_bytes(b"\xef\xbb\xbfPeople;Name\r\n218000;Messina\r\n709000;Oslo\r\n")
    run("cql", "-e", "COPY geo.cities FROM 'cities.csv'")
    describe("column people int?", "column place vector<float, 2>?", "index by_place on place using sai")
    assert "ALTER TABLE geo.cities ADD place vector<float, 2>" in run("schema", "plan", "geo.tables")
    run("schema", "apply", "geo.tables")
    for name, place in ("Messina", [38.2, 15.6]), ("Oslo", [59.9, 10.7]):
        run("cql", "-e", f"UPDATE geo.cities SET place = {place} WHERE name = '{name}'")
    search = "SELECT name, people FROM geo.cities ORDER BY place ANN OF [37.5, 15.1] LIMIT 1"
    assert run("cql", "--format", "csv", "-e", search).split() == ["name,people", "Messina,218000"]


def test_three_nodes_survive_the_loss_of_one(messina_cluster, connect, write_and_read):
    session = connect(messina_cluster.contact_points, messina_cluster.port)
    assert len(session.cluster.metadata.all_hosts()) == 3
    write_and_read(session, 3)
    for lose in messina_cluster.nodes[1].kill, messina_cluster.nodes[2].stop:
        lose()
        session = connect(messina_cluster.contact_points[:1], messina_cluster.port)
        assert session.execute("SELECT name FROM shop.items WHERE id = 1").one().name == "lemon"
        messina_cluster.start()


@pytest.mark.messina(authenticator="PasswordAuthenticator", smp=2, hinted_handoff_enabled=False)
def test_a_marker_sets_options(messina_node, connect):
    with pytest.raises(NoHostAvailable):
        connect([messina_node.address], messina_node.port)
    login = PlainTextAuthProvider("cassandra", "cassandra")
    session = connect([messina_node.address], messina_node.port, auth_provider=login)
    assert session.execute("SELECT value FROM system.config WHERE name = 'smp'").one().value == "2"


def test_variables_of_the_application_do_not_reach_the_node(monkeypatch, connect):
    monkeypatch.setenv("CASSANDRA_CLUSTER_NAME", "production")
    with messina.Cluster() as cluster:
        assert connect(cluster.contact_points, cluster.port).cluster.metadata.cluster_name == "Messina"


def test_nodes_are_removed_after_a_test_that_fails(pytester):
    pytester.makepyfile("""
        def test_fails(messina_cluster):
            with open("nodes", "w") as file:
                for node in messina_cluster.nodes:
                    print(node.address, node.port, node.workdir.parent, file=file)
            assert False
    """)
    pytester.runpytest_subprocess().assert_outcomes(failed=1)
    nodes = [line.split(maxsplit=2) for line in (pytester.path / "nodes").read_text().splitlines()]
    assert len(nodes) == 3
    for address, port, directory in nodes:
        assert not Path(directory).exists()
        with pytest.raises(ConnectionRefusedError):
            socket.create_connection((address, int(port)))


def test_a_failed_start_shows_the_log_and_leaves_nothing(monkeypatch, tmp_path):
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    with pytest.raises(messina.NodeError, match="(?s)exited with code 2.*smp"), messina.Cluster(3, {"smp": "many"}):
        pass
    assert list(tmp_path.iterdir()) == []


@pytest.mark.parametrize("arguments", [(0,), (1, {"workdir": "data"}), (1, {"native-transport-port": 9042})])
def test_what_the_cluster_cannot_honour_is_rejected(arguments):
    with pytest.raises(ValueError):
        messina.Cluster(*arguments)
