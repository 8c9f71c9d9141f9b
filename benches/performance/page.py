"""Fills `page.template` with tables."""

import re
from collections.abc import Iterator, Mapping
from pathlib import Path
from string import Template

from harness import markdown
from harness.process import BenchmarkError
from versus import warmup
from versus.operations.bench import SHORT_WINDOW_S, SHORT_WINDOWS_MAX
from versus.operations.cases import FACTOR
from versus.operations.plan import CLOSE_FACTOR
from versus.report import number, times
from versus.vectors import library
from versus.vectors.data import FILTERED_QUERIES
from versus.vectors.measure import EQUAL_RECALL
from versus.workloads import YCSB

from performance import charts, operations, overload, plan, request_tables
from performance.build import PROFILES
from performance.figures import CPU, SERVERS, Figures, Pair, ratio
from performance.store import Identity

TEMPLATE = Path(__file__).with_name("page.template")
TRIAL = "**This is a trial run with little data and cold servers. Do not quote its figures.**\n\n"
MB = 1e6
# A smaller difference than this can be noise, and is not called a weakness.
WEAKNESS_RATIO_MIN = 1.1

ENGINE_WORKLOADS = {
    "sustained overwrites": "An overwrite, with a `memory` of 256 MB",
    "series-append": "An append to a time series",
    "flushed-mixed": "Half reads and half overwrites of flushed rows",
    "flushed-read": "A read of a flushed row",
}
ENGINE_UNCACHED_READS = {
    "a JSON order": "An uncached read of a JSON order",
    "one with Zstandard": "An uncached read of a JSON order with Zstandard",
    "a point": "An uncached read of one point",
    "100 points": "An uncached read of 100 points",
}
ENGINE_TABLES = {
    "time series": "points",
    "JSON": "JSON orders",
    "JSON with Zstandard": "JSON orders with Zstandard",
}
INDEXED_TABLES = {
    "attached index": "An attached index",
    "global index": "A global index",
    "view": "A materialized view",
    "vector index": "A vector index of 384 dimensions",
}
JOBS = {
    "streaming": "Streaming to a fourth node",
    "full repair": "A full repair",
    "incremental repair": "An incremental repair after 1 % of new rows",
    "view build": "The build of a materialized view",
    "view check": "A check of that view",
    "index build": "The build of an attached index",
}


