"""Made-up outputs of all measurements of `benches/performance`.

Those of `benches/versus` come from its own types and parsers, so a renamed field fails the tests.
"""

from array import array
from contextlib import ExitStack
from dataclasses import replace

from performance import plan
from versus.__main__ import choose
from versus.figures import CPU_US, RATE, SECONDS
from versus.open_loop import plan as open_loop
from versus.open_loop import summary
from versus.open_loop.generator import Phase as OpenLoopPhase
from versus.open_loop.generator import Tally
from versus.operations import plan as operations
from versus.report import Report, single_table
from versus.results import Comparison, Measurement, Sample
from versus.runner import Run
from versus.scale_out.clients import KILL, Clients
from versus.scale_out.grow import Growth, MessinaGrowth
from versus.scale_out.timeline import Phase
from versus.speed.plan import Results
from versus.speed.scan import Scan
from versus.vectors import measure as vectors
from versus.vectors.plan import report

CPUS = [0, 1]
BASELINE = {
    name: ["--baseline", __file__, "--baseline-workloads", *workloads]
    for name, workloads in plan.BASELINE_WORKLOADS.items()
}
WORDS = {each.name: each.words(quick=False) + BASELINE.get(each.name, []) for each in plan.MEASUREMENTS}

PROGRAMS = {
    "disk": """
| 4 KiB and fdatasync | ms   |
| ------------------- | ---- |
| median              | 0.25 |
""",
    "startup": """
| from startup to        | median ms | max ms |
| ---------------------- | --------- | ------ |
| a row of system.local  | 30.0      | 35.0   |
| an acknowledged INSERT | 40.0      | 45.0   |
| memory             | MiB  |
| ------------------ | ---- |
| resident when idle | 10.0 |
""",
    "replay": """
| start        | ms  | replayed MiB | MiB/s | MiB/CPU s | resident MiB |
| ------------ | --- | ------------ | ----- | --------- | ------------ |
| empty        | 20  | 0            |       |           |              |
| after kill 1 | 900 | 500.0        | 900   | 600       | 700          |
| after kill 2 | 900 | 500.0        | 200   | 600       | 700          |
| after kill 3 | 900 | 500.0        | 300   | 600       | 700          |
""",
    "engines": """
| engine  | serial share | file reads per flushed row |
| ------- | ------------ | -------------------------- |
| sstable | 0.5 %        | 0.000                      |
| lsm     | 30.0 %       | 1.000                      |
| table with     | CPU µs/write | serial share | file reads per flushed row |
| -------------- | ------------ | ------------ | -------------------------- |
| attached index | 20.0         | 1.0 %        | 0.040                      |
| global index   | 80.0         | 1.0 %        | 0.010                      |
| view           | 90.0         | 1.0 %        | 0.020                      |
| vector index   | 100.0        | 30.5 %       | 0.300                      |
| job                | CPU µs/row | serial share | under the lock |
| ------------------ | ---------- | ------------ | -------------- |
| vector index build | 60.0       | 40.5 %       | 70.0 %         |
| workload             | engine  | CPU µs/request | relative to the last |
| -------------------- | ------- | -------------- | -------------------- |
| sustained overwrites | sstable | 10.00          | 0.25                 |
| sustained overwrites | lsm     | 40.00          | 1.00                 |
| flushed-read         | sstable | 10.00          | 1.00                 |
| flushed-read         | lsm     | 10.00          | 1.00                 |
| flushed-mixed        | sstable | 10.00          | 0.50                 |
| flushed-mixed        | lsm     | 20.00          | 1.00                 |
| series-append        | sstable | 10.00          | 0.50                 |
| series-append        | lsm     | 20.00          | 1.00                 |
| table               | engine  | rows   | data files, MB |
| ------------------- | ------- | ------ | -------------- |
| time series         | sstable | 500000 | 3.0            |
| time series         | lsm     | 500000 | 8.0            |
| JSON                | sstable | 150000 | 20.0           |
| JSON                | lsm     | 150000 | 30.0           |
| JSON with Zstandard | sstable | 150000 | 15.0           |
| JSON with Zstandard | lsm     | 150000 | 15.0           |
| engine  | MB before DROP | ms until a tenth is left | when idle | rewritten |
| ------- | -------------- | ------------------------ | --------- | --------- |
| sstable | 400.0          | 1000                     | 15.0      | 0.00      |
| lsm     | 400.0          | 1000                     | 20.0      | 20.00     |
""",
    "engines-uncached": """
| workload           | engine  | CPU µs/request | relative to the last |
| ------------------ | ------- | -------------- | -------------------- |
| a JSON order       | sstable | 21.80          | 1.09                 |
| a JSON order       | lsm     | 20.00          | 1.00                 |
| one with Zstandard | sstable | 40.00          | 2.00                 |
| one with Zstandard | lsm     | 20.00          | 1.00                 |
| a point            | sstable | 30.00          | 1.00                 |
| a point            | lsm     | 30.00          | 1.00                 |
| 100 points         | sstable | 90.00          | 1.00                 |
| 100 points         | lsm     | 90.00          | 1.00                 |
""",
    "jobs": """
| job                | MB  | s    | CPU s/GB | serial share | busiest shard | bytes read |
| ------------------ | --- | ---- | -------- | ------------ | ------------- | ---------- |
| full repair        | 250 | 2.00 | 10.00    | 1.0 %        | 30.0 %        | 100.0 %    |
| incremental repair | 250 | 0.50 | 1.00     | 20.0 %       | 30.0 %        | 1.5 %      |
| streaming          | 60  | 1.00 | 5.00     | 4.0 %        | 40.0 %        |            |
| view build         | 250 | 9.00 | 80.00    | 6.0 %        | 25.0 %        |            |
| view check         | 250 | 5.00 | 40.00    | 2.0 %        | 25.0 %        |            |
| index build        | 250 | 2.00 | 15.00    | 3.0 %        | 25.0 %        |            |
""",
    "model": """{
  "nodes": [
    {"gib": 64, "shards": 32, "write_amplification": 9.00},
    {"gib": 64, "shards": 4, "write_amplification": 5.00},
    {"gib": 10240, "shards": 32, "write_amplification": 8.00}
  ],
  "many_files": [
    {"files": 16000, "groups": 2000, "startup": {"cpu_ms": 50.0}, "step": {"cpu_ms": 0.5}},
    {"files": 16000, "groups": 8000, "startup": {"cpu_ms": 90.0}, "step": {"cpu_ms": 0.5}}
  ]
}""",
    "sustained": """
| tenth | writes/s | CPU µs/write | peak resident, MiB | files, MiB | runs |
| ----- | -------- | ------------ | ------------------ | ---------- | ---- |
| 2     | 20000    | 50.0         | 300                | 800        | 4    |
| 10    | 10000    | 60.0         | 400                | 4000       | 8    |
| restart, s | rows read back | peak resident, MiB |
| ---------- | -------------- | ------------------ |
| 0.5        | 4000000        | 200                |
""",
}


