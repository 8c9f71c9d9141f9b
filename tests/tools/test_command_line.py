"""The front of the binary: `start`, `version`, and what it does under the name `nodetool`."""

import re
import shlex
import socket
import subprocess
from pathlib import Path
from typing import Any

import messina
import pytest
from conftest import OPTIONS, TIMEOUT
from messina.cluster import DEFAULT_OPTIONS
from messina.loopback import find_free
from messina.node import start_all


def run(*command: object, status: int = 0) -> str:
    """Returns the standard output, and checks the exit status."""
    done = subprocess.run([str(word) for word in command], capture_output=True, text=True, timeout=TIMEOUT, check=False)
    assert done.returncode == status, done.stderr
    return done.stdout


@pytest.fixture
def link(binary: Path, tmp_path: Path) -> Path:
    (tmp_path / "nodetool").symlink_to(binary)
    return tmp_path / "nodetool"


def test_version_and_the_check_of_options_are_subcommands(binary: Path) -> None:
    assert run(binary, "version").strip() == run(binary, "--version").strip()
    assert "are valid" in run(binary, "start", "--check-options")
    run(binary, "start", "--check-options", "--smp", "0", status=2)
    run(binary, "strat", status=2)


def test_a_node_under_start_reloads_its_options(binary: Path, tmp_path: Path) -> None:
    wrapper = tmp_path / "start"
    wrapper.write_text(f'#!/bin/sh\ncase $1 in -*) set -- start "$@" ;; esac\nexec {shlex.quote(str(binary))} "$@"\n')
    wrapper.chmod(0o755)
    with messina.Cluster(1, OPTIONS | {"max_hint_window_in_ms": 1234}, TIMEOUT, binary=wrapper) as cluster:
        nodetool = [binary, "nodetool", "-h", cluster.nodes[0].address, "-p", cluster.nodes[0].api_port]
        run(*nodetool, "setmaxhintwindow", 5)
        run(*nodetool, "reloadconfig")
        assert "1234 ms" in run(*nodetool, "getmaxhintwindow")


def test_a_huge_batch_threshold_is_bounded_by_the_commit_log(start: Any, connect: Any) -> None:
    with (
        start(batch_size_fail_threshold_in_kb=2_000_000, batch_size_warn_threshold_in_kb=10**12) as cluster,
        connect(f"{cluster.nodes[0].address}:{cluster.port}") as session,
    ):
        session.execute(
            "CREATE KEYSPACE k WITH replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 1}"
        )
        session.execute("CREATE TABLE k.t (p int PRIMARY KEY, v text)")

        def write(rows: int) -> None:
            inserts = "".join(f"INSERT INTO k.t (p, v) VALUES ({p}, '{'x' * 100_000}');" for p in range(rows))
            session.execute(f"BEGIN UNLOGGED BATCH {inserts} APPLY BATCH")

        write(15)
        with pytest.raises(Exception, match="split the batch"):
            write(25)


def test_scripts_for_cassandra_run_under_the_name_nodetool(binary: Path, link: Path, node: Any, keyspace: str) -> None:
    where = ["-h", node.address, "-p", node.api_port]
    assert run(link, *where, "statusgossip") == "running\n"
    assert "Tokens" in run(link, *where, "status", "-r")
    assert "Tokens" not in run(binary, "nodetool", *where, "status")
    assert run(link, "-Dsome.property=x", *where, "version").startswith("ReleaseVersion: ")
    assert re.match(r"pending tasks: \d+\n", run(link, *where, "compactionstats"))
    assert re.search(r"^Token +: -?\d+$", run(link, *where, "info", "-T"), re.MULTILINE)
    run(link, *where, "cleanup", "-j", 2, keyspace)
    run(link, *where, "repair", "-pr", "-seq", "-j", 2, keyspace)
    run(link, *where, "repair", "--preview", keyspace, status=1)
    run(link, *where, status=1)


def test_the_ring_of_a_keyspace_covers_all_tokens(link: Path, node: Any, session: Any, keyspace: str) -> None:
    session.execute(f"CREATE TABLE {keyspace}.t (p int PRIMARY KEY)")
    where = ["-h", node.address, "-p", node.api_port]
    ring = run(link, *where, "describering", keyspace)
    assert re.match(r"Schema Version:\S+\nTokenRange: \n\tTokenRange\(", ring)
    assert f"endpoint_details:[EndpointDetails(host:{node.address}, " in ring
    starts, ends = zip(*re.findall(r"start_token:(-?\d+), end_token:(-?\d+)", ring), strict=True)
    assert (*starts, str(2**63 - 1)) == (str(-(2**63)), *ends)
    run(link, *where, "describering", "no_such_keyspace", status=1)


def test_the_jmx_port_stands_for_the_rest_port_unless_it_is_taken(binary: Path, link: Path, tmp_path: Path) -> None:
    [address], ports = find_free(1)
    node = messina.Node(binary, tmp_path, address, ports | {"api_port": 10000}, {**DEFAULT_OPTIONS, "seeds": address})
    try:
        start_all([node], TIMEOUT)
        assert run(link, "-h", address, "-p", 7199, "statusbinary") == "running\n"
        with socket.create_server((address, 7199)):
            # This server never answers, so the command ends with its timeout.
            run(link, "-h", address, "-p", 7199, "statusbinary", status=1)
    finally:
        node.kill()
