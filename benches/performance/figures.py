"""Finds figures in the outputs of the measurements."""

import itertools
import json
import statistics
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from harness.process import BenchmarkError
from versus.results import METRICS, Sample
from versus.scale_out.clients import KILL
from versus.vectors.measure import Point, Results

from performance.plan import OPEN_LOOP, STRONG

# Without the time of JIT compilers.
CPU = "cpu_us_per_op"
THROUGHPUT = "ops_per_s"
SERVERS = ("Messina", "Cassandra")
ENGINES = ("sstable", "lsm")

# Messina's figure and Cassandra's, or that of `sstable` and that of `lsm`.
Pair = tuple[float, float]


def ratio(pair: Pair) -> float:
    return pair[0] / pair[1]


def figure(measurement: Any, metric: str) -> float:
    """One metric of a `versus.results.Measurement` in JSON."""
    sample = Sample(**measurement["sample"])
    return sample.cpu_us_without_jit if metric == CPU else getattr(sample, metric)


def table_rows(output: str) -> Iterator[dict[str, str]]:
    """The rows of all Markdown tables in a program's output, each by its headings."""
    heading: list[str] = []
    lines = [line.strip() for line in output.splitlines()]
    for line, following in itertools.pairwise([*lines, ""]):
        if line.startswith("|") and not _is_rule(line):
            cells = [cell.strip() for cell in line[1:-1].split("|")]
            if _is_rule(following):
                heading = cells
            else:
                yield dict(zip(heading, cells, strict=True))


def _is_rule(line: str) -> bool:
    return "-" in line and set(line) <= set("|- ")


@dataclass(frozen=True)
class Figures:
    # By the name of the measurement.
    outputs: Mapping[str, str]

    def document(self, name: str) -> Any:
        return json.loads(self.outputs[name])

    def cell(self, name: str, column: str, *labels: str) -> float:
        """The figure in `column` of the row that starts with `labels`."""
        for row in table_rows(self.outputs[name]):
            first = [cell.removesuffix(" †") for cell in row.values()][: len(labels)]
            if column in row and first == [*labels]:
                return float(row[column].replace(",", "").removesuffix("%"))
        raise BenchmarkError(f"the output of {name} has no {column!r} for {', '.join(labels)!r}")

    def comparison(self, name: str, workload: str) -> list[Any]:
        """The `versus.results.Measurement` of each server."""
        return [self._comparison(name, workload)[server.lower()] for server in SERVERS]

    def _comparison(self, name: str, workload: str) -> Any:
        return {each["workload"]: each for each in self.document(name)["comparisons"]}[workload]

    def compared(self, name: str, workload: str, metric: str) -> Pair:
        messina, cassandra = self.comparison(name, workload)
        return figure(messina, metric), figure(cassandra, metric)

    def beside_baseline(self, name: str, workload: str) -> Pair:
        """The CPU time of this build, and that of the last release."""
        found = self._comparison(name, workload)
        return figure(found["messina"], CPU), figure(found["baseline"], CPU)

    def is_baseline_steady(self, name: str, workload: str) -> bool:
        """Whether both builds were."""
        return all(self._comparison(name, workload)[each]["steady"] for each in ("messina", "baseline"))

    def is_steady_alone(self, name: str, workload: str) -> bool:
        """Whether a measurement with `--messina-only` has no mark on the workload."""
        return f"| {workload} †" not in self.outputs[name]

    def strong(self, workload: str, metric: str) -> Pair:
        """On a strongly consistent table, and on an eventually consistent one."""
        eventual, _ = self.compared("three-nodes", workload, metric)
        return self.cell("strong", METRICS[metric], STRONG[workload]), eventual

    def is_strong_steady(self, workload: str) -> bool:
        eventual, _ = self.comparison("three-nodes", workload)
        return eventual["steady"] and self.is_steady_alone("strong", STRONG[workload])

    def open_loop_row(self, server: str, case: str) -> Any:
        """A `versus.figures.Row`."""
        return {row["case"]: row for row in self.document(OPEN_LOOP[server])["figures"]}[case]

    def open_loop(self, server: str, case: str) -> Mapping[str, float | None]:
        return dict(self.open_loop_row(server, case)["figures"])

    def space(self, *path: str | int, unit: float = 1) -> Pair:
        """The figure at `path` in the `versus.speed.plan.Results` of each server."""
        found = [self.document("space")[server] for server in SERVERS]
        for key in path:
            found = [each[key] for each in found]
        return found[0] / unit, found[1] / unit

    def engines(self, name: str, column: str, *labels: str) -> Pair:
        sstable, lsm = (self.cell(name, column, *labels, engine) for engine in ENGINES)
        return sstable, lsm

    def engine_cpu(self, name: str, workload: str) -> Pair:
        return self.engines(name, "CPU µs/request", workload)

    def write_amplification(self, gib: int, shards: int) -> float:
        nodes = {(each["gib"], each["shards"]): each for each in self.document("model")["nodes"]}
        return float(nodes[gib, shards]["write_amplification"])

    @property
    def many_files(self) -> Any:
        """The case of `model` with the most groups of files, which is the slowest to open."""
        return max(self.document("model")["many_files"], key=lambda each: each["groups"])

    @property
    def startup_ms(self) -> float:
        return self.cell("startup", "median ms", "a row of system.local")

    @property
    def first_insert_ms(self) -> float:
        return self.cell("startup", "median ms", "an acknowledged INSERT")

    @property
    def idle_mib(self) -> float:
        return self.cell("startup", "MiB", "resident when idle")

    @property
    def replay_mib_per_s(self) -> float:
        restarts = [row for row in table_rows(self.outputs["replay"]) if row["start"] != "empty"]
        return statistics.median(float(row["MiB/s"]) for row in restarts)

    def vectors(self, server: str = "Messina") -> Results:
        """The first point of a server has the defaults and no filter."""
        results = self.document("vectors")["results"][server]
        return Results(results["insert_cpu_us"], [Point(**each) for each in results["points"]])

    @property
    def growth(self) -> Any:
        """A `versus.scale_out.grow.MessinaGrowth`."""
        return self.document("scale-out")["grow"]["messina"]

    @property
    def changes(self) -> list[Any]:
        """The phases of `scale-out clients` in which the cluster changes."""
        phases = self.document("scale-out")["clients"]["phases"]
        rest = phases[0]["name"]
        return [
            each for each in phases if each["name"] != KILL and not each["name"].startswith(rest)
        ]

    @property
    def scaling_p99_ms(self) -> Pair:
        """The highest during a change of the cluster, and that at rest."""
        highest = max(each["p99_ms"] for each in self.changes if each["p99_ms"] is not None)
        return highest, self.document("scale-out")["clients"]["phases"][0]["p99_ms"]
