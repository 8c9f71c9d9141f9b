"""The options and the case of `vectors`."""

from dataclasses import dataclass, replace
from pathlib import Path

from harness import process

from versus import bench
from versus.figures import CASSANDRA, CPU_US, RATE, Goal
from versus.options import Compared, Options, flag
from versus.runner import Benchmark, Run, Step
from versus.vectors import data
from versus.vectors.measure import Results, Searches

REAL_ROWS = 116_791
# A compaction of Cassandra builds its graph again, which takes longer than the inserts.
COMPACTION_S = 24 * 3_600
DESCRIPTION = f"""\
Measures vector inserts and searches beside Apache Cassandra: recall@10 and server CPU, without a
filter and with filters of 0.1 to 50 %. The vectors are the glosses of WordNet, embedded once with
all-MiniLM-L6-v2, which takes up to twenty minutes and needs npm. Beyond {REAL_ROWS:,} rows they are
mixtures of two glosses."""

GOALS = [Goal("insert", CPU_US, 0.2, over_server=CASSANDRA), Goal("default", CPU_US, 0.33, over_server=CASSANDRA)]


@dataclass(frozen=True)
class VectorOptions(Compared, Options):
    rows: int = flag(REAL_ROWS, "vectors to insert")
    # With less, Cassandra flushes the real rows in several parts.
    memory: int = flag(8192, "MiB: --memory, or the JVM's heap")
    in_flight: int = flag(16, "concurrent requests", metavar="COUNT")
    window: int = flag(2, "seconds of warm-up before each measurement")
    max_warmup: int = flag(60, "seconds of the first warm-up")
    duration: int = flag(6, "seconds of a measurement")


def measure(run: Run[VectorOptions]) -> None:
    vectors = data.load(run.options.rows)
    results: dict[str, Results] = {}
    run.details.update(rows=run.options.rows, results=results)
    for server in run.servers():
        own = results[server.name] = Results()
        try:
            # It has a client of its own, so latte is never run.
            with bench.start(server, Path("latte"), run.options) as running:
                searches = Searches(replace(running, admin=replace(running.admin, timeout_s=COMPACTION_S)), vectors, own)
                searches.prepare()
                searches.measure()
        finally:
            run.figures.add("insert", {CPU_US: own.insert_cpu_us}, server.name)
            for point in own.points:
                name = ", ".join(filter(None, [point.setting, point.condition]))
                figures = {"% of the rows": 100 * point.share, "recall@10": point.recall}
                run.figures.add(name, figures | {CPU_US: point.cpu_us, RATE: point.per_s}, server.name)


def plot(file: Path) -> None:
    process.run("plot", [data.python(), data.SCRIPTS / "plot.py", file], file.parent, 300)
    process.progress(f"wrote {file.with_suffix('.png')}")


BENCHMARK = Benchmark(
    "vectors",
    DESCRIPTION,
    VectorOptions,
    [Step(["search"], measure)],
    GOALS,
    needs_latte=False,
    compared=["search"],
    prepare=lambda options: data.load(options.rows),
    plot=plot,
)
