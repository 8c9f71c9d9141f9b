"""Watches what the nodes use and what they leave in their files."""

import os
import re
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from soak import checkers
from soak.journal import Journal, Violation
from soak.nodes import MEMORY_MEGABYTES, Nodes
from soak.workloads.registers import SECRET

MEGABYTE = 1 << 20
# The growth in a third of the run that is still taken for noise: megabytes, files, and megabytes of all nodes.
SLACK = {"memory": 8, "open files": 24, "disk space": 24}
# Commit logs grow and shrink by whole segments, and those of the system tables have 64 MB. So they get a bound instead.
COMMIT_LOG_MEGABYTES_MAX = 5 * 64 + MEMORY_MEGABYTES
# A node with so little `memory` has a budget of 64 MB more, and as much again is its overhead.
BUDGET_MEGABYTES = MEMORY_MEGABYTES + 64
RESIDENT_MEGABYTES_MAX = BUDGET_MEGABYTES + 64
SAMPLES_MIN = 18


def files(directory: Path) -> Iterator[Path]:
    for folder, _, names in os.walk(directory):
        # The reserves are empty space.
        yield from (Path(folder, name) for name in names if not name.endswith("reserve"))


def disk_space(directory: Path) -> float:
    # Snapshots share their files with the engine.
    blocks = {}
    for path in files(directory):
        with suppress(FileNotFoundError):
            status = path.stat()
            blocks[status.st_ino] = status.st_blocks
    return sum(blocks.values()) * 512 / MEGABYTE


def has_secret(path: Path) -> bool:
    with path.open("rb") as file:
        # A value that spans two pieces is one of many.
        return any(SECRET in piece for piece in iter(lambda: file.read(MEGABYTE), b""))


class Resources:
    def __init__(self, journal: Journal, nodes: Nodes) -> None:
        self._journal, self._nodes = journal, nodes
        self.samples: dict[str, list[float]] = {kind: [] for kind in SLACK}

    def sample(self) -> None:
        """Memory and files are those of the process that no fault ends."""
        process = self._nodes.members[0].process
        assert process
        # The mapped program is left out, because the page cache decides how much of it is resident.
        anonymous = re.search(r"RssAnon:\s*(\d+) kB", Path(f"/proc/{process.pid}/status").read_text())
        if anonymous is None:
            return
        self.samples["memory"].append(memory := int(anonymous[1]) / 1024)
        if memory > RESIDENT_MEGABYTES_MAX:
            raise Violation("memory", f"{self._nodes.members[0]} has {memory:.0f} MB")
        self.samples["open files"].append(len(os.listdir(f"/proc/{process.pid}/fd")))
        members = list(self._nodes.members.values())
        self.samples["disk space"].append(sum(disk_space(member.workdir / "data") for member in members))
        for member in members:
            if (size := disk_space(member.workdir / "commitlog")) > COMMIT_LOG_MEGABYTES_MAX:
                raise Violation("disk space", f"the commit logs of {member} have {size:.0f} MB")
        self._journal.record(f"resources { {kind: round(values[-1]) for kind, values in self.samples.items()} }")

    def check_levels(self) -> None:
        for kind, samples in self.samples.items():
            if len(samples) >= SAMPLES_MIN:
                # Caches and memtables may take their time to fill the node's budget.
                budget = BUDGET_MEGABYTES if kind == "memory" else 0
                self._journal.check(kind, f"{len(samples)} samples", checkers.levels_off(samples, SLACK[kind], budget))

    def check_files(self) -> None:
        for directory in (self._nodes.location, *(member.workdir for member in self._nodes.members.values())):
            for path in files(directory):
                with suppress(FileNotFoundError):
                    self._journal.check("encryption", str(path), "it has one" if has_secret(path) else None)
        for log in self._nodes.directory.glob("node*/*.log"):
            panic = re.search(".*panicked.*\n?.*", log.read_text(errors="replace"))
            self._journal.check("no crash", str(log), panic[0] if panic else None)
