"""Writes the archive of a release: runs its binary, loads the statements beside this file, and kills it.

    python3 write.py BINARY NODES ENGINE ARCHIVE.tar.gz

The archive has a directory for each node, a backup, and the release's answers to features/content.cql.
Needs release 0.5 or later, cassandra-driver, and the addresses 127.0.9.1 and up.
"""

import json
import signal
import socket
import subprocess
import sys
import tarfile
import tempfile
import time
import urllib.request
from collections.abc import Iterator
from pathlib import Path

from cassandra import ConsistencyLevel
from cassandra.auth import PlainTextAuthProvider
from cassandra.cluster import Cluster, Session
from cassandra.query import SimpleStatement

TIMEOUT_SECONDS = 60

# Longer than a key that is stored whole.
LONG_TEXT = "0123456789" * 4_000


def statements(name: str, factor: int) -> Iterator[str]:
    """One on each line, 60 of a line with `$i`, and 1,200 of a line with `$n`."""
    text = Path(__file__).parent.joinpath(f"{name}.cql").read_text(encoding="utf-8")
    for line in text.replace("$factor", str(factor)).replace("$long", LONG_TEXT).splitlines():
        if not line.startswith("--"):
            for i in range(1_200 if "$n" in line else 60 if "$i" in line else 1):
                yield line.replace("$i", str(i)).replace("$n", str(i))


class Node:
    """A process of the release."""

    def __init__(self, binary: str, engine: str, folder: Path, number: int) -> None:
        self.binary = binary
        self.address = f"127.0.9.{number}"
        self.workdir = folder / f"n{number}"
        self.token_file = self.workdir / "data/rest.token"
        options = {
            "workdir": self.workdir,
            "backend": engine,
            "smp": 2,
            "memory": "128MB",
            "commitlog-segment-size-in-mb": 4,
            "rpc-address": self.address,
            "listen-address": self.address,
            "api-address": self.address,
            "seeds": "127.0.9.1",
            "authenticator": "PasswordAuthenticator",
            "authorizer": "CassandraAuthorizer",
            "write-request-timeout-in-ms": 20_000,
            "compaction-rows-count-warning-threshold": 1_000,
            # The tests must find the snapshots on any later day.
            "auto-snapshot-ttl": 0,
        }
        self.process = subprocess.Popen([binary, *(f"--{name}={value}" for name, value in options.items())])

    def wait_for_clients(self) -> None:
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while True:
            try:
                with socket.create_connection((self.address, 9042), timeout=TIMEOUT_SECONDS) as connection:
                    options_request = bytes([4, 0, 0, 0, 5, 0, 0, 0, 0])
                    connection.sendall(options_request)
                    connection.recv(1)
                    return
            except OSError:
                if time.monotonic() > deadline:
                    raise
                time.sleep(0.1)

    def tool(self, name: str, *arguments: str | Path) -> None:
        command = [self.binary, name, "--host", self.address, "--token-file", self.token_file, *arguments]
        subprocess.run(command, check=True)

    def rest(self, method: str, path: str) -> bytes:
        headers = {"Authorization": f"Bearer {self.token_file.read_text().strip()}"}
        request = urllib.request.Request(f"http://{self.address}:10000{path}", headers=headers, method=method)
        with urllib.request.urlopen(request, timeout=TIMEOUT_SECONDS) as response:
            return response.read()


def load(session: Session, nodes: list[Node], folder: Path) -> None:
    def execute(text: str) -> list[str]:
        return [row[0] for row in session.execute(SimpleStatement(text, consistency_level=ConsistencyLevel.ALL))]

    def run(name: str) -> None:
        for text in (*statements(name, len(nodes)), *statements(f"features/{name}", len(nodes))):
            execute(text)

    run("flushed")
    for node in nodes:
        node.tool("nodetool", "flush")
        node.tool("nodetool", "snapshot", "-t", "monday", "kept")
    nodes[0].tool("backup", folder / "backup")
    run("logged")
    answers = {select: execute(select) for select in statements("features/content", len(nodes))}
    if empty := [select for select, rows in answers.items() if not rows]:
        sys.exit(f"no rows for {empty}")
    (folder / "answers.json").write_text(json.dumps(answers), encoding="utf-8")


def leave_uncommitted_proposal(session: Session, nodes: list[Node]) -> None:
    """All nodes accept a value, and its proposer never hears of it. Only Paxos state has that row."""
    proposer, *acceptors = nodes
    point = "/v2/error_injection/injection/rpc_receive_paxos_propose"
    for node in acceptors:
        node.rest("POST", f"{point}?action=delay&delay_ms=1000")
    host = next(host for host in session.cluster.metadata.all_hosts() if host.address == proposer.address)
    session.execute_async("INSERT INTO kept.locks (id, owner) VALUES (100, 'accepted') IF NOT EXISTS", host=host)
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while any(node.rest("GET", f"{point}/enters") == b"0" for node in acceptors):
        if time.monotonic() > deadline:
            sys.exit("the proposal did not reach all nodes")
        time.sleep(0.01)
    proposer.process.send_signal(signal.SIGSTOP)
    time.sleep(2)


def main(binary: str, count: int, engine: str, archive: str) -> None:
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        nodes: list[Node] = []
        login = PlainTextAuthProvider("cassandra", "cassandra")
        cluster = Cluster(["127.0.9.1"], protocol_version=4, auth_provider=login, schema_metadata_enabled=False)
        try:
            for number in range(1, count + 1):
                nodes.append(Node(binary, engine, folder, number))
                nodes[-1].wait_for_clients()
            session = cluster.connect(wait_for_all_pools=True)
            load(session, nodes, folder)
            if count > 1:
                leave_uncommitted_proposal(session, nodes)
        finally:
            for node in nodes:
                node.process.kill()
                node.process.wait()
            cluster.shutdown()
        for node in nodes:
            # A start makes a new one.
            node.token_file.unlink()
        with tarfile.open(archive, "w:gz") as packed:
            for path in sorted(folder.iterdir()):
                packed.add(path, arcname=path.name)


if __name__ == "__main__":
    if len(sys.argv) != 5:
        sys.exit(__doc__)
    main(sys.argv[1], int(sys.argv[2]), sys.argv[3], sys.argv[4])
