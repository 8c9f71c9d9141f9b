"""The generator, the tools of the languages, and clusters that have the schemas."""

import fcntl
import hashlib
import os
import shutil
import subprocess
from contextlib import contextmanager
from pathlib import Path

import messina
import pytest
from cassandra.cluster import EXEC_PROFILE_DEFAULT, Cluster, ExecutionProfile
from cassandra.policies import WhiteListRoundRobinPolicy

SCHEMAS = Path(__file__).with_name("schemas")
# Seconds. No test measures time, so these only have to outlast an overloaded machine.
TIMEOUT = 180
COMMAND_TIMEOUT = 1200
OPTIONS = {
    "commitlog_sync": "periodic",
    "commitlog_segment_size_in_mb": 4,
    **{f"{kind}_request_timeout_in_ms": TIMEOUT * 1000 for kind in ("read", "write", "range")},
}


@pytest.fixture(scope="session")
def binary():
    """The path of `messina`."""
    return Path(os.environ["NODE_BINARY"])


@pytest.fixture(scope="session")
def cache():
    """A folder that is kept between runs."""
    return Path(os.environ["CLIENTS_CACHE"])


@pytest.fixture(scope="session")
def run():
    """`run(*command, cwd=, env=)` returns the output of a command that must succeed."""

    def run(*command, **arguments):
        done = subprocess.run(command, capture_output=True, text=True, timeout=COMMAND_TIMEOUT, check=False, **arguments)
        assert done.returncode == 0, f"{command[0]} failed:\n{done.stdout}{done.stderr}"
        return done.stdout

    return run


@pytest.fixture(scope="session")
def install(cache, run):
    """`install(files, *command)` returns a kept folder with copies of the files, in which the command has run once."""

    def install(files, *command):
        folder = cache / hashlib.sha256(b"".join(file.read_bytes() for file in files)).hexdigest()[:16]
        folder.mkdir(exist_ok=True)
        with folder.with_suffix(".lock").open("w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            if not (folder / "installed").exists():
                for file in files:
                    shutil.copy(file, folder)
                run(*command, cwd=folder)
                (folder / "installed").touch()
        return folder

    return install


@pytest.fixture(scope="session")
def generate(binary, run):
    """`generate(language, schema, output, *arguments)` takes a path, or the name of a file in `schemas`."""

    def generate(language, schema, output, *arguments):
        templates = os.environ.get("CLIENT_TEMPLATES")
        source = ["--templates", Path(templates, language)] if templates else ["--language", language]
        path = schema if isinstance(schema, Path) else SCHEMAS / f"{schema}.tables"
        output.parent.mkdir(parents=True, exist_ok=True)
        run(binary.with_name("schema-dsl"), "generate", *source, "--output", output, *arguments, path)

    return generate


@pytest.fixture(scope="session")
def node(binary):
    with messina.Cluster(1, OPTIONS, TIMEOUT, binary=binary) as cluster:
        yield cluster.nodes[0]


@contextmanager
def connect(host, port):
    profile = ExecutionProfile(WhiteListRoundRobinPolicy([host]), request_timeout=TIMEOUT)
    with Cluster(
        [host],
        port,
        protocol_version=4,
        execution_profiles={EXEC_PROFILE_DEFAULT: profile},
        connect_timeout=TIMEOUT,
        control_connection_timeout=TIMEOUT,
        schema_metadata_enabled=False,
    ) as driver:
        yield driver.connect()


def execute(session, script):
    for statement in filter(str.strip, script.split(";\n")):
        session.execute(statement)


@pytest.fixture(params=["messina", "cassandra"])
def cluster(request, binary, run):
    """The host, port and kind of a cluster with new tables, and the rows of types.cql. Cassandra gets no shop."""
    if request.param == "messina":
        node = request.getfixturevalue("node")
        host, port, keyspaces = node.address, node.port, ["types", "names", "shop", "corners"]
    elif "CASSANDRA" in os.environ:
        (host, port), keyspaces = os.environ["CASSANDRA"].rsplit(":", 1), ["types", "names"]
    else:
        pytest.skip("set CASSANDRA=HOST:PORT")
    with connect(host, int(port)) as session:
        existing = {row.keyspace_name for row in session.execute("SELECT keyspace_name FROM system_schema.keyspaces")}
        assert not existing.intersection(keyspaces), f"the tests drop the keyspaces {keyspaces}, so use a cluster without them"
        try:
            for keyspace in keyspaces:
                execute(session, run(binary.with_name("schema-dsl"), "cql", SCHEMAS / f"{keyspace}.tables"))
            execute(session, (SCHEMAS / "types.cql").read_text())
            yield host, str(port), request.param
        finally:
            for keyspace in keyspaces:
                session.execute(f"DROP KEYSPACE IF EXISTS {keyspace}")


@pytest.fixture
def check_copies(cluster):
    """Checks that a program has copied the rows 1 and 2 of types.cql to 11 and 12, as the server itself prints them."""

    def check_copies():
        with connect(cluster[0], int(cluster[1])) as session:

            def row(columns, table, key):
                found = session.execute(f"SELECT JSON {columns} FROM types.{table} WHERE id = {key}").one()
                return found and found[0].replace(f'"id": {key},', "")

            # The server prints an IPv4 address and its IPv6 form alike.
            selections = [("*", "natives"), ("inetAsBlob(an_inet)", "natives"), ("*", "composites"), ("*", "options")]
            for selection in selections:
                for key in (1, 2):
                    assert row(*selection, key + 10) == row(*selection, key)

    return check_copies
