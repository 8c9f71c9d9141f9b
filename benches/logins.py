#!/usr/bin/env python3
"""Latency and server CPU of a local, an LDAP and a token login, beside Cassandra's password login.

Each login has a new connection without TLS, and one runs at a time. The directory and the issuer are
those of the tests, on this machine; their CPU is not counted. The issuer needs `PyJWT[crypto]`.
"""

import argparse
import contextlib
import importlib
import socket
import statistics
import struct
import sys
import tempfile
import time
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path

from harness import markdown
from harness.process import BenchmarkError, exit_with, progress, spawn_node
from messina import Node
from messina.loopback import find_free
from versus import procfs
from versus.cql import ERROR, HEADER, QUERY, STARTUP, TIMEOUT_S

AUTH_RESPONSE = 0x0F
SUPERUSER = ("cassandra", "cassandra")
LOCAL = ("login_benchmark", "open sesame")
LDAP = ("ann", "open sesame")
CREATE_LOCAL = f"CREATE ROLE IF NOT EXISTS {LOCAL[0]} WITH LOGIN = true AND PASSWORD = '{LOCAL[1]}'"


def counted(text: str) -> bytes:
    return struct.pack(">I", len(text.encode())) + text.encode()


@dataclass(frozen=True)
class Server:
    host: str
    port: int
    pid: int

    def log_in(self, login: tuple[str, str], *statements: str) -> None:
        requests = [
            (STARTUP, b"\0\x01\0\x0bCQL_VERSION\0\x053.0.0"),
            (AUTH_RESPONSE, counted("\0".join(["", *login]))),
            *((QUERY, counted(statement) + b"\0\x01\0") for statement in statements),
        ]
        peer = socket.create_connection((self.host, self.port), TIMEOUT_S)
        with peer, peer.makefile("rb") as stream:
            # A reset frees the port at once; otherwise a run would use up all ports.
            peer.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            for opcode, body in requests:
                peer.sendall(HEADER.pack(4, 0, 0, opcode, len(body)) + body)
                *_, received, length = HEADER.unpack(stream.read(HEADER.size))
                response = stream.read(length)
                if received == ERROR:
                    raise BenchmarkError(f"{self.host} refused {login[0]}: {response[6:]!r}")

    def latencies(self, login: tuple[str, str], seconds: float) -> list[float]:
        end = time.monotonic() + seconds
        latencies: list[float] = []
        while (start := time.monotonic()) < end or not latencies:
            self.log_in(login)
            latencies.append(time.monotonic() - start)
        return latencies

    def measure(self, name: str, login: tuple[str, str], seconds: float) -> list[str]:
        progress(name)
        self.latencies(login, seconds)
        before = procfs.usage([self.pid])
        latencies = self.latencies(login, seconds)
        cpu_s = procfs.usage([self.pid]).cpu_s_since(before) / len(latencies)
        times = (statistics.median(latencies), cpu_s)
        return [name, f"{len(latencies):,}", *(f"{value * 1000:.2f} ms" for value in times)]


@contextlib.contextmanager
def node(binary: Path, options: Mapping[str, object]) -> Iterator[Server]:
    with tempfile.TemporaryDirectory() as folder:
        [host], ports = find_free(1)
        ports |= {"api_port": 0, "prometheus_port": 0}
        own = Node(binary.resolve(), Path(folder), host, ports, {**options, "smp": 1, "memory": "256MB"})
        with spawn_node("messina", own) as child:
            server, end = Server(host, own.port, child.process.pid), time.monotonic() + TIMEOUT_S
            while time.monotonic() < end:
                child.check_alive()
                with contextlib.suppress(ConnectionRefusedError):
                    server.log_in(SUPERUSER, CREATE_LOCAL, "CREATE ROLE reader")
                    break
                time.sleep(0.1)
            else:
                raise child.error("did not start")
            yield server


def messina_rows(binary: Path, seconds: float) -> Iterator[list[str]]:
    sys.path.append(str(Path(__file__).resolve().parent.parent / "tests/tools"))
    try:
        ldap, oidc = map(importlib.import_module, ("slapd", "issuer"))
    except ImportError as error:
        raise BenchmarkError(f"{error}; run pip install 'PyJWT[crypto]'") from None
    with (
        tempfile.TemporaryDirectory() as folder,
        ldap.Slapd(folder) as slapd,
        oidc.Issuer(Path(folder)) as issuer,
    ):
        slapd.add_user(*LDAP, "readers")
        issuer.add_key("second", "ES256")
        options = slapd.options() | {"oidc_issuers": issuer.options(user_roles={"ann": "reader"})}
        with node(binary, options) as server:
            yield server.measure("Local password, SHA-512 crypt", LOCAL, seconds)
            yield server.measure("Token, RS256", ("token", issuer.token()), seconds)
            yield server.measure("Token, ES256", ("token", issuer.token("second")), seconds)
            yield server.measure("LDAP, cached", LDAP, seconds)
        with node(binary, options | {"ldap_cache_ttl_in_ms": 0}) as server:
            yield server.measure("LDAP, not cached", LDAP, seconds)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path, help="an optimised build")
    parser.add_argument(
        "--cassandra",
        nargs=3,
        metavar=("HOST", "PORT", "PID"),
        help="a running node with PasswordAuthenticator and its default superuser",
    )
    parser.add_argument("--seconds", type=float, default=5, help="of each warm-up and measurement")
    options = parser.parse_args()
    rows = list(messina_rows(options.binary, options.seconds))
    if options.cassandra:
        host, port, pid = options.cassandra
        server = Server(host, int(port), int(pid))
        server.log_in(SUPERUSER, CREATE_LOCAL)
        try:
            rows.append(server.measure("Cassandra's password, bcrypt", LOCAL, options.seconds))
        finally:
            server.log_in(SUPERUSER, f"DROP ROLE {LOCAL[0]}")
    print(markdown.table(["Login", "Logins", "Median latency", "Server CPU"], rows))
    return 0


if __name__ == "__main__":
    exit_with(main)
