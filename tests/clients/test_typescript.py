"""The generated TypeScript, with cassandra-driver."""

import pytest
from projects import SCHEMAS, typescript_project


@pytest.fixture(scope="module")
def project(tmp_path_factory, generate, install):
    return typescript_project(tmp_path_factory.mktemp("typescript"), generate, install, SCHEMAS)


def test_the_code_passes_tsc(project, run):
    run(project / "node_modules/.bin/tsc", cwd=project)


def test_values_make_the_round_trip(project, run, cluster, check_copies):
    run("node", "main.ts", *cluster, cwd=project)
    check_copies()


def test_a_name_that_the_driver_loses_is_refused(generate, tmp_path):
    schema = tmp_path / "proto.tables"
    schema.write_text('keyspace k { replication = 1 }\ntable k.t { partition "__proto__" int }\n')
    with pytest.raises(AssertionError, match="cannot read the name `__proto__`"):
        generate("typescript", schema, tmp_path / "out.ts")
