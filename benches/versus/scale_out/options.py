"""The command line of `scale-out`."""

import argparse
import functools
import os
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from harness.cargo import ROOT

from versus import options as common
from versus.options import Options, port, positive

CASES = ("grow", "clients", "large-partition", "repair", "repair-clients")
REPLICAS = 3
# A node never takes the address of one that has left.
ADDRESSES = 6

DESCRIPTION = """\
Measures changes of a cluster. grow: the time and CPU to go from three nodes to four, beside
Apache Cassandra. clients: failed requests and p99 during each change. large-partition: the memory
to move one partition. repair: its time, CPU and traffic, beside Cassandra. repair-clients: p99
during repairs. Where no client runs meanwhile, the nodes share
--server-cpus and --client-cpu. Sizes count the bytes of keys and values of all replicas."""


@dataclass(frozen=True)
class ScaleOutOptions:
    cases: list[str]
    size: int
    clients_size: int
    partition_size: int
    load: int
    api_port: int
    # Of the first three nodes.
    cluster: Options

    @property
    def all_cpus(self) -> list[int]:
        return sorted({*self.cluster.server_cpus, self.cluster.client_cpu})


def parse(arguments: Sequence[str], cpus: Sequence[int]) -> ScaleOutOptions:
    parser = _parser(cpus)
    given = vars(parser.parse_args(arguments))
    cases = list(dict.fromkeys(given.pop("cases") or CASES))
    if unknown := [name for name in cases if name not in CASES]:
        parser.error(f"unknown case {unknown[0]!r}; choose from {', '.join(CASES)}")
    names = "size", "clients_size", "partition_size", "load", "api_port"
    own = {name: given.pop(name) for name in names}
    cluster = replace(common.parse([], cpus), workloads=[], nodes=REPLICAS, **given)
    common.check_placement(parser, replace(cluster, nodes=ADDRESSES), cpus)
    if own["api_port"] in (cluster.cql_port, cluster.storage_port):
        parser.error("--api-port must differ from the other ports")
    return ScaleOutOptions(cases=cases, cluster=cluster, **own)


def _parser(cpus: Sequence[int]) -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        prog="benches/versus/run scale-out", description=DESCRIPTION, allow_abbrev=False
    )
    option = functools.partial(common.add_option, parser)
    megabytes = functools.partial(option, type=positive, metavar="MB")
    option("cases", f"{', '.join(CASES)} (all)", nargs="*", metavar="CASE")
    option("--messina-only", "leave Cassandra out of grow and repair", action="store_true")
    megabytes("--size", "data of grow and repair", default=1000)
    megabytes("--clients-size", "data of clients and repair-clients", default=200)
    megabytes("--partition-size", "data of large-partition", default=1000)
    option("--load", "rate of clients, in percent of the peak", type=positive, default=50)
    option("--memory", "MiB per node in grow and clients", type=positive, default=1024)
    option("--duration", "seconds at the peak rate, and at rest", type=positive, default=10)
    common.add_placement(parser, cpus)
    option("--api-port", "port for administration", type=port, default=10100, metavar="PORT")
    output = os.path.relpath(ROOT / "target/versus")
    option("--output", "directory for scale-out.md and scale-out.json", type=Path, default=output)
    return parser
