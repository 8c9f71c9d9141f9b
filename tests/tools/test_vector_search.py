"""Vector search through the Python driver, on a process that is killed."""

import json
import random
from urllib.error import HTTPError
from urllib.request import urlopen

import pytest
from cassandra import InvalidRequest
from cassandra.concurrent import execute_concurrent_with_args

DIMENSION = 40


def vector(seed):
    generator = random.Random(seed)
    return [generator.uniform(-1, 1) for _ in range(DIMENSION)]


def test_searches_find_current_vectors_after_kill_9(start, connect):
    with start(commitlog_sync="batch", smp=2) as cluster:
        node = cluster.nodes[0]
        address = f"{node.address}:{node.port}"
        with connect(address) as session:
            session.execute("CREATE KEYSPACE k WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}")
            session.execute(f"CREATE TABLE k.t (p int PRIMARY KEY, v vector<float, {DIMENSION}>)")
            session.execute("CREATE INDEX near ON k.t (v) USING 'sai'")
            insert = session.prepare("INSERT INTO k.t (p, v) VALUES (?, ?)")
            execute_concurrent_with_args(session, insert, [(p, vector(p)) for p in range(1_200)])
            node.nodetool("flush")
            session.execute(insert, (1, vector(-5_000)))
            session.execute("DELETE FROM k.t WHERE p = 2")
        node.kill()
        cluster.start()
        with connect(address) as session:
            search = session.prepare("SELECT p FROM k.t ORDER BY v ANN OF ? LIMIT ?")
            # The rows come in one page, whatever its size.
            search.fetch_size = 2

            def nearest(seed):
                rows = session.execute(search, (vector(seed), 5))
                assert len(rows.current_rows) == 5 and not rows.has_more_pages
                return [row.p for row in rows]

            assert [nearest(seed)[0] for seed in (0, 700, -5_000)] == [0, 700, 1]
            assert 1 not in nearest(1) and 2 not in nearest(2)

        recall = f"http://{node.address}:{node.api_port}/storage_service/index_recall/k/"
        measured = json.load(urlopen(recall + "near?samples=20"))
        assert measured["samples"] == 20 and 0.9 <= measured["recall"] <= 1
        with pytest.raises(HTTPError, match="400"):
            urlopen(recall + "far")


def test_the_rows_that_a_build_reads_count_as_serial_time(start, connect):
    with start() as cluster:
        node = cluster.nodes[0]

        def serial_microseconds():
            with urlopen(f"http://{node.address}:{node.prometheus_port}/metrics") as response:
                lines = response.read().decode().splitlines()
            name = "messina_vector_serial_microseconds_total"
            return sum(float(line.split()[-1]) for line in lines if line.startswith(name))

        with connect(f"{node.address}:{node.port}") as session:
            session.execute("CREATE KEYSPACE k WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}")
            session.execute("CREATE TABLE k.t (p int PRIMARY KEY, v vector<float, 2>)")
            session.execute("CREATE INDEX near ON k.t (v) USING 'sai'")
            # No row has a vector, so no job changes the lists.
            insert = session.prepare("INSERT INTO k.t (p) VALUES (?)")
            execute_concurrent_with_args(session, insert, [(p,) for p in range(1_200)])
        node.nodetool("flush")
        before = serial_microseconds()
        node.nodetool("rebuild_index", "k", "t", "near")
        assert serial_microseconds() > before


def test_a_vector_index_is_refused_while_a_node_lacks_the_feature(start, connect):
    with start(error_injections_at_startup="[{name: suppress_features, value: vector_search}]") as cluster:
        node = cluster.nodes[0]
        with connect(f"{node.address}:{node.port}") as session:
            session.execute("CREATE KEYSPACE k WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}")
            session.execute("CREATE TABLE k.t (p int PRIMARY KEY, a int, v vector<float, 2>)")
            session.execute("CREATE INDEX ON k.t (a) USING 'sai'")
            with pytest.raises(InvalidRequest, match=f"vector_search; upgrade {node.address} first"):
                session.execute("CREATE INDEX ON k.t (v) USING 'sai'")
