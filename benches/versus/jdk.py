"""Finds the JDK for Cassandra, which is seldom the system's default."""

import os
import re
import shutil
from pathlib import Path

from harness.process import BenchmarkError

# The newest that Cassandra 5.0 runs on. The Java programs of the benchmarks run inside it, so they keep to it too.
RELEASE = "17"
VARIABLE = "CASSANDRA_JAVA_HOME"
INSTALLED = Path("/usr/lib/jvm")


def version(home: Path) -> str | None:
    """Such as `17.0.15`, or None if this is not a JDK of `RELEASE`."""
    if not (home / "bin/javac").is_file() or not (home / "release").is_file():
        return None
    found = re.search(rf'^JAVA_VERSION="({RELEASE}\b[^"]*)"', (home / "release").read_text(), re.MULTILINE)
    return found[1] if found else None


def home() -> Path:
    """The JDK that `VARIABLE` names, or else the first that fits in JAVA_HOME, PATH and `INSTALLED`."""
    if chosen := os.environ.get(VARIABLE):
        if not version(Path(chosen)):
            raise BenchmarkError(f"{VARIABLE} is {chosen}, which is not a JDK {RELEASE}")
        return Path(chosen).absolute()
    candidates = []
    if default := os.environ.get("JAVA_HOME"):
        candidates.append(Path(default))
    if java := shutil.which("java"):
        candidates.append(Path(java).resolve().parent.parent)
    for candidate in [*candidates, *sorted(INSTALLED.glob("*"))]:
        if version(candidate):
            return candidate.absolute()
    raise BenchmarkError(f"Cassandra needs JDK {RELEASE}; install it in {INSTALLED}, or set {VARIABLE} to its folder")
