"""Rust that `schema-dsl` generates for the `scylla` driver, run against a cluster."""

import subprocess
from pathlib import Path

import pytest

SCHEMA = Path(__file__).parents[2] / "schema-dsl/testdata/driver"
TIMEOUT = 300


@pytest.mark.parametrize("cluster", ["address", "cassandra"])
def test_the_example_reads_what_it_writes(request, cluster, connect, schema_dsl):
    address = request.getfixturevalue(cluster)
    example = schema_dsl.parent / "examples/generated_rust"
    assert example.exists(), "run `cargo build -p messina-schema-dsl --example generated_rust`"
    script = subprocess.check_output([schema_dsl, "cql", SCHEMA], text=True, timeout=TIMEOUT)
    with connect(address) as session:
        try:
            for statement in filter(str.strip, script.split(";\n")):
                session.execute(statement)
            subprocess.run([example, address], check=True, timeout=TIMEOUT)
            # Another driver sees the same.
            assert session.execute("SELECT views FROM generated_shop.visits").one().views == 3
            row = session.execute("SELECT * FROM generated_shop.orders WHERE labels CONTAINS 'y'").one()
            assert (row.stage, [item.name for item in row.items]) == ("open", list("abcde"))
        finally:
            session.execute("DROP KEYSPACE IF EXISTS generated_shop")
