"""The server and the benchmark programs that a run measures."""

import hashlib
import json
import shutil
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from harness.cargo import BUILD_TIMEOUT_S, ROOT
from harness.process import BenchmarkError, progress, require, run

from performance.plan import PROGRAMS

SERVER = "messina"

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
    # By `SERVER` and the names of `PROGRAMS`.
    files: Mapping[str, Path]

    def digests(self) -> dict[str, str]:
        return {
            name: hashlib.sha256(path.read_bytes()).hexdigest() for name, path in self.files.items()
        }

    def copy_to(self, directory: Path) -> "Build":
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
    progress(f"building with the profile {profile}; a first build takes many minutes")
    binaries = [f"--bin={name}" for name in (SERVER, *PROGRAMS)]
    built = _cargo(profile, "--package=messina", "--package=messina-benches", *binaries)
    return Build({name: built[name] for name in (SERVER, *PROGRAMS)})


def _cargo(profile: str, *targets: str) -> dict[str, Path]:
    command = ["cargo", "build", "--locked", "--profile", profile, *targets]
    command += ["--message-format", "json-render-diagnostics"]
    lines = run("cargo build", command, ROOT, BUILD_TIMEOUT_S).splitlines()
    paths = [json.loads(line).get("executable") for line in lines if line.startswith("{")]
    return {Path(path).name: Path(path) for path in paths if path}
