"""The figures of a run, and how they compare with their goals."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field

from harness import markdown

from versus.report import number

MESSINA, BASELINE, CASSANDRA = "Messina", "Baseline", "Cassandra"

# The metrics that several benchmarks have.
RATE, CPU_US, CPU_S, SECONDS, P99_MS, FAILED = "ops/s", "CPU µs", "CPU s", "seconds", "p99 ms", "failed"


@dataclass(frozen=True)
class Goal:
    """A limit for a figure of Messina, or for its ratio to that of another case or server."""

    case: str
    metric: str
    # Without one, the ratio is only shown.
    limit: float | None
    over_case: str = ""
    over_server: str = ""
    at_least: bool = False

    @property
    def name(self) -> str:
        divisor = " ".join(filter(None, [self.over_server, self.over_case and f"`{self.over_case}`"]))
        return f"{self.metric} of `{self.case}`" + (f" / {divisor}" if divisor else "")


@dataclass(frozen=True)
class Row:
    case: str
    server: str
    # By metric. `None` stands for a figure that could not be measured.
    figures: Mapping[str, float | None]
    steady: bool


@dataclass
class Figures:
    goals: list[Goal]
    rows: list[Row] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)

    def add(
        self, case: str, figures: Mapping[str, float | None], server: str = MESSINA, *, steady: bool = True
    ) -> None:
        assert not self.of(case, server), f"{case} was measured twice on {server}"
        self.rows.append(Row(case, server, figures, steady))

    def of(self, case: str, server: str = MESSINA) -> Mapping[str, float | None]:
        """Nothing if the case was not measured."""
        return next((row.figures for row in self.rows if (row.case, row.server) == (case, server)), {})

    def note(self, text: str) -> None:
        if text not in self.notes:
            self.notes.append(text)

    def verdicts(self) -> Iterator[list[str]]:
        """Leaves out the goals whose cases were not measured."""
        for goal in self.goals:
            own = self.of(goal.case)
            base = self.of(goal.over_case or goal.case, goal.over_server or MESSINA)
            if not (own and base):
                continue
            figure = own[goal.metric]
            if goal.over_case or goal.over_server:
                divisor = base[goal.metric]
                figure = figure / divisor if figure is not None and divisor and divisor > 0 else None
            if goal.limit is None:
                yield [goal.name, _cell(figure), "none", ""]
                continue
            is_met = figure is not None and (figure >= goal.limit if goal.at_least else figure <= goal.limit)
            limit = f"at {'least' if goal.at_least else 'most'} {goal.limit:,g}"
            yield [goal.name, _cell(figure), limit, "yes" if is_met else "no"]

    def to_markdown(self) -> str:
        """Rows with the same metrics share a table, in which the servers of a case are adjacent."""
        cases = [row.case for row in self.rows]
        tables: dict[tuple[str, ...], list[list[str]]] = {}
        for row in sorted(self.rows, key=lambda row: cases.index(row.case)):
            cells = [f"`{row.case}`" + ("" if row.steady else " †"), row.server, *map(_cell, row.figures.values())]
            tables.setdefault(tuple(row.figures), []).append(cells)
        parts = [markdown.table(["Case", "Server", *metrics], rows) for metrics, rows in tables.items()]
        if verdicts := list(self.verdicts()):
            parts.append(markdown.table(["Figure", "Measured", "Goal", "Met"], verdicts))
        mark = [] if all(row.steady for row in self.rows) else ["† was not steady after its warm-up."]
        parts.append("\n".join(f"- {note}" for note in [*mark, *self.notes]))
        return "\n\n".join(filter(None, parts))


def _cell(figure: float | None) -> str:
    if figure is None:
        return "-"
    return f"{figure:,}" if isinstance(figure, int) else number(figure)
