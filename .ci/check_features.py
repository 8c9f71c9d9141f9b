#!/usr/bin/env python3
"""Checks that all test builds share their features, and that the program which ships has none of them."""

import json
import subprocess
import sys

# What tests turn on, and users must not get.
TEST_FEATURES = {"simulation", "test-util"}
TEST_CRATES = ("backend-disk", "workspace-hack")
# These use nothing that is compiled for other crates.
INDEPENDENT = {"messina-tidy", "messina-workspace-hack"}


def cargo(*arguments: str) -> str:
    return subprocess.check_output(["cargo", *arguments, "--locked"], text=True)


def resolve(edges: str, *selection: str) -> set[tuple[str, str]]:
    """Returns each crate that cargo compiles for a selection, with its features."""
    tree = cargo("tree", "--prefix=none", "--format={p}|{f}|", f"--edges={edges}", *selection)
    lines = (line.split("|") for line in tree.splitlines() if line)
    return {(" ".join(package.split()[:2]), features) for package, features, _ in lines}


def findings() -> list[str]:
    found = [
        f"the messina program has {crate} with [{features}]; ask for that only in dev-dependencies"
        for crate, features in sorted(resolve("normal,build", "--package=messina"))
        if TEST_FEATURES & set(features.split(",")) or any(name in crate for name in TEST_CRATES)
    ]
    shared = resolve("normal,build,dev", "--workspace")
    # tests/src/program.rs selects these two, and must find its program compiled by `cargo test`.
    found += [
        f"the program of the black-box tests compiles its own {crate} [{features}]; add the features to tests/sim"
        for crate, features in sorted(resolve("normal,build", "--package=messina", "--package=messina-sim") - shared)
    ]
    members = json.loads(cargo("metadata", "--format-version=1", "--no-deps"))["packages"]
    for name in sorted({member["name"] for member in members} - INDEPENDENT):
        own = sorted(resolve("normal,build,dev", f"--package={name}") - shared)
        if own:
            crates = ", ".join(f"{crate} [{features}]" for crate, features in own[:3])
            found.append(
                f"`cargo test -p {name}` compiles its own {crates}; "
                'see "Add a dependency" in CONTRIBUTING.md'
            )
    return found


if __name__ == "__main__":
    sys.exit("\n".join(findings()) or 0)
