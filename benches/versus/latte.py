"""Runs latte against a cluster, and reads its reports."""

import contextlib
import json
import os
import re
import signal
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field, replace
from pathlib import Path

from harness.process import BenchmarkError, Child, spawn

from versus.cluster import Cluster
from versus.options import Options
from versus.procfs import Usage
from versus.results import Sample
from versus.servers import REQUEST_TIMEOUT_MS
from versus.workloads import Script, Workload

# A load can outrun compaction, and latte skips a write that is rejected as overloaded without a word.
LOAD_RETRIES = 20
LOAD_TIMEOUT_S = 30 * 60
# What a run may take beyond its duration: connecting, late responses, statistics.
GRACE_S = 180
# latte sends nothing while so many are in flight, which would hide a stall. A connection has 32,768.
OPEN_LOOP_IN_FLIGHT = 30_000

# The order of the list `percentiles` in a report.
PERCENTILES = (0, 1, 2, 5, 10, 25, 50, 75, 90, 95, 98, 99, 99.9, 99.99, 100)

# The driver's words for a timeout. Protocol v4 reports an unknown outcome as a write timeout.
TIMEOUT = re.compile("request in time to satisfy|client timeout")


@dataclass(frozen=True)
class Report:
    operations: int
    timeouts: int
    rows: int
    elapsed_s: float
    client_cpu_s: float
    p50_ms: float
    p99_ms: float
    p999_ms: float

    @property
    def ops_per_s(self) -> float:
        return self.operations / self.elapsed_s


def parse_report(text: str, *, contended: bool = False) -> Report:
    """Rejects a run with a failed request, except a timeout if `contended`.

    latte itself exits with 0 after one.
    """
    try:
        result = json.loads(text)["result"]
        errors = [each for each in result["errors"] if not (contended and TIMEOUT.search(each))]
        if result["error_count"] or errors:
            # latte counts only the errors that reach the script.
            count = result["error_count"] or "some"
            raise BenchmarkError(f"{count} requests failed: {'; '.join(errors[:3])}")
        # A conditional write that does not fail returns one row.
        operations = result["row_count" if contended else "cycle_count"]
        if not operations:
            raise BenchmarkError("no operation completed")
        latency = dict(zip(PERCENTILES, result["cycle_latency"]["percentiles"], strict=True))
        return Report(
            operations=operations,
            timeouts=result["cycle_count"] - operations,
            rows=result["row_count"],
            elapsed_s=result["elapsed_time_s"],
            client_cpu_s=result["cpu_time_s"],
            p50_ms=latency[50]["value"],
            p99_ms=latency[99]["value"],
            p999_ms=latency[99.9]["value"],
        )
    except (KeyError, TypeError, ValueError) as error:
        raise BenchmarkError(f"failed to parse latte's report: {error!r}") from None


def to_sample(report: Report, before: Usage, after: Usage) -> Sample:
    cpu_s = after.cpu_s - before.cpu_s
    if cpu_s <= 0:
        raise BenchmarkError("the server used no measurable CPU time; the run is too short")
    return Sample(
        ops_per_s=report.ops_per_s,
        p50_ms=report.p50_ms,
        p99_ms=report.p99_ms,
        cpu_us_per_op=cpu_s * 1e6 / report.operations,
        resident_mib=after.resident_bytes / 2**20,
        rows_per_op=report.rows / report.operations,
        jit_share=(after.jit_cpu_s - before.jit_cpu_s) / cpu_s,
        client_utilization=report.client_cpu_s / report.elapsed_s,
        timeouts=report.timeouts,
    )