def render(figures: Figures, identity: Identity) -> str:
    one, three = (figures.document(name)["options"] for name in ("one-node", "three-nodes"))
    timeouts = figures.compared("three-nodes", "lwt-hot", "timeouts")
    vectors = figures.document("vectors")
    scale_out, ordinary = (figures.document(name)["options"] for name in ("scale-out", "operations"))
    return Template(TEMPLATE.read_text()).substitute(
        trial=TRIAL if identity.quick else "",
        version=identity.version,
        profile=PROFILES[identity.profile],
        hardware=identity.hardware,
        file_system=identity.file_system,
        sync_ms=f"{figures.cell('disk', 'ms', 'median'):.2f}",
        tools=identity.tools,
        memory=f"{one['memory']:,}",
        in_flight=one["in_flight"],
        steady=warmup.RULE,
        one_warmup=one["max_warmup"],
        headline_warmup=one["headline_warmup"] or one["max_warmup"],
        three_warmup=three["max_warmup"],
        one_jit_percent=_jit_percent(figures, "one-node"),
        three_jit_percent=_jit_percent(figures, "three-nodes"),
        headline_chart=charts.headline(figures, identity.release).markdown(),
        one_node=request_tables.compared(figures, "one-node", plan.HEADLINE),
        last_release=_last_release(figures, identity.release, identity.profile) if identity.release else "",
        ycsb_chart=charts.ycsb(figures).markdown(),
        ycsb=request_tables.compared(figures, "one-node", plan.YCSB),
        ycsb_records=f"{YCSB.parameters['records']:,}",
        few_in_flight=request_tables.few_in_flight(figures),
        operations=operations.table(figures),
        operations_factor=FACTOR,
        operations_in_flight=ordinary["in_flight"],
        operations_short_warmup=f"{SHORT_WINDOW_S * SHORT_WINDOWS_MAX:g}",
        operations_close=CLOSE_FACTOR,
        operations_warmup=ordinary["max_warmup"],
        shards=plan.SHARDS,
        drivers=request_tables.drivers(figures),
        three_nodes=request_tables.compared(figures, "three-nodes", plan.THREE_NODES),
        messina_timeouts=f"{timeouts[0]:,}",
        cassandra_timeouts=f"{timeouts[1]:,}",
        cas_timeout=f"{three['cas_timeout'] / 1000:g}",
        strong=request_tables.strong(figures),
        space=_beside_cassandra(_space(figures)),
        compression=_beside_cassandra(_compression(figures)),
        documents=f"{figures.document('space')['options']['documents']:,}",
        startup=_startup(figures),
        engine_cpu=_beside_lsm(_engine_cpu(figures)),
        engine_files=_engine_files(figures),
        indexed_writes=_indexed_writes(figures),
        vector_build_cpu=f"{figures.cell('engines', 'CPU µs/row', 'vector index build'):g}",
        vector_build_serial=f"{figures.cell('engines', 'serial share', 'vector index build'):g}",
        model=_model(figures),
        sustained_gib=f"{plan.SUSTAINED_MIB / 1024:g}",
        sustained_memory=plan.SUSTAINED_MEMORY,
        sustained=_sustained(figures),
        vector_rows=f"{vectors['rows']:,}",
        vector_insert=number(vectors["results"]["Messina"]["insert_cpu_us"]),
        vectors=_vectors(figures),
        equal_recall=EQUAL_RECALL,
        filtered_queries=FILTERED_QUERIES,
        vector_warmup=vectors["options"]["max_warmup"],
        faiss=library.VERSION,
        vectors_compared=_vectors_compared(figures),
        grow_mb=f"{scale_out['size']:,}",
        clients_mb=f"{scale_out['clients_size']:,}",
        load_percent=scale_out["load"],
        scaling=_scaling(figures),
        jobs_mb=f"{figures.cell('jobs', 'MB', 'full repair'):,.0f}",
        jobs=_jobs(figures),
        incremental_percent=f"{figures.cell('jobs', 'bytes read', 'incremental repair'):.1f}",
        weaknesses="".join(f"- {each}\n" for each in _weaknesses(figures)),
        overload_build="",
        **overload.values(figures),
    )


def with_overload(text: str, figures: Figures, identity: Identity) -> str:
    """Replaces or adds that section of a page. It names its build, because the others keep theirs."""
    pattern = re.compile(rf"^{overload.HEADING}\n.*?(?=^(## [^\n]+\n))", re.MULTILINE | re.DOTALL)
    [found] = pattern.finditer(TEMPLATE.read_text())
    measured = figures.document(plan.OPEN_LOOP["Messina"])
    cassandra = figures.document(plan.OPEN_LOOP["Cassandra"])["versions"][-1]
    build = (
        f"{TRIAL if identity.quick else ''}This section was measured apart from the others, on {measured['date']}."
        f" The machine had {identity.hardware}, and {identity.file_system}. It compares {cassandra} with"
        f" {identity.version}, {PROFILES[identity.profile]}.\n\n"
    )
    section = Template(found[0]).substitute(overload.values(figures), overload_build=build)
    head, following, tail = pattern.sub("", text).partition(f"\n{found[1]}")
    if not following:
        raise BenchmarkError(f"the page has no section {found[1].strip()!r}, before which that on overload belongs")
    return f"{head}\n{section}{found[1]}{tail}"


def _last_release(figures: Figures, release: str, profile: str) -> str:
    build = "`--release` too" if profile == "release" else "`--profile dist`, without profile-guided optimisation"
    return (
        "### The last release\n\n"
        f"Cassandra's figures vary between runs, so the same run also measures Messina {release},"
        f" with its default engine. It is built with {build}. The sections below describe"
        " [YCSB](#ycsb) and the [writes on three nodes](#two-requests-in-flight)."
        f"\n\n{request_tables.baseline(figures, release)}\n\n"
    )


def _jit_percent(figures: Figures, name: str) -> str:
    samples = [each["cassandra"]["sample"] for each in figures.document(name)["comparisons"]]
    return f"{max(each['jit_share'] for each in samples) * 100:.0f}"


