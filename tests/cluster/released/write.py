"""Writes the archive of a release: runs its binary, loads the statements beside this file, and kills it.

    PYTHONPATH=node/server/packaging/python python3 write.py BINARY NODES ENGINE ARCHIVE.tar.gz

The archive has a directory for each node, a backup, a scheduled backup with its archive of writes, saved positions
of feeds, and the release's answers to features/content.cql. A single node with the engine sstable is encrypted.
Needs a release after 0.5, cassandra-driver, and the addresses 127.0.9.1 and up.
"""

import json
import secrets
import shutil
import signal
import subprocess
import sys
import tarfile
import tempfile
import time
import urllib.request
from collections.abc import Callable, Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path

from cassandra import ConsistencyLevel
from cassandra.auth import PlainTextAuthProvider
from cassandra.cluster import Cluster, Session
from cassandra.query import SimpleStatement
from messina.node import Node, start_all

TIMEOUT_SECONDS = 300
SUPERUSER = "cassandra"
# The hash of that same word has the least cost, because the tests log in for each query.
SUPERUSER_HASH = "$2a$04$f4ebwOTY9E1fqy1p8qs6oOwWCZUsDu7yPvhr6EPebxdrr9D6cgf9."

# Longer than a key that is stored whole.
LONG_TEXT = "0123456789" * 4_000

# The feeds of eventually and strongly consistent tables order their changes in different ways.
CAPTURED_TABLES = ("kept.captured", "strong.captured")


def statements(name: str, factor: int) -> Iterator[str]:
    """One on each line, 60 of a line with `$i`, and 1,200 of a line with `$n`."""
    text = Path(__file__).parent.joinpath(f"{name}.cql").read_text(encoding="utf-8")
    for line in text.replace("$factor", str(factor)).replace("$long", LONG_TEXT).splitlines():
        if not line.startswith("--"):
            for i in range(1_200 if "$n" in line else 60 if "$i" in line else 1):
                yield line.replace("$i", str(i)).replace("$n", str(i))


def wait_until(what: str, holds: Callable[[], object]) -> None:
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while not holds():
        if time.monotonic() > deadline:
            sys.exit(f"timed out waiting until {what}")
        time.sleep(0.1)


def rest(node: Node, method: str, path: str) -> bytes:
    headers = {"Authorization": f"Bearer {(node.workdir / 'data/rest.token').read_text().strip()}"}
    request = urllib.request.Request(f"http://{node.address}:{node.api_port}{path}", headers=headers, method=method)
    with urllib.request.urlopen(request, timeout=TIMEOUT_SECONDS) as response:
        return bytes(response.read())


def delay(nodes: list[Node], point: str, milliseconds: int) -> Callable[[], list[bool]]:
    """Delays an injection point, and returns a function that tells which nodes have reached it."""
    path = f"/v2/error_injection/injection/{point}"
    for node in nodes:
        rest(node, "POST", f"{path}?action=delay&delay_ms={milliseconds}")
    return lambda: [rest(node, "GET", f"{path}/enters") != b"0" for node in nodes]