def run(name: str) -> Run:
    benchmark, arguments = choose(WORDS[name])
    return Run(benchmark, benchmark.parse(arguments, CPUS), ExitStack())


def document(name: str, **details: object) -> str:
    finished = run(name)
    finished.details |= details
    return finished.to_json()


def measurement(cpu_us: float, *, steady: bool = True) -> Measurement:
    others = {"p50_ms": 1, "p99_ms": 2, "resident_mib": 100, "rows_per_op": 1, "client_utilization": 0.5}
    return Measurement(Sample(ops_per_s=1e6 / cpu_us, cpu_us_per_op=cpu_us, jit_share=0, **others), steady, [])


def comparison(name: str, messina_us: float, cassandra_us: float) -> str:
    """Cassandra is not steady in `rows-write`, and a fifth of its time is the JIT compiler's."""
    parsed = run(name).options
    comparisons = []
    for each in parsed.cases:
        cassandra = measurement(cassandra_us, steady=each != "rows-write")
        sample = replace(cassandra.sample, cpu_us_per_op=cassandra_us * 1.25, jit_share=0.2)
        has_baseline = parsed.baseline and each in parsed.baseline_cases
        baseline = measurement(8) if has_baseline else None
        comparisons.append(
            Comparison(each, measurement(messina_us), replace(cassandra, sample=sample), baseline)
        )
    return Report(parsed, "hardware", [], 0, comparisons).to_json()


def strong() -> str:
    workloads = run("strong").options.cases
    return single_table(
        {
            each: measurement(60 if each == "strong-write" else 20, steady=each != "strong-read")
            for each in workloads
        }
    )