def _beside_cassandra(rows: Mapping[str, Pair]) -> str:
    def compared(messina: float, cassandra: float) -> str:
        # A short scan can take less CPU time than the kernel counts.
        return times(cassandra / messina) if messina and cassandra else "too short to measure"

    return markdown.table(
        ["Measurement", *SERVERS, request_tables.TIMES],
        ([name, *map(number, pair), compared(*pair)] for name, pair in rows.items()),
    )


def _beside_lsm(rows: Mapping[str, Pair]) -> str:
    return markdown.table(
        ["CPU, µs", "`sstable`", "`lsm`", "`sstable` / `lsm`"],
        ([name, *map(number, pair), f"{ratio(pair):.2f}"] for name, pair in rows.items()),
    )


def _results(rows: Mapping[str, str]) -> str:
    return markdown.table(["Measurement", "Result"], rows.items())


def _space(figures: Figures) -> dict[str, Pair]:
    options = figures.document("space")["options"]
    rows, points = f"{options['rows']:,} rows", f"{options['series'] * 1000:,} points"
    return {
        f"Full scan of {rows}, s": figures.space("scans", "full scan", "duration_s"),
        f"`count(*)` of {rows}, s": figures.space("scans", "count(*)", "duration_s"),
        f"Data files of {rows}, MB": figures.space("space_bytes", "small rows", unit=MB),
        f"Data files of {points}, MB": figures.space("space_bytes", "time series", unit=MB),
    }


def _compression(figures: Figures) -> dict[str, Pair]:
    rows = {}
    for name in "LZ4", "Zstandard":
        rows[f"Data files with {name}, MB"] = figures.space("compression", name, 0, unit=MB)
        rows[f"CPU of a full scan with {name}, s"] = figures.space("compression", name, 1, "cpu_s")
    return rows


def _startup(figures: Figures) -> str:
    return _results(
        {
            "From an empty directory to the first read": f"{number(figures.startup_ms)} ms",
            "From an empty directory to an INSERT into a new table": (
                f"{number(figures.first_insert_ms)} ms"
            ),
            "Resident memory when idle": f"{number(figures.idle_mib)} MiB",
            "Commit log replay with two shards": f"{number(figures.replay_mib_per_s)} MiB/s",
        }
    )


def _engine_cpu(figures: Figures) -> dict[str, Pair]:
    parts = ("engines", ENGINE_WORKLOADS), ("engines-uncached", ENGINE_UNCACHED_READS)
    return {
        title: figures.engine_cpu(name, workload)
        for name, titles in parts
        for workload, title in titles.items()
    }


def _engine_files(figures: Figures) -> str:
    rows = {}
    for table, title in ENGINE_TABLES.items():
        count = figures.cell("engines", "rows", table)
        rows[f"Data files of {count:,.0f} {title}, MB"] = figures.engines(
            "engines", "data files, MB", table
        )
    for title, column in (
        ("Data files before the DROP of the larger of two tables, MB", "MB before DROP"),
        ("Time until that DROP has freed nine tenths, ms", "ms until a tenth is left"),
        ("Rewritten after that DROP, MB", "rewritten"),
        ("CPU on threads that exist once for each node, with four shards, %", "serial share"),
    ):
        rows[title] = figures.engines("engines", column)
    cells = ([title, *(f"{value:,g}" for value in pair)] for title, pair in rows.items())
    return markdown.table(["Measurement", "`sstable`", "`lsm`"], cells)


def _indexed_writes(figures: Figures) -> str:
    columns = {
        "CPU µs/write": "CPU for a write, µs",
        "serial share": "Serial share, %",
        "file reads per flushed row": "File reads for a flushed row",
    }
    return markdown.table(
        ["The table has", *columns.values()],
        (
            [title, *(f"{figures.cell('engines', column, table):g}" for column in columns)]
            for table, title in INDEXED_TABLES.items()
        ),
    )


def _model(figures: Figures) -> str:
    files = figures.many_files
    return _results(
        {
            "Write amplification at 64 GB, with 4 shards": number(
                figures.write_amplification(64, 4)
            ),
            "Write amplification at 10 TB, with 32 shards": number(
                figures.write_amplification(10_240, 32)
            ),
            f"CPU to open an engine of {files['files']:,} files": (
                f"{number(files['startup']['cpu_ms'])} ms"
            ),
        }
    )


