"""Checks that `scylla-cdc` reads every change while a node joins, one leaves and one is killed.

    churn.py BINARY CONSUMER DIRECTORY
"""

import contextlib
import itertools
import signal
import subprocess
import sys
import threading
import time
from collections import defaultdict
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import messina
from cassandra import ConsistencyLevel, OperationTimedOut, RequestExecutionException
from cassandra.cluster import Cluster, NoHostAvailable, Session
from cassandra.connection import ConnectionException
from cassandra.policies import FallthroughRetryPolicy
from cassandra.protocol import ErrorMessage
from cassandra.query import SimpleStatement
from messina.loopback import free_ports
from messina.node import start_all

# The library discovers streams in `system` if a keyspace has `initial_tablets`, and else in `system_distributed`.
KEYSPACES = {
    "plain": "",
    "with_tablets": "AND tablets = {'initial': 4}",
    "strong": "AND tablets = {'initial': 4} AND consistency = 'global'",
}
CDC = "{'enabled': true, 'preimage': true, 'postimage': true}"
STATEMENTS = [
    "INSERT INTO {}.t (p, v) VALUES ({}, 1)",
    "UPDATE {}.t SET v = 2 WHERE p = {}",
    "DELETE FROM {}.t WHERE p = {}",
]
# What the consumer prints for each of the statements.
ROWS = [
    ["0 RowInsert 1 false", "1 PostImage 1 true"],
    ["0 PreImage 1 false", "1 RowUpdate 2 false", "2 PostImage 2 true"],
    ["0 PreImage 2 false", "1 PartitionDelete null true"],
]
FAILURES = (ConnectionException, ErrorMessage, NoHostAvailable, OperationTimedOut, RequestExecutionException)

# The library stays this far behind, and so may miss a write that takes longer.
SAFETY_S = 8
KEYS_PER_STEP = 20
TIMEOUT_S = 120
ADDRESSES = [f"127.0.0.{number}" for number in range(1, 5)]

Rows = dict[tuple[str, int], list[str]]


class Processes(contextlib.ExitStack):
    def __init__(self, binary: str, directory: Path) -> None:
        super().__init__()
        self.binary, self.directory = binary, directory
        self.ports = free_ports(ADDRESSES) | {"native_shard_aware_transport_port": 0, "prometheus_port": 0}
        self.cql_port, self.api_port = self.ports["native_transport_port"], str(self.ports["api_port"])
        self.nodes: list[messina.Node] = []
        # Those that must not end.
        self.running: dict[str, subprocess.Popen] = {}

    def spawn(self, name: str, *command: str) -> None:
        with (self.directory / f"{name}.log").open("w") as log:
            process = self.enter_context(subprocess.Popen(command, stdout=log, stderr=log))
        self.callback(process.kill)
        self.running[name] = process

    def output(self, name: str) -> str:
        return (self.directory / f"{name}.log").read_text()

    def wait(self, obstacle: Callable[[], str | None]) -> None:
        deadline = time.monotonic() + TIMEOUT_S
        while True:
            for name, process in self.running.items():
                assert process.poll() is None, f"{name} has ended: {self.output(name)[-2000:]}"
            if not (why := obstacle()):
                return
            assert time.monotonic() < deadline, why
            time.sleep(0.2)

    def nodetool(self, address: str, command: str) -> subprocess.CompletedProcess:
        arguments = [self.binary, "nodetool", "--host", address, "--port", self.api_port, command]
        return subprocess.run(arguments, capture_output=True, text=True, timeout=TIMEOUT_S, check=False)

    def join(self, number: int) -> None:
        options = {"smp": 1 + number % 2, "num_tokens": 4, "seeds": ADDRESSES[0]}
        node = messina.Node(Path(self.binary), self.directory, ADDRESSES[number - 1], self.ports, options)
        self.callback(node.kill)
        self.running[node.address] = node.spawn()
        self.nodes.append(node)
        start_all(self.nodes, TIMEOUT_S)

    def decommission(self, address: str) -> None:
        process = self.running.pop(address)
        result = self.nodetool(address, "decommission")
        assert result.returncode == 0, result.stderr
        process.terminate()


