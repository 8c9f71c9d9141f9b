"""Runs `requests` under callgrind."""

import re
import shutil
import tempfile
from collections.abc import Sequence
from pathlib import Path

from harness.process import BenchmarkError, progress, require, run

from instructions.counts import Counts

TIMEOUT_S = 30 * 60
PREFIX = "messina-instructions-"
MEASURED_FUNCTION = "requests::measured_instructions"

# The inserts fit into the first commit log segment. Whether a write waits for the next one
# depends on another thread, and moves the count of `insert` by 3 %.
SIZE = ("--rows", "2500", "--passes", "4")
FEW = (*SIZE, "--in-flight", "2")
# The suffix of the cases' names, and the arguments. Changing them needs a new baseline.
RUNS = (
    ("", SIZE),
    (", 3 nodes", (*SIZE, "--nodes", "3", "--case", "overwrite")),
    (", 3 nodes", (*SIZE, "--nodes", "3", "--case", "read")),
    (", 3 nodes", (*SIZE, "--nodes", "3", "--case", "partition-batch")),
    (", 3 nodes", (*SIZE, "--nodes", "3", "--case", "unlogged-batch")),
    (", 2 in flight", (*FEW, "--case", "overwrite")),
    (", 2 in flight", (*FEW, "--case", "read")),
    (", 3 nodes, 2 in flight", (*FEW, "--nodes", "3", "--case", "overwrite")),
    (", 3 nodes, 2 in flight", (*FEW, "--nodes", "3", "--case", "read")),
)


def measure(binary: Path) -> dict[str, Counts]:
    require("valgrind", "valgrind")
    require("cc", "a C compiler")
    cases = {}
    with tempfile.TemporaryDirectory(prefix=PREFIX) as root:
        clock = Path(root, "clock.so")
        source = Path(__file__).with_name("clock.c")
        run("cc", ["cc", "-O2", "-shared", "-fPIC", "-o", clock, source], Path(root), TIMEOUT_S)
        for suffix, arguments in RUNS:
            progress(f"requests {' '.join(arguments)}")
            with tempfile.TemporaryDirectory(prefix=PREFIX, dir=_ram_disk()) as directory:
                for name, counts in _count(binary, arguments, clock, Path(directory)).items():
                    cases[name + suffix] = counts
    return cases


def _ram_disk() -> Path | None:
    """Keeps the latency of a disk out of the counts."""
    path = Path("/dev/shm")
    if path.is_dir() and shutil.disk_usage(path).free >= 1 << 30:
        return path
    progress(f"warning: {path} has less than 1 GiB free; on a disk, writes vary by about 1 %")
    return None


def _count(
    binary: Path, arguments: Sequence[str], clock: Path, directory: Path
) -> dict[str, Counts]:
    command = ["valgrind", "--quiet", "--tool=callgrind", "--callgrind-out-file=dump"]
    command += [f"--toggle-collect={MEASURED_FUNCTION}", f"--dump-after={MEASURED_FUNCTION}"]
    command += ["--fair-sched=yes"]  # Threads take turns in order, whatever the kernel prefers.
    environment = {"LD_PRELOAD": str(clock), "TMPDIR": str(directory)}
    output = run("requests", [*command, binary, *arguments], directory, TIMEOUT_S, environment)
    if "cannot be preloaded" in output:
        raise BenchmarkError(f"failed to load {clock}; choose a TMPDIR that allows executables")
    dumps = sorted(directory.glob("dump.*"), key=lambda path: int(path.suffix[1:]))
    return parse(output, [dump.read_text() for dump in dumps])


def parse(output: str, dumps: Sequence[str]) -> dict[str, Counts]:
    """Joins the table that `requests` prints with callgrind's dumps, one per row."""
    lines = [
        [cell.strip() for cell in line.strip("|").split("|")]
        for line in output.splitlines()
        if line.startswith("|")
    ]
    rows = [dict(zip(lines[0], line, strict=False)) for line in lines[2:]]
    if not rows or len(rows) != len(dumps):
        raise BenchmarkError(
            f"the program reported {len(rows)} cases and called {MEASURED_FUNCTION}"
            f" {len(dumps)} times; is it `requests`, with its symbols?"
        )
    cases = {}
    for row, dump in zip(rows, dumps, strict=True):
        total = re.search(r"^totals: ([1-9]\d*)", dump, re.MULTILINE)
        if not total:
            raise BenchmarkError(f"callgrind counted no instructions for {row['case']}")
        instructions = round(int(total[1]) / int(row["operations"]))
        cases[row["case"]] = Counts(instructions, float(row["allocations/op"]))
    return cases
