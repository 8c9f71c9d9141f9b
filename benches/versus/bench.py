"""Running nodes that can be flushed and compacted, and the steps that measurements share."""

import contextlib
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import ClassVar

from harness.process import Command, progress

from versus import cluster, perf, procfs, shards, warmup
from versus.cluster import Cluster
from versus.latte import Latte
from versus.options import Options
from versus.report import number
from versus.results import Cost, Measurement, Sample
from versus.scale_out.admin import Admin
from versus.scale_out.cassandra import compile_programs
from versus.scale_out.data import KEYSPACE
from versus.servers import REQUEST_TIMEOUT_MS, SKIP_GOSSIP_WAIT, Cassandra, Server
from versus.workloads import Script, Workload

# The runs of a workload that only reads. That with the median CPU time counts.
READ_RUNS = 3
# Messina has no pauses to average out, and this is long enough for the 10 ms ticks of `/proc`.
MESSINA_READ_RUN_S = 2


@dataclass(frozen=True)
class AdministeredCassandra:
    name: ClassVar[str] = Cassandra.name
    server: Cassandra
    # The directory of the compiled `AdministeredNode`.
    classes: Path

    def version(self) -> str:
        return self.server.version()

    def configure(self, options: Options, node: int, directory: Path) -> Command:
        settings = {
            "materialized_views_enabled": True,
            # Of scans and index queries.
            "range_request_timeout": f"{REQUEST_TIMEOUT_MS}ms",
            **self.server.settings(options, node),
        }
        command = [*self.server.jvm(options, directory, settings), SKIP_GOSSIP_WAIT]
        # It starts on more CPUs than it is measured on, and would size its pools for those.
        command += ["-XX:ActiveProcessorCount=1"]
        command += ["-cp", f"{self.classes}:{self.server.jars}/*", "AdministeredNode"]
        return [*command, options.address_of(node), str(options.api_port)]


@contextlib.contextmanager
def administered(cassandra: Cassandra) -> Iterator[AdministeredCassandra]:
    with tempfile.TemporaryDirectory(prefix="messina-versus-") as classes:
        compile_programs(cassandra, Path(classes))
        yield AdministeredCassandra(cassandra, Path(classes))


