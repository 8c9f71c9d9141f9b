"""Backup and restore beside streaming, and what clients see of a backup."""

import contextlib
import resource
import shutil
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from harness import process
from harness.process import progress

from versus import backup_targets, cluster
from versus.backup_targets import MB_PER_S, BackupOptions, Targets
from versus.figures import CPU_S, SECONDS, Figures, Goal
from versus.latte import Latte
from versus.runner import Benchmark, Run, Step
from versus.scale_out import data
from versus.scale_out.admin import Admin
from versus.scale_out.clients import Changes, add_phases, under_load
from versus.scale_out.data import REPLICAS
from versus.scale_out.timeline import Span
from versus.servers import Messina
from versus.workloads import Script

COMMAND_TIMEOUT_S = 3600
P99_RATIO_MAX = 1.5

DESCRIPTION = """\
Three nodes with RF 3. speed: a backup to a directory, a restore, and the streaming to a fourth
node, on --server-cpus and --client-cpu. clients: p99 at rest and during backups, whose command
shares the CPUs of the servers. schedule: a full and an incremental backup by the nodes, and a restore. writes: one node with archiving, and
with encryption. reads: uncached reads of one node with encryption. loss: the writes that a restore
lacks after all nodes were destroyed. memory: the peaks of encrypted nodes and of the commands, with
--size and with a quarter of it. The nodes of reads and memory have 128 MiB.
Sizes count the bytes of keys and values of all replicas."""

GOALS = [Goal(name, MB_PER_S, 1, "streaming", at_least=True) for name in ("backup", "restore")]


@dataclass(frozen=True)
class Bench:
    server: Messina
    admin: Admin
    latte: Latte
    script: Script

    @property
    def location(self) -> Path:
        return self.admin.cluster.directory / "backups"

    def messina(self, verb: str) -> None:
        nodes = self.admin.cluster
        cpus = ",".join(map(str, nodes.shared_cpus or nodes.options.server_cpus))
        command = ["taskset", "--cpu-list", cpus, str(self.server.binary), verb, str(self.location)]
        command += [f"--host={nodes.options.address_of(0)}", f"--port={self.admin.port}"]
        output = process.run(f"messina {verb}", command, nodes.directory, COMMAND_TIMEOUT_S)
        progress(output.strip().splitlines()[-1])

    def timed(self, work: Callable[[], None]) -> tuple[float, float]:
        """Seconds, and CPU seconds of the nodes and the command."""

        def cpu_s() -> float:
            ended = resource.getrusage(resource.RUSAGE_CHILDREN)
            return self.admin.cluster.usage().cpu_s + ended.ru_utime + ended.ru_stime

        self.admin.cluster.wait_until_idle()
        before, started = cpu_s(), time.monotonic()
        work()
        return time.monotonic() - started, cpu_s() - before

    def speed(self, figures: Figures) -> None:
        nodes = self.admin.cluster

        def add(name: str, times: tuple[float, float], replicas: float) -> None:
            megabytes = replicas * self.script.parameters["rows"] * data.SMALL_ROW_BYTES / data.MB
            seconds, cpu_s = times
            figures.add(name, {"MB of replicas": megabytes, SECONDS: seconds, MB_PER_S: megabytes / seconds, CPU_S: cpu_s})

        def grow() -> None:
            nodes.add(self.server, REPLICAS)
            self.admin.quiesce()

        add("backup", self.timed(lambda: self.messina("backup")), REPLICAS)
        add("backup, nothing changed", self.timed(lambda: self.messina("backup")), REPLICAS)
        nodes.query(0, f"DROP KEYSPACE {data.KEYSPACE}")
        add("restore", self.timed(lambda: self.messina("restore")), REPLICAS)
        self.latte.check_rows(self.script, data.SAMPLE_READS, "ONE")
        times = self.timed(grow)
        share = self.admin.shares(data.SMALL_TABLE)[nodes.options.address_of(REPLICAS)]
        add("streaming", times, share)
        figures.note("The replicas are equal, and `streaming` includes the start of the fourth node.")

    def backups(self) -> list[Span]:
        changes = Changes(self.server, self.admin, self.latte.options.duration)
        for _ in range(2):
            changes.rest("at rest")
            with changes.phase("backup"):
                self.messina("backup")
            shutil.rmtree(self.location)
        return changes.spans


@contextlib.contextmanager
def loaded(run: Run[BackupOptions], shared_cpus: Sequence[int] = ()) -> Iterator[Bench]:
    options = run.options
    with cluster.start(run.messina, options, shared_cpus) as nodes:
        admin, latte = Admin(nodes, options.api_port), Latte(run.latte, nodes, options)
        bench = Bench(run.messina, admin, latte, data.small_rows(options.size))
        progress("Messina: loading")
        latte.load(bench.script)
        admin.flush()
        admin.quiesce()
        nodes.wait_until_idle()
        yield bench


def speed(run: Run[BackupOptions]) -> None:
    with loaded(run, run.options.all_cpus) as bench:
        bench.speed(run.figures)


def clients(run: Run[BackupOptions]) -> None:
    with loaded(run) as bench:
        result = under_load(bench.latte, bench.script, run.options.load, bench.backups)
    add_phases(run.figures, "clients", result, P99_RATIO_MAX)


def target(measure: Callable[[Targets], None]) -> Step[BackupOptions]:
    """The case that is named after a method of `Targets`."""
    return Step([measure.__name__], lambda run: measure(Targets(run.messina, run.latte, run.options, run.figures)))


BENCHMARK = Benchmark(
    "backup",
    DESCRIPTION,
    BackupOptions,
    [
        Step(["speed"], speed),
        Step(["clients"], clients),
        *map(target, [Targets.schedule, Targets.writes, Targets.reads, Targets.loss, Targets.memory]),
    ],
    [*GOALS, *backup_targets.GOALS],
    addresses=REPLICAS + 1,
    messina_overrides={"auto-snapshot": "false"},
)
