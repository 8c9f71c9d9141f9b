"""The results as Markdown, each beside its goal."""

from collections.abc import Mapping, Sequence

from harness import markdown

from versus.indexes.cases import MEMORY_MIB
from versus.indexes.options import IndexOptions
from versus.indexes.results import Build, Memory, Results
from versus.report import number
from versus.results import Measurement

# Messina's own goal, and that for its part of Cassandra's CPU time.
GOALS = {
    "write-sai": ("1.5 × plain", "0.2"),
    "write-global": ("3.5 × plain", "0.25"),
    "write-view": ("3.5 × plain", "0.25"),
    "read-sai": ("600 µs", "0.33"),
    "read-global": ("600 µs", "0.33"),
    "read-sai-and": ("2,000 µs", "0.33"),
    "read-sai-quorum": ("", "0.33"),
    "build-sai": ("3 s, p99 × 2", "0.5"),
    "build-view": ("15 s, p99 × 2", "0.5"),
}
RESIDENT_MAX_MIB = MEMORY_MIB + 64
RATIO_HEADING = ["CPU ratio; without JIT", "own goal", "goal of the ratio"]


def render(results: Mapping[str, Results], options: IndexOptions) -> str:
    """`results` is by server, Messina first."""
    servers = list(results.values())
    parts = [
        _workloads(" / ".join(results), servers, options),
        _builds(" / ".join(results), servers, options),
        *(_memory(each.memory, options) for each in servers if each.memory),
        *(f"Failed: {error}" for each in servers for error in each.errors),
    ]
    return "\n\n".join(filter(None, parts))


def _workloads(title: str, servers: Sequence[Results], options: IndexOptions) -> str:
    def relative(server: Results, name: str) -> float | None:
        plain, own = server.workloads.get("write-plain"), server.workloads.get(name)
        if plain and own and name.startswith("write-"):
            return own.sample.cpu_us_per_op / plain.sample.cpu_us_per_op
        return None

    def cpu(each: Measurement) -> tuple[float, float]:
        return each.sample.cpu_us_per_op, each.sample.cpu_us_per_op * each.sample.jit_share

    rows = []
    for name in dict.fromkeys(name for server in servers for name in server.workloads):
        found = [server.workloads.get(name) for server in servers]
        figures = [
            _cell([getattr(each.sample, metric) if each else None for each in found])
            for metric in ("ops_per_s", "p99_ms", "cpu_us_per_op")
        ]
        rows.append(
            [
                name + ("" if all(each.steady for each in found if each) else " †"),
                *figures,
                _cell([relative(server, name) for server in servers]),
                _ratio([cpu(each) for each in found if each]),
                *GOALS.get(name, ("", "")),
            ]
        )
    heading = [title, "ops/s", "p99, ms", "server CPU, µs/op", "× plain", *RATIO_HEADING]
    writes = f"overwrite {options.overwrite:,} rows" if options.overwrite else "insert new rows"
    note = (
        f"Reads are of {options.rows:,} flushed and compacted rows, {options.quorum_rows:,} at"
        f" QUORUM. Writes {writes}; their CPU time includes the flush. † is not steady."
    )
    return f"{markdown.table(heading, rows)}\n\n{note}" if rows else ""


def _builds(title: str, servers: Sequence[Results], options: IndexOptions) -> str:
    def figures(each: Build | None) -> list[float | None]:
        if each is None:
            return [None] * 5
        return [each.duration_s, each.cpu_s, each.p99_before_ms, each.p99_during_ms, each.failed]

    rows = []
    for name in dict.fromkeys(name for server in servers for name in server.builds):
        found = [server.builds.get(name) for server in servers]
        rows.append(
            [
                name,
                *map(_cell, zip(*map(figures, found), strict=True)),
                _ratio([(each.cpu_s, each.jit_cpu_s) for each in found if each]),
                *GOALS.get(name, ("", "")),
            ]
        )
    heading = [
        title,
        "time, s",
        "server CPU, s",
        "p99 before, ms",
        "p99 during, ms",
        "failed reads",
    ]
    note = (
        f"Builds are of {options.rows:,} rows, while a client reads {options.rate:,} a second by"
        " key. CPU time includes the flush, and excludes what that client costs at rest."
    )
    return f"{markdown.table([*heading, *RATIO_HEADING], rows)}\n\n{note}" if rows else ""


def _memory(result: Memory, options: IndexOptions) -> str:
    return (
        f"With `--memory {MEMORY_MIB}MB`, Messina built SAI and a view of {options.memory_rows:,}"
        f" rows in {number(result.duration_s)} s. Peak resident:"
        f" {result.build_peak_bytes / 2**20:.0f} MiB (goal {RESIDENT_MAX_MIB});"
        f" {result.load_peak_bytes / 2**20:.0f} MiB while loading."
    )


def _cell(values: Sequence[float | None]) -> str:
    if all(value is None for value in values):
        return ""
    return " / ".join("-" if value is None else number(value) for value in values)


def _ratio(cpu_and_jit: Sequence[tuple[float, float]]) -> str:
    """A short warm-up flatters Messina; leaving out the JIT compiler undoes a part of that."""
    if len(cpu_and_jit) < 2:
        return ""
    (messina, _), (cassandra, jit) = cpu_and_jit
    if cassandra <= jit:  # A build too short to stand out from the client's cost.
        return ""
    return f"{messina / cassandra:.2f}; {messina / (cassandra - jit):.2f}"
