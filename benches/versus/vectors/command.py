"""Measures each server in turn, and writes the report."""

import argparse
import contextlib
import functools
import json
import os
from collections.abc import Mapping, Sequence
from dataclasses import asdict, replace
from pathlib import Path

from harness import cargo, machine, markdown
from harness.cargo import ROOT
from harness.process import progress, require, run

from versus import bench, cluster
from versus import options as common
from versus.options import Options, positive
from versus.servers import Messina, Server
from versus.vectors import data
from versus.vectors.measure import Results, Run

REAL_ROWS = 116_791
# A compaction of Cassandra builds its graph again, which takes longer than the inserts.
COMPACTION_S = 24 * 3_600
DESCRIPTION = f"""\
Measures vector inserts and searches beside Apache Cassandra: recall@10 and server CPU, without a
filter and with filters of 0.1 to 50 %. The vectors are the glosses of WordNet, embedded once with
all-MiniLM-L6-v2, which takes up to twenty minutes and needs npm. Beyond {REAL_ROWS:,} rows they are
mixtures of two glosses."""


def parse(arguments: Sequence[str], cpus: Sequence[int]) -> tuple[Options, int]:
    parser = argparse.ArgumentParser(
        prog="benches/versus/run vectors", description=DESCRIPTION, allow_abbrev=False
    )
    option = functools.partial(common.add_option, parser)
    seconds = functools.partial(option, type=positive, metavar="SECONDS")
    option("--messina-only", "leave Cassandra out", action="store_true")
    option("--rows", "vectors to insert", type=positive, default=REAL_ROWS)
    # With less, Cassandra flushes the real rows in several parts.
    option("--memory", "MiB: --memory, or the JVM's heap", type=positive, default=8192)
    option("--in-flight", "concurrent requests", type=positive, default=16, metavar="COUNT")
    seconds("--window", "length of the warm-up before each measurement", default=2)
    seconds("--max-warmup", "length of the first warm-up", default=60)
    seconds("--duration", "length of a measurement", default=6)
    common.add_placement(parser, cpus)
    common.add_api_port(parser)
    output = os.path.relpath(ROOT / "target/versus")
    option("--output", "directory for report, JSON and plot", type=Path, default=output)
    given = vars(parser.parse_args(arguments))
    rows = given.pop("rows")
    options = replace(common.parse([], cpus), workloads=[], **given)
    common.check_placement(parser, options, cpus)
    common.check_api_port(parser, options)
    return options, rows


def render(results: Mapping[str, Results]) -> str:
    rows = []
    for server, each in results.items():
        if each.insert_cpu_us is not None:
            rows.append([server, "insert", "", "", f"{each.insert_cpu_us:,.0f}", ""])
        for point in each.points:
            figures = [f"{point.recall:.3f}", f"{point.cpu_us:,.0f}", f"{point.per_s:,.0f}"]
            rows.append([server, point.setting, f"{point.share:.1%}", *figures])
    return markdown.table(["server", "case", "rows that pass", "recall@10", "CPU µs", "per s"], rows)


def main(arguments: Sequence[str], cpus: Sequence[int]) -> int:
    options, rows = parse(arguments, cpus)
    require("taskset", "util-linux")
    cluster.check_ports(options, ("--api-port", options.api_port))
    output = options.output.resolve()
    output.mkdir(parents=True, exist_ok=True)
    binary = cargo.executable(options.binary, "messina", "messina")
    servers: list[Server] = [Messina(binary, {"api-port": options.api_port})]
    vectors = data.load(rows)
    results: dict[str, Results] = {}
    with contextlib.ExitStack() as stack:
        if not options.messina_only:
            servers.append(stack.enter_context(bench.administered_cassandra()))
        setup = f"{', '.join(server.version() for server in servers)}; {machine.hardware()}."
        os.sched_setaffinity(0, [options.client_cpu])
        try:
            for server in servers:
                # It has a client of its own, so latte is never run.
                with bench.start(server, Path("latte"), options) as running:
                    waiting = replace(running, admin=replace(running.admin, timeout_s=COMPACTION_S))
                    steps = Run(waiting, vectors, results.setdefault(server.name, Results()))
                    steps.prepare()
                    steps.measure()
        finally:  # A failed or interrupted run reports what it has.
            text = f"{setup}\n\n{render(results)}\n"
            measured = {name: asdict(each) for name, each in results.items()}
            document = {"setup": setup, "rows": rows, "results": measured}
            (output / "vectors.md").write_text(text)
            (output / "vectors.json").write_text(json.dumps(document, indent=2) + "\n")
            print(text, flush=True)
    run("plot", [data.python(), data.SCRIPTS / "plot.py", output / "vectors.json"], output, 300)
    progress(f"wrote vectors.md, vectors.json and vectors.png to {output}")
    return 0