@dataclass
class Latte:
    binary: Path
    cluster: Cluster
    options: Options
    # Each run continues where the last one ended; else all would draw the same keys.
    next_cycle: int = 0
    has_strong_tables: bool = True
    # Takes the place of `next_cycle` for workloads that number their rows, by the script's name.
    cycles_since_load: dict[str, int] = field(default_factory=dict)

    def create_schema(self, script: Script) -> None:
        self._execute("schema", script, [], GRACE_S)
        self.cycles_since_load[script.name] = 0

    def load(self, script: Script) -> None:
        self.create_schema(script)
        # At ALL, so that no measurement pays for hints or read repair.
        flags = ["--quiet", f"--concurrency={self.options.in_flight}", "--consistency=ALL"]
        self._execute("load", script, flags, LOAD_TIMEOUT_S)

    def run(
        self, workload: Workload, seconds: int, finish: Callable[[], None] | None = None
    ) -> Sample:
        """The CPU time includes what the nodes do during `finish`."""
        before = self.cluster.usage()
        report = self._run(workload, seconds, [])
        after = self.cluster.usage()
        if finish:
            finish()
            after = replace(self.cluster.usage(), resident_bytes=after.resident_bytes)
        return to_sample(report, before, after)

    def run_at(self, workload: Workload, rate: int, seconds: int) -> Report:
        """An open loop: a request does not wait for earlier responses."""
        flags = [f"--rate={rate}", "--drop-sampling-log"]
        return self._run(replace(workload, in_flight=OPEN_LOOP_IN_FLIGHT), seconds, flags)

    @contextlib.contextmanager
    def in_background(self, workload: Workload, niceness: int) -> Iterator[Callable[[], Report]]:
        """Yields, once the workload runs, the function that ends it."""
        path = self.cluster.directory / "background.json"
        with self.spawn("run", workload.script, self._flags(workload, "24h", path)) as client:
            while "Running benchmark" not in client.output():
                client.check_alive()
                time.sleep(0.1)
            os.setpriority(os.PRIO_PGRP, client.process.pid, niceness)

            def stop() -> Report:
                client.check_alive()
                client.process.send_signal(signal.SIGINT)
                client.wait(GRACE_S)
                return self._read_report(workload, path)

            yield stop

    def check_rows(
        self, script: Script, reads: int, consistency: str, function: str = "read"
    ) -> None:
        """Fails unless each of so many calls of the script's `function` finds its row."""
        path = self.cluster.directory / "report.json"
        flags = ["--quiet", f"--functions={function}", f"--consistency={consistency}"]
        flags += ["--concurrency=32", "--warmup=0", f"--duration={reads}", f"--output={path}"]
        self._execute("run", script, flags, LOAD_TIMEOUT_S)
        report = parse_report(path.read_text())
        if report.rows != report.operations:
            raise BenchmarkError(
                f"{report.operations:,} reads at {consistency} found only {report.rows:,} rows"
            )

    def spawn(
        self, verb: str, script: Script, flags: list[str]
    ) -> contextlib.AbstractContextManager[Child]:
        options = self.options
        parameters = {"replication_factor": options.nodes, **script.parameters}
        parameters.update(script.quick_parameters if options.quick else {})
        parameters.update({"strong": 1} if script.strong and self.has_strong_tables else {})
        command = ["taskset", "--cpu-list", str(options.client_cpu), str(self.binary), verb]
        retries = LOAD_RETRIES if verb == "load" else 0
        command += [*flags, f"--retries={retries}", f"--request-timeout={REQUEST_TIMEOUT_MS}ms"]
        command += [f"-P{name}={value}" for name, value in parameters.items()]
        command += [f'-Ptable="{script.table}"'] if script.table else []
        command += [str(script.path), f"{options.addresses[0]}:{options.cql_port}"]
        return spawn(f"latte {verb}", command, self.cluster.directory)

    def _run(self, workload: Workload, seconds: int, more_flags: list[str]) -> Report:
        path = self.cluster.directory / "report.json"
        path.unlink(missing_ok=True)
        flags = [*self._flags(workload, f"{seconds}s", path), *more_flags]
        self._execute("run", workload.script, flags, seconds + GRACE_S)
        return self._read_report(workload, path)

    def _flags(self, workload: Workload, duration: str, report: Path) -> list[str]:
        name = workload.script.name
        cycle = self.cycles_since_load[name] if workload.numbers_rows else self.next_cycle
        return [
            "--quiet",
            f"--functions={workload.function}",
            f"--concurrency={workload.in_flight or self.options.in_flight}",
            f"--consistency={'QUORUM' if self.options.nodes > 1 else 'ONE'}",
            "--warmup=0",
            f"--duration={duration}",
            f"--start-cycle={cycle}",
            f"--output={report}",
        ]

    def _read_report(self, workload: Workload, path: Path) -> Report:
        report = parse_report(path.read_text(), contended=workload.contended)
        if workload.rows_per_op and report.rows != report.operations * workload.rows_per_op:
            raise BenchmarkError(f"{report.operations:,} reads found {report.rows:,} rows")
        self.next_cycle += report.operations + report.timeouts
        if workload.numbers_rows:
            self.cycles_since_load[workload.script.name] += report.operations
        return report

    def _execute(self, verb: str, script: Script, flags: list[str], timeout_s: int) -> None:
        deadline = time.monotonic() + timeout_s
        with self.spawn(verb, script, flags) as latte:
            while latte.process.poll() is None:
                self.cluster.check_alive()
                if time.monotonic() > deadline:
                    raise latte.error(f"did not finish within {timeout_s} s")
                time.sleep(0.1)
            self.cluster.check_alive()  # A dead server is the cause of whatever latte says.
            latte.wait(0)
