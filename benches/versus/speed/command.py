"""Measures each server in turn, and writes the report."""

import contextlib
import json
import os
from collections.abc import Sequence
from dataclasses import asdict, replace

from harness import cargo, machine
from harness.process import progress, require

from versus import cluster, install, procfs
from versus.bench import administered_cassandra
from versus.report import BACKGROUND_UTILIZATION_MAX
from versus.servers import Messina, Server
from versus.speed import device, parts, report
from versus.speed.options import COMPARED_PARTS, SpeedOptions, parse
from versus.speed.results import Results


def main(arguments: Sequence[str], cpus: Sequence[int]) -> int:
    options = parse(arguments, cpus)
    common = options.cluster
    require("taskset", "util-linux")
    if "slow-disk" in options.parts:
        device.check_requirements()
    ports = ("--api-port", common.api_port), ("--shard-aware-port", options.shard_aware_port)
    cluster.check_ports(common, *ports)
    common.output.mkdir(parents=True, exist_ok=True)
    binary = cargo.executable(common.binary, "messina", "messina")
    is_compared = not common.messina_only and COMPARED_PARTS & {*options.parts}
    with administered_cassandra() if is_compared else contextlib.nullcontext() as cassandra:
        _compare(Messina(binary, {"api-port": common.api_port}), cassandra, options)
    return 0


def _compare(messina: Messina, cassandra: Server | None, options: SpeedOptions) -> None:
    servers = [server for server in (messina, cassandra) if server]
    versions = [*(server.version() for server in servers), f"latte {install.LATTE_VERSION}"]
    latte, common = install.latte(), options.cluster
    os.sched_setaffinity(0, [common.client_cpu])
    results = {server.name: Results() for server in servers}
    background = procfs.utilization(common.all_cpus)
    try:
        if cassandra:  # First, because it sets the rate of `tail`.
            parts.measure_cassandra(cassandra, latte, options, results[cassandra.name])
            background = max(background, procfs.utilization(common.all_cpus))
            if tail := results[cassandra.name].tail:
                options = replace(options, rate=tail.rate)
        parts.measure_messina(messina, latte, options, results[messina.name])
    finally:  # A failed or interrupted run reports what it has.
        text = f"{', '.join(versions)}; {machine.hardware()}.\n\n{report.render(results, options)}"
        if background > BACKGROUND_UTILIZATION_MAX:
            text += (
                f"\n\nOther programs used {background * 100:.0f} % of the CPUs; repeat when idle."
            )
        document = {
            "options": asdict(options),
            "hardware": machine.hardware(),
            "versions": versions,
            "background_utilization": background,
            **{name: asdict(each) for name, each in results.items()},
        }
        (common.output / "speed.md").write_text(text + "\n")
        as_json = json.dumps(document, indent=2, ensure_ascii=False, default=str)
        (common.output / "speed.json").write_text(as_json + "\n")
        print(text, flush=True)
        progress(f"wrote speed.md and speed.json to {common.output}")
