"""Runs one measurement, and watches the machine meanwhile."""

import contextlib
import subprocess
import tempfile
from pathlib import Path

from harness.cargo import ROOT
from harness.process import Child, Command, spawn

from performance import idle
from performance.build import BASELINE, SERVER, Build
from performance.plan import BASELINE_WORKLOADS, VERSUS, Measurement

CHECK_PERIOD_S = 10
TIMEOUT_S = 90 * 60


def command(measurement: Measurement, build: Build, output: Path, *, quick: bool) -> Command:
    words, server = measurement.words(quick=quick), build.files[SERVER]
    if measurement.program == VERSUS:
        flags: list[str | Path] = ["--binary", server, "--output", output]
        if measurement.name in BASELINE_WORKLOADS and BASELINE in build.files:
            flags += ["--baseline", build.files[BASELINE], "--baseline-workloads", *BASELINE_WORKLOADS[measurement.name]]
        return [ROOT / "benches/versus/run", *words, *flags]
    program = build.files[measurement.program]
    return [program, *words, "--program", server] if measurement.starts_nodes else [program, *words]


def measure(measurement: Measurement, build: Build, logs: Path, *, quick: bool) -> str:
    """Returns its output, or the file that it writes. A quick run may share the machine."""
    if not quick:
        idle.wait_until_idle()
    # The Rust programs leave their data behind when they get a signal.
    with tempfile.TemporaryDirectory(prefix="messina-performance-") as name:
        directory = Path(name)
        words = command(measurement, build, directory, quick=quick)
        with spawn(measurement.name, words, directory, {"TMPDIR": name}) as child:
            try:
                watch(child, needs_idle=not quick)
            finally:  # After a failure, only the log has the figures that were measured until then.
                (logs / f"{measurement.name}.log").write_text(child.output())
            return (
                (directory / measurement.file).read_text() if measurement.file else child.output()
            )


def watch(child: Child, *, needs_idle: bool) -> None:
    """Waits until the child has succeeded, and stops it as soon as the machine is busy."""
    try:
        first = last = idle.snapshot()
        while child.process.returncode is None:
            with contextlib.suppress(subprocess.TimeoutExpired):
                child.process.wait(CHECK_PERIOD_S)
            before, last = last, idle.snapshot()
            if needs_idle:
                idle.check_others(before, last)
            if last.time_s - first.time_s > TIMEOUT_S:
                raise child.error(f"did not finish within {TIMEOUT_S} s")
    finally:
        child.terminate()
    child.wait(0)
    if needs_idle:
        idle.check_steal(first, last)
