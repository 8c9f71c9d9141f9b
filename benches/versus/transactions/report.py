"""The figures, and how they compare with their goals."""

from collections.abc import Iterator
from dataclasses import dataclass, field

from harness import markdown

from versus.report import number
from versus.transactions.bench import Sample
from versus.transactions.cases import EXISTING

THREE, BASELINE = "Messina, 3 nodes", "Baseline, 3 nodes"
ONE, CASSANDRA = "Messina, 1 node", "Cassandra, 1 node"

# A case, the one that it is compared with, and the highest ratio of their CPU times.
CPU_GOALS = [
    ("one-partition", "strong-lwt-update", 1.15),
    ("transfer", "strong-lwt-update", 4),
    ("read-two", "strong-lwt-update", 2),
    ("unique-insert", "transfer", 1),
    ("unique-update", "transfer", 1),
]
# The lowest ratios to Cassandra's throughput.
RATE_GOALS = {"transfer": 10, "hot-transfer": 5}


def at_most(what: str, figure: float, goal: float) -> list[str]:
    return [what, f"{round(figure, 2)}", f"at most {goal}", "yes" if figure <= goal else "no"]


def at_least(what: str, figure: float, goal: float) -> list[str]:
    return [what, f"{round(figure, 2)}", f"at least {goal}", "yes" if figure >= goal else "no"]


@dataclass
class Report:
    # By server and case.
    samples: dict[tuple[str, str], Sample] = field(default_factory=dict)
    backup_pause_s: float | None = None
    backup_errors: int = 0
    blocked_s: float | None = None

    def goals(self) -> Iterator[list[str]]:
        """Leaves out the goals whose cases were not measured."""
        get = self.samples.get
        for name in EXISTING:
            if (new := get((THREE, name))) and (old := get((BASELINE, name))):
                yield at_most(f"CPU of `{name}` / baseline", new.cpu_us / old.cpu_us, 1.03)
        for name, other, goal in CPU_GOALS:
            if (own := get((THREE, name))) and (base := get((THREE, other))):
                yield at_most(f"CPU of `{name}` / `{other}`", own.cpu_us / base.cpu_us, goal)
        if (own := get((THREE, "transfer-1"))) and (base := get((THREE, "strong-lwt-update-1"))):
            what = "Median latency of `transfer-1` / `strong-lwt-update-1`"
            yield at_most(what, own.median_ms / base.median_ms, 1.7)
        for name, goal in RATE_GOALS.items():
            if (own := get((ONE, name))) and (peer := get((CASSANDRA, name))):
                yield at_least(f"Rate of `{name}` / Cassandra", own.ops_per_s / peer.ops_per_s, goal)
        if self.blocked_s is not None:
            yield at_most("Seconds blocked after `kill -9` of a coordinator", self.blocked_s, 3)
        if self.backup_pause_s is not None:
            yield at_most("Seconds of the slowest transfer in a backup", self.backup_pause_s, 1)
        errors = [it.errors for (server, _), it in self.samples.items() if server in (THREE, ONE)]
        yield at_most("Failed requests of Messina", sum(errors) + self.backup_errors, 0)

    def to_markdown(self) -> str:
        rows = []
        for (server, name), sample in self.samples.items():
            figures = map(number, (sample.ops_per_s, sample.cpu_us, sample.median_ms))
            rows.append([server, f"`{name}`", *figures, str(sample.errors)])
        samples = markdown.table(["Server", "Case", "ops/s", "CPU µs", "Median ms", "Errors"], rows)
        return f"{samples}\n\n{markdown.table(['Figure', 'Measured', 'Goal', 'Met'], self.goals())}"