class Release:
    """A cluster of the release, whose files are in `folder`."""

    def __init__(self, binary: Path, count: int, engine: str, folder: Path) -> None:
        self.binary = binary
        self.folder = folder
        self.keys = folder / "master.keys" if (count, engine) == (1, "sstable") else None
        options: dict[str, object] = {
            "backend": engine,
            "smp": 2,
            "memory": "128MB",
            "commitlog_segment_size_in_mb": 4,
            "seeds": "127.0.9.1",
            "authenticator": "PasswordAuthenticator",
            "authorizer": "CassandraAuthorizer",
            "auth_superuser_salted_password": SUPERUSER_HASH,
            "write_request_timeout_in_ms": 20_000,
            "compaction_rows_count_warning_threshold": 1_000,
            "backup_allowed_locations": folder,
            # The tests must find the snapshots on any later day.
            "auto_snapshot_ttl": 0,
        }
        if self.keys:
            options["encryption_key_file"] = self.keys
        self.nodes = [
            Node(binary, folder, f"127.0.9.{n}", {}, options | {"workdir": folder / f"n{n}", "node_name": f"n{n}"})
            for n in range(1, count + 1)
        ]
        self.session: Session

    def start(self) -> None:
        """Starts the nodes, with a new master key if they are encrypted."""
        if self.keys:
            self.keys.touch(0o600)
            self.keys.write_text(f"{secrets.token_hex(32)}\n{self.keys.read_text()}")
        start_all(self.nodes, TIMEOUT_SECONDS)
        login = PlainTextAuthProvider(SUPERUSER, SUPERUSER)
        cluster = Cluster(["127.0.9.1"], protocol_version=4, auth_provider=login, schema_metadata_enabled=False)
        self.session = cluster.connect(wait_for_all_pools=True)
        self.session.default_timeout = TIMEOUT_SECONDS

    def tool(self, *arguments: str | Path) -> None:
        flags = ["--host", "127.0.9.1", "--token-file", str(self.folder / "n1/data/rest.token")]
        subprocess.run([self.binary, *arguments, *flags], check=True)

    def execute(self, text: str) -> list[str]:
        return [row[0] for row in self.session.execute(SimpleStatement(text, consistency_level=ConsistencyLevel.ALL))]

    def save(self, name: str, value: object) -> None:
        (self.folder / name).write_text(json.dumps(value), encoding="utf-8")

    def run(self, name: str) -> None:
        for text in (*statements(name, len(self.nodes)), *statements(f"features/{name}", len(self.nodes))):
            # A scheduled backup repeats a block for each tablet in it, and encrypted repetitions do not compress.
            has_few_tablets = self.keys and text.startswith("CREATE KEYSPACE")
            self.execute(f"{text} AND tablets = {{'initial': 2}}" if has_few_tablets else text)

    def changes(self, table: str, state: Path) -> str:
        """What `messina changes` prints after the position in `state`, which it advances."""
        flags = ["--host", "127.0.9.1", "-u", SUPERUSER, "-p", SUPERUSER, "--from", "start", "--until-caught-up"]
        return subprocess.check_output([self.binary, "changes", table, *flags, "--state", state], text=True)


def load(release: Release) -> None:
    """Leaves the first statements flushed, repaired and saved in every way."""
    release.tool("nodetool", "updatecidrgroup", "loopback", "127.0.0.0/8", "::1/128")
    release.run("flushed")
    merged = "SELECT raft_first_founder FROM system.tablets WHERE raft_first_founder IS NOT NULL ALLOW FILTERING"
    wait_until("tablets have merged", lambda: release.execute(merged))
    # A restart deletes the flushed commit logs, which do not compress if they are encrypted.
    release.session.cluster.shutdown()
    for node in release.nodes:
        node.stop()
    release.start()
    if len(release.nodes) > 1:
        release.tool("nodetool", "repair", "kept", "users")
        release.tool("nodetool", "maintenance", "n3")
    release.tool("nodetool", "cluster", "snapshot", "-t", "monday", "kept")
    release.tool("backup", release.folder / "backup", *(["--key-file", release.keys] if release.keys else []))
    release.tool("backup", "schedule", "set", release.folder / "scheduled", "--keep", "2", "--point-in-time")
    wait_until("the backup is saved", lambda: release.execute("SELECT job FROM system.messina_backup_outcomes"))


def save_positions(release: Release) -> dict[str, str]:
    """Writes a state file at the end of each feed, and returns the positions of their last changes."""
    (release.folder / "feeds").mkdir()
    printed = {table: release.changes(table, release.folder / "feeds" / table) for table in CAPTURED_TABLES}
    return {table: json.loads(lines.splitlines()[-1])["position"] for table, lines in printed.items()}


def save_feeds(release: Release, positions: dict[str, str]) -> None:
    """Records what follows the saved positions."""
    feeds = {}
    for table, position in positions.items():
        state = Path(shutil.copy(release.folder / "feeds" / table, release.folder / "advanced"))
        printed = release.changes(table, state)
        state.unlink()
        rows = release.execute(f"SELECT JSON * FROM CHANGES({table}) WHERE position > {position}")
        changes = [row for row in rows if json.loads(row)["cdc$operation"] is not None]
        if not printed or not changes:
            sys.exit(f"no changes of {table}")
        feeds[table] = {"position": position, "rows": changes, "printed": printed}
    release.save("feeds.json", feeds)


