"""The options, cases and goals of `language`."""

# `flag` returns a field, and no shared default.
# ruff: noqa: RUF009

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from statistics import median

from harness.process import progress

from versus import cluster, install
from versus.figures import P99_MS, Goal
from versus.language.bench import Bench
from versus.language.cases import CONSTRAINED, EXISTING, FUNCTIONS, LARGE, SLICE, SMALL
from versus.options import Compared, Options, Profiled, flag
from versus.runner import Benchmark, Run, Step
from versus.servers import REQUEST_TIMEOUT_MS

SIZES = [SLICE, SMALL, LARGE]
LOOPS_IN_FLIGHT = [1, 16]
ROUND_S = 1
RATIO = "median ratio of CPU times"

DESCRIPTION = f"""\
Measures constraints, functions and aggregates on one node, and prints the figures beside their goals.
existing: statements that use none of them, beside --baseline. function: {SLICE} rows through
`return a + b;`, beside the operator. average: a user's aggregate of {SMALL:,} rows, beside avg. map: an
aggregate of {LARGE:,} rows into a map, beside {SMALL:,}. constraints: inserts with three constraints, beside
none. loop: the p99 of point reads beside endless loops. cassandra: the function beside Cassandra
{install.CASSANDRA_VERSION}, which needs JDK 17 and Maven. The second server takes the address after --address."""

# For each case: a statement, the one that it is compared with, and the highest ratio of their CPU times.
PAIRS = {
    "function": ("function", "operator", 1.3),
    "average": ("user-average", "avg", 2),
    "map": ("large-map", "small-map", 12),
    "constraints": ("checked-insert", "insert", 1.05),
}
GOALS = [
    *(Goal(f"{name} / baseline", RATIO, 1.01) for name in EXISTING),
    *(Goal(f"{name} / {other}", RATIO, limit) for name, other, limit in PAIRS.values()),
    Goal("function / Cassandra", RATIO, 0.2),
]


@dataclass(frozen=True)
class LanguageOptions(Compared, Profiled, Options):
    api_port: int = 0
    baseline: Path | None = flag(None, "another built messina, which adds the case existing", type=Path)
    window: int = flag(1, "seconds of warm-up before each case")
    max_warmup: int = flag(60, "seconds of warm-up for Cassandra's JIT compiler")
    duration: int = flag(7, "seconds of each case")

    def is_default(self, case: str) -> bool:
        return {"existing": bool(self.baseline), "cassandra": not self.messina_only}.get(case, True)

    def problems(self) -> Iterator[str]:
        yield from super().problems()
        if self.wants("existing") != bool(self.baseline):
            yield "--baseline and the case existing need each other"
        if self.wants("cassandra") and self.messina_only:
            yield "--messina-only excludes the case cassandra"


def summary(rounds: Sequence[tuple[float, float]]) -> dict[str, float]:
    """Each round has the CPU time of both statements, in µs."""
    own, other = map(median, zip(*rounds, strict=True))
    ratios = [first / second for first, second in rounds]
    return {RATIO: median(ratios), "lowest": min(ratios), "highest": max(ratios), "µs": own, "µs of the other": other}


def take_turns(first: Bench, name: str, second: Bench, other: str) -> dict[str, float]:
    """The statements alternate, so that a change in the machine's speed affects both."""
    progress(f"measuring {name}")
    first.warm_up(name, first.options.window)
    second.warm_up(other, first.options.window)
    rounds = range(first.options.duration // ROUND_S)
    return summary([(first.cpu_us(name, ROUND_S), second.cpu_us(other, ROUND_S)) for _ in rounds])


def measure(run: Run[LanguageOptions]) -> None:
    options, figures = run.options, run.figures
    beside = replace(options, address=options.address + 1)
    with cluster.start(run.messina, options) as own:
        bench = Bench(own, [CONSTRAINED, *FUNCTIONS], SIZES)
        if run.baseline:
            with cluster.start(run.baseline, beside) as nodes:
                baseline = Bench(nodes, [], SIZES)
                for name in EXISTING:
                    figures.add(f"{name} / baseline", take_turns(bench, name, baseline, name))
        for case, (name, other, _) in PAIRS.items():
            if options.wants(case):
                figures.add(f"{name} / {other}", take_turns(bench, name, bench, other))
                bench.profile(name)
        if options.wants("loop"):
            progress("measuring point reads beside endless loops")
            figures.add("point-read", {P99_MS: bench.read_p99_ms()})
            for loops in LOOPS_IN_FLIGHT:
                figures.add(f"point-read, endless loops: {loops}", {P99_MS: bench.read_p99_ms_beside_loops(loops)})
        if run.cassandra:
            progress("starting and warming up Cassandra")
            with cluster.start(run.cassandra, beside, options.all_cpus) as nodes:
                cassandra = Bench(nodes, FUNCTIONS, [SLICE])
                cassandra.warm_up("function", options.max_warmup)
                nodes.pin_jvms()
                figures.add("function / Cassandra", take_turns(bench, "function", cassandra, "function"))


BENCHMARK = Benchmark(
    "language",
    DESCRIPTION,
    LanguageOptions,
    [Step(["existing", *PAIRS, "loop", "cassandra"], measure)],
    GOALS,
    addresses=2,
    needs_latte=False,
    compared=["cassandra"],
    cassandra_overrides={
        "user_defined_functions_enabled": True,
        # Cassandra exits if a call exceeds it, as a cold one on a busy CPU can.
        "user_defined_functions_fail_timeout": f"{REQUEST_TIMEOUT_MS}ms",
    },
)
