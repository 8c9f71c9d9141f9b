"""What the figures of the page should reach. Misses go to the terminal, and never to the page."""

from collections.abc import Iterator
from dataclasses import dataclass

from versus.open_loop import plan as open_loop
from versus.report import number
from versus.scale_out.clients import P99_RATIO_MAX
from versus.scale_out.grow import STREAM_CPU_RATIO_MAX
from versus.vectors.plan import TENTH_CPU_RATIO_MAX, is_tenth

from performance import operations
from performance.figures import CPU, THROUGHPUT, Figures, ratio
from performance.plan import HEADLINE

MB_PER_MIB = 2**20 / 1e6

# Cassandra's CPU time for an operation on one node, divided by Messina's: what the packaged build
# must reach, and the goal beyond that.
HEADLINE_CPU_MIN = {
    "rows-write": (18, 25),
    "rows-read": (22, 30),
    "flushed-read": (15, 25),
    "flushed-mixed": (10, 15),
    "series-append": (14, 20),
    "series-slice": (15, 20),
}

# The same ratio on three nodes.
THREE_NODE_CPU_MIN = {"lwt-update": 10, "lwt-hot": 10, "counter-update": 10}

# The CPU time of this build, divided by that of a release: what it must stay below, and the goal.
RELEASE_CPU_MAX = {
    "0.5": {
        ("one-node", "series-append"): (0.85, 0.5),
        ("one-node", "ycsb-e"): (0.6, 0.3),
        ("three-nodes", "rows-write-2"): (0.75, 0.5),
    }
}

# The CPU time of `sstable`, divided by that of `lsm`.
ENGINE_CPU_MAX = {
    ("engines", "sustained overwrites"): 0.5,
    ("engines", "flushed-mixed"): 0.6,
    ("engines", "series-append"): 0.7,
    ("engines", "flushed-read"): 1,
    ("engines-uncached", "a JSON order"): 1.1,
    ("engines-uncached", "one with Zstandard"): 1.1,
    ("engines-uncached", "a point"): 1.1,
    ("engines-uncached", "100 points"): 1.1,
}


@dataclass(frozen=True)
class Goal:
    name: str
    value: float
    at_most: float | None = None
    at_least: float | None = None
    # A lower figure than `at_least`, whose miss is more serious.
    must_reach: float | None = None
    # The same for `at_most`.
    must_not_exceed: float | None = None

    def miss(self) -> str | None:
        if self.must_reach is not None and self.value < self.must_reach:
            return f"{self.name} is {number(self.value)}, and must be at least {self.must_reach}"
        if self.must_not_exceed is not None and self.value > self.must_not_exceed:
            return f"{self.name} is {number(self.value)}, and must be at most {self.must_not_exceed}"
        if self.at_most is not None and self.value > self.at_most:
            return f"{self.name} is {number(self.value)}, and should be at most {self.at_most}"
        if self.at_least is not None and self.value < self.at_least:
            return f"{self.name} is {number(self.value)}, and should be at least {self.at_least}"
        return None


def misses(figures: Figures, release: str | None) -> list[str]:
    groups = _requests, _operations, _space, _one_node, _engines, _scaling, _jobs
    goals = [*_last_release(figures, release), *(goal for group in groups for goal in group(figures))]
    found = [miss for goal in goals if (miss := goal.miss())]
    return found + overload_misses(figures) + _unsteady(figures)


def overload_misses(figures: Figures) -> list[str]:
    found = []
    for each in open_loop.GOALS:
        name, value = f"open-loop, {each.case}: {each.metric}", figures.open_loop("Messina", each.case)[each.metric]
        at_most, at_least = (None, each.limit) if each.at_least else (each.limit, None)
        found.append(f"{name} has no answers" if value is None else Goal(name, value, at_most, at_least).miss())
    return [miss for miss in found if miss]


def _last_release(figures: Figures, release: str | None) -> Iterator[Goal]:
    for (name, workload), (must, goal) in RELEASE_CPU_MAX.get(release or "", {}).items():
        times = ratio(figures.beside_baseline(name, workload))
        yield Goal(f"{name}, {workload}: CPU over that of {release}", times, goal, must_not_exceed=must)


def _requests(figures: Figures) -> Iterator[Goal]:
    def cheaper(name: str, workload: str, least: float, must: float | None = None) -> Goal:
        messina, cassandra = figures.compared(name, workload, CPU)
        title = f"{name}, {workload}: Cassandra's CPU over Messina's"
        return Goal(title, cassandra / messina, at_least=least, must_reach=must)

    for workload, (must, goal) in HEADLINE_CPU_MIN.items():
        yield cheaper("one-node", workload, goal, must)
    for workload, least in THREE_NODE_CPU_MIN.items():
        yield cheaper("three-nodes", workload, least)
    write, _ = figures.compared("three-nodes", "rows-write", CPU)
    for workload, most in ("lwt-update", 4), ("counter-update", 2):
        cpu, _ = figures.compared("three-nodes", workload, CPU)
        yield Goal(f"three-nodes, {workload}: CPU over that of rows-write", cpu / write, most)
    for workload, limit in ("rows-write", 1.5), ("rows-read", 1):
        times = ratio(figures.strong(workload, CPU))
        yield Goal(f"strong, {workload}: CPU over that of an eventual table", times, limit)
    times = ratio(figures.strong("lwt-update", THROUGHPUT))
    yield Goal("strong, lwt-update: throughput over that of an eventual table", times, at_least=2)
    for workload, least in ("lwt-update", 10), ("lwt-hot", 20):
        strong, _ = figures.strong(workload, THROUGHPUT)
        times = strong / figures.compared("three-nodes", workload, THROUGHPUT)[1]
        yield Goal(f"strong, {workload}: throughput over Cassandra's", times, at_least=least)
    yield Goal("vectors: recall@10", figures.vectors().points[0].recall, at_least=0.95)


