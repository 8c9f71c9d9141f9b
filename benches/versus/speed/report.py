"""The results as Markdown, each beside its goal."""

from collections.abc import Callable, Mapping, Sequence

from harness import markdown

from versus.latte import OPEN_LOOP_IN_FLIGHT
from versus.report import number
from versus.results import Measurement
from versus.speed import device, scan, slow_disk
from versus.speed.options import SpeedOptions
from versus.speed.results import Results, SlowDisk

# latte drops the requests that it is too late for, and their latency with them.
RATE_KEPT_MIN = 0.99


def render(results: Mapping[str, Results], options: SpeedOptions) -> str:
    """`results` is by server, Messina first."""
    messina = results["Messina"]
    parts = [
        _compared(results, options),
        _relative(messina, options),
        _slow_disk(messina.slow_disk, options) if messina.slow_disk else "",
        "\n".join(f"- {note}" for note in _notes(results, options)),
    ]
    return "\n\n".join(filter(None, parts))


def _compared(results: Mapping[str, Results], options: SpeedOptions) -> str:
    servers, rows = list(results.values()), []

    def row(name: str, goal: str, figures: Sequence[float | None]) -> None:
        if any(figure is not None for figure in figures):
            cells = ["-" if figure is None else number(figure) for figure in figures]
            first, last = figures[0], figures[-1]
            ratio = number(first / last) if len(figures) > 1 and first and last else ""
            rows.append([name, *cells, ratio, goal])

    for name in "full scan", "count(*)":
        scans = [each.scans.get(name) for each in servers]
        row(f"{name} of {options.rows:,} rows, s", "0.1", [s.duration_s if s else None for s in scans])
        row("its server CPU, s", "", [s.cpu_s if s else None for s in scans])
    for name, count in ("small rows", options.rows), ("time series", options.series * 1000):
        sizes = [each.space_bytes.get(name) for each in servers]
        row(f"{name} on disk, {count:,} rows, MB", "1", [size and size / 1e6 for size in sizes])
    for name in "LZ4", "Zstandard":
        found = [each.compression.get(name) for each in servers]
        title = f"{options.documents:,} documents with {name}, MB"
        row(title, "1", [one[0] / 1e6 if one else None for one in found])
        row("server CPU of their scan, s", "", [one[1].cpu_s if one else None for one in found])
    name = f"uniform read of {options.uncached_size:,} MiB"
    samples = [each.uncached.sample if each.uncached else None for each in servers]
    name += _mark([each.uncached for each in servers if each.uncached])
    row(f"{name}, server CPU, µs/op", "0.2", [s.cpu_us_per_op if s else None for s in samples])
    tails = [each.tail.report if each.tail else None for each in servers]
    row(f"open loop of {options.tail_duration} s, ops/s", "", [t.ops_per_s if t else None for t in tails])
    row("its p50, ms", "", [t.p50_ms if t else None for t in tails])
    row("its p99, ms", "", [t.p99_ms if t else None for t in tails])
    row("its p99.9, ms", "0.2", [t.p999_ms if t else None for t in tails])
    return markdown.table(["", *results, "ratio", "goal"], rows) if rows else ""


def _relative(messina: Results, options: SpeedOptions) -> str:
    rows = []

    def row(name: Callable[[str], str], goal: str, measurements: Mapping[int, Measurement]) -> None:
        if len(measurements) == 2:
            sizes = " / ".join(f"{size:,}" for size in reversed(list(measurements)))
            base, larger = (each.sample.cpu_us_per_op for each in measurements.values())
            title = name(sizes) + _mark(list(measurements.values()))
            rows.append([title, f"{number(larger)} / {number(base)}", number(larger / base), goal])

    row("read of {} cached rows".format, "1.3", messina.growth)
    for workload, measurements in messina.shards.items():
        row(f"{workload}, {{}} shards".format, "1.1", measurements)
    heading = [f"Messina, {options.cluster.memory} MiB", "server CPU, µs/op", "ratio", "goal"]
    return markdown.table(heading, rows) if rows else ""


def _slow_disk(result: SlowDisk, options: SpeedOptions) -> str:
    figures = {
        f"uniform reads per second, {slow_disk.IN_FLIGHT} in flight": [result.uniform.ops_per_s],
        "hot rows beside them: p50; p99 (goal 2), ms": [result.hot.p50_ms, result.hot.p99_ms],
        "hot rows at rest: p50; p99, ms": [result.hot_at_rest.p50_ms, result.hot_at_rest.p99_ms],
        "disk reads per uniform read": [result.disk_reads_per_op],
        "their mean latency, ms; mean queue depth": [
            result.disk_latency_ms,
            result.disk_queue_depth,
        ],
        "server CPU, % of a core": [result.server_utilization * 100],
        "the disk alone: latency, ms": [result.probe_latency_ms],
        f"its reads per second with {device.PROBE_THREADS} threads": [result.probe_reads_per_s],
    }
    for name, other in result.others.items():
        figures[f"{name} per second, {slow_disk.IN_FLIGHT} in flight"] = [other.cold.ops_per_s]
        hot = [other.hot.p50_ms, other.hot.p99_ms]
        figures[f"hot rows beside {name}: p50; p99 (goal 2), ms"] = hot
    title = (
        f"Messina, {options.small_memory} MiB, with {options.uncached_size:,} MiB on a slow disk"
    )
    rows = [[name, "; ".join(map(number, values))] for name, values in figures.items()]
    return markdown.table([title, "result"], rows)


def _mark(measurements: Sequence[Measurement]) -> str:
    return "" if all(each.steady for each in measurements) else " †"


def _notes(results: Mapping[str, Results], options: SpeedOptions) -> list[str]:
    common, notes = options.cluster, []
    if common.quick:
        notes.append("A trial run (--quick): the servers are cold. Do not quote these figures.")
    if {"growth", "uncached", "shards"} & {*options.parts}:
        notes.append(f"† is not steady after {common.max_warmup} s of warm-up.")
    if "scan" in options.parts:
        notes.append(
            f"A scan is the fastest of {scan.ROUNDS}, in pages of {scan.PAGE_ROWS:,} rows."
        )
    if "space" in options.parts:
        notes.append("Tables have the default compression, which is LZ4 in Cassandra.")
    if "uncached" in options.parts:
        notes.append(
            f"In the uniform reads, Messina has {options.small_memory} MiB, and Cassandra a heap of"
            f" {common.memory} MiB. The page cache may hold the data."
        )
    if "shards" in options.parts and len(common.server_cpus) == 1:
        notes.append("The two shards share one CPU; give each its own with --server-cpus.")
    for name, each in results.items():
        if each.best_ops_per_s:
            notes.append(f"The open loop is half of {name}'s {number(each.best_ops_per_s)} ops/s.")
        if each.tail and (kept := each.tail.report.ops_per_s / each.tail.rate) < RATE_KEPT_MIN:
            notes.append(
                f"{name} got only {kept * 100:.1f} % of {each.tail.rate:,} ops/s, so its latency is"
                f" understated: latte was late, or had {OPEN_LOOP_IN_FLIGHT:,} requests in flight."
            )
    return notes
