"""The cost of scheduled backups, of the archive of writes and of encryption, with their goals."""

import contextlib
import re
import secrets
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, replace
from pathlib import Path

from harness.process import BenchmarkError, progress, spawn

from versus import bench, cql, procfs
from versus.bench import Bench
from versus.figures import CPU_S, CPU_US, Figures, Goal
from versus.options import Options, Steady, flag, port
from versus.scale_out import data
from versus.scale_out.data import REPLICAS
from versus.servers import Messina
from versus.tables import Tables
from versus.workloads import ROWS, WORKLOADS, Script, Workload, flushed_rows

COMMAND_TIMEOUT_S = 3600
SCHEDULE = "/messina/backup/schedule"
MIB = 2**20
# With so little memory, the data of `reads` and `memory` exceeds the caches.
SMALL_MEMORY_MIB = 128
# The key and the values of a row of `rows.rn`.
ROW_BYTES = 10 + 5 * 34
SIZE_FACTOR = 4
# A node uploads its writes every 15 s, so the load of `loss` ends shortly before an upload is due.
LOSS_LOAD_S, QUICK_LOSS_LOAD_S = 58, 28
LOSS_RATE = 2_000
PROBES = f"{data.KEYSPACE}.probes"
PROBE_PERIOD_S = 0.1
WRITES = "rows-write", "series-append"
MB_PER_S, LOST_S, LAG_S = "MB/s of replicas", "lost writes, s", "longest lag of an archive before, s"

GOALS = [
    *(Goal("incremental backup", f"MB {kind}", 0.03, "full backup") for kind in ("read", "uploaded")),
    Goal("a full backup", CPU_S, 0.05, "loading the data"),
    Goal("restore by the nodes", MB_PER_S, 1, "streaming of the same", at_least=True),
    *(Goal(f"{name}, {variant}", CPU_US, 1.1, f"{name}, plain") for variant in ("archiving", "encryption") for name in WRITES),
    # Writes that the node gives up cost it nothing, so a gap makes its figures too good.
    Goal("the archive of those writes", "gaps", 0),
    Goal("uncached, encryption", CPU_US, 1.1, "uncached, plain"),
    Goal("all nodes destroyed", LOST_S, 60),
    Goal("all nodes destroyed", LAG_S, 60),
]


@dataclass(frozen=True)
class BackupOptions(Steady, Options):
    nodes: int = REPLICAS
    size: int = flag(1000, "the data", quick=30, metavar="MB")
    load: int = flag(50, "rate of clients, in percent of the peak")
    duration: int = flag(10, "seconds of a measurement, at the peak, and at rest", quick=2)
    metrics_port: int = flag(9280, "port for metrics", type=port, metavar="PORT")


def sum_of(metrics: str, name: str) -> float:
    """Of all series of a metric, in Prometheus' text format."""
    values = re.findall(rf"^{name}(?:\{{.*\}})? (\S+)$", metrics, re.MULTILINE)
    if not values:
        raise BenchmarkError(f"the node has no metric {name}")
    return sum(map(float, values))


def last_restorable_time(listing: str) -> str:
    """From the output of `messina backup list`."""
    ends = re.findall(r"^  \S+ to (\S+)  (?:all writes|at least)", listing, re.MULTILINE)
    if not ends:
        raise BenchmarkError(f"the location can restore no time:\n{listing}")
    return str(ends[-1])


@dataclass(frozen=True)
class Ended:
    """A command that has succeeded."""

    output: str
    peak_bytes: int


