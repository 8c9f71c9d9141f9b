"""The server and the benchmark programs that a run measures."""

import hashlib
import json
import re
import shutil
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from harness.cargo import BUILD_TIMEOUT_S, ROOT
from harness.process import BenchmarkError, Command, progress, require, run, spawn

from performance.plan import PROGRAMS

SERVER = "messina"
# The server of the last release.
BASELINE = "baseline"
BUILD_RELEASE = ROOT / "tests/cluster/build-release"

# What the page says of each value of `--profile`.
PROFILES = {
    "packages": "as the [packages](../guide/install.md#build-the-packages) build it, with"
    " link-time and profile-guided optimisation",
    "dist": "built with `--profile dist`. The [packages](../guide/install.md#build-the-packages)"
    " add profile-guided optimisation",
    "release": "built with `--release`. The [packages](../guide/install.md#build-the-packages)"
    " add link-time and profile-guided optimisation",
}


@dataclass(frozen=True)
class Build:
    # By `SERVER`, `BASELINE` and the names of `PROGRAMS`.
    files: Mapping[str, Path]

    def digests(self) -> dict[str, str]:
        return {
            name: hashlib.sha256(path.read_bytes()).hexdigest() for name, path in self.files.items()
        }

    def copy_to(self, directory: Path) -> Build:
        """Copies the files, so that a later `cargo build` cannot replace them during a run."""
        copies = {name: directory / name for name in self.files}
        for name, copy in copies.items():
            if not copy.exists():
                copy.parent.mkdir(parents=True, exist_ok=True)
                partial = copy.with_suffix(".partial")
                shutil.copy(self.files[name], partial)
                partial.replace(copy)
        return Build(copies)


def given(binary: Path, programs: Path) -> Build:
    """Programs may be missing, because a run with `--only` does not need them all."""
    if not binary.is_file():
        raise BenchmarkError(f"--binary {binary}: no such file")
    found = {name: programs / name for name in PROGRAMS if (programs / name).is_file()}
    return Build({SERVER: binary.resolve(), **found})


def with_cargo(profile: str) -> Build:
    require("cargo", "Rust")
    env = {}
    if profile == "packages":
        progress("training a profile on an instrumented build; a first build takes many minutes")
        env["RUSTFLAGS"] = _last_line("the training", [ROOT / "node/server/packaging/rustflags"])
        profile = "dist"
    progress(f"building with the profile {profile}; a first build takes many minutes")
    # Alone, because a feature that the programs added to a dependency would rename its symbols, and
    # the profile would not apply. As long as they add none, they share this build.
    built = _cargo(profile, env, "--package=messina", f"--bin={SERVER}")
    binaries = [f"--bin={name}" for name in PROGRAMS]
    built |= _cargo(profile, env, "--package=messina", "--package=messina-benches", *binaries)
    return Build({name: built[name] for name in (SERVER, *PROGRAMS)})


def last_release() -> str:
    """Its version in the changelog. The first releases do not report theirs."""
    commit = _last_line("build-release", [BUILD_RELEASE, "--commit", "latest"])
    changelog = (ROOT / "CHANGELOG.md").read_text()
    return str(re.findall(rf"^\| ([\d.]+) \| {commit}", changelog, re.MULTILINE)[0])


def with_baseline(build: Build, binary: Path | None) -> Build:
    """Adds `binary`, or else a build of the last release, which is kept in the user's cache."""
    if binary is None:
        progress("building the last release; a first build takes many minutes")
        binary = Path(_last_line("build-release", [BUILD_RELEASE, "--dist", "latest"]))
    elif not binary.is_file():
        raise BenchmarkError(f"--baseline {binary}: no such file")
    return Build({**build.files, BASELINE: binary.resolve()})


def _last_line(name: str, command: Command) -> str:
    with spawn(name, command, ROOT) as child:
        try:
            child.wait(BUILD_TIMEOUT_S)
        finally:
            child.terminate()
        return child.output().splitlines()[-1]


def _cargo(profile: str, env: Mapping[str, str], *targets: str) -> dict[str, Path]:
    command = ["cargo", "build", "--locked", "--profile", profile, *targets]
    command += ["--message-format", "json-render-diagnostics"]
    lines = run("cargo build", command, ROOT, BUILD_TIMEOUT_S, env).splitlines()
    paths = [json.loads(line).get("executable") for line in lines if line.startswith("{")]
    return {Path(path).name: Path(path) for path in paths if path}
