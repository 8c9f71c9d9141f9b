#!/usr/bin/env python3
"""Records what a server answers to Java bodies, or checks a server against such a recording.

A line of a recording is a column with its values, or a case with its answer. `cql/java` replays `answers.txt`.
"""

import argparse
import io
import re
import socket
import struct
import sys
import zlib
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from random import Random
from typing import NamedTuple

from arguments import COLUMNS, ROWS, statements, unfrozen
from bodies import Generator, mutant
from library import MEMBERS, qualified

HERE = Path(__file__).parent
HEADER = struct.Struct(">BBhBI")
ERROR, STARTUP, QUERY = 0x00, 0x01, 0x07
FUNCTION_FAILURE, INVALID = 0x1400, 0x2200
ONE, SKIP_METADATA, WARNINGS, ROWS_RESULT = 1, 0x02, 0x08, 2
MODES = {"boxed": "CALLED", "strict": "RETURNS NULL"}


class Case(NamedTuple):
    label: str
    mode: str
    returns: str
    parameters: str
    body: str


class Server:
    """It speaks the protocol itself, since drivers decode values, and bytes are to be compared."""

    def __init__(self, address: str) -> None:
        host, port = address.rsplit(":", 1)
        self.stream = socket.create_connection((host, int(port)), 120).makefile("rwb")
        self.request(STARTUP, b"\0\x01\0\x0bCQL_VERSION\0\x053.0.0", None)

    def request(self, opcode: int, body: bytes, expected: int | None) -> list[str] | None:
        self.stream.write(HEADER.pack(4, 0, 0, opcode, len(body)) + body)
        self.stream.flush()
        _, flags, _, opcode, length = HEADER.unpack(self.stream.read(HEADER.size))
        response = io.BytesIO(self.stream.read(length))

        def integer(size: int = 4) -> int:
            return int.from_bytes(response.read(size), signed=True)

        for _ in range(integer(2) if flags & WARNINGS else 0):
            response.read(integer(2))
        kind = integer()
        if opcode == ERROR:
            if kind != expected:
                raise RuntimeError(f"error {kind:#x}, {response.read()!r}, for {body!r}")
            return None
        if kind != ROWS_RESULT:
            return []
        _flags, _columns, rows = integer(), integer(), integer()
        return [
            "null" if (size := integer()) < 0 else response.read(size).hex() for _ in range(rows)
        ]

    def query(self, text: str, expected: int | None = None) -> list[str] | None:
        """The cells of the only column, or None for the expected error."""
        return self.request(
            QUERY,
            struct.pack(">I", len(text.encode()))
            + text.encode()
            + struct.pack(">HB", ONE, SKIP_METADATA),
            expected,
        )

    def answer(self, case: Case) -> str:
        names = case.parameters.split()
        parameters = ", ".join(f"{it} {unfrozen(COLUMNS[it].cql)}" for it in names)
        create = f"CREATE FUNCTION f({parameters}) {MODES[case.mode]} ON NULL INPUT RETURNS {case.returns} LANGUAGE java AS $${case.body}$$"
        if self.query(create, INVALID) is None:
            return "invalid"
        select = f"SELECT f({', '.join(names)}) FROM t WHERE p = 0"
        results = ["accepted"] if case.label == "mutant" else self.query(select, FUNCTION_FAILURE)
        if results is None:
            results = [
                (self.query(f"{select} AND n = {row}", FUNCTION_FAILURE) or ["failure"])[0]
                for row in range(ROWS)
            ]
        self.query("DROP FUNCTION f")
        return ",".join(results)


def make_case(label: str, mode: str, returns: str, body: str) -> Case:
    words = set(re.findall(r"\w+", body))
    return Case(
        label, mode, returns, " ".join(it for it in COLUMNS if it in words), qualified(body)
    )


def cases(bodies: int, mutants: int) -> Iterator[Case]:
    lines = (HERE / "cases.txt").read_text().splitlines()
    written = [
        make_case("written", *it.split(" ", 2)) for it in lines if it and not it.startswith("#")
    ]
    probes = [
        make_case(it.label, "strict", *Generator(it.label, is_probe=True).probe(it))
        for it in MEMBERS
    ]
    yield from written + probes
    for seed in range(bodies):
        yield make_case("random", list(MODES)[seed % 2], *Generator(str(seed)).body())
    for seed in range(mutants):
        r = Random(seed)
        case = r.choice(r.choice([written, probes]))
        yield make_case("mutant", case.mode, case.returns, mutant(case.body, r))


def checksum(answer: str) -> str:
    return f"{zlib.crc32(answer.encode()):08x}" if "," in answer else answer


def record(server: Server, path: Path, all_cases: Iterator[Case], keeps_values: bool) -> None:
    with path.open("w", buffering=1) as out:
        for name, kind in COLUMNS.items():
            print(
                name,
                kind.cql,
                ",".join(server.query(f"SELECT {name} FROM t WHERE p = 0") or []),
                sep="\t",
                file=out,
            )
        for case in all_cases:
            answer = server.answer(case)
            if case.label not in ("written", "random", "mutant") and all(
                # A text that begins with an exclamation mark names an exception.
                it in ("null", "failure", "invalid") or re.fullmatch("21(3.)+", it)
                for it in answer.split(",")
            ):
                raise RuntimeError(f"no call succeeds, so the member is not tested: {case}")
            print(*case, answer if keeps_values else checksum(answer), sep="\t", file=out)


def check(server: Server, path: Path) -> bool:
    counts: Counter[str] = Counter()
    for line in path.read_text().splitlines():
        *fields, theirs = line.split("\t")
        if len(fields) == len(Case._fields):
            ours = server.answer(Case(*fields))
            # A mutant can be valid Java outside the subset.
            if theirs in (ours, checksum(ours), "accepted"):
                counts["refused" if ours == "invalid" else "same"] += 1
            else:
                counts["different"] += 1
                print(f"{line}\n  here: {ours}")
    print(dict(counts))
    return counts["same"] > 0 and not counts["different"]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("command", choices=["record", "check"])
    parser.add_argument("address", help="HOST:PORT; its keyspace java_oracle is replaced")
    parser.add_argument("--file", type=Path, default=HERE / "answers.txt")
    parser.add_argument("--bodies", type=int, default=100, help="random bodies to record")
    parser.add_argument("--mutants", type=int, default=200, help="damaged bodies to record")
    parser.add_argument(
        "--values", action="store_true", help="record results instead of their checksums"
    )
    options = parser.parse_args()
    server = Server(options.address)
    server.query("DROP KEYSPACE IF EXISTS java_oracle")
    server.query(
        "CREATE KEYSPACE java_oracle WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}"
    )
    for statement in ["USE java_oracle", *statements()]:
        server.query(statement)
    if options.command == "check":
        return 0 if check(server, options.file) else 1
    record(server, options.file, cases(options.bodies, options.mutants), options.values)
    return 0


if __name__ == "__main__":
    sys.exit(main())