def driver(name: str, cpu_us: float, crossed: float) -> str:
    result = replace(measurement(cpu_us), crossed_share=crossed)
    return single_table(dict.fromkeys(run(name).options.cases, result))


def space() -> str:
    def results(seconds: float, size: int, zstandard_size: int) -> object:
        scan = Scan(seconds, seconds / 2)
        scans = dict.fromkeys(["full scan", "count(*)"], scan)
        sizes = {"small rows": size, "time series": size // 10}
        return Results(scans, sizes, {"LZ4": (size, scan), "Zstandard": (zstandard_size, scan)})

    return document("space", Messina=results(1, 50_000_000, 30_000_000), Cassandra=results(20, 100_000_000, 20_000_000))


def searches() -> str:
    """FAISS misses the recall with the narrow filter, and only Messina has the wide one."""
    point, finished = vectors.Point, run("vectors")
    points = {
        "Messina": [
            point("default", 1, 0.97, 700, 1),
            point("default", 0.0007, 1, 400, 1, "category = 1"),
            point("default", 0.1, 1, 3500, 1, "category = 2"),
            point("search_width 0.5", 1, 0.9, 500, 1),
        ],
        "Cassandra": [
            point("default", 1, 0.9, 2000, 1),
            point("default", 0.0007, 1, 4000, 1, "category = 1", steady=False),
            point("LIMIT 20", 1, 0.98, 7000, 1),
            point("LIMIT 40", 1, 0.99, 9000, 1),
        ],
        "FAISS": [point("efSearch 64", 1, 0.971, 300, 1), point("efSearch 99", 0.0007, 0.5, 10, 1, "category = 1")],
    }
    for server, insert_us in ("Messina", 100), ("Cassandra", 3000), ("FAISS", 800):
        report(finished, server, vectors.Results(insert_us, points[server]))
    return finished.to_json()


def ordinary_operations() -> str:
    """Cassandra takes ten times the CPU, but half of it for the larger set."""
    finished = run("operations")
    for case in finished.options.cases:
        for _, size, table in operations.tables(case, quick=False):
            for label in (operations.label(case, each, size) for each in table.operations):
                finished.figures.add(label, {CPU_US: 20})
                cassandra_us = 10 if label == "Add to a set, 10,000 elements" else 200
                finished.figures.add(label, {CPU_US: cassandra_us}, "Cassandra")
    return finished.to_json()


def scale_out() -> str:
    growth = MessinaGrowth(Growth(3, 5, 0, 1, 4, 0.75), 1000, 250, 250, 100)
    latencies = {"at rest": 4, "join": 6, "at rest, 4 nodes": 50, KILL: 900, "replace": None}
    phases = [Phase(name, 1, 1, p99, 7 * (name == KILL), []) for name, p99 in latencies.items()]
    return document("scale-out", grow={"messina": growth}, clients=Clients(1, 20, 0.5, phases))


def overload(server: str) -> str:
    """The peak is 100 a second. Beyond it, Messina refuses the excess and Cassandra everything."""
    finished = run(plan.OPEN_LOOP[server])
    finished.versions, finished.details["date"] = [f"{server} 1.0"], "2000-01-02"
    percents = {open_loop.at(each): each for each in open_loop.PERCENTS}
    for case, offered in {**percents, open_loop.BESIDE_SCANS: 20, open_loop.AFTER_OVERLOAD: 50}.items():
        answered = offered if offered <= 100 else 100 * (server == "Messina")
        tally = Tally(offered, offered - answered, array("d", [0.01] * answered))
        finished.figures.add(case, summary.summarize(OpenLoopPhase(1, [tally]), 100), server)
    finished.figures.add(open_loop.PEAK, {RATE: 100}, server)
    finished.figures.add(open_loop.RECOVERY, {SECONDS: 0 if server == "Messina" else None}, server)
    return finished.to_json()


OUTPUTS = {
    **PROGRAMS,
    "one-node": comparison("one-node", 5, 100),
    "three-nodes": comparison("three-nodes", 50, 1000),
    "strong": strong(),
    "aware-driver": driver("aware-driver", 6, 0),
    "unaware-driver": driver("unaware-driver", 12, 0.5),
    **{name: overload(server) for server, name in plan.OPEN_LOOP.items()},
    "space": space(),
    "vectors": searches(),
    "operations": ordinary_operations(),
    "scale-out": scale_out(),
}
