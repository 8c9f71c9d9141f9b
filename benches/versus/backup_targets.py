"""The cost of scheduled backups, of the archive of writes and of encryption, beside their targets."""

import contextlib
import re
import secrets
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from harness.process import BenchmarkError, progress, spawn

from versus import bench, cql, procfs
from versus.bench import Bench
from versus.options import Options
from versus.scale_out import data
from versus.scale_out.options import REPLICAS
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


@dataclass(frozen=True)
class Figure:
    name: str
    value: str
    target: str = ""


def table(figures: Sequence[Figure]) -> list[str]:
    rows = [f"| {each.name} | {each.value} | {each.target} |" for each in figures]
    return ["| | Measured | Target |", "|---|---|---|", *rows]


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
    options: Options
    megabytes: int
    metrics_port: int

    def schedule(self) -> list[Figure]:
        script = data.small_rows(self.megabytes)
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
        figures = [
            Figure(
                f"Bytes {kind} after 1 % of new rows, of a full backup's {first / data.MB:.0f} MB",
                f"{100 * (both[kind] - first) / first:.1f} %",
                "3 %",
            )
            for kind, first in full.items()
        ]
        replica_mb = (rows + rows // 100) * data.SMALL_ROW_BYTES / data.MB
        cpu = f"{backup_cpu_s / load_cpu_s:.3f} ({backup_cpu_s:.2f} s of {load_cpu_s:.1f} s)"
        return [
            *figures,
            Figure("CPU of a full backup, relative to loading the data", cpu, "0.05"),
            Figure(
                "Restore by the nodes",
                f"{REPLICAS * replica_mb / restore_s:.0f} MB/s of replicas",
                f"{share * replica_mb / streaming_s:.0f} MB/s, as streaming",
            ),
        ]

    def writes(self) -> list[Figure]:
        names, options = ("rows-write", "series-append"), replace(self.options, nodes=1)
        cpu_us: dict[tuple[str, str], float] = {}
        gaps = 0.0
        for variant in "plain", "archiving", "encryption":
            with (
                _location() as location,
                self._start(location, options, is_encrypted=variant == "encryption") as running,
            ):
                tables = Tables(running)
                for name in names:
                    tables.prepare(WORKLOADS[name])
                    if variant == "archiving" and name == names[0]:
                        self._set_schedule(running, location, "--point-in-time")
                    sample = running.measure(f"{name}, {variant}", WORKLOADS[name]).sample
                    cpu_us[variant, name] = sample.cpu_us_per_op
                if variant == "archiving":
                    gaps = self._metric(running, "messina_archive_gaps_total")
        figures = [
            Figure(
                f"CPU of a write with {variant}, in {name}",
                _ratio(cpu_us[variant, name], cpu_us["plain", name]),
                "at most 1.1",
            )
            for variant in ("archiving", "encryption")
            for name in names
        ]
        # Writes that the node gives up cost it nothing, so a gap makes its figures too good.
        return [*figures, Figure("Gaps in the archive of those writes", f"{gaps:.0f}", "0")]

    def reads(self) -> list[Figure]:
        options = replace(self.options, nodes=1, memory=SMALL_MEMORY_MIB)
        script = flushed_rows(self.megabytes * data.MB // ROW_BYTES)
        workload = Workload(script, "read", rows_per_op=1, read_only=True)
        names = "messina_table_cache_misses_total", "messina_reads_total"
        cpu_us, misses = {}, {}
        for variant in "plain", "encryption":
            with (
                _location() as location,
                self._start(location, options, is_encrypted=variant == "encryption") as running,
            ):
                _load(running, script)
                before = [self._metric(running, name) for name in names]
                sample = running.measure(f"uncached, {variant}", workload).sample
                after = [self._metric(running, name) for name in names]
            cpu_us[variant] = sample.cpu_us_per_op
            misses[variant] = (after[0] - before[0]) / (after[1] - before[1])
        cpu = _ratio(cpu_us["encryption"], cpu_us["plain"])
        return [
            Figure("CPU of an uncached read with encryption", cpu, "at most 1.1"),
            Figure("Blocks that such a read takes from files", f"{misses['encryption']:.2f}"),
        ]

    def loss(self) -> list[Figure]:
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
        lost_s = acknowledged[-1] - acknowledged[newest]
        target = "at most the last 60 s"
        return [
            Figure("Writes lost when all nodes are destroyed", f"the last {lost_s:.1f} s", target),
            Figure("Longest lag of a node's archive before that", f"{lag_s:.0f} s", "60 s"),
        ]

    def memory(self) -> list[Figure]:
        sizes = max(self.megabytes // SIZE_FACTOR, 1), self.megabytes
        small, large = (self._peaks(size) for size in sizes)
        return [
            Figure(
                f"Peak memory of {name}, with {sizes[0]} and {sizes[1]} MB",
                f"{small[name] / MIB:.0f} and {large[name] / MIB:.0f} MiB",
                "independent of the size",
            )
            for name in small
        ]

    def _peaks(self, megabytes: int) -> dict[str, int]:
        options, peaks = replace(self.options, memory=SMALL_MEMORY_MIB), {}
        with _location() as location, self._start(location, options, is_encrypted=True) as running:
            _load(running, data.small_rows(megabytes))
            pids = [node.process.pid for node in running.nodes.nodes.values()]
            key = f"--key-file={_key_file(location)}"

            def command(name: str, *arguments: str | Path) -> None:
                ended = self._messina(running, *name.split(), *arguments)
                peaks[f"`messina {name}`"] = ended.peak_bytes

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
            "prometheus-port": self.metrics_port,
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
        return replace(running.admin, port=self.metrics_port).text(node, "/metrics")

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


CASES: Mapping[str, Callable[[Targets], list[Figure]]] = {
    "schedule": Targets.schedule,
    "writes": Targets.writes,
    "reads": Targets.reads,
    "loss": Targets.loss,
    "memory": Targets.memory,
}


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


def _ratio(cpu_us: float, plain_cpu_us: float) -> str:
    return f"{cpu_us / plain_cpu_us:.2f} ({cpu_us:.2f} µs, and {plain_cpu_us:.2f} µs without)"