@dataclass(frozen=True)
class Targets:
    server: Messina
    latte: Path
    options: BackupOptions
    figures: Figures

    def schedule(self) -> None:
        script = data.small_rows(self.options.size)
        rows = script.parameters["rows"]
        with _location() as location, self._start(location, self.options) as running:
            admin = running.admin
            _, load_cpu_s = _timed(running, lambda: _load(running, script))
            # The target is for the time before a compaction rewrites the saved rows.
            for node in running.nodes.nodes:
                admin.delete(node, "/storage_service/auto_compaction")
            _, backup_cpu_s = _timed(running, lambda: self._set_schedule(running, location))
            full = self._backup_bytes(running)
            running.latte.load(replace(script, parameters={"first": rows, "rows": rows // 100}))
            self._messina(running, "backup", "schedule", "run")
            both = self._backup_bytes(running)
            self._messina(running, "backup", "schedule", "clear")
            admin.post_to_all("/storage_service/auto_compaction")
            running.nodes.query(0, f"DROP KEYSPACE {data.KEYSPACE}")
            restore_s, _ = _timed(running, lambda: self._messina(running, "restore", location))
            running.latte.check_rows(script, data.SAMPLE_READS, "ONE")

            def grow() -> None:
                running.nodes.add(running.server, REPLICAS)
                admin.quiesce()

            streaming_s, _ = _timed(running, grow)
            share = admin.shares(data.SMALL_TABLE)[self.options.address_of(REPLICAS)]
        add, replica_mb = self.figures.add, (rows + rows // 100) * data.SMALL_ROW_BYTES / data.MB
        add("full backup", {f"MB {kind}": size / data.MB for kind, size in full.items()})
        add("incremental backup", {f"MB {kind}": (both[kind] - size) / data.MB for kind, size in full.items()})
        self.figures.note("The incremental backup follows 1 % of new rows.")
        add("loading the data", {CPU_S: load_cpu_s})
        add("a full backup", {CPU_S: backup_cpu_s})
        add("restore by the nodes", {MB_PER_S: REPLICAS * replica_mb / restore_s})
        add("streaming of the same", {MB_PER_S: share * replica_mb / streaming_s})

    def writes(self) -> None:
        options = replace(self.options, nodes=1)
        for variant in "plain", "archiving", "encryption":
            with (
                _location() as location,
                self._start(location, options, is_encrypted=variant == "encryption") as running,
            ):
                tables = Tables(running)
                for name in WRITES:
                    tables.prepare(WORKLOADS[name])
                    if variant == "archiving" and name == WRITES[0]:
                        self._set_schedule(running, location, "--point-in-time")
                    sample = running.measure(f"{name}, {variant}", WORKLOADS[name]).sample
                    self.figures.add(f"{name}, {variant}", {CPU_US: sample.cpu_us_per_op})
                if variant == "archiving":
                    gaps = self._metric(running, "messina_archive_gaps_total")
                    self.figures.add("the archive of those writes", {"gaps": round(gaps)})

    def reads(self) -> None:
        options = replace(self.options, nodes=1, memory=SMALL_MEMORY_MIB)
        script = flushed_rows(self.options.size * data.MB // ROW_BYTES)
        workload = Workload(script, "read", rows_per_op=1, read_only=True)
        names = "messina_table_cache_misses_total", "messina_reads_total"
        for variant in "plain", "encryption":
            with (
                _location() as location,
                self._start(location, options, is_encrypted=variant == "encryption") as running,
            ):
                _load(running, script)
                before = [self._metric(running, name) for name in names]
                sample = running.measure(f"uncached, {variant}", workload).sample
                after = [self._metric(running, name) for name in names]
            misses = (after[0] - before[0]) / (after[1] - before[1])
            self.figures.add(f"uncached, {variant}", {CPU_US: sample.cpu_us_per_op, "blocks from files": misses})

    def loss(self) -> None:
        with _location() as location:
            with self._start(location, self.options) as running:
                acknowledged, lag_s = self._write_until_destroyed(running, location)
            with self._start(location, self.options) as running:
                listing = self._messina(running, "backup", "list", location).output
                self._messina(running, "restore", location, f"--at={last_restorable_time(listing)}")
                count, newest = (
                    cql.bigint(running.nodes.query(0, f"SELECT {function} FROM {PROBES}"))
                    for function in ("count(*)", "max(p)")
                )
        if count != newest + 1:
            raise BenchmarkError(f"only {count} of the rows 0 to {newest} were restored")
        self.figures.add("all nodes destroyed", {LOST_S: acknowledged[-1] - acknowledged[newest], LAG_S: lag_s})

    def memory(self) -> None:
        sizes = max(self.options.size // SIZE_FACTOR, 1), self.options.size
        small, large = (self._peaks(size) for size in sizes)
        for name in small:
            self.figures.add(name, {"peak MiB, a quarter": small[name] / MIB, "peak MiB, all": large[name] / MIB})
        self.figures.note(f"The peaks are with {sizes[0]} and {sizes[1]} MB, and should be independent of the size.")

    def _peaks(self, megabytes: int) -> dict[str, int]:
        options, peaks = replace(self.options, memory=SMALL_MEMORY_MIB), {}
        with _location() as location, self._start(location, options, is_encrypted=True) as running:
            _load(running, data.small_rows(megabytes))
            pids = [node.process.pid for node in running.nodes.nodes.values()]
            key = f"--key-file={_key_file(location)}"

            def command(name: str, *arguments: str | Path) -> None:
                ended = self._messina(running, *name.split(), *arguments)
                peaks[f"messina {name}"] = ended.peak_bytes

            @contextlib.contextmanager
            def nodes_during(name: str) -> Iterator[None]:
                for pid in pids:
                    procfs.reset_peak_resident(pid)
                yield
                peaks[f"a node during {name}"] = max(map(procfs.peak_resident_bytes, pids))

            with nodes_during("backups"):
                self._set_schedule(running, location)
                command("backup schedule run")
            command("backup verify", location, key)
            command("backup prune", location, key, "--keep=1")
            self._messina(running, "backup", "schedule", "clear")
            running.nodes.query(0, f"DROP KEYSPACE {data.KEYSPACE}")
            with nodes_during("a restore"):
                command("restore", location)
        return peaks

    def _write_until_destroyed(self, running: Bench, location: Path) -> tuple[list[float], float]:
        """Returns when each numbered row was acknowledged, and the longest lag of an archive."""
        nodes, options = running.nodes, self.options
        acknowledged: list[float] = []

        def probe() -> None:
            insert = f"INSERT INTO {PROBES} (p) VALUES ({len(acknowledged)})"
            cql.query(options.address_of(0), options.cql_port, insert, cql.QUORUM)
            acknowledged.append(time.monotonic())

        running.latte.create_schema(ROWS)
        nodes.query(0, f"CREATE TABLE {PROBES} (p bigint PRIMARY KEY)")
        probe()
        end = time.monotonic() + (QUICK_LOSS_LOAD_S if options.quick else LOSS_LOAD_S)
        self._set_schedule(running, location, "--point-in-time")
        flags = ["--quiet", "--functions=write", "--consistency=QUORUM", "--warmup=0"]
        flags += [f"--rate={LOSS_RATE}", "--duration=24h"]
        lag_s = 0.0
        with running.latte.spawn("run", ROWS, flags) as client:
            while time.monotonic() < end:
                client.check_alive()
                probe()
                node = len(acknowledged) % options.nodes
                lag_s = max(
                    lag_s, sum_of(self._scrape(running, node), "messina_archive_lag_seconds")
                )
                time.sleep(PROBE_PERIOD_S)
            for node in list(nodes.nodes):
                nodes.kill(node)
        return acknowledged, lag_s

    def _start(
        self, location: Path, options: Options, *, is_encrypted: bool = False
    ) -> contextlib.AbstractContextManager[Bench]:
        flags: Mapping[str, object] = {
            **self.server.overrides,
            "prometheus-port": self.options.metrics_port,
            "backup-allowed-locations": location,
            "encryption-key-file": _key_file(location) if is_encrypted else None,
        }
        # A single node has its CPU to itself, as in the workloads that it repeats.
        shared = options.all_cpus if options.nodes > 1 else []
        return bench.start(replace(self.server, overrides=flags), self.latte, options, shared)

    def _set_schedule(self, running: Bench, location: Path, *flags: str) -> None:
        """Returns when the first backup has ended."""
        self._messina(running, "backup", "schedule", "set", location, "--verify-interval=0", *flags)

        def has_ended(node: int) -> bool:
            last = running.admin.get(node, SCHEDULE).get("last_backup")
            if last and last.get("error"):
                raise BenchmarkError(f"the backup has failed: {last['error']}")
            return bool(last)

        running.nodes.wait_until(0, "end its backup", has_ended, COMMAND_TIMEOUT_S)

    def _backup_bytes(self, running: Bench) -> dict[str, float]:
        kinds = "read", "uploaded"
        return {kind: self._metric(running, f"messina_backup_{kind}_bytes_total") for kind in kinds}

    def _metric(self, running: Bench, name: str) -> float:
        return sum(sum_of(self._scrape(running, node), name) for node in running.nodes.nodes)

    def _scrape(self, running: Bench, node: int) -> str:
        return replace(running.admin, port=self.options.metrics_port).text(node, "/metrics")

    def _messina(self, running: Bench, *words: str | Path) -> Ended:
        options = self.options
        command = ["taskset", "--cpu-list", ",".join(map(str, options.all_cpus))]
        command += [str(self.server.binary), *map(str, words)]
        command += [f"--host={options.address_of(0)}", f"--port={options.api_port}"]
        deadline, peak_bytes = time.monotonic() + COMMAND_TIMEOUT_S, 0
        with spawn(f"messina {words[0]}", command, running.nodes.directory) as child:
            # The peak in `getrusage` would include that of this process, from before the exec.
            while child.process.poll() is None and time.monotonic() < deadline:
                with contextlib.suppress(IndexError, ProcessLookupError):  # It has just ended.
                    peak_bytes = procfs.peak_resident_bytes(child.process.pid)
                time.sleep(0.01)
            child.wait(0)
            output = child.output()
        progress(output.strip().rpartition("\n")[2])
        return Ended(output, peak_bytes)


@contextlib.contextmanager
def _location() -> Iterator[Path]:
    """It has a master key beside it, and outlives the directories of the nodes."""
    with tempfile.TemporaryDirectory(prefix="messina-versus-") as root:
        location = Path(root) / "backups"
        _key_file(location).touch(0o600)
        _key_file(location).write_text(secrets.token_hex(32) + "\n")
        yield location


def _key_file(location: Path) -> Path:
    return location.with_name("master.key")


def _load(running: Bench, script: Script) -> None:
    running.load(script)
    running.admin.quiesce()
    running.settle()


def _timed(running: Bench, work: Callable[[], object]) -> tuple[float, float]:
    """Seconds, and CPU seconds of the nodes."""
    running.nodes.wait_until_idle()
    before, started = running.nodes.usage().cpu_s, time.monotonic()
    work()
    return time.monotonic() - started, running.nodes.usage().cpu_s - before
