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
from versus.indexes import cases, report
from versus.indexes.options import REPLICAS, IndexOptions, parse
from versus.indexes.results import Results
from versus.report import BACKGROUND_UTILIZATION_MAX
from versus.servers import Messina, Server


def main(arguments: Sequence[str], cpus: Sequence[int]) -> int:
    options = parse(arguments, cpus)
    common = options.cluster
    require("taskset", "util-linux")
    cluster.check_ports(replace(common, nodes=REPLICAS), ("--api-port", common.api_port))
    common.output.mkdir(parents=True, exist_ok=True)
    servers: list[Server] = []
    if not options.cassandra_only:
        binary = cargo.executable(common.binary, "messina", "messina")
        servers.append(Messina(binary, {"api-port": common.api_port}))
    with contextlib.ExitStack() as stack:
        if not common.messina_only and options.cases != ["memory"]:
            servers.append(stack.enter_context(administered_cassandra()))
        return _compare(servers, options)


def _compare(servers: Sequence[Server], options: IndexOptions) -> int:
    versions = [*(server.version() for server in servers), f"latte {install.LATTE_VERSION}"]
    latte, output = install.latte(), options.cluster.output
    os.sched_setaffinity(0, [options.cluster.client_cpu])
    results, background = {server.name: Results() for server in servers}, 0.0
    try:
        for server in servers:
            background = max(background, procfs.utilization(options.cluster.all_cpus))
            cases.measure(server, latte, options, results[server.name])
    finally:  # An interrupted run reports what it has.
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
        (output / "indexes.md").write_text(text + "\n")
        as_json = json.dumps(document, indent=2, ensure_ascii=False, default=str)
        (output / "indexes.json").write_text(as_json + "\n")
        print(text, flush=True)
        progress(f"wrote indexes.md and indexes.json to {output}")
    return 2 if any(each.errors for each in results.values()) else 0