def _operations(figures: Figures) -> Iterator[Goal]:
    worst = operations.worst(figures)
    yield Goal(f"{worst.name}: Cassandra's CPU over Messina's", worst.ratio, at_least=5, must_reach=1)
    points = figures.vectors().at_equal_recall()
    for each in points.values():
        if is_tenth(each) and "" in points:
            times = each.cpu_us / points[""].cpu_us
            yield Goal("vectors: CPU with a filter of 10 % over that without one", times, TENTH_CPU_RATIO_MAX)


def _unsteady(figures: Figures) -> list[str]:
    quoted = [*(operations.workload(figures, "one-node", each) for each in HEADLINE), operations.worst(figures)]
    return [
        f"the README quotes {each.name}, which was not steady; delete {each.measurement}.json to measure it again"
        for each in dict.fromkeys(quoted)
        if not each.is_steady
    ]


def _space(figures: Figures) -> Iterator[Goal]:
    for scan in "full scan", "count(*)":
        times = ratio(figures.space("scans", scan, "duration_s"))
        yield Goal(f"{scan}: time over Cassandra's", times, 0.1)
    for table, most in ("small rows", 1), ("time series", 0.6):
        times = ratio(figures.space("space_bytes", table))
        yield Goal(f"{table}: disk space over Cassandra's", times, most)
    for compressor in "LZ4", "Zstandard":
        times = ratio(figures.space("compression", compressor, 0))
        yield Goal(f"JSON with {compressor}: disk space over Cassandra's", times, 1)


def _one_node(figures: Figures) -> Iterator[Goal]:
    yield Goal("startup: ms to the first read", figures.startup_ms, 20)
    yield Goal("startup: ms to the first INSERT", figures.first_insert_ms, 100)
    yield Goal("startup: MB resident when idle", figures.idle_mib * MB_PER_MIB, 20)
    yield Goal("replay: MB/s", figures.replay_mib_per_s * MB_PER_MIB, at_least=500)
    last, second = (figures.cell("sustained", "CPU µs/write", tenth) for tenth in ("10", "2"))
    yield Goal("sustained: CPU of the last tenth over that of the second", last / second, 1.5)
    yield Goal("sustained: peak MiB", figures.cell("sustained", "peak resident, MiB", "10"), 576)


def _engines(figures: Figures) -> Iterator[Goal]:
    for (name, workload), most in ENGINE_CPU_MAX.items():
        times = ratio(figures.engine_cpu(name, workload))
        yield Goal(f"{name}, {workload}: CPU of sstable over that of lsm", times, most)
    for column, most in ("serial share", 2), ("file reads per flushed row", 0), ("rewritten", 0):
        yield Goal(f"engines, sstable: {column}", figures.cell("engines", column, "sstable"), most)
    for table, most in ("attached index", 2), ("global index", 2), ("view", 2), ("vector index", 10):
        yield Goal(f"engines, {table}: serial share", figures.cell("engines", "serial share", table), most)
    yield Goal("model: write amplification at 64 GB", figures.write_amplification(64, 4), 7)
    yield Goal("model: write amplification at 10 TB", figures.write_amplification(10_240, 32), 10)
    yield Goal("model: CPU ms to open the files", figures.many_files["startup"]["cpu_ms"], 100)
    yield Goal("model: CPU ms of a compaction step", figures.many_files["step"]["cpu_ms"], 1)


def _scaling(figures: Figures) -> Iterator[Goal]:
    growth = figures.growth
    streaming = growth["growth"]["join_cpu_s"] / growth["streamed_bytes"]
    loading = growth["load_cpu_s"] / growth["loaded_bytes"]
    yield Goal(
        "scale-out: CPU of streaming over loading", streaming / loading, STREAM_CPU_RATIO_MAX
    )
    yield Goal("scale-out: p99 over that at rest", ratio(figures.scaling_p99_ms), P99_RATIO_MAX)
    yield Goal("scale-out: failed requests", sum(each["failed"] for each in figures.changes), 0)


def _jobs(figures: Figures) -> Iterator[Goal]:
    for job in "streaming", "full repair", "view build":
        yield Goal(f"jobs, {job}: serial share", figures.cell("jobs", "serial share", job), 5)
    read = figures.cell("jobs", "bytes read", "incremental repair")
    yield Goal("jobs, incremental repair: percent of the bytes read", read, 3)
