"""The code for CQL scripts from elsewhere passes its type checker."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest
from projects import (
    SCHEMAS,
    cargo,
    go_project,
    java_classpath,
    mypy,
    python_project,
    rust_project,
    typescript_project,
)

SCRIPTS = os.environ.get("CQL_SCRIPTS")

pytestmark = pytest.mark.skipif(not SCRIPTS, reason="CQL_SCRIPTS names no folder of CQL scripts")


@pytest.fixture(scope="module")
def schemas(binary, tmp_path_factory):
    """The schema file of each script that imports, by the name of a module."""
    folder, found = tmp_path_factory.mktemp("imported"), {}

    def tool(*arguments):
        return subprocess.run([binary.with_name("schema-dsl"), *arguments], capture_output=True, text=True, check=False)

    for script in sorted(Path(SCRIPTS).glob("*.cql")):
        name = "of_" + re.sub(r"\W", "_", script.stem)
        file, done = folder / f"{name}.tables", tool("import", script)
        file.write_text(done.stdout)
        if done.returncode == 0 and tool("check", file).returncode == 0:
            found[name] = file
        else:
            print(f"{script.name} does not import")
    assert found, "no script imports"
    print(f"{len(found)} scripts import")
    return found


def test_python(schemas, tmp_path, generate, run, cache):
    project = python_project(tmp_path, generate, schemas)
    run(*mypy(cache, "generated"), cwd=project)
    run(sys.executable, "-W", "error::SyntaxWarning", "-c", f"from generated import {', '.join(schemas)}", cwd=project)


def test_rust(schemas, tmp_path, generate, run, cache):
    cargo(run, cache, rust_project(tmp_path, generate, schemas), "build", "--lib")


def test_typescript(schemas, tmp_path, generate, install, run):
    project = typescript_project(tmp_path, generate, install, SCHEMAS | schemas)
    run(project / "node_modules/.bin/tsc", cwd=project)


def test_go(schemas, tmp_path, generate, run):
    run("go", "vet", "./...", cwd=go_project(tmp_path, generate, SCHEMAS | schemas))


def test_java(schemas, tmp_path, generate, install, run):
    java_classpath(tmp_path, generate, install, run, SCHEMAS | schemas)
