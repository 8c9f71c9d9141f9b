"""The options and the cases of `vectors`."""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path
from typing import cast

from harness import process

from versus import bench
from versus.figures import CASSANDRA, CPU_US, MESSINA, RATE, Goal
from versus.options import Compared, Options, flag
from versus.runner import Benchmark, Run, Step
from versus.vectors import data, library
from versus.vectors.measure import EQUAL_RECALL, Point, Results, Searches

REAL_ROWS = 116_791
# A compaction of Cassandra builds its graph again, which takes longer than the inserts.
COMPACTION_S = 24 * 3_600
DESCRIPTION = f"""\
Measures vector inserts and searches beside Apache Cassandra (search) and FAISS's HNSW index (faiss):
recall@10 and CPU, without a filter and with filters of 0.1 to 50 %. They are compared at the cheapest
setting of each that has a recall of at least {EQUAL_RECALL}. The vectors are the glosses of WordNet, embedded once with
all-MiniLM-L6-v2, which takes up to twenty minutes and needs npm. Beyond {REAL_ROWS:,} rows they are
mixtures of two glosses."""

GOALS = [Goal("insert", CPU_US, 0.2, over_server=CASSANDRA), Goal("insert", CPU_US, None, over_server=library.NAME)]
AT_EQUAL_RECALL = f"recall {EQUAL_RECALL}"
# Of a search whose filter passes a tenth of the rows, relative to one without a filter.
TENTH_CPU_RATIO_MAX = 4


@dataclass(frozen=True)
class VectorOptions(Compared, Options):
    rows: int = flag(REAL_ROWS, "vectors to insert")
    # With less, Cassandra flushes the real rows in several parts.
    memory: int = flag(8192, "MiB: --memory, or the JVM's heap")
    in_flight: int = flag(16, "concurrent requests", metavar="COUNT")
    window: int = flag(2, "seconds of a warm-up window; Messina's is a quarter of it")
    max_warmup: int = flag(60, "seconds of Cassandra's longest warm-up of a search")
    duration: int = flag(6, "least seconds of a measurement; Messina and FAISS take a quarter of it")

    def is_default(self, case: str) -> bool:
        return case != "faiss" or not self.messina_only


def measure(run: Run[VectorOptions]) -> None:
    vectors = data.load(run.options.rows)
    for server in run.servers():
        own = Results()
        try:
            # It has a client of its own, so latte is never run.
            with bench.start(server, Path("latte"), run.options) as running:
                searches = Searches(replace(running, admin=replace(running.admin, timeout_s=COMPACTION_S)), vectors, own)
                searches.prepare()
                searches.measure()
        finally:
            report(run, server.name, own)


def measure_library(run: Run[VectorOptions]) -> None:
    run.versions.append(f"{library.NAME} {library.VERSION}")
    report(run, library.NAME, library.measure(data.load(run.options.rows), run.options))


def report(run: Run[VectorOptions], server: str, results: Results) -> None:
    def add(setting: str, point: Point) -> str:
        name = ", ".join(filter(None, [setting, point.condition]))
        figures = {"% of the rows": 100 * point.share, "recall@10": point.recall}
        run.figures.add(name, figures | {CPU_US: point.cpu_us, RATE: point.per_s}, server, steady=point.steady)
        return name

    by_server = cast(dict[str, Results], run.details.setdefault("results", {}))
    by_server[server], run.details["rows"] = results, run.options.rows
    run.figures.add("insert", {CPU_US: results.insert_cpu_us}, server)
    for point in results.points:
        add(point.setting, point)
    for point in results.at_equal_recall().values():
        name = add(AT_EQUAL_RECALL, point)
        if server == MESSINA:
            run.figures.goals += goals(name, point)


def goals(name: str, point: Point) -> Iterator[Goal]:
    """Those of a search at equal recall. The conditions of the filters depend on the rows."""
    yield Goal(name, CPU_US, 1 if point.condition else 0.33, over_server=CASSANDRA)
    yield Goal(name, CPU_US, None, over_server=library.NAME)
    if is_tenth(point):
        yield Goal(name, CPU_US, TENTH_CPU_RATIO_MAX, over_case=AT_EQUAL_RECALL)


def is_tenth(point: Point) -> bool:
    return round(point.share, 1) == 0.1


def prepare(options: VectorOptions) -> None:
    data.load(options.rows)
    if options.wants("faiss"):
        library.python()


def plot(file: Path) -> None:
    process.run("plot", [data.python(), data.SCRIPTS / "plot.py", file], file.parent, 300)
    process.progress(f"wrote {file.with_suffix('.png')}")


BENCHMARK = Benchmark(
    "vectors",
    DESCRIPTION,
    VectorOptions,
    [Step(["search"], measure), Step(["faiss"], measure_library)],
    GOALS,
    needs_latte=False,
    compared=["search"],
    prepare=prepare,
    plot=plot,
)