@dataclass(frozen=True)
class Bench:
    server: Server
    nodes: Cluster
    admin: Admin
    latte: Latte

    @property
    def is_jvm(self) -> bool:
        return isinstance(self.server, AdministeredCassandra)

    def pin(self) -> None:
        """Beside a hundred request threads, the JIT compiler would take minutes to get done."""
        options = self.nodes.options
        for node, child in self.nodes.nodes.items():
            if self.is_jvm and child.process.poll() is None:
                procfs.set_affinity(child.process.pid, [options.cpu_of(node)])
                procfs.set_jit_affinity(child.process.pid, [options.client_cpu])

    @contextlib.contextmanager
    def unmeasured(self, what: str) -> Iterator[None]:
        """Lends a JVM the client's CPU, so that its JIT compiler is done sooner."""
        progress(f"{self.server.name}: {what}")
        started = time.monotonic()
        self.nodes.check_alive()
        if self.is_jvm:
            for child in self.nodes.nodes.values():
                procfs.set_affinity(child.process.pid, self.nodes.shared_cpus)
        try:
            yield
        finally:
            self.pin()
        progress(f"{self.server.name}: {what} took {time.monotonic() - started:.0f} s")

    def load(self, script: Script) -> None:
        with self.unmeasured(f"loading {script.name}"):
            self.latte.load(script)
            self.admin.flush()

    def compact(self) -> None:
        with self.unmeasured("compacting"):
            self.admin.compact()
            self.nodes.wait_until_idle()

    def settle(self) -> None:
        """Flushes, and waits for the compactions that follow."""
        self.admin.flush()
        self.nodes.wait_until_idle()
        # A compaction that waits for the disk looks idle.
        while any(self.admin.is_compacting(node) for node in self.nodes.nodes):
            self.nodes.wait_until_idle()

    def data_files(self) -> dict[Path, int]:
        """Sizes in bytes. Messina's files hold its system tables too. Its disk reserve is no data."""
        sizes = {}
        pattern = f"*/data/{KEYSPACE}/**/*" if self.is_jvm else "*/data/**/*"
        for path in self.nodes.directory.glob(pattern):
            with contextlib.suppress(FileNotFoundError):  # A compaction has removed it.
                if path.is_file() and not path.name.endswith("reserve"):
                    sizes[path] = path.stat().st_size
        return sizes

    def scaled(self, seconds: float) -> float:
        """Messina has neither a JIT compiler nor pauses, so a quarter of the time measures it."""
        return seconds if self.is_jvm else seconds / 4

    def cost(self, work: Callable[[], int]) -> Cost:
        """`work` is a client other than latte, and returns its number of operations."""
        pids = [child.process.pid for child in self.nodes.nodes.values()]
        jit_cpu_s, cpu_s, started = self.nodes.usage().jit_cpu_s, procfs.exact_cpu_s(pids), time.monotonic()
        count = work()
        elapsed_s, cpu_s = time.monotonic() - started, procfs.exact_cpu_s(pids) - cpu_s
        jit_cpu_s = self.nodes.usage().jit_cpu_s - jit_cpu_s
        return Cost(ops_per_s=count / elapsed_s, cpu_us_per_op=cpu_s / count * 1e6, jit_share=jit_cpu_s / cpu_s)

    def run_until_steady(self, work: Callable[[float], int], window: float = 0, windows_max: int = 0) -> bool:
        """`work` runs for the given seconds. The options set the defaults. Returns whether it has become steady."""
        options = self.nodes.options
        seconds, windows_max = self.scaled(window or options.window), windows_max or options.max_warmup // options.window
        return warmup.is_steady(warmup.warm_up(lambda: self.cost(lambda: work(seconds)), windows_max))

    def measure(self, name: str, workload: Workload, max_warmup: int | None = None) -> Measurement:
        """Warms up until the workload is steady, on the CPU that it is measured on."""
        options = self.nodes.options
        # Messina has no JIT compiler, so it waits only for its caches.
        is_slow = self.is_jvm or workload.script.large
        window = options.window if is_slow else max(options.window // 4, 1)
        windows = warmup.warm_up(
            lambda: self._sample(f"{name}, warm-up", workload, window),
            (max_warmup or options.max_warmup) // options.window,
        )
        if workload.with_flush:
            with self.unmeasured("flushing"):
                self.settle()
        counts_shards = not self.is_jvm and options.shards > 1 and options.nodes == 1
        before = shards.counts(self.admin) if counts_shards else None
        with self._profiled(name):
            sample = self._measured(f"{name}, measured", workload)
        crossed = shards.crossed_share(before, shards.counts(self.admin)) if before else None
        if crossed is not None and options.unaware_driver:
            shards.check_unaware(crossed)
        return Measurement(sample, warmup.is_steady(windows), windows, crossed_share=crossed)

    def _measured(self, name: str, workload: Workload) -> Sample:
        duration = self.nodes.options.duration
        if workload.read_only and duration >= READ_RUNS:
            seconds = duration // READ_RUNS
            seconds = seconds if self.is_jvm else min(seconds, MESSINA_READ_RUN_S)
            runs = [self._sample(name, workload, seconds) for _ in range(READ_RUNS)]
            return sorted(runs, key=lambda each: each.cpu_us_without_jit)[READ_RUNS // 2]
        sample = self.latte.run(workload, duration, self.settle if workload.with_flush else None)
        self.log(name, sample)
        return sample

    def _sample(self, name: str, workload: Workload, seconds: int) -> Sample:
        sample = self.latte.run(workload, seconds)
        self.log(name, sample)
        return sample

    def _profiled(self, name: str) -> contextlib.AbstractContextManager[None]:
        options = self.nodes.options
        if self.is_jvm or not options.profile:
            return contextlib.nullcontext()
        pids = [child.process.pid for child in self.nodes.nodes.values()]
        path = options.profile / f"{self.server.name.lower()}-{name}.data"
        return perf.record(pids, path, options.call_graph)

    def log(self, name: str, sample: Sample) -> None:
        progress(
            f"{self.server.name}: {name}: {number(sample.ops_per_s)} ops/s,"
            f" {number(sample.cpu_us_per_op)} µs/op, JIT {sample.jit_share:.0%}"
            + (f", {sample.timeouts:,} timeouts" if sample.timeouts else "")
        )


@contextlib.contextmanager
def start(
    server: Server, latte: Path, options: Options, shared_cpus: Sequence[int] = ()
) -> Iterator[Bench]:
    is_jvm = isinstance(server, AdministeredCassandra)
    progress(f"{server.name}: starting")
    with cluster.empty(options, options.all_cpus if is_jvm else shared_cpus) as nodes:
        for node in range(options.nodes):
            # With given tokens Cassandra's nodes can start at once.
            (nodes.launch if is_jvm else nodes.add)(server, node)
        nodes.wait_for_peers()
        client = Latte(latte, nodes, options, has_strong_tables=not is_jvm)
        bench = Bench(server, nodes, Admin(nodes, options.api_port), client)
        bench.pin()
        yield bench
