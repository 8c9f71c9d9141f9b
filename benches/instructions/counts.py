"""Counts per request, their baseline file, and the comparison of the two."""

import json
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path
from statistics import median_low

from harness import markdown
from harness.process import BenchmarkError

TOLERANCE = 0.03
SPREAD_MAX = TOLERANCE / 3
# Some cases allocate almost never; there a few allocations in a whole run would exceed 3 %.
ALLOCATIONS_NOISE = 0.05


@dataclass(frozen=True)
class Counts:
    instructions: int
    allocations: float

    @classmethod
    def median(cls, runs: Sequence[Counts]) -> Counts:
        return cls(median_low(run.instructions for run in runs), median_low(run.allocations for run in runs))


@dataclass(frozen=True)
class Baseline:
    # What changes the counts without a change of the code: compiler, architecture, C library.
    environment: Mapping[str, str]
    cases: Mapping[str, Counts]

    @classmethod
    def read(cls, path: Path) -> Baseline:
        try:
            document = json.loads(path.read_text())
            cases = {name: Counts(**counts) for name, counts in document["cases"].items()}
            return cls(document["environment"], cases)
        except (OSError, AttributeError, KeyError, TypeError, ValueError) as error:
            raise BenchmarkError(
                f"failed to read the baseline {path}: {error}; write one with --record"
            ) from None

    def write(self, path: Path) -> None:
        path.write_text(json.dumps(asdict(self), indent=2) + "\n")

    def warnings(self, environment: Mapping[str, str]) -> list[str]:
        return [
            f"the {key} is {value}, but the baseline's is {self.environment.get(key, 'unknown')}"
            for key, value in environment.items()
            if value != self.environment.get(key)
        ]

    def failures(self, cases: Mapping[str, Counts]) -> list[str]:
        """Also improvements fail: a stale baseline would hide the next regression."""
        return [f"{name}: not measured" for name in self.cases if name not in cases] + self.differences(cases)

    def differences(self, cases: Mapping[str, Counts]) -> list[str]:
        """The failures of these cases alone."""
        failures = []
        for name, new in cases.items():
            if (old := self.cases.get(name)) is None:
                failures.append(f"{name}: not in the baseline")
                continue
            for what, before, after, noise in (
                ("instructions", old.instructions, new.instructions, 0),
                ("allocations", old.allocations, new.allocations, ALLOCATIONS_NOISE),
            ):
                if abs(after - before) > max(before * TOLERANCE, noise):
                    verb = "rose" if after > before else "fell"
                    failures.append(f"{name}: {what} {verb} from {before:,} to {after:,}")
        return failures


def unsteady(cases: Mapping[str, Sequence[Counts]]) -> list[str]:
    """The cases whose runs differ by so much that they use up a good part of the tolerance."""
    found = []
    for name, runs in cases.items():
        least, most = min(run.instructions for run in runs), max(run.instructions for run in runs)
        if most > least * (1 + SPREAD_MAX):
            found.append(f"{name}: its runs took from {least:,} to {most:,} instructions")
    return found


def table(cases: Mapping[str, Counts], baseline: Mapping[str, Counts]) -> str:
    """With the change from `baseline` in parentheses, for the cases that it has."""
    rows = []
    for name, new in cases.items():
        instructions, allocations = f"{new.instructions:,}", f"{new.allocations:.2f}"
        if old := baseline.get(name):
            instructions += f" ({(new.instructions / old.instructions - 1) * 100:+.1f} %)"
            allocations += f" ({new.allocations - old.allocations:+.2f})"
        rows.append([name, instructions, allocations])
    return markdown.table(["case", "instructions", "allocations"], rows)
