"""The command line of `indexes`."""

import argparse
import functools
import os
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from harness.cargo import ROOT

from versus import options as common
from versus.options import Options, positive

TIMED_CASES = ("builds", "reads", "writes", "quorum")
CASES = (*TIMED_CASES, "memory")
REPLICAS = 3
# Two columns of 100 values each: every pair must be in equally many rows.
ROWS_UNIT = 10_000

DESCRIPTION = """\
Measures indexes and materialized views beside Apache Cassandra. builds: of SAI, a plain index and
a view, while a light client reads by key. reads: 100 rows by SAI and by a plain index, and the AND
of two SAI conditions of 1 % each. writes: to a plain table, and with SAI, a plain index or a view.
These three share one node, and the first two one table. quorum: the SAI read on three nodes.
memory: Messina's peak while it builds SAI and a view at once; it needs no quiet machine, and runs
only if named. Cassandra may use --client-cpu too while it starts, loads and warms up."""


@dataclass(frozen=True)
class IndexOptions:
    cases: list[str]
    rows: int
    quorum_rows: int
    memory_rows: int
    overwrite: int
    rate: int
    cassandra_only: bool
    cluster: Options


def row_count(text: str) -> int:
    if positive(text) % ROWS_UNIT:
        raise argparse.ArgumentTypeError(f"{text} is not a multiple of {ROWS_UNIT}")
    return int(text)


def parse(arguments: Sequence[str], cpus: Sequence[int]) -> IndexOptions:
    parser = _parser(cpus)
    given = vars(parser.parse_args(arguments))
    cases = list(dict.fromkeys(given.pop("cases") or TIMED_CASES))
    if unknown := [name for name in cases if name not in CASES]:
        parser.error(f"unknown case {unknown[0]!r}; choose from {', '.join(CASES)}")
    names = "rows", "quorum_rows", "memory_rows", "overwrite", "rate", "cassandra_only"
    own = {name: given.pop(name) for name in names}
    cluster = replace(common.parse([], cpus), workloads=[], **given)
    common.check_placement(parser, replace(cluster, nodes=REPLICAS), cpus)
    common.check_api_port(parser, cluster)
    if own["cassandra_only"] and cluster.messina_only:
        parser.error("--messina-only and --cassandra-only exclude each other")
    if own["cassandra_only"] and "memory" in cases:
        parser.error("memory measures only Messina")
    return IndexOptions(cases=cases, cluster=cluster, **own)


def _parser(cpus: Sequence[int]) -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        prog="benches/versus/run indexes", description=DESCRIPTION, allow_abbrev=False
    )
    option = functools.partial(common.add_option, parser)
    rows = functools.partial(option, type=row_count, metavar="ROWS")
    seconds = functools.partial(option, type=positive, metavar="SECONDS")
    option("cases", f"{', '.join(CASES)} (all but memory)", nargs="*", metavar="CASE")
    option("--messina-only", "leave Cassandra out", action="store_true")
    option("--cassandra-only", "leave Messina out", action="store_true")
    rows("--rows", "of builds and reads", default=1_000_000)
    rows("--quorum-rows", "of quorum; three JVMs load slowly", default=100_000)
    rows("--memory-rows", "of memory", default=10_000_000)
    overwrite = "writes change the indexed value in so many rows, and insert no new ones"
    option("--overwrite", overwrite, type=positive, default=0, metavar="ROWS")
    option("--rate", "reads per second during a build", type=positive, default=500)
    option("--memory", "MiB per node, except in memory", type=positive, default=1024)
    seconds("--window", "length of a warm-up window", default=3)
    seconds("--max-warmup", "longest warm-up of reads, writes or quorum", default=45)
    seconds("--duration", "length of a measurement, and of the rest before a build", default=5)
    common.add_placement(parser, cpus)
    common.add_api_port(parser)
    output = os.path.relpath(ROOT / "target/versus")
    option("--output", "directory for indexes.md and indexes.json", type=Path, default=output)
    return parser
