"""The results as Markdown, each beside its target."""

from harness import markdown

from versus.report import CLIENT_UTILIZATION_MAX, number
from versus.scale_out.clients import KILL
from versus.scale_out.data import MB
from versus.scale_out.large_partition import MEMORY_MIB
from versus.scale_out.options import ScaleOutOptions
from versus.scale_out.results import (
    Clients,
    Grow,
    Growth,
    LargePartition,
    MessinaGrowth,
)

GB = 1000 * MB
DEFAULT_SPEEDUP_MIN = 10
UNTHROTTLED_SPEEDUP_MIN = 15
STREAM_CPU_RATIO_MAX = 0.05
SERIAL_SHARE_MAX = 0.05
P99_RATIO_MAX = 2
RESIDENT_MAX_MB = 160


def grow(result: Grow, options: ScaleOutOptions) -> str:
    own = result.messina.growth
    rows = [["Messina", *_growth_cells(own), "", ""]]
    for name, rival, target in (
        ("Cassandra, defaults", result.cassandra_default, DEFAULT_SPEEDUP_MIN),
        ("Cassandra, unthrottled", result.cassandra_unthrottled, UNTHROTTLED_SPEEDUP_MIN),
    ):
        if rival:
            ratio = rival.total_s / own.total_s
            verdict = _verdict(f"≥ {target}", ratio >= target)
            rows.append([name, *_growth_cells(rival), number(ratio), verdict])
    heading = [f"3 nodes to 4, RF 3, {options.size:,} MB", "join, s", "cleanup, s"]
    heading += ["ring delay subtracted, s", "total, s", "CPU, s", "rows on the new node"]
    table = markdown.table([*heading, "times Messina's", "target"], rows)
    return f"{table}\n\n{_cpu(result.messina)}"


def _growth_cells(growth: Growth) -> list[str]:
    seconds = [growth.join_s, growth.cleanup_s, growth.subtracted_s, growth.total_s]
    cpu_s = growth.join_cpu_s + growth.cleanup_cpu_s
    return [*map(number, [*seconds, cpu_s]), f"{growth.share:.0%}"]


def _cpu(result: MessinaGrowth) -> str:
    growth, load = result.growth, result.load_cpu_s * GB / result.loaded_bytes
    rows = [["loading through CQL", number(result.loaded_bytes / MB), number(load), "", ""]]
    for name, cpu_s in (
        ("streaming", growth.join_cpu_s),
        ("streaming and cleanup", growth.join_cpu_s + growth.cleanup_cpu_s),
    ):
        cost = cpu_s * GB / result.streamed_bytes
        verdict = _verdict(f"≤ {STREAM_CPU_RATIO_MAX}", cost / load <= STREAM_CPU_RATIO_MAX)
        rows.append([name, *map(number, [result.streamed_bytes / MB, cost, cost / load]), verdict])
    heading = ["Messina, all nodes", "MB of replicas", "CPU, s/GB", "times loading", "target"]
    serial = growth.join_serial_cpu_s / growth.join_cpu_s
    verdict = _verdict(f"≤ {SERIAL_SHARE_MAX:.0%}", serial <= SERIAL_SHARE_MAX)
    return (
        f"{markdown.table(heading, rows)}\n\n"
        f"- The streams sent {number(result.wire_bytes / MB)} MB.\n"
        f"- Threads that exist once for each node took {serial:.1%} of the join's CPU ({verdict})."
    )


def clients(result: Clients, options: ScaleOutOptions) -> str:
    rest, rows = result.phases[0], []
    target = f"0 failed, ≤ {P99_RATIO_MAX}"
    for phase in result.phases:
        ratio = phase.p99_ms / rest.p99_ms if phase.p99_ms and rest.p99_ms else None
        is_met = ratio is not None and ratio <= P99_RATIO_MAX and not phase.failed
        figures = [phase.duration_s, phase.ops_per_s, phase.p99_ms, ratio]
        cells = ["none" if figure is None else number(figure) for figure in figures]
        is_judged = phase.name != KILL and not phase.name.startswith(rest.name)
        verdict = _verdict(target, is_met) if is_judged else ""
        rows.append([phase.name, *cells, f"{phase.failed:,}", verdict])
    heading = [f"QUORUM clients, {options.clients_size:,} MB", "s", "ops/s", "p99, ms"]
    peak = number(result.peak_ops_per_s)
    notes = [f"The rate is {result.load_percent} % of the peak, {peak} ops/s."]
    if result.peak_client_utilization > CLIENT_UTILIZATION_MAX:
        notes.append("latte's CPU, not Messina, limited the peak.")
    notes += [f"{each.name}: {each.errors[0]}" for each in result.phases if each.errors]
    table = markdown.table([*heading, "times at rest", "failed", "target"], rows)
    return f"{table}\n\n" + "\n".join(f"- {note}" for note in notes)


def large_partition(result: LargePartition, options: ScaleOutOptions) -> str:
    rows = [
        [name, number(peak / MB), _verdict(f"≤ {RESIDENT_MAX_MB}", peak <= RESIDENT_MAX_MB * MB)]
        for name, peak in (
            ("source, while loading", result.load_peak_bytes),
            (f"source, in a move of {number(result.move_s)} s", result.source_peak_bytes),
            ("receiver", result.receiver_peak_bytes),
        )
    ]
    title = f"A partition of {options.partition_size:,} MB, --memory {MEMORY_MIB}MB"
    return markdown.table([title, "peak resident, MB", "target"], rows)


def _verdict(target: str, is_met: bool) -> str:
    return f"{target}: {'met' if is_met else 'MISSED'}"


def phases(result: Clients) -> str:
    header = [f"At {result.load_percent} % of the peak", "s", "ops/s", "p99 ms", "Failed"]
    rows = [
        [
            phase.name,
            number(phase.duration_s),
            number(phase.ops_per_s),
            "no sample" if phase.p99_ms is None else number(phase.p99_ms),
            str(phase.failed),
        ]
        for phase in result.phases
    ]
    return markdown.table(header, rows)
