"""The command line of `speed`."""

import argparse
import functools
import os
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from harness.cargo import ROOT

from versus import options as common
from versus.options import Options, port, positive

DEFAULT_PARTS = ("scan", "space", "compression", "growth", "uncached", "shards")
PARTS = (*DEFAULT_PARTS, "tail", "slow-disk")
COMPARED_PARTS = {"scan", "space", "compression", "uncached", "tail"}
# Of the rows in `growth`, and of the data to the memory in `uncached` and `slow-disk`.
FACTOR = 10
# The key and the values of a row of `rows.rn`.
ROW_BYTES = 10 + 5 * 34
SHARDS = 2

DESCRIPTION = """\
Measures one node. Beside Apache Cassandra: scan: a paged full scan and count(*) of flushed rows.
space: the data files of those rows and of a time series after a major compaction. compression: the
same of JSON documents with LZ4 and with Zstandard, and a scan of each. uncached: uniform
reads of ten times --small-memory; Cassandra keeps the heap of --memory. tail: p99.9 of half reads
and half overwrites in an open loop, at half of Cassandra's best throughput. Messina only: growth:
the CPU of a read at ten times the rows, all of them cached. shards: two shards against one, both on
--server-cpus. slow-disk: the reads of uncached on a disk with a read latency and without the page
cache, then reversed slices and indexed reads, and reads of a few hot rows beside each; it needs
root, FUSE, a loop device and a C compiler."""

# Default, with `--quick`, unit and help.
SIZES = {
    "rows": (2_000_000, 20_000, "ROWS", "of scan, space and tail"),
    "series": (1_000, 10, "COUNT", "partitions of 1,000 points in space"),
    "documents": (300_000, 5_000, "ROWS", "of compression"),
    "cached_rows": (1_000_000, 20_000, "ROWS", "the larger table of growth"),
    "tail_duration": (20 * 60, 3, "SECONDS", "length of the open loop of tail"),
}


@dataclass(frozen=True)
class SpeedOptions:
    parts: list[str]
    rows: int
    series: int
    documents: int
    cached_rows: int
    tail_duration: int
    rate: int | None
    small_memory: int
    uncached_size: int
    disk_latency: int
    hot_rate: int
    shard_aware_port: int
    cluster: Options

    @property
    def uncached_rows(self) -> int:
        return self.uncached_size * 2**20 // ROW_BYTES


def parse(arguments: Sequence[str], cpus: Sequence[int]) -> SpeedOptions:
    parser = _parser(cpus)
    given = vars(parser.parse_args(arguments))
    parts = list(dict.fromkeys(given.pop("parts") or DEFAULT_PARTS))
    if unknown := [name for name in parts if name not in PARTS]:
        parser.error(f"unknown part {unknown[0]!r}; choose from {', '.join(PARTS)}")
    for name, (default, quick, *_) in (SIZES | common.DURATIONS).items():
        given[name] = given[name] or (quick if given["quick"] else default)
    size = 4 if given["quick"] else FACTOR * given["small_memory"]
    given["uncached_size"] = given["uncached_size"] or size
    names = "rate", "small_memory", "uncached_size", "disk_latency", "hot_rate", "shard_aware_port"
    own = {name: given.pop(name) for name in (*SIZES, *names)}
    cluster = replace(common.parse([], cpus), workloads=[], **given)
    options = SpeedOptions(parts=parts, cluster=cluster, **own)

    common.check_placement(parser, cluster, cpus)
    common.check_api_port(parser, cluster)
    if options.shard_aware_port in (cluster.cql_port, cluster.storage_port, cluster.api_port):
        parser.error("--shard-aware-port must differ from the other ports")
    if len(cluster.server_cpus) > SHARDS:
        parser.error("--server-cpus takes one CPU, or two for shards")
    if options.cached_rows < FACTOR:
        parser.error(f"--cached-rows must be at least {FACTOR}")
    if "tail" in parts and cluster.messina_only and not options.rate:
        parser.error("tail takes its rate from Cassandra; with --messina-only, give --rate")
    return options


def _parser(cpus: Sequence[int]) -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        prog="benches/versus/run speed", description=DESCRIPTION, allow_abbrev=False
    )
    option = functools.partial(common.add_option, parser)
    count = functools.partial(option, type=positive)
    option("parts", f"{', '.join(PARTS)} (all but tail and slow-disk)", nargs="*", metavar="PART")
    option("--quick", "little data and cold servers, to try the set-up", action="store_true")
    option("--messina-only", "leave Cassandra out", action="store_true")
    for name, (default, quick, unit, text) in SIZES.items():
        count(
            f"--{name.replace('_', '-')}", f"{text} ({default}; {quick} with --quick)", metavar=unit
        )
    count("--rate", "operations per second of tail (half of Cassandra's best)")
    count("--memory", "--memory, or the JVM's heap", default=1024, metavar="MIB")
    count("--small-memory", "Messina's in uncached and slow-disk", default=128, metavar="MIB")
    size = "keys and values of uncached and slow-disk (ten times --small-memory; 4 with --quick)"
    count("--uncached-size", size, metavar="MIB")
    count("--disk-latency", "of a read in slow-disk", default=1000, metavar="MICROSECONDS")
    count("--hot-rate", "reads of hot rows per second in slow-disk", default=500, metavar="RATE")
    common.add_durations(parser)
    common.add_placement(parser, cpus)
    common.add_api_port(parser)
    option("--shard-aware-port", "of shards", type=port, default=19142, metavar="PORT")
    output = os.path.relpath(ROOT / "target/versus")
    option("--output", "directory for speed.md and speed.json", type=Path, default=output)
    return parser