def save_answers(release: Release) -> None:
    answers = {select: release.execute(select) for select in statements("features/content", len(release.nodes))}
    if empty := [select for select, rows in answers.items() if not rows]:
        sys.exit(f"no rows for {empty}")
    release.save("answers.json", answers)


def save_restorable_time(release: Release) -> None:
    """Records a time after all statements, and has the archive go on with a write that came later."""
    release.save("time.json", datetime.now(UTC).isoformat())
    time.sleep(1)
    release.execute("INSERT INTO kept.steps (step) VALUES ('after the time')")
    # The command waits until the archive has that time.
    later = datetime.now(UTC) + timedelta(seconds=1)
    time.sleep(2)
    flags = ["--at", later.isoformat(), "--only", "kept.steps", "--as", "kept.unused", "--dry-run"]
    release.tool("restore", release.folder / "scheduled", *flags)


def leave_unresolved_transaction(release: Release) -> None:
    """All partitions are prepared, and none has its outcome. Only the records of the transaction have these rows."""
    reached = delay(release.nodes, "transaction_before_resolve", TIMEOUT_SECONDS * 1_000)
    inserts = "".join(f"INSERT INTO strong.prepared (id) VALUES ({key}); " for key in range(4))
    release.session.execute_async(f"BEGIN TRANSACTION {inserts} COMMIT TRANSACTION")
    wait_until("the transaction is prepared", lambda: any(reached()))


def leave_uncommitted_proposal(release: Release) -> None:
    """All nodes accept a value, and its proposer never hears of it. Only Paxos state has that row."""
    proposer, *acceptors = release.nodes
    reached = delay(acceptors, "rpc_receive_paxos_propose", 1_000)
    insert = "INSERT INTO kept.locks (id, owner) VALUES (100, 'accepted') IF NOT EXISTS"
    release.session.execute_async(insert, host=release.session.cluster.metadata.get_host(proposer.address))
    wait_until("the proposal has reached all nodes", lambda: all(reached()))
    proposer.spawn().send_signal(signal.SIGSTOP)
    time.sleep(2)
    proposer.kill()


def leave_hints(release: Release) -> None:
    """The first node is down, so only hints have its rows. A hint that is the only copy of a write never expires."""
    coordinator = release.nodes[1]
    wait_until("the node is down", lambda: rest(coordinator, "GET", "/failure_detector/count/endpoint/up") == b"2")
    host = release.session.cluster.metadata.get_host(coordinator.address)
    for key in range(60):
        insert = f"INSERT INTO lone.hinted (id) VALUES ({key})"
        release.session.execute(SimpleStatement(insert, consistency_level=ConsistencyLevel.ANY), host=host)
    if not list(release.session.execute("SELECT target FROM system.messina_hints", host=host)):
        sys.exit("the first node has no replica of lone.hinted")


def main(binary: Path, count: int, engine: str, archive: str) -> None:
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        release = Release(binary, count, engine, folder)
        try:
            release.start()
            load(release)
            positions = save_positions(release)
            release.run("logged")
            save_answers(release)
            save_feeds(release, positions)
            save_restorable_time(release)
            leave_unresolved_transaction(release)
            if count > 1:
                leave_uncommitted_proposal(release)
                leave_hints(release)
        finally:
            for node in release.nodes:
                node.kill()
                sys.stderr.write(node.log())
        release.session.cluster.shutdown()
        for node in release.nodes:
            # A start makes a new token.
            (node.workdir / "data/rest.token").unlink()
            node.log_file.unlink()
        with tarfile.open(archive, "w:gz") as packed:
            for path in sorted(folder.iterdir()):
                packed.add(path, arcname=path.name)


if __name__ == "__main__":
    if len(sys.argv) != 5:
        sys.exit(__doc__)
    main(Path(sys.argv[1]), int(sys.argv[2]), sys.argv[3], sys.argv[4])
