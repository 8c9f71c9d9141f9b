"""The generated Java, with the Apache Java driver."""

import pytest
from projects import QUICK_JVM, SCHEMAS, java_classpath


@pytest.fixture(scope="module")
def classpath(tmp_path_factory, generate, install, run):
    return java_classpath(tmp_path_factory.mktemp("java"), generate, install, run, SCHEMAS)


def test_values_make_the_round_trip(classpath, run, cluster, check_copies):
    run("java", QUICK_JVM, "-cp", classpath, "Main", *cluster)
    check_copies()


@pytest.mark.parametrize(
    ("output", "message"), [("my-shop.java", "cannot name a Java class"), ("OrdersRow.java", "would both be called")]
)
def test_a_file_name_that_cannot_be_the_class_is_refused(generate, tmp_path, output, message):
    with pytest.raises(AssertionError, match=message):
        generate("java", "shop", tmp_path / output)


def test_a_table_that_is_too_wide_for_a_record_is_refused(generate, tmp_path):
    schema = tmp_path / "wide.tables"
    columns = "".join(f"column c{number} bigint\n" for number in range(127))
    schema.write_text(f"keyspace k {{ replication = 1 }}\ntable k.t {{\npartition id int\n{columns}}}\n")
    with pytest.raises(AssertionError, match="more values than a Java method can take"):
        generate("java", schema, tmp_path / "Wide.java")
