"""The options that all benchmarks have, and the command line that their fields declare."""

# `flag` returns a field, and no shared default.
# ruff: noqa: RUF009

import argparse
import os
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, fields
from ipaddress import IPv4Address
from pathlib import Path
from typing import Any

from harness.cargo import ROOT


def positive(text: str) -> int:
    if not text.isdecimal() or int(text) == 0:
        raise argparse.ArgumentTypeError(f"{text!r} is not a positive integer")
    return int(text)


def port(text: str) -> int:
    if positive(text) > 65535:
        raise argparse.ArgumentTypeError(f"{text} is not a port")
    return int(text)


def cpu_list(text: str) -> list[int]:
    return [int(cpu) for cpu in text.split(",")]


def flag(default: Any, text: str, *, quick: int | None = None, name: str = "", **settings: Any) -> Any:
    """A field that is a flag: a switch if `default` is false, and else a positive integer.

    `quick` is the default with `--quick`, and `settings` are those of argparse, such as another `type`.
    """
    if default is False:
        settings = {"action": "store_true"}
    else:
        settings = {"type": positive, **settings}
        if quick is not None and default is not None:
            text += f" ({default}; {quick} with --quick)"
        elif default:
            text += f" ({default})"
    metadata = {"name": name, "quick": quick, "settings": {"help": text, **settings}}
    return field(default=default, metadata=metadata)


@dataclass(frozen=True)
class Options:
    """A subclass adds fields, and redeclares these to change a default or to make one a flag."""

    cases: Sequence[str] = ()
    nodes: int = 1
    sync: str = "periodic"
    in_flight: int = 256
    # Cassandra applies it to uncontended writes too, and a cold JVM misses its default.
    cas_timeout: int = 30_000
    window: int = 4
    max_warmup: int = 80
    duration: int = 10
    quick: bool = False
    messina_only: bool = False
    cassandra_only: bool = False
    baseline: Path | None = None
    shards: int = 1
    unaware_driver: bool = False
    profile: Path | None = None
    call_graph: str | None = None
    # A port of 0 is closed.
    shard_aware_port: int = 0
    memory: int = flag(1024, "MiB per node: --memory, or the JVM's heap", metavar="MIB")
    server_cpus: Sequence[int] = flag((), "one CPU, or one per node: 0,1,2 (the first)", type=cpu_list)
    client_cpu: int = flag(None, "the CPU of the client (the last)", type=int, metavar="CPU")
    address: IPv4Address = flag(IPv4Address("127.0.0.1"), "of the first node; others follow", type=IPv4Address)
    cql_port: int = flag(9142, "port for clients", type=port, metavar="PORT")
    storage_port: int = flag(7100, "port between nodes", type=port, metavar="PORT")
    api_port: int = flag(10100, "port for administration", type=port, metavar="PORT")
    binary: Path | None = flag(None, "a built messina, in place of a build with the profile dist", type=Path)
    output: Path = flag(Path(os.path.relpath(ROOT / "target/versus")), "directory for the report", type=Path)

    @property
    def addresses(self) -> list[str]:
        return [self.address_of(node) for node in range(self.nodes)]

    @property
    def all_cpus(self) -> list[int]:
        return sorted({*self.server_cpus, self.client_cpu})

    @property
    def has_shard_aware_port(self) -> bool:
        return self.shards > 1 and not self.unaware_driver

    def address_of(self, node: int) -> str:
        return str(self.address + node)

    def cpu_of(self, node: int) -> int:
        return self.server_cpus[node % len(self.server_cpus)]

    def ports(self) -> dict[str, int]:
        """The open ports, by flag."""
        ports = {_flag_name(name): value for name, value in vars(self).items() if name.endswith("_port")}
        return {name: value for name, value in ports.items() if value}

    def wants(self, *cases: str) -> bool:
        """Whether one of these cases is chosen."""
        return any(case in self.cases for case in cases)

    def is_default(self, case: str) -> bool:
        """Whether the case runs if the command line names none."""
        return True

    def problems(self) -> Iterator[str]:
        """What is wrong with the command line."""
        owners: dict[int, str] = {}
        for name, value in self.ports().items():
            if (owner := owners.setdefault(value, name)) != name:
                yield f"{owner} and {name} must differ"
        if self.client_cpu in self.server_cpus:
            yield "the client needs a CPU that no server uses"
        if self.baseline and not self.baseline.is_file():
            yield f"--baseline {self.baseline}: no such file"
        if self.call_graph and not self.profile:
            yield "--call-graph needs --profile"


# Mixins for subclasses of `Options`. If they inherited from it, its fields would hide those of the next mixin.
@dataclass(frozen=True)
class Compared:
    messina_only: bool = flag(False, "leave Cassandra out")


@dataclass(frozen=True)
class Profiled:
    profile: Path | None = flag(
        None, "run perf record on Messina in each case, and keep its files here", type=Path, metavar="DIR"
    )
    call_graph: str | None = flag(None, "how perf record walks stacks (not at all)", type=str, choices=["fp", "dwarf"])


@dataclass(frozen=True)
class Steady:
    """The options of workloads that warm up until they are steady."""

    quick: bool = flag(False, "little data and cold servers, to try the set-up")
    window: int = flag(4, "seconds of a warm-up window; Messina's is a quarter of it with small tables", quick=1)
    max_warmup: int = flag(80, "seconds of the longest warm-up of a workload", quick=2)
    duration: int = flag(10, "seconds of a measurement; Messina's reads take at most 6", quick=2)


def add_flags(parser: argparse.ArgumentParser, kind: type[Options]) -> None:
    """The parser returns only the flags that are given."""
    for each in fields(kind):
        if each.metadata:
            name = each.metadata["name"] or _flag_name(each.name)
            parser.add_argument(name, dest=each.name, default=argparse.SUPPRESS, **each.metadata["settings"])


def quick_defaults(kind: type[Options]) -> dict[str, int]:
    return {each.name: each.metadata["quick"] for each in fields(kind) if each.metadata.get("quick")}


def _flag_name(field_name: str) -> str:
    return f"--{field_name.replace('_', '-')}"
