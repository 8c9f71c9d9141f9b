"""Point reads, reversed slices and indexed reads on a slow disk, and hot rows beside them."""

import contextlib
import os
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from pathlib import Path

from harness.process import BenchmarkError, progress

from versus.bench import Bench, start
from versus.figures import P99_MS, RATE, Figures, Goal
from versus.latte import Report
from versus.options import Compared, Options, Steady, flag
from versus.servers import Messina
from versus.speed import device
from versus.speed.device import Device
from versus.workloads import Script, Workload, flushed_rows

# The key and the values of a row of `rows.rn`.
ROW_BYTES = 10 + 5 * 34
IN_FLIGHT = 64
EVICTION_PERIOD_S = 0.05
# The image is sparse. Compactions need room, and the server refuses writes on a full disk.
DISK_FACTOR, DISK_SPARE_MIB = 4, 4096
# Of the probe's concurrent reads, relative to reading one at a time.
SPEEDUP_MIN = 2
# The uniform client yields the clients' CPU, so that the hot rows' latency is the server's.
UNIFORM_NICENESS = 19
# `events.rn` gets a partition of 1,000 rows for so many rows of the point reads.
ROWS_PER_EVENT_PARTITION = 4000
# The name, the function of `events.rn`, and the rows that it returns.
EVENT_READS = ("reversed slices", "reversed", 100), ("indexed reads", "indexed", 10)
GOALS = [Goal(f"hot rows beside {name}", P99_MS, 2) for name in ("uniform reads", *(each[0] for each in EVENT_READS))]


@dataclass(frozen=True)
class UncachedOptions(Steady, Compared, Options):
    small_memory: int = flag(128, "Messina's in uncached and slow-disk", metavar="MIB")
    uncached_size: int | None = flag(
        None, "keys and values of uncached and slow-disk (ten times --small-memory; 4 with --quick)", quick=4, metavar="MIB"
    )
    disk_latency: int = flag(1000, "of a read in slow-disk", metavar="MICROSECONDS")
    hot_rate: int = flag(500, "reads of hot rows per second in slow-disk", metavar="RATE")

    @property
    def uncached_mib(self) -> int:
        return self.uncached_size or 10 * self.small_memory

    @property
    def uncached_rows(self) -> int:
        return self.uncached_mib * 2**20 // ROW_BYTES


def measure(messina: Messina, latte: Path, options: UncachedOptions, figures: Figures) -> None:
    figures.note(f"On the slow disk, Messina has {options.small_memory} MiB, and the data {options.uncached_mib:,} MiB.")
    size_bytes = (DISK_FACTOR * options.uncached_mib + DISK_SPARE_MIB) * 2**20
    with device.mounted(size_bytes, options.disk_latency) as disk:
        latency_ms, reads_per_s = _probe(disk)
        figures.add("the disk alone", {"latency ms": latency_ms, f"reads/s of {device.PROBE_THREADS} threads": reads_per_s})
        flags = {**messina.overrides, "data-file-directories": disk.mount_point / "data"}
        # Left behind by SIGKILL, the node would keep the disk mounted.
        server = replace(messina, overrides=flags, wrapper=["setpriv", "--pdeathsig=KILL"])
        with start(server, latte, replace(options, memory=options.small_memory)) as bench:
            _read(bench, disk, options, figures)


def _probe(disk: Device) -> tuple[float, float]:
    disk.toggle_latency()
    latency_ms, reads_per_s = disk.probe()
    disk.toggle_latency()
    text = f"a read takes {latency_ms:.2f} ms; {device.PROBE_THREADS} threads read {reads_per_s:,.0f}/s"
    if reads_per_s * latency_ms / 1000 < SPEEDUP_MIN:
        raise BenchmarkError(f"reads of {disk.path} do not overlap: {text}")
    progress(f"{disk.path}: {text}")
    return latency_ms, reads_per_s


def _read(bench: Bench, disk: Device, options: UncachedOptions, figures: Figures) -> None:
    def add_hot_rows(when: str, report: Report) -> None:
        figures.add(f"hot rows {when}", {"p50 ms": report.p50_ms, P99_MS: report.p99_ms})

    script, latte = flushed_rows(options.uncached_rows), bench.latte
    uniform = Workload(script, "read", IN_FLIGHT, rows_per_op=1)
    hot = Workload(script, "hot", rows_per_op=1)
    partitions = max(1, options.uncached_rows // ROWS_PER_EVENT_PARTITION)
    events = Script("events.rn", parameters={"partitions": partitions}, flushed=True)
    bench.load(script)
    bench.load(events)
    bench.settle()
    # While the disk is fast, the caches fill sooner.
    bench.log("slow-disk, warm-up", latte.run(uniform, options.window))
    latte.run_at(hot, options.hot_rate, 1)
    disk.toggle_latency()
    with _evicting(disk.mount_point):
        add_hot_rows("at rest", latte.run_at(hot, options.hot_rate, options.duration))
        progress(f"{bench.server.name}: slow-disk: {IN_FLIGHT} uniform reads in flight")
        with latte.in_background(uniform, UNIFORM_NICENESS) as stop:
            before, cpu_s, started = disk.reads(), bench.nodes.usage().cpu_s, time.monotonic()
            beside = latte.run_at(hot, options.hot_rate, options.duration)
            after, elapsed_s = disk.reads(), time.monotonic() - started
            cpu_s = bench.nodes.usage().cpu_s - cpu_s
            report = stop()
        add_hot_rows("beside uniform reads", beside)
        for name, function, rows in EVENT_READS:
            progress(f"{bench.server.name}: slow-disk: {IN_FLIGHT} {name} in flight")
            cold = Workload(events, function, IN_FLIGHT, rows_per_op=rows)
            with latte.in_background(cold, UNIFORM_NICENESS) as stop:
                hot_rows = latte.run_at(hot, options.hot_rate, options.duration)
                figures.add(f"{name}, {IN_FLIGHT} in flight", {RATE: stop().ops_per_s})
            add_hot_rows(f"beside {name}", hot_rows)
    disk.delay_fs.check_alive()
    reads, wait_ms = after.count - before.count, after.wait_ms - before.wait_ms
    uniform_figures = {
        RATE: report.ops_per_s,
        "disk reads per read": reads / elapsed_s / report.ops_per_s,
        "their mean latency, ms": wait_ms / max(reads, 1),
        "mean queue depth": wait_ms / 1000 / elapsed_s,
        "server CPU, % of a core": 100 * cpu_s / elapsed_s,
    }
    figures.add(f"uniform reads, {IN_FLIGHT} in flight", uniform_figures)


@contextlib.contextmanager
def _evicting(directory: Path) -> Iterator[None]:
    """Keeps the files below `directory` out of the page cache."""
    done = threading.Event()

    def evict() -> None:
        while True:
            for parent, _, names in os.walk(directory):
                for name in names:
                    # A compaction may have removed it.
                    with (
                        contextlib.suppress(FileNotFoundError),
                        Path(parent, name).open("rb") as file,
                    ):
                        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
            if done.wait(EVICTION_PERIOD_S):
                return

    with ThreadPoolExecutor(1) as pool:
        evictions = pool.submit(evict)
        try:
            yield
        finally:
            done.set()
        evictions.result()
