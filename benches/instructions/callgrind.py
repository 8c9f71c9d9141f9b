"""Runs `requests` under callgrind."""

import re
import shutil
import tempfile
from collections.abc import Callable, Sequence
from pathlib import Path

from harness.process import BenchmarkError, progress, require, run

from instructions.counts import Counts

TIMEOUT_S = 30 * 60
PREFIX = "messina-instructions-"
MEASURED_FUNCTION = "requests::measured_instructions"
# Odd, so that the median is a count that was measured.
REPEATS = 3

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
    (", renamed engine", (*SIZE, "--engine", "renamed", "--case", "overwrite")),
    (", renamed engine", (*SIZE, "--engine", "renamed", "--case", "engine-read")),
)


def measure(binary: Path, is_settled: Callable[[dict[str, Counts]], bool]) -> dict[str, list[Counts]]:
    """The counts of each case. A run is repeated unless its first counts are settled."""
    require("valgrind", "valgrind")
    require("cc", "GCC 16")
    cases: dict[str, list[Counts]] = {}
    with tempfile.TemporaryDirectory(prefix=PREFIX) as root:
        library = compile_library(Path(root))
        for suffix, arguments in RUNS:
            for repeat in range(REPEATS):
                progress(f"requests {' '.join(arguments)}" + ", again" * bool(repeat))
                with tempfile.TemporaryDirectory(prefix=PREFIX, dir=_ram_disk()) as directory:
                    counted = _count(binary, arguments, library, Path(directory))
                named = {name + suffix: counts for name, counts in counted.items()}
                for name, counts in named.items():
                    cases.setdefault(name, []).append(counts)
                if repeat == 0 and is_settled(named):
                    break
    return cases


def compile_library(directory: Path) -> Path:
    """The library that gives a program the same times and random bytes in each run."""
    library, sources = directory / "steady.so", sorted(Path(__file__).parent.glob("*.c"))
    run("cc", ["cc", "-std=c23", "-O2", "-shared", "-fPIC", "-o", library, *sources, "-ldl"], directory, TIMEOUT_S)
    return library


def _ram_disk() -> Path | None:
    """Keeps the latency of a disk out of the counts."""
    path = Path("/dev/shm")
    if path.is_dir() and shutil.disk_usage(path).free >= 1 << 30:
        return path
    progress(f"warning: {path} has less than 1 GiB free; on a disk, writes vary by about 1 %")
    return None


def _count(
    binary: Path, arguments: Sequence[str], library: Path, directory: Path
) -> dict[str, Counts]:
    # Variables can set options of valgrind and of the allocator, and their size moves the stack.
    command = ["env", "-i", f"LD_PRELOAD={library}", f"TMPDIR={directory}", str(shutil.which("valgrind"))]
    command += ["--quiet", "--tool=callgrind", "--callgrind-out-file=dump"]
    command += [f"--toggle-collect={MEASURED_FUNCTION}", f"--dump-after={MEASURED_FUNCTION}"]
    command += ["--fair-sched=yes"]  # Threads take turns in order, whatever the kernel prefers.
    output = run("requests", [*command, binary, *arguments], directory, TIMEOUT_S)
    if "cannot be preloaded" in output:
        raise BenchmarkError(f"failed to load {library}; choose a TMPDIR that allows executables")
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
