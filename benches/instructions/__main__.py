"""Measures, then compares with the baseline or records it."""

import argparse
import platform
from pathlib import Path

from harness import cargo, machine
from harness.process import exit_with, progress

from instructions import callgrind, counts
from instructions.counts import Baseline, Counts

DESCRIPTION = f"""\
Counts instructions (with callgrind) and allocations per request in each case of the benchmark
`requests`, and compares them with a baseline. Exits with 1 if one differs by more than
{counts.TOLERANCE * 100:.0f} %, and with 2 if it cannot measure. A case beyond that limit, and each one
that is recorded, runs {callgrind.REPEATS} times, and its median counts. Needs valgrind and a C compiler."""


def main() -> int:
    parser = argparse.ArgumentParser(
        prog="benches/instructions/run", description=DESCRIPTION, allow_abbrev=False
    )
    parser.add_argument("--record", action="store_true", help="write the baseline")
    parser.add_argument(
        "--binary",
        type=Path,
        help="a requests that you built with the profile dist and empty RUSTFLAGS",
    )
    parser.add_argument(
        "--baseline",
        type=Path,
        default=Path(__file__).with_name("baseline.json"),
        help="the baseline file (benches/instructions/baseline.json)",
    )
    options = parser.parse_args()

    baseline = None if options.record else Baseline.read(options.baseline)
    binary = cargo.executable(options.binary, "messina-benches", "requests")
    environment = {
        "compiler": machine.compiler(binary),
        "architecture": platform.machine(),
        "C library": " ".join(platform.libc_ver()),
    }
    runs = callgrind.measure(binary, lambda first: baseline is not None and not baseline.differences(first))
    cases = {name: Counts.median(each) for name, each in runs.items()}
    print(f"Per request; {', '.join(environment.values())}.\n")
    print(counts.table(cases, baseline.cases if baseline else {}), flush=True)
    for warning in counts.unsteady(runs):
        progress(f"warning: {warning}")
    if baseline is None:
        Baseline(environment, cases).write(options.baseline)
        progress(f"recorded {options.baseline}")
        return 0

    for warning in baseline.warnings(environment):
        progress(f"warning: {warning}")
    failures = baseline.failures(cases)
    for failure in failures:
        progress(f"failed: {failure}")
    if failures:
        progress("if this is intended, run again with --record and commit the baseline")
    return 1 if failures else 0


if __name__ == "__main__":
    exit_with(main)
