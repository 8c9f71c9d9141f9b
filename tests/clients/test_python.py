"""The generated Python, with cassandra-driver."""

import sys

import pytest
from projects import SCHEMAS, mypy, python_project


@pytest.fixture(scope="module")
def project(tmp_path_factory, generate):
    return python_project(tmp_path_factory.mktemp("python"), generate, SCHEMAS)


def test_the_code_passes_mypy(project, run, cache):
    run(*mypy(cache, "."), cwd=project)


@pytest.mark.parametrize(
    ("mistake", "error"),
    [
        ("db.get_accounts(name=1)", "arg-type"),
        ("db.insert_accounts(name='ann', balance=None)", "arg-type"),
        ("db.insert_accounts(name='ann')", "call-arg"),
        ("db.get_accounts(name='ann').balance", "union-attr"),
    ],
)
def test_mypy_finds_a_wrong_call(project, run, cache, mistake, error):
    program = f"from generated import shop\ndb = shop.Queries(None)\n{mistake}\n"
    with pytest.raises(AssertionError, match=rf"<string>:3: .*\[{error}\]"):
        run(*mypy(cache, "-c", program), cwd=project)


def test_values_make_the_round_trip(project, run, cluster, check_copies):
    run(sys.executable, "main.py", *cluster, cwd=project)
    check_copies()
