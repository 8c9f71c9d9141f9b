"""A table with Zstandard, through what reads or copies its stored rows."""

import json
import random
import subprocess
import time

import pytest
from cassandra.concurrent import execute_concurrent_with_args
from conftest import TIMEOUT

ROWS = 2000


def documents():
    rng = random.Random(1)
    words = [f"{rng.getrandbits(48):x}" for _ in range(200)]
    return {key: json.dumps({"order": key, "words": rng.choices(words, k=20)}) for key in range(ROWS)}


@pytest.mark.parametrize("engine", ["sstable", "lsm", "fjall"])
def test_rows_survive_snapshots_backups_streams_and_a_kill(start, connect, binary, tmp_path, engine):
    with start(2, backend=engine) as cluster:
        staying, leaving = cluster.nodes
        address, expected = f"{staying.address}:{staying.port}", documents()

        def run(*arguments):
            command = [binary, *arguments, "--host", staying.address, "--port", str(staying.api_port)]
            subprocess.run(command, check=True, timeout=TIMEOUT)

        def rows(session, keyspace):
            return dict(session.execute(f"SELECT id, body FROM {keyspace}.t").all())

        with connect(address) as session:
            session.execute("CREATE KEYSPACE k WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}")
            created = session.execute(
                "CREATE TABLE k.t (id int PRIMARY KEY, body text) WITH compression = {'class': 'ZstdCompressor'}"
            )
            assert not created.response_future.warnings
            execute_concurrent_with_args(session, "INSERT INTO k.t (id, body) VALUES (%s, %s)", expected.items())
            for node in cluster.nodes:
                node.nodetool("flush")
                node.nodetool("compact")
                # That engine compresses blocks instead.
                assert ("trained a compression dictionary" in node.log()) == (engine != "sstable")
                node.nodetool("snapshot", "-t", "monday")
            run("backup", tmp_path / "backup")
            run("restore", "--snapshot", "monday", "--only", "k", "--as", "from_snapshot")
            run("restore", tmp_path / "backup", "--only", "k", "--as", "from_backup")
            leaving.nodetool("decommission")
        staying.kill()
        staying.spawn()
        deadline = time.monotonic() + TIMEOUT
        while not staying.is_ready(1):
            assert time.monotonic() < deadline, staying.log()
            time.sleep(0.05)
        with connect(address) as session:
            for keyspace in "k", "from_snapshot", "from_backup":
                assert rows(session, keyspace) == expected
