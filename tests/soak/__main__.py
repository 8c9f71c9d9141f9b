"""Runs five nodes under overlapping faults, and checks the guarantees against a journal."""

import argparse
import functools
import logging
import os
import re
import secrets
import shutil
import signal
import sys
import tempfile
import threading
import time
import traceback
from collections import Counter
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from pathlib import Path
from random import Random

from soak import faults, restores
from soak.client import LOAD_TIMEOUT, PATIENT_TIMEOUT, Client
from soak.faults import FAULTS, Fault
from soak.journal import GUARANTEES, Journal, NotYet, Violation
from soak.nodes import SIZE, SUPERUSER, Nodes
from soak.resources import Resources
from soak.turn import Turn
from soak.workloads import create_all
from soak.workloads.base import KEYSPACE, Workload

ROUNDS_PER_AUDIT = 4
SAMPLE_INTERVAL = 3


class Soak:
    def __init__(self, journal: Journal, nodes: Nodes, seed: int) -> None:
        self.journal, self.nodes, self.seed = journal, nodes, seed
        self.resources = Resources(journal, nodes)
        self.faults: Counter[str] = Counter()
        self._workloads: list[Workload] = []
        self._client: Client | None = None
        self._threads: list[threading.Thread] = []
        # A thread of the load holds its lock during a step, and an audit holds all.
        self._locks: list[threading.Lock] = []
        self._pool = ThreadPoolExecutor(2, "fault")

    def run(self, duration: float, chosen: Sequence[Fault]) -> None:
        client = self._start()
        end = time.monotonic() + duration
        for number, pair in enumerate(faults.plan(self.seed, chosen), 1):
            self._round(client, number, pair)
            if time.monotonic() > end:
                break
            if number % ROUNDS_PER_AUDIT == 0:
                self._audit(client)
        # Even a short run checks a restore and an undo.
        due = {"restore": (Fault(restores.backup), 0), "undo": (Fault(restores.undo), 1)}
        if pair := [one for kind, one in due.items() if not self.journal.checks[kind]]:
            self._round(client, 0, pair)
        self._audit(client)
        self.resources.check_levels()

    def close(self, keep_files: bool) -> None:
        self.journal.stopped.set()
        self._pool.shutdown()
        for member in self.nodes.members.values():
            member.kill()
        for thread in self._threads:
            thread.join(LOAD_TIMEOUT)
        if self._client:
            self._client.close()
        for member in self.nodes.members.values():
            if member.workdir.exists():
                member.discard(keep_files)

    def _start(self) -> Client:
        nodes = self.nodes
        self._repeat("watchdog", nodes.check_running, lambda: 1)
        nodes.create_cluster()
        addresses, port = [member.address for member in nodes.members.values()], nodes.ports["native_transport_port"]
        client = self._client = Client(self.journal, addresses, port, SUPERUSER, nodes.password)
        self._workloads = create_all(self.journal, client, nodes)
        for view in ("indexed_by_g", "users_by_h"):
            nodes.insist(0, "nodetool", "viewbuildstatus", KEYSPACE, view)
        nodes.insist(0, "backup", "set", str(nodes.location), "--interval=2m", "--keep=10m", "--verify-interval=5m")
        client.timeout = LOAD_TIMEOUT
        for workload in self._workloads:
            for thread in range(workload.threads):
                self._start_load(workload, thread)
        self._repeat("resources", self.resources.sample, lambda: SAMPLE_INTERVAL)
        self.journal.event("the load has begun")
        return client

    def _start_load(self, workload: Workload, thread: int) -> None:
        name, lock = f"{workload.name}-{thread}", threading.Lock()
        rng = Random(f"{self.seed} {name}")

        def step() -> None:
            with lock, suppress(NotYet):
                workload.step(rng, thread)

        self._locks.append(lock)
        # All clients step at multiples of the same tick, so that even a light load has requests that meet.
        self._repeat(name, step, lambda: rng.uniform(0, 2 * workload.pause) // 0.25 * 0.25 + -time.time() % 0.25)

    def _repeat(self, name: str, step: Callable[[], None], pause: Callable[[], float]) -> None:
        def loop() -> None:
            while True:
                step()
                self.journal.sleep(pause())

        self._threads.append(threading.Thread(target=self.journal.guard, args=[loop], name=name, daemon=True))
        self._threads[-1].start()

    def _round(self, client: Client, number: int, pair: Sequence[tuple[Fault, int]]) -> None:
        bystander = min(set(range(SIZE)) - {slot for _, slot in pair})

        def run(fault: Fault, slot: int) -> None:
            rng = Random(f"{self.seed} {number} {slot}")
            turn = Turn(self.journal, self.nodes, client, self._workloads, rng, slot, bystander, number * SIZE + slot)
            self.journal.sleep(rng.uniform(0, 2))
            self.journal.event(f"round {number}: {fault.name} begins on {turn.member}")
            fault.run(turn)
            self.journal.event(f"round {number}: {fault.name} has ended")

        for future in [self._pool.submit(self.journal.guard, functools.partial(run, *one)) for one in pair]:
            future.result()
        self.journal.sleep(0)
        self.nodes.settle()
        self.faults.update(fault.name for fault, _ in pair)
        self.journal.check("progress", f"round {number}", None)

    def _audit(self, client: Client) -> None:
        """Reads everything while the load rests."""

        def is_healthy() -> None:
            for member in self.nodes.members.values():
                member.delete_damaged_files()
                if problems := self.nodes.problems(member):
                    raise NotYet(f"{member} reports {problems}")

        self.journal.event("the audit begins")
        self.journal.until("health", is_healthy)
        with ExitStack() as stack:
            for lock in self._locks:
                stack.enter_context(lock)
            client.timeout = PATIENT_TIMEOUT
            # A view may differ from its table until the replicas of the table agree.
            self.nodes.insist(0, "nodetool", "cluster", "repair", KEYSPACE, "indexed")
            for workload in self._workloads:
                self.journal.until(f"the audit of {workload.name}", workload.audit)
            client.timeout = LOAD_TIMEOUT
        self.resources.check_files()
        self.journal.event("the audit has passed")


def seconds(text: str) -> float:
    match = re.fullmatch(r"(\d+)([smh]?)", text)
    if match is None:
        raise argparse.ArgumentTypeError("expected a duration such as 90s, 10m or 1h")
    return int(match[1]) * {"": 1, "s": 1, "m": 60, "h": 3600}[match[2]]


def parse_arguments() -> tuple[argparse.Namespace, list[Fault]]:
    parser = argparse.ArgumentParser("tests/soak/run", description=__doc__, allow_abbrev=False)
    parser.add_argument("--binary", type=Path, default=os.environ.get("NODE_BINARY"), help="default: NODE_BINARY")
    parser.add_argument("--duration", type=seconds, default="10m", help="of the rounds of faults; default: 10m")
    parser.add_argument("--seed", type=int, default=secrets.randbelow(10**6), help="default: a random one")
    parser.add_argument("--directory", type=Path, help="where the run creates its folder; default: TMPDIR")
    parser.add_argument("--keep", action="store_true", help="keep that folder after a run that passes, too")
    names = [fault.name for fault in FAULTS]
    parser.add_argument("--faults", nargs="+", choices=names, default=names, metavar="NAME", help=", ".join(names))
    parser.add_argument("--small-disks", action="store_true", help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    if arguments.binary is None or not os.access(arguments.binary, os.X_OK):
        parser.error(f"{arguments.binary} is not a program; name a built messina with --binary")
    if not arguments.small_disks:
        print("full-disk is left out, because it needs user namespaces.")
    chosen = [one for one in FAULTS if one.name in arguments.faults]
    chosen = [one for one in chosen if arguments.small_disks or one.run is not faults.full_disk]
    if not chosen:
        parser.error("no fault is left")
    return arguments, chosen


def report(soak: Soak, elapsed: float) -> None:
    def listing(counts: Counter[str]) -> str:
        return ", ".join(f"{count} {name}" for name, count in counts.most_common()) or "none"

    print("\nChecks:")
    for kind in GUARANTEES:
        print(f"  {kind:20}{soak.journal.checks[kind]:8}")
    print(f"Faults: {listing(soak.faults)}\nRequests: {listing(soak.journal.requests)}")
    for kind, samples in soak.resources.samples.items():
        print(f"Course of {kind}:", *(round(sample) for sample in samples[:: len(samples) // 10 + 1]))
    print(f"CPU: {sum(os.times()[:4]) / elapsed:.0%} of a core for {elapsed:.0f} s, with the nodes")


def main() -> int:
    arguments, chosen = parse_arguments()
    if arguments.directory:
        arguments.directory.mkdir(parents=True, exist_ok=True)
    directory = Path(tempfile.mkdtemp(prefix=f"soak-{arguments.seed}-", dir=arguments.directory)).resolve()
    logging.basicConfig(filename=directory / "driver.log", format="%(asctime)s %(levelname)s %(message)s")
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    print(f"Seed {arguments.seed}, in {directory}", flush=True)
    journal, start = Journal(directory), time.monotonic()
    soak = Soak(journal, Nodes(journal, arguments.binary, directory, arguments.small_disks), arguments.seed)
    journal.guard(lambda: soak.run(arguments.duration, chosen))
    has_passed = journal.failure is None and not journal.unchecked()
    soak.close(keep_files=arguments.keep or not has_passed)
    report(soak, time.monotonic() - start)
    if has_passed:
        print(f"Seed {arguments.seed} has passed.")
        if not arguments.keep:
            shutil.rmtree(directory)
        return 0
    print("\nTimeline:", *journal.timeline, sep="\n  ")
    if isinstance(journal.failure, Violation):
        print(f"\nVIOLATED {journal.failure}")
    elif journal.failure:
        print("\nThe soak itself has stopped:\n", *traceback.format_exception(journal.failure), sep="")
    else:
        print(f"\nNEVER CHECKED: {', '.join(journal.unchecked())}; give the run more time")
    print(f"Seed {arguments.seed} has failed. {directory} has the journal, and the logs and files of the nodes.")
    return 1


if __name__ == "__main__":
    sys.exit(main())
