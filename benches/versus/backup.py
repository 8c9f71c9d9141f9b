"""Backup and restore beside streaming, and what clients see of a backup."""

import argparse
import functools
import os
import resource
import shutil
import signal
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from harness import cargo, machine
from harness.process import progress, require, run

from versus import backup_targets, cluster, install
from versus import options as common
from versus.latte import GRACE_S, Latte
from versus.scale_out import data, timeline
from versus.scale_out.admin import Admin
from versus.scale_out.clients import DRAIN_S, IN_FLIGHT_MAX, SAMPLING_MS, Changes
from versus.scale_out.options import REPLICAS
from versus.servers import Messina
from versus.workloads import Script, Workload

CASES = ("speed", "clients", *backup_targets.CASES)
# Default, and with `--quick`.
SIZES_MB = 1000, 30
COMMAND_TIMEOUT_S = 3600

DESCRIPTION = """\
Three nodes with RF 3. speed: a backup to a directory, a restore, and the streaming to a fourth
node, on --server-cpus and --client-cpu. clients: p99 at rest and during backups, whose command
shares the CPUs of the servers. The other cases print their figures beside their targets. schedule:
a full and an incremental backup by the nodes, and a restore. writes: one node with archiving, and
with encryption. reads: uncached reads of one node with encryption. loss: the writes that a restore
lacks after all nodes were destroyed. memory: the peaks of encrypted nodes and of the commands, with
--size and with a quarter of it. The nodes of reads and memory have 128 MiB.
Sizes count the bytes of keys and values of all replicas."""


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
        output = run(f"messina {verb}", command, nodes.directory, COMMAND_TIMEOUT_S)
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

    def speed(self) -> list[str]:
        nodes, rows = self.admin.cluster, []

        def add(name: str, times: tuple[float, float], replicas: float) -> None:
            megabytes = replicas * self.script.parameters["rows"] * data.SMALL_ROW_BYTES / data.MB
            seconds, cpu_s = times
            figures = f"{megabytes:.0f} | {seconds:.2f} | {megabytes / seconds:.0f} | {cpu_s:.2f}"
            rows.append(f"| {name} | {figures} |")

        def grow() -> None:
            nodes.add(self.server, REPLICAS)
            self.admin.quiesce()

        add("Backup; equal replicas", self.timed(lambda: self.messina("backup")), REPLICAS)
        add("Backup; nothing changed", self.timed(lambda: self.messina("backup")), REPLICAS)
        nodes.query(0, f"DROP KEYSPACE {data.KEYSPACE}")
        add("Restore", self.timed(lambda: self.messina("restore")), REPLICAS)
        self.latte.check_rows(self.script, data.SAMPLE_READS, "ONE")
        times = self.timed(grow)
        share = self.admin.shares(data.SMALL_TABLE)[nodes.options.address_of(REPLICAS)]
        add("Streaming, with the node's start", times, share)
        return ["| | MB of replicas | s | MB/s | CPU s |", "|---|---|---|---|---|", *rows]

    def clients(self, load: int) -> list[str]:
        latte, seconds = self.latte, self.latte.options.duration
        rate = latte.run(Workload(self.script, "mixed"), seconds).ops_per_s * load / 100
        report = self.admin.cluster.directory / "timeline.json"
        flags = ["--quiet", "--functions=mixed", "--consistency=QUORUM", "--warmup=0"]
        flags += [f"--rate={rate}", f"--concurrency={IN_FLIGHT_MAX}", "--duration=24h"]
        flags += [f"--sampling={SAMPLING_MS}ms", f"--output={report}"]
        flags += [f"--start-cycle={latte.next_cycle}"]
        changes = Changes(self.server, self.admin, seconds)
        with latte.spawn("run", self.script, flags) as client:
            while "Running benchmark" not in client.output():
                client.check_alive()
                time.sleep(0.1)
            for _ in range(2):
                changes.rest("At rest")
                with changes.phase("Backup"):
                    self.messina("backup")
                shutil.rmtree(self.location)
            time.sleep(DRAIN_S)
            client.process.send_signal(signal.SIGINT)
            client.wait(GRACE_S)
        rows = [f"| At {load} % of the peak | s | ops/s | p99 ms | Failed |", "|---" * 5 + "|"]
        for phase in timeline.cut(report.read_text(), changes.spans):
            p99 = "no sample" if phase.p99_ms is None else f"{phase.p99_ms:.1f}"
            figures = f"{phase.duration_s:.1f} | {phase.ops_per_s:.0f} | {p99} | {phase.failed}"
            rows.append(f"| {phase.name} | {figures} |")
        return rows


def main(arguments: Sequence[str], cpus: Sequence[int]) -> int:
    parser = argparse.ArgumentParser(
        prog="benches/versus/run backup", description=DESCRIPTION, allow_abbrev=False
    )
    option = functools.partial(common.add_option, parser, type=common.positive)
    option("--only", "these cases (all)", type=str, choices=CASES, nargs="+")
    quick = "little data and short runs, to try the set-up"
    common.add_option(parser, "--quick", quick, action="store_true")
    option("--size", f"the data ({SIZES_MB[0]}; {SIZES_MB[1]} with --quick)", metavar="MB")
    option("--load", "rate of clients, in percent of the peak", default=50)
    option("--memory", "MiB per node", default=1024)
    option("--duration", "seconds of a measurement, at the peak, and at rest (10; 2 with --quick)")
    option("--api-port", "port for administration", type=common.port, default=10100)
    option("--metrics-port", "port for metrics", type=common.port, default=9280)
    common.add_placement(parser, cpus)
    given = vars(parser.parse_args(arguments))
    only, size, load, port = (given.pop(name) for name in ("only", "size", "load", "api_port"))
    metrics_port, size = given.pop("metrics_port"), size or SIZES_MB[given["quick"]]
    defaults = common.parse(["--quick"] if given["quick"] else [], cpus)
    given["duration"] = given["duration"] or defaults.duration
    options = replace(defaults, workloads=[], nodes=REPLICAS, api_port=port, **given)
    common.check_placement(parser, replace(options, nodes=REPLICAS + 1), cpus)
    ports = ("--api-port", port), ("--metrics-port", metrics_port)
    cluster.check_ports(replace(options, nodes=REPLICAS + 1), *ports)
    require("taskset", "util-linux")
    binary = cargo.executable(options.binary, "messina", "messina")
    server = Messina(binary, {"api-port": port, "auto-snapshot": "false"})
    latte, script = install.latte(), data.small_rows(size)
    os.sched_setaffinity(0, [options.client_cpu])

    print(f"{server.version()}; {machine.hardware()}.", flush=True)
    targets = backup_targets.Targets(server, latte, options, size, metrics_port)
    for case in only or CASES:
        if measure := backup_targets.CASES.get(case):
            print("", *backup_targets.table(measure(targets)), sep="\n", flush=True)
            continue
        shared = sorted({*options.server_cpus, options.client_cpu}) if case == "speed" else []
        with cluster.start(server, options, shared) as nodes:
            bench = Bench(server, Admin(nodes, port), Latte(latte, nodes, options), script)
            progress("Messina: loading")
            bench.latte.load(script)
            bench.admin.flush()
            bench.admin.quiesce()
            nodes.wait_until_idle()
            table = bench.speed() if case == "speed" else bench.clients(load)
        print("", *table, sep="\n", flush=True)
    return 0
