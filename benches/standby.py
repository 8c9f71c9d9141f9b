#!/usr/bin/env python3
"""The CPU of `messina copy --follow` and its standby together, relative to what the same writes took on the source.

Source and standby have one node each. The source's figure is taken while nothing follows it, and those of both nodes
include the flush and the compactions that follow. The status is 1 if a ratio is above the goal, or if the follower's
memory grows with its backlog.
"""

import argparse
import itertools
import random
import socket
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory

from harness import markdown
from harness.process import Child, exit_with, progress, spawn
from messina import Cluster, Node
from versus import cql, procfs
from versus.transactions.cases import TRANSFER, bigint
from versus.transactions.client import Connection, Statement, Values
from view_build import IN_FLIGHT, OPTIONS, VALUE_BYTES, count, cpu_s

RATIO_MAX = 2.0
# The large backlog is so many times the small one, and may take so many times its memory.
BACKLOG_FACTOR, MEMORY_FACTOR_MAX = 4, 1.25
ACCOUNTS = 10_000
TIMEOUT_S = 3_600
KEYSPACE = "CREATE KEYSPACE k WITH replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 1}"
EVENTUAL = "cdc = {'enabled': true}"
STRONG = f"{EVENTUAL} AND transactional_mode = 'full'"
RNG = random.Random(1)


def row(number: int) -> Values:
    return bigint(number), bigint(number // 10), RNG.randbytes(VALUE_BYTES)


def transfer(_: int) -> Values:
    payer, payee = map(bigint, RNG.sample(range(ACCOUNTS), 2))
    return payer, payer, payee


INSERT = Statement("k.accounts", "INSERT INTO k.accounts (id, balance, value) VALUES (?, ?, ?)", row)
OPEN = Statement("k.accounts", "INSERT INTO k.accounts (id, balance) VALUES (?, 1000000)", lambda number: [bigint(number)])


@dataclass(frozen=True)
class Case:
    name: str
    options: str
    statement: Statement
    # Its part of `--writes`. The cheaper a write is, the more it takes to outweigh the cost of idle seconds.
    share: float


CASES = (
    Case("Inserts, eventually consistent", EVENTUAL, INSERT, 1),
    Case("Inserts, strongly consistent", STRONG, INSERT, 0.5),
    Case("Transfers", STRONG, Statement("k.accounts", TRANSFER, transfer), 0.125),
)


@dataclass
class Cost:
    follower_s: float = 0
    standby_s: float = 0
    peak_bytes: int = 0


def load(node: Node, statement: Statement, numbers: Iterator[int], writes: int) -> None:
    with socket.create_connection((node.address, node.port), cql.TIMEOUT_S) as peer:
        connection = Connection(peer, statement.text)
        for batch in itertools.batched(itertools.islice(numbers, writes), IN_FLIGHT, strict=False):
            for stream, number in enumerate(batch):
                connection.queue(stream, statement.bind(number))
            connection.flush()
            left = len(batch)
            while left:
                left -= len(list(connection.results()))


class Pair:
    def __init__(self, binary: Path, source: Node, standby: Node, folder: Path) -> None:
        self.source, self.standby, self.folder = source, standby, folder
        ends = "--from", f"{source.address}:{source.port}", "--to", f"{standby.address}:{standby.port}"
        self.command = [str(binary), "copy", "--follow", "--standby", *ends, "k"]
        self.last_keys = itertools.count(-1, -1)

    def compare(self) -> None:
        with spawn("the follower", [*self.command, "--until-caught-up"], self.folder) as follower:
            follower.wait(TIMEOUT_S)

    def await_arrival(self, follower: Child) -> None:
        """Writes one more row, and waits until the standby has it."""
        key, end = next(self.last_keys), time.monotonic() + TIMEOUT_S
        cql.query(self.source.address, self.source.port, f"INSERT INTO k.accounts (id) VALUES ({key})")
        while not count(self.standby, f"k.accounts WHERE id = {key}"):
            follower.check_alive()
            if time.monotonic() > end:
                raise follower.error(f"did not catch up within {TIMEOUT_S} s")
            time.sleep(0.2)

    def follow(self, live: Callable[[], None] | None = None) -> Cost:
        """From the start of a follower until it has applied its backlog, and then the `live` writes."""
        cost = Cost()

        def work() -> None:
            with spawn("the follower", self.command, self.folder) as follower:
                self.await_arrival(follower)
                if live:
                    live()
                    self.await_arrival(follower)
                cost.follower_s = procfs.exact_cpu_s([follower.process.pid])
                cost.peak_bytes = procfs.peak_resident_bytes(follower.process.pid)

        cost.standby_s = cpu_s([self.standby], work)
        return cost


def measure(binary: Path, case: Case, writes: int) -> tuple[float, Cost, Cost, Cost]:
    """The source's seconds for the writes, and the costs of a small backlog, of all as a backlog, and of all live."""
    progress(case.name)
    with Cluster(1, OPTIONS, binary=binary) as old, Cluster(1, OPTIONS, binary=binary) as new, TemporaryDirectory() as folder:
        source, numbers = old.nodes[0], itertools.count()
        table = f"CREATE TABLE k.accounts (id bigint PRIMARY KEY, balance bigint, value blob) WITH {case.options}"
        for statement in (KEYSPACE, table):
            cql.query(source.address, source.port, statement)
        load(source, OPEN, numbers, ACCOUNTS)
        pair = Pair(binary, source, new.nodes[0], Path(folder))
        pair.compare()

        def write(amount: int = writes) -> None:
            load(source, case.statement, numbers, amount)

        write(writes // BACKLOG_FACTOR)
        small = pair.follow()
        source_s = cpu_s([source], write)
        backlog, live = pair.follow(), pair.follow(write)
        pair.compare()
        return source_s, small, backlog, live


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path, help="an optimised build")
    parser.add_argument("--writes", type=int, default=800_000, help="of the cheapest kind, in each measurement")
    options = parser.parse_args()
    times, sizes, is_missed = [], [], False
    for case in CASES:
        writes = int(options.writes * case.share)
        source_s, small, backlog, live = measure(options.binary.resolve(), case, writes)
        for mode, cost in (("Live", live), ("Backlog", backlog)):
            ratio = (cost.follower_s + cost.standby_s) / source_s
            seconds = (f"{one:.2f} s" for one in (source_s, cost.follower_s, cost.standby_s))
            times.append([case.name, mode, f"{writes:,}", *seconds, f"{ratio:.2f}"])
            is_missed |= ratio > RATIO_MAX
        for amount, cost in ((writes // BACKLOG_FACTOR, small), (writes, backlog)):
            sizes.append([case.name, f"{amount:,}", f"{cost.peak_bytes / 2**20:.1f} MiB"])
        is_missed |= backlog.peak_bytes > MEMORY_FACTOR_MAX * small.peak_bytes
    print(markdown.table(["Case", "Mode", "Writes", "CPU of the source", "Of the follower", "Of the standby", "Ratio"], times))
    print()
    print(markdown.table(["Case", "Backlog", "Peak memory of the follower"], sizes))
    return int(is_missed)


if __name__ == "__main__":
    exit_with(main)
