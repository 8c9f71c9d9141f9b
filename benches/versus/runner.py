"""Runs a benchmark: parses its command line, prepares the servers, measures its cases, and reports."""

import argparse
import contextlib
import json
import os
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, field, is_dataclass, replace
from functools import cached_property
from pathlib import Path
from typing import Any

from harness import cargo, machine
from harness.process import BenchmarkError, progress, require

from versus import cluster, install, procfs
from versus.bench import administered
from versus.figures import Figures, Goal
from versus.options import Options, add_flags, quick_defaults
from versus.report import BACKGROUND_UTILIZATION_MAX, TRIAL
from versus.servers import Baseline, Cassandra, Messina, Server


@dataclass(frozen=True)
class Step[O: Options]:
    """Cases that share their nodes. `measure` is called once if any is chosen, and measures those that are."""

    cases: Sequence[str]
    measure: Callable[[Run[O]], None]


@dataclass(frozen=True)
class Benchmark[O: Options]:
    # The first word of its command line, and the name of its files.
    name: str
    description: str
    options: type[O]
    steps: Sequence[Step[O]]
    goals: Sequence[Goal] = ()
    # Names that stand for several cases.
    groups: Mapping[str, Sequence[str]] = field(default_factory=dict)
    # How many addresses it uses, if that is more than `nodes`.
    addresses: int = 0
    needs_latte: bool = True
    messina_overrides: Mapping[str, object] = field(default_factory=dict)
    # The cases that run on Cassandra.
    compared: Sequence[str] = ()
    cassandra_release: str = install.CASSANDRA_VERSION
    cassandra_overrides: Mapping[str, object] = field(default_factory=dict)
    # Checks or installs what else it needs, while all CPUs are still available.
    prepare: Callable[[O], object] | None = None
    # Draws the JSON file of a run without failures.
    plot: Callable[[Path], None] | None = None
    has_own_report: bool = False

    @property
    def cases(self) -> list[str]:
        return list(dict.fromkeys(case for step in self.steps for case in step.cases))

    def parse(self, arguments: Sequence[str], cpus: Sequence[int]) -> O:
        prog = f"benches/versus/run {self.name}".strip()
        parser = argparse.ArgumentParser(prog, description=self.description, allow_abbrev=False)
        names = ", ".join([*self.cases, *self.groups])
        others = [case for case in self.cases if not self.options().is_default(case)]
        default = f"all but {', '.join(others)}" if others else "all"
        parser.add_argument("cases", help=f"{names} ({default})", nargs="*", metavar="CASE")
        parser.add_argument("--only", help="another way to name cases", nargs="+", default=[], metavar="CASE")
        add_flags(parser, self.options)
        given = vars(parser.parse_args(arguments))
        cases = self.expand([*given.pop("cases"), *given.pop("only")])
        if unknown := [case for case in cases if case not in self.cases]:
            parser.error(f"unknown case {unknown[0]!r}; choose from {names}")

        if given.get("quick"):
            given = quick_defaults(self.options) | given
        options = self.options(**{"server_cpus": [cpus[0]], "client_cpu": cpus[-1], **given})
        options = replace(options, cases=cases or [*filter(options.is_default, self.cases)])
        last = options.address + max(self.addresses, options.nodes)
        if not (options.address.is_loopback and last.is_loopback):
            parser.error(f"--address {options.address}: the nodes need loopback addresses")
        if not {*options.all_cpus} <= {*cpus}:
            parser.error(f"only these CPUs are available: {', '.join(map(str, cpus))}")
        if problem := next(options.problems(), None):
            parser.error(problem)
        return options

    def expand(self, names: Sequence[str]) -> list[str]:
        """Replaces groups by their cases, and keeps the first of each."""
        return list(dict.fromkeys(case for name in names for case in self.groups.get(name, (name,))))


