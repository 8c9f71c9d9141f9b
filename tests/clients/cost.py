"""What a generated call costs the client, beside a handwritten prepared one that builds the same objects.

It measures time, so it runs only by name: tests/clients/run --binary FILE cost.py -s
"""

import sys

import pytest
from projects import (
    SCHEMAS,
    cargo,
    go_project,
    java_classpath,
    python_project,
    rust_project,
    typescript_project,
)

RATIO_MAX = 1.1

pytestmark = pytest.mark.parametrize("cluster", ["messina"], indirect=True)


def judge(output):
    """Each line has the name of a call, and its microseconds of CPU time when generated and when handwritten."""
    ratios = {}
    for name, generated, handwritten in map(str.split, output.splitlines()):
        ratios[name] = float(generated) / float(handwritten)
        print(f"\n{name:12} generated {float(generated):7.1f} µs  by hand {float(handwritten):7.1f} µs  {ratios[name]:.2f}", end="")
    assert max(ratios.values()) <= RATIO_MAX, ratios


def test_python(tmp_path, generate, run, cluster):
    judge(run(sys.executable, "cost.py", *cluster[:2], cwd=python_project(tmp_path, generate, SCHEMAS)))


def test_rust(tmp_path, generate, run, cache, cluster):
    project = rust_project(tmp_path, generate, SCHEMAS)
    judge(cargo(run, cache, project, "run", "--release", "--bin", "cost", "--", *cluster[:2]))


def test_typescript(tmp_path, generate, install, run, cluster):
    judge(run("node", "cost.ts", *cluster[:2], cwd=typescript_project(tmp_path, generate, install, SCHEMAS)))


def test_go(tmp_path, generate, run, cluster):
    judge(run("go", "run", "./cost", *cluster[:2], cwd=go_project(tmp_path, generate, SCHEMAS)))


def test_java(tmp_path, generate, install, run, cluster):
    judge(run("java", "-cp", java_classpath(tmp_path, generate, install, run, SCHEMAS), "Cost", *cluster[:2]))
