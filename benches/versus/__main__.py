"""Measures each server in turn, then writes the report."""

import functools
import os
import sys
from pathlib import Path

from harness import cargo, machine
from harness.process import BenchmarkError, exit_with, progress, require, run

from versus import backup, cluster, install, procfs, raft_groups, warmup
from versus.indexes import command as indexes
from versus.latte import Latte
from versus.options import Options, parse
from versus.report import Report, number, single_table
from versus.results import Comparison, Measurement, Sample
from versus.scale_out import command as scale_out
from versus.servers import Cassandra, Messina, Server
from versus.workloads import WORKLOADS, Script

PLOT_TIMEOUT_S = 300


def measure(server: Server, latte_binary: Path, options: Options) -> dict[str, Measurement]:
    progress(f"{server.name}: starting")
    measurements = {}
    with cluster.start(server, options) as nodes:
        latte = Latte(latte_binary, nodes, options, has_strong_tables=isinstance(server, Messina))
        loaded: list[Script] = []
        for name in options.workloads:
            script = WORKLOADS[name].script
            try:
                if script not in loaded:
                    progress(f"{server.name}: loading {script.file}")
                    latte.load(script)
                    loaded.append(script)
                measurements[name] = measure_workload(latte, server, name)
            except BenchmarkError as error:
                raise BenchmarkError(f"{server.name}, {name}: {error}") from None
    return measurements


def measure_workload(latte: Latte, server: Server, name: str) -> Measurement:
    def sample(phase: str, seconds: int) -> Sample:
        result = latte.run(WORKLOADS[name], seconds)
        progress(
            f"{server.name}: {name}, {phase}: {number(result.ops_per_s)} ops/s,"
            f" {number(result.cpu_us_per_op)} µs/op, JIT {result.jit_share:.0%}"
            + (f", {result.timeouts:,} timeouts" if result.timeouts else "")
        )
        return result

    options = latte.options
    run_window = functools.partial(sample, "warm-up", options.window)
    windows = warmup.warm_up(run_window, options.max_warmup // options.window)
    return Measurement(sample("measured", options.duration), warmup.is_steady(windows), windows)


def main() -> int:
    cpus = sorted(os.sched_getaffinity(0))
    if sys.argv[1:2] == ["backup"]:
        return backup.main(sys.argv[2:], cpus)
    if sys.argv[1:2] == ["scale-out"]:
        return scale_out.main(sys.argv[2:], cpus)
    if sys.argv[1:2] == ["indexes"]:
        return indexes.main(sys.argv[2:], cpus)
    if sys.argv[1:2] == ["raft-groups"]:
        return raft_groups.main(sys.argv[2:], cpus)
    options = parse(sys.argv[1:], cpus)
    require("taskset", "util-linux")
    cluster.check_ports(options)
    messina = Messina(cargo.executable(options.binary, "messina", "messina"))
    if options.messina_only:
        measure_alone(messina, options)
    else:
        compare([messina, Cassandra(install.cassandra())], options)
    return 0


def measure_alone(server: Server, options: Options) -> None:
    version, latte = server.version(), install.latte()
    os.sched_setaffinity(0, [options.client_cpu])
    print(version, single_table(measure(server, latte, options)), sep="\n\n")


def compare(servers: list[Server], options: Options) -> None:
    options.output.mkdir(parents=True, exist_ok=True)
    versions = [*(server.version() for server in servers), f"latte {install.LATTE_VERSION}"]
    latte, python = install.latte(), install.matplotlib()
    # The servers' CPU is theirs alone, also while this program polls.
    os.sched_setaffinity(0, [options.client_cpu])

    background, measurements = 0.0, []
    for server in servers:
        cpus = {*options.server_cpus, options.client_cpu}
        background = max(background, procfs.utilization(cpus))
        measurements.append(measure(server, latte, options))
    messina, cassandra = measurements
    comparisons = [Comparison(name, messina[name], cassandra[name]) for name in options.workloads]
    report = Report(options, machine.hardware(), versions, background, comparisons)

    print(report.to_markdown(), end="", flush=True)
    (options.output / "report.md").write_text(report.to_markdown())
    results = options.output.resolve() / "results.json"
    results.write_text(report.to_json())
    run("the plot", [python, "-m", "versus.plot", results], cargo.ROOT / "benches", PLOT_TIMEOUT_S)
    progress(f"wrote report.md, results.json, plot.svg and plot.png to {options.output}")


if __name__ == "__main__":
    exit_with(main)
