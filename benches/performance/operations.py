"""The table of ordinary operations, and the workload in which Messina does worst."""

from collections.abc import Iterator
from dataclasses import dataclass

from harness import markdown
from versus.figures import CPU_US
from versus.operations import plan
from versus.operations.cases import CASES
from versus.report import number, times

from performance.figures import CPU, SERVERS, Figures
from performance.request_tables import TIMES, marked

NODES = {"one-node": "one node", "three-nodes": "three nodes"}


@dataclass(frozen=True)
class Compared:
    """The CPU time of an operation on both servers."""

    # As a sentence names it.
    name: str
    # The measurement that it is a part of.
    measurement: str
    messina_us: float
    cassandra_us: float
    is_steady: bool

    @property
    def ratio(self) -> float:
        return self.cassandra_us / self.messina_us


def _operations(figures: Figures) -> Iterator[tuple[str, str, Compared]]:
    """With the title and the size of each. Its two sizes are adjacent."""
    document = figures.document("operations")
    rows = {(row["case"], row["server"]): row for row in document["figures"]}
    for case in document["options"]["cases"]:
        (_, small, table), (_, large, _) = plan.tables(case, quick=document["options"]["quick"])
        for operation in table.operations:
            for size in small, large:
                messina, cassandra = (rows[plan.label(case, operation, size), server] for server in SERVERS)
                amount, cpu = f"{size:,} {CASES[case].unit}", (each["figures"][CPU_US] for each in (messina, cassandra))
                name, is_steady = f'"{operation.title}" with {amount}', messina["steady"] and cassandra["steady"]
                yield operation.title, amount, Compared(name, "operations", next(cpu), next(cpu), is_steady)


def table(figures: Figures) -> str:
    rows = (
        [marked(title, is_steady=each.is_steady), size, number(each.messina_us), number(each.cassandra_us), times(each.ratio)]
        for title, size, each in _operations(figures)
    )
    return markdown.table(["Operation", "Size", *(f"{server}, CPU µs" for server in SERVERS), TIMES], rows)


def workload(figures: Figures, measurement: str, name: str) -> Compared:
    """One of latte."""
    is_steady = all(each["steady"] for each in figures.comparison(measurement, name))
    messina, cassandra = figures.compared(measurement, name, CPU)
    return Compared(f"`{name}` on {NODES[measurement]}", measurement, messina, cassandra, is_steady)


def everything(figures: Figures) -> list[Compared]:
    """All of the page's comparisons of the CPU time for an operation."""
    found = [each for _, _, each in _operations(figures)]
    for name in NODES:
        found += [workload(figures, name, each["workload"]) for each in figures.document(name)["comparisons"]]
    ours, theirs = (figures.vectors(server) for server in SERVERS)
    assert ours.insert_cpu_us and theirs.insert_cpu_us
    found.append(Compared("the insert of a vector", "vectors", ours.insert_cpu_us, theirs.insert_cpu_us, True))
    for condition, point in ours.at_equal_recall().items():
        if other := theirs.at_equal_recall().get(condition):
            among = f"{point.share * 100:.2g} % of the rows" if condition else "all rows"
            is_steady = point.steady and other.steady
            found.append(Compared(f"a vector search among {among}", "vectors", point.cpu_us, other.cpu_us, is_steady))
    return found


def worst(figures: Figures) -> Compared:
    return min(everything(figures), key=lambda each: each.ratio)
