"""The generated Rust, with the scylla crate."""

import pytest
from projects import SCHEMAS, cargo, rust_project


@pytest.fixture(scope="module")
def project(tmp_path_factory, generate):
    return rust_project(tmp_path_factory.mktemp("rust"), generate, SCHEMAS)


def test_the_code_compiles_without_a_warning(project, run, cache):
    cargo(run, cache, project, "build")


def test_formatting_leaves_the_code_current(project, run):
    run("rustfmt", "--check", "--edition", "2024", *(f"{name}.rs" for name in SCHEMAS), cwd=project)


def test_values_make_the_round_trip(project, run, cache, cluster, check_copies):
    cargo(run, cache, project, "run", "--bin", "main", "--", *cluster)
    check_copies()
