"""A node and its tools with the fallbacks for systems other than Linux."""

import os
import re
import subprocess
import urllib.request
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

import messina
import pytest
from background import TIMEOUT


def certify(folder: Path, name: str, *arguments: str) -> None:
    request = "openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 -days 2"
    request += f" -subj /CN={name} -keyout {name}.key -out {name}.pem"
    subprocess.run([*request.split(), *arguments], cwd=folder, check=True, capture_output=True)


def metric(node: messina.Node, name: str) -> float | None:
    with urllib.request.urlopen(f"http://{node.address}:{node.prometheus_port}/metrics", timeout=TIMEOUT) as response:
        found = re.search(rf"^\w*{name}(?:{{.*}})? (\S+)$", response.read().decode(), re.MULTILINE)
    return float(found[1]) if found else None


@pytest.mark.parametrize("engine", ["sstable", "lsm"])
def test_a_node_serves_with_the_fallbacks(
    start: Callable[..., messina.Cluster], binary: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, engine: str
) -> None:
    monkeypatch.setenv("FORCE_PORTABLE_PLATFORM", "1")
    certify(tmp_path, "ca")
    for name in ("node", "client"):
        certify(tmp_path, name, "-CA", "ca.pem", "-CAkey", "ca.key", "-addext", "basicConstraints=CA:FALSE")
    files = {"certificate": "node.pem", "keyfile": "node.key", "truststore": "ca.pem"}
    tls = {"enabled": True, "require_client_auth": True} | {key: str(tmp_path / name) for key, name in files.items()}

    def run(*arguments: str) -> str:
        command = [str(binary), *arguments]
        done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=TIMEOUT, check=False)
        assert done.returncode == 0, done.stderr
        return done.stdout

    with start(backend=engine, client_encryption_options=tls) as cluster:
        node = cluster.nodes[0]
        rest = ("--host", node.address, "--port", str(node.api_port))

        def cql(statement: str) -> str:
            flags = "--ssl-ca ca.pem --ssl-verify ca --ssl-cert client.pem --ssl-key client.key"
            return run("cql", f"{node.address}:{node.port}", *flags.split(), "-e", statement)

        cql("CREATE KEYSPACE k WITH replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 1}")
        cql("CREATE TABLE k.t (id int PRIMARY KEY, body text)")
        cql("INSERT INTO k.t (id, body) VALUES (1, 'flushed')")
        node.nodetool("flush")
        # The restart empties the caches, so the row comes from the disk.
        node.stop()
        cluster.start()
        assert "flushed" in cql("SELECT body FROM k.t WHERE id = 1")
        node.nodetool("compact")
        node.nodetool("verify")
        run("backup", "saved", "--only", "k", *rest)
        run("restore", "saved", "--as", "restored", *rest)
        assert "flushed" in cql("SELECT body FROM restored.t")

        assert metric(node, "process_cpu_seconds_total")
        assert metric(node, "process_resident_memory_bytes") is None
        assert "uses the fallbacks" in node.log()
        for thread in Path(f"/proc/{node.spawn().pid}/task").iterdir():
            with suppress(ProcessLookupError):
                assert os.getpriority(os.PRIO_PROCESS, int(thread.name)) == os.nice(0)