def _sustained(figures: Figures) -> str:
    def cell(column: str, *labels: str) -> str:
        return number(figures.cell("sustained", column, *labels))

    return _results(
        {
            "CPU of a write in the second tenth of the load": f"{cell('CPU µs/write', '2')} µs",
            "CPU of a write in the last tenth": f"{cell('CPU µs/write', '10')} µs",
            "Writes a second in the last tenth": cell("writes/s", "10"),
            "Peak resident memory of the load": f"{cell('peak resident, MiB', '10')} MiB",
            "Restart after `kill -9`": f"{figures.cell('sustained', 'restart, s'):.1f} s",
        }
    )


def _vectors(figures: Figures) -> str:
    rows = []
    for each in figures.vectors().points:
        width = "1" if each.setting == "default" else each.setting.split()[-1]
        rows.append([_share(each.share), width, f"{each.recall:.3f}", number(each.cpu_us)])
    rows.sort(key=lambda row: (row[0] != "No filter", float(row[1])))
    return markdown.table(
        ["Rows that pass the filter", "`search_width`", "Recall@10", "CPU, µs"], rows
    )


def _vectors_compared(figures: Figures) -> str:
    results = {server: figures.vectors(server) for server in (*SERVERS, library.NAME)}
    rows = [["Insert", *(number(each.insert_cpu_us or 0) for each in results.values())]]
    for condition, share in {each.condition: each.share for each in figures.vectors().points}.items():
        cells = [
            request_tables.marked(f"{number(point.cpu_us)} ({point.recall:.3f})", is_steady=point.steady)
            if (point := each.at_equal_recall().get(condition))
            else "Recall not reached"
            for each in results.values()
        ]
        rows.append([f"Search, {_share(share).lower()}", *cells])
    return markdown.table(["CPU, µs (recall@10)", *results], rows)


def _share(share: float) -> str:
    return "No filter" if share == 1 else f"{share * 100:.2g} %"


def _scaling(figures: Figures) -> str:
    growth, (highest, at_rest) = figures.growth["growth"], figures.scaling_p99_ms
    return _results(
        {
            "From the start of the fourth node until balanced": f"{number(growth['join_s'])} s",
            "Cleanup after that": f"{number(growth['cleanup_s'])} s",
            "Client p99 at rest": f"{number(at_rest)} ms",
            "Client p99 during the worst change": f"{number(highest)} ms",
            "Requests that failed during the changes": (
                f"{sum(each['failed'] for each in figures.changes):,}"
            ),
        }
    )


def _jobs(figures: Figures) -> str:
    columns = {
        "CPU s/GB": "CPU, s for each GB",
        "serial share": "Serial share, %",
        "busiest shard": "Busiest shard, %",
    }
    return markdown.table(
        ["Job", *columns.values()],
        (
            [title, *(number(figures.cell("jobs", column, job)) for column in columns)]
            for job, title in JOBS.items()
        ),
    )


def _weaknesses(figures: Figures) -> Iterator[str]:
    """Only those that this run shows, so that the list cannot contradict the tables."""
    tables = {
        "Small rows take": figures.space("space_bytes", "small rows"),
        "A time series takes": figures.space("space_bytes", "time series"),
        "JSON with LZ4 takes": figures.space("compression", "LZ4", 0),
        "JSON with Zstandard takes": figures.space("compression", "Zstandard", 0),
    }
    candidates = {
        f"{name} more disk space than in Cassandra.": pair for name, pair in tables.items()
    }
    reads = {"flushed-read": ENGINE_WORKLOADS["flushed-read"], **ENGINE_UNCACHED_READS}
    cpu = _engine_cpu(figures)
    for title in reads.values():
        candidates[f"{title} takes more CPU with `sstable` than with `lsm`."] = cpu[title]
    candidates["A plain write takes more CPU in a strongly consistent table."] = figures.strong(
        "rows-write", CPU
    )
    candidates["Changes of the cluster raise client latency if the CPUs are busy."] = (
        figures.scaling_p99_ms
    )
    for each in operations.everything(figures):
        candidates[f"Cassandra takes less CPU for {each.name}."] = each.messina_us, each.cassandra_us
    return (text for text, pair in candidates.items() if ratio(pair) > WEAKNESS_RATIO_MIN)
