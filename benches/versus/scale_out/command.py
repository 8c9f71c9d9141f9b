"""Runs the chosen cases, and writes the report."""

import json
import os
from collections.abc import Sequence
from dataclasses import asdict, replace

from harness import cargo, machine
from harness.process import BenchmarkError, progress, require

from versus import cluster, install, procfs
from versus.report import BACKGROUND_UTILIZATION_MAX
from versus.scale_out import clients, grow, large_partition, repair, report
from versus.scale_out.options import ADDRESSES, parse
from versus.servers import Cassandra, Messina


def main(arguments: Sequence[str], cpus: Sequence[int]) -> int:
    options = parse(arguments, cpus)
    common = options.cluster
    require("taskset", "util-linux")
    cluster.check_ports(replace(common, nodes=ADDRESSES), ("--api-port", options.api_port))
    common.output.mkdir(parents=True, exist_ok=True)
    binary = cargo.executable(common.binary, "messina", "messina")
    messina, cassandra = Messina(binary, {"api-port": options.api_port}), None
    if {"grow", "repair"} & {*options.cases} and not common.messina_only:
        cassandra = Cassandra(install.cassandra())
    versions = [server.version() for server in (messina, cassandra) if server]
    versions.append(f"latte {install.LATTE_VERSION}")
    latte = install.latte()
    os.sched_setaffinity(0, [common.client_cpu])

    def measure(case: str) -> tuple[dict[str, object], str]:
        if case == "grow":
            growth = grow.measure(messina, cassandra, latte, options)
            return asdict(growth), report.grow(growth, options)
        if case == "clients":
            phases = clients.measure(messina, latte, options)
            return asdict(phases), report.clients(phases, options)
        if case == "repair":
            repairs = repair.measure(messina, cassandra, latte, options)
            return {"repairs": [*map(asdict, repairs)]}, repair.table(repairs, options)
        if case == "repair-clients":
            phases = repair.measure_clients(messina, latte, options)
            return asdict(phases), report.phases(phases)
        memory = large_partition.measure(messina, latte, options)
        return asdict(memory), report.large_partition(memory, options)

    parts = [f"{', '.join(versions)}; {machine.hardware()}."]
    print(parts[0], flush=True)
    document = {"options": asdict(options), "hardware": machine.hardware(), "versions": versions}
    status = 0
    for case in options.cases:
        background = procfs.utilization(options.all_cpus)
        try:
            result, text = measure(case)
        except BenchmarkError as error:
            # The other cases take minutes and do not depend on this one.
            result, text, status = {"error": str(error)}, f"{case} failed: {error}", 2
        if background > BACKGROUND_UTILIZATION_MAX:
            text += (
                f"\n\nOther programs used {background * 100:.0f} % of the CPUs; repeat when idle."
            )
        print(f"\n{text}", flush=True)
        parts.append(text)
        document[case] = {**result, "background_utilization": background}
        (common.output / "scale-out.md").write_text("\n\n".join(parts) + "\n")
        as_json = json.dumps(document, indent=2, ensure_ascii=False, default=str)
        (common.output / "scale-out.json").write_text(as_json + "\n")
    progress(f"wrote scale-out.md and scale-out.json to {common.output}")
    return status