class Run[O: Options]:
    """What the steps of a benchmark share. Each server is built or installed on first use."""

    def __init__(self, benchmark: Benchmark[O], options: O, stack: contextlib.ExitStack) -> None:
        self.benchmark, self.options, self._stack = benchmark, options, stack
        self.figures = Figures([*benchmark.goals])
        # Further entries of the JSON file, which `benches/performance` and the plots read.
        self.details: dict[str, object] = {}
        self.errors: list[str] = []
        self.versions: list[str] = []
        # The most that other programs used of the chosen CPUs, just before a step or a server started.
        self.background_utilization = 0.0

    @cached_property
    def messina(self) -> Messina:
        binary = cargo.executable(self.options.binary, "messina", "messina")
        return Messina(binary, self.benchmark.messina_overrides)

    @cached_property
    def baseline(self) -> Baseline | None:
        binary = self.options.baseline
        return Baseline(binary.resolve(), self.benchmark.messina_overrides) if binary else None

    @cached_property
    def cassandra(self) -> Cassandra | None:
        benchmark, release = self.benchmark, self.benchmark.cassandra_release
        if self.options.messina_only or not self.options.wants(*benchmark.compared):
            return None
        return Cassandra(install.cassandra(release), release, benchmark.cassandra_overrides)

    @cached_property
    def administered_cassandra(self) -> Server | None:
        return self._stack.enter_context(administered(self.cassandra)) if self.cassandra else None

    @cached_property
    def latte(self) -> Path:
        return install.latte()

    def servers(self) -> Iterator[Server]:
        """Each of the chosen servers, as `bench.start` takes them."""
        messina = None if self.options.cassandra_only else self.messina
        for server in filter(None, [messina, self.baseline, self.administered_cassandra]):
            self.check_background()
            yield server

    def check_background(self) -> None:
        utilization = procfs.utilization(self.options.all_cpus)
        self.background_utilization = max(self.background_utilization, utilization)

    @contextlib.contextmanager
    def attempt(self, what: str) -> Iterator[None]:
        """Records a failure and goes on, because the other cases take minutes and do not depend on it."""
        try:
            yield
        except BenchmarkError as error:
            self.errors.append(f"{what}: {error}")
            progress(f"error: {self.errors[-1]}")

    def prepare(self) -> None:
        benchmark, options = self.benchmark, self.options
        require("taskset", "util-linux")
        if options.profile:
            require("perf", "linux-perf")
        cluster.check_ports(replace(options, nodes=max(benchmark.addresses, options.nodes)))
        if not benchmark.has_own_report:
            options.output.mkdir(parents=True, exist_ok=True)
        if benchmark.prepare:
            benchmark.prepare(options)
        servers: list[Server | None] = [None if options.cassandra_only else self.messina, self.baseline, self.cassandra]
        self.versions = [server.version() for server in servers if server]
        if benchmark.needs_latte and self.latte:
            self.versions.append(f"latte {install.LATTE_VERSION}")
        # The servers' CPUs are theirs alone, also while this program polls.
        os.sched_setaffinity(0, [options.client_cpu])

    def measure(self) -> None:
        for step in self.benchmark.steps:
            if chosen := [case for case in step.cases if case in self.options.cases]:
                self.check_background()
                with self.attempt(", ".join(chosen)):
                    step.measure(self)

    def to_markdown(self) -> str:
        if self.options.quick:
            self.figures.note(TRIAL)
        if self.background_utilization > BACKGROUND_UTILIZATION_MAX:
            percent = self.background_utilization * 100
            self.figures.note(f"Other programs used {percent:.0f} % of the CPUs; repeat when idle.")
        parts = [f"{', '.join(self.versions)}; {machine.hardware()}.", self.figures.to_markdown()]
        return "\n\n".join(filter(None, [*parts, *(f"Failed: {error}" for error in self.errors)])) + "\n"

    def to_json(self) -> str:
        document = {
            "options": asdict(self.options),
            "hardware": machine.hardware(),
            "versions": self.versions,
            "background_utilization": self.background_utilization,
            "figures": self.figures.rows,
            "errors": self.errors,
            **self.details,
        }
        return json.dumps(document, indent=2, ensure_ascii=False, default=_to_json) + "\n"

    def report(self) -> Path:
        """Returns the JSON file."""
        text, name, output = self.to_markdown(), self.benchmark.name, self.options.output.resolve()
        print(text, end="", flush=True)
        (output / f"{name}.md").write_text(text)
        (output / f"{name}.json").write_text(self.to_json())
        progress(f"wrote {name}.md and {name}.json to {output}")
        return output / f"{name}.json"


def main[O: Options](benchmark: Benchmark[O], arguments: Sequence[str]) -> int:
    options = benchmark.parse(arguments, sorted(os.sched_getaffinity(0)))
    with contextlib.ExitStack() as stack:
        run = Run(benchmark, options, stack)
        run.prepare()
        try:
            run.measure()
        finally:  # An interrupted run reports what it has.
            file = None if benchmark.has_own_report else run.report()
    if run.errors:
        return 2
    if file and benchmark.plot:
        benchmark.plot(file)
    return 0


def _to_json(value: Any) -> object:
    return vars(value) if is_dataclass(value) else str(value)
