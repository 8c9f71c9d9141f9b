"""Point reads, reversed slices and indexed reads on a slow disk, and hot rows beside them."""

import contextlib
import os
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from pathlib import Path
from typing import ClassVar

from harness.process import BenchmarkError, Command, progress

from versus.bench import Bench, start
from versus.options import Options
from versus.servers import Messina
from versus.speed import device
from versus.speed.device import Device
from versus.speed.options import SpeedOptions
from versus.speed.results import BesideHotRows, SlowDisk
from versus.workloads import Script, Workload, flushed_rows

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


@dataclass(frozen=True)
class MortalMessina:
    """Ends with this process. Left behind by SIGKILL, it would keep the disk mounted."""

    name: ClassVar[str] = Messina.name
    server: Messina

    def version(self) -> str:
        return self.server.version()

    def configure(self, options: Options, node: int, directory: Path) -> Command:
        return ["setpriv", "--pdeathsig=KILL", *self.server.configure(options, node, directory)]


def measure(server: Messina, latte: Path, options: SpeedOptions) -> SlowDisk:
    size_bytes = (DISK_FACTOR * options.uncached_size + DISK_SPARE_MIB) * 2**20
    with device.mounted(size_bytes, options.disk_latency) as disk:
        probe = _probe(disk)
        flags = {**server.overrides, "data-file-directories": disk.mount_point / "data"}
        mortal = MortalMessina(replace(server, overrides=flags))
        with start(mortal, latte, options.cluster) as bench:
            return _read(bench, disk, options, probe)


def _probe(disk: Device) -> tuple[float, float]:
    disk.toggle_latency()
    latency_ms, reads_per_s = disk.probe()
    disk.toggle_latency()
    text = f"a read takes {latency_ms:.2f} ms; {device.PROBE_THREADS} threads read {reads_per_s:,.0f}/s"
    if reads_per_s * latency_ms / 1000 < SPEEDUP_MIN:
        raise BenchmarkError(f"reads of {disk.path} do not overlap: {text}")
    progress(f"{disk.path}: {text}")
    return latency_ms, reads_per_s


def _read(
    bench: Bench, disk: Device, options: SpeedOptions, probe: tuple[float, float]
) -> SlowDisk:
    script, latte, common = flushed_rows(options.uncached_rows), bench.latte, options.cluster
    uniform = Workload(script, "read", IN_FLIGHT, rows_per_op=1)
    hot = Workload(script, "hot", rows_per_op=1)
    partitions = max(1, options.uncached_rows // ROWS_PER_EVENT_PARTITION)
    events = Script("events.rn", parameters={"partitions": partitions}, flushed=True)
    bench.load(script)
    bench.load(events)
    bench.settle()
    # While the disk is fast, the caches fill sooner.
    bench.log("slow-disk, warm-up", latte.run(uniform, common.window))
    latte.run_at(hot, options.hot_rate, 1)
    disk.toggle_latency()
    with _evicting(disk.mount_point):
        at_rest = latte.run_at(hot, options.hot_rate, common.duration)
        progress(f"{bench.server.name}: slow-disk: {IN_FLIGHT} uniform reads in flight")
        with latte.in_background(uniform, UNIFORM_NICENESS) as stop:
            before, cpu_s, started = disk.reads(), bench.nodes.usage().cpu_s, time.monotonic()
            beside = latte.run_at(hot, options.hot_rate, common.duration)
            after, elapsed_s = disk.reads(), time.monotonic() - started
            cpu_s = bench.nodes.usage().cpu_s - cpu_s
            report = stop()
        others = {}
        for name, function, rows in EVENT_READS:
            progress(f"{bench.server.name}: slow-disk: {IN_FLIGHT} {name} in flight")
            cold = Workload(events, function, IN_FLIGHT, rows_per_op=rows)
            with latte.in_background(cold, UNIFORM_NICENESS) as stop:
                hot_rows = latte.run_at(hot, options.hot_rate, common.duration)
                others[name] = BesideHotRows(cold=stop(), hot=hot_rows)
    disk.delay_fs.check_alive()
    reads, wait_ms = after.count - before.count, after.wait_ms - before.wait_ms
    return SlowDisk(
        *probe,
        hot_at_rest=at_rest,
        hot=beside,
        uniform=report,
        disk_reads_per_op=reads / elapsed_s / report.ops_per_s,
        disk_latency_ms=wait_ms / max(reads, 1),
        disk_queue_depth=wait_ms / 1000 / elapsed_s,
        server_utilization=cpu_s / elapsed_s,
        others=others,
    )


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