class Load:
    def __init__(self, session: Session) -> None:
        self.session, self.is_over = session, threading.Event()
        self.expected: Rows = defaultdict(list)
        # The number of keys whose statements were all acknowledged.
        self.complete = dict.fromkeys(KEYSPACES, 0)

    def run(self, keyspace: str) -> None:
        for key in itertools.count():
            if self.is_over.wait(0.03):
                return
            for statement, rows in zip(STATEMENTS, ROWS, strict=True):
                if not self.write(statement.format(keyspace, key)):
                    break
                self.expected[keyspace, key] += rows
            else:
                self.complete[keyspace] += 1

    def write(self, text: str) -> bool:
        began = time.monotonic()
        try:
            # A retry would be a second change.
            self.session.execute(SimpleStatement(text, FallthroughRetryPolicy(), ConsistencyLevel.QUORUM))
        except FAILURES as error:
            print(f"{text}: {error}")
            return False
        return time.monotonic() - began < SAFETY_S

    def await_progress(self, processes: Processes) -> None:
        goals = {name: count + KEYS_PER_STEP for name, count in self.complete.items()}
        processes.wait(
            lambda: ", ".join(f"{name} takes no writes" for name in goals if self.complete[name] < goals[name])
        )


def create_tables(session: Session) -> None:
    replication = "{'class': 'NetworkTopologyStrategy', 'replication_factor': 3}"
    for name, options in KEYSPACES.items():
        session.execute(f"CREATE KEYSPACE {name} WITH replication = {replication} {options}")
        session.execute(f"CREATE TABLE {name}.t (p int PRIMARY KEY, v int) WITH cdc = {CDC}")
    rows = session.execute("SELECT keyspace_name, initial_tablets FROM system_schema.scylla_keyspaces")
    assert {name for name, initial in rows if initial is not None} == {"with_tablets", "strong"}


def first_missing(expected: Rows, output: str) -> str | None:
    """Also checks that no row is repeated, wrong or out of order."""
    read: Rows = defaultdict(list)
    for line in output.split("\n")[:-1]:
        keyspace, key, row = line.split(" ", 2)
        read[keyspace, int(key)].append(row)
    everything = list(itertools.chain(*ROWS))
    for key, rows in read.items():
        assert rows == everything[: len(rows)], f"{key} has the rows {rows}"
    missing = (key for key, rows in expected.items() if len(read[key]) < len(rows))
    return next((f"{key} has only the rows {read[key]}" for key in missing), None)


def main() -> None:
    binary, consumer, directory = sys.argv[1:]
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    Path(directory).mkdir()
    with Processes(binary, Path(directory)) as processes:
        for number in (1, 2, 3):
            processes.join(number)
        session = processes.enter_context(Cluster(["127.0.0.1"], processes.cql_port)).connect()
        session.default_timeout = TIMEOUT_S
        create_tables(session)
        processes.spawn("consumer", consumer, f"127.0.0.1:{processes.cql_port}", str(SAFETY_S), *KEYSPACES)
        load, threads = Load(session), processes.enter_context(ThreadPoolExecutor(len(KEYSPACES)))
        processes.callback(load.is_over.set)
        writers = [threads.submit(load.run, keyspace) for keyspace in KEYSPACES]
        processes.wait(lambda: None if processes.output("consumer") else "the consumer reads nothing")

        processes.join(4)
        load.await_progress(processes)
        processes.decommission("127.0.0.2")
        load.await_progress(processes)
        processes.running.pop("127.0.0.3").kill()
        load.await_progress(processes)

        load.is_over.set()
        for writer in writers:
            writer.result()
        processes.wait(lambda: first_missing(load.expected, processes.output("consumer")))
        print(f"scylla-cdc has read {sum(map(len, load.expected.values()))} rows of {load.complete} keys")


if __name__ == "__main__":
    main()
