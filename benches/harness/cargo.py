"""Builds the program to measure."""

import json
from pathlib import Path

from harness.process import BenchmarkError, progress, require, run

ROOT = Path(__file__).resolve().parents[2]
BUILD_TIMEOUT_S = 2 * 60 * 60


def executable(given: Path | None, package: str, name: str) -> Path:
    """The `--binary` of the user, or else a build with the profile `dist`."""
    if given is not None:
        if not given.is_file():
            raise BenchmarkError(f"--binary {given}: no such file")
        return given.resolve()
    require("cargo", "Rust")
    progress(f"building {name} with the profile dist; a first build takes many minutes")
    command = ["cargo", "build", "--profile", "dist", "--package", package, "--bin", name]
    command += ["--message-format", "json-render-diagnostics"]
    for line in run("cargo build", command, ROOT, BUILD_TIMEOUT_S).splitlines():
        if line.startswith("{") and (path := json.loads(line).get("executable")):
            return Path(path)
    raise BenchmarkError(f"cargo build did not report the executable {name}")
