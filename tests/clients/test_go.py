"""The generated Go, with the Apache gocql driver."""

import pytest
from projects import SCHEMAS, go_project


@pytest.fixture(scope="module")
def project(tmp_path_factory, generate):
    return go_project(tmp_path_factory.mktemp("go"), generate, SCHEMAS)


def test_the_code_passes_vet(project, run):
    run("go", "vet", "./...", cwd=project)


def test_the_code_for_no_tables_passes_vet(project, generate, run):
    schema = project / "empty.tables"
    schema.write_text("keyspace k { replication = 1 }\n")
    generate("go", schema, project / "empty/queries.go")
    run("go", "vet", "./empty", cwd=project)


def test_the_code_is_formatted(project, run):
    # gofmt would rewrite the quotes in the comments of the names.
    assert run("gofmt", "-l", "shop", "types", "corners", "least", cwd=project) == ""


def test_values_make_the_round_trip(project, run, cluster, check_copies):
    run("go", "run", ".", *cluster, cwd=project)
    check_copies()


@pytest.mark.parametrize(
    ("declarations", "message"),
    [
        ("tuple Pair { a int?, b int? }", "`pair` is null or a tuple of nulls"),
        (
            "tuple Pair { a int, b int }\nstatement k.edit(pair @unset) $$ UPDATE t SET pair = :pair WHERE id = 1 $$",
            "cannot leave the tuple `pair` of Edit unset",
        ),
        (
            "tuple Pair { a int, b int }\nstatement k.edit(pair) $$ UPDATE t /* ? */ SET pair = :pair WHERE id = 1 $$",
            "needs the markers of Edit rewritten",
        ),
    ],
)
def test_a_tuple_that_the_driver_cannot_carry_is_refused(generate, tmp_path, declarations, message):
    schema = tmp_path / "tuple.tables"
    schema.write_text(f"keyspace k {{ replication = 1 }}\ntable k.t {{\npartition id int\ncolumn pair Pair?\n}}\n{declarations}\n")
    with pytest.raises(AssertionError, match=message):
        generate("go", schema, tmp_path / "out.go")
