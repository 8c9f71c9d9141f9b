#!/usr/bin/env python3
"""What strangers and logins do to a node, and how it divides its time among service levels.

    benches/overload.py BINARY [beginnings] [logins] [shares]

Each part has a fresh node. Requests are encoded once and sent in bulk, and each filters a
partition of some hundred rows, so that the node is the limit and this program is not.
"""

import asyncio
import contextlib
import multiprocessing
import os
import random
import socket
import ssl
import statistics
import struct
import sys
import tempfile
import time
from pathlib import Path

from harness.process import spawn_node
from messina import Node
from messina.loopback import find_free

[HOST], PORTS = find_free(1)
ADDRESS = (HOST, PORTS["native_transport_port"])
TESTDATA = Path(__file__).resolve().parent.parent / "node/base/rpc/testdata"
ERROR, STARTUP, QUERY, AUTH_RESPONSE = 0, 1, 7, 15
SECONDS = 5
PARTITIONS = 16


def frame(opcode, body):
    return struct.pack(">BBhBi", 4, 0, 0, opcode, len(body)) + body


def counted(data):
    return struct.pack(">i", len(data)) + data


def query(text):
    return frame(QUERY, counted(text.encode()) + b"\0\1\0")


HELLO = frame(STARTUP, b"\0\1\0\x0bCQL_VERSION\0\x053.0.0")
READS = [query(f"SELECT c FROM k.t WHERE p = {p} AND v = 1 ALLOW FILTERING") for p in range(PARTITIONS)]


async def answer(reader):
    """Whether the next answer is no error."""
    *_, opcode, length = struct.unpack(">BBhBi", await reader.readexactly(9))
    await reader.readexactly(length)
    return opcode != ERROR


async def log_in(role):
    reader, writer = await asyncio.open_connection(*ADDRESS)
    writer.write(HELLO + frame(AUTH_RESPONSE, counted(f"\0{role}\0{role}".encode())))
    assert await answer(reader) and await answer(reader)
    return reader, writer


@contextlib.asynccontextmanager
async def node(shards):
    """One with a table, and the roles `low` and `high`; gives its folder in /proc."""
    binary = Path(sys.argv[1]).resolve()
    tls = f"{{enabled: true, optional: true, certificate: {TESTDATA}/node.pem, keyfile: {TESTDATA}/node.key}}"
    with tempfile.TemporaryDirectory() as folder:
        options = {"smp": shards, "memory": "256MB", "log_level": "error", "commitlog_sync": "periodic"}
        options |= {"authenticator": "PasswordAuthenticator", "client_encryption_options": tls}
        with spawn_node("messina", Node(binary, Path(folder), HOST, PORTS, options)) as child:
            try:
                while socket.socket().connect_ex(ADDRESS) and child.process.poll() is None:
                    await asyncio.sleep(0.01)
                await fill()
                yield Path(f"/proc/{child.process.pid}")
            finally:
                sys.stderr.write(child.output())


async def fill():
    statements = [
        "CREATE KEYSPACE k WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}",
        "CREATE TABLE k.t (p int, c int, v int, PRIMARY KEY (p, c))",
        *(f"UPDATE k.t SET v = 0 WHERE p = {p} AND c IN {tuple(range(500))}" for p in range(PARTITIONS)),
    ]
    for role, weight in [("low", 200), ("high", 800)]:
        statements += [f"CREATE USER {role} WITH PASSWORD '{role}'"]
        statements += [f"CREATE SERVICE LEVEL {role} WITH shares = {weight}", f"ATTACH SERVICE LEVEL {role} TO {role}"]
    reader, writer = await log_in("cassandra")
    for statement in statements:
        writer.write(query(statement))
        assert await answer(reader), statement
    writer.close()


def megabytes(process, key):
    return int((process / "status").read_text().split(f"{key}:")[1].split()[0]) // 1024


async def goodput(clients):
    """Good answers a second for each (role, connections, requests under way on each), all at once."""
    good = [0] * len(clients)

    async def ask(index, reader, writer, window):
        step = max(window // 4, 1)
        with contextlib.closing(writer):
            writer.write(b"".join(random.choices(READS, k=window)))
            while True:
                for _ in range(step):
                    is_good = await answer(reader)
                    good[index] += is_good
                writer.write(b"".join(random.choices(READS, k=step)))

    asking = [ask(i, *await log_in(role), window) for i, (role, count, window) in enumerate(clients) for _ in range(count)]
    tasks = [asyncio.create_task(one) for one in asking]
    await asyncio.sleep(1)
    good[:] = [0] * len(clients)
    await asyncio.sleep(SECONDS)
    for task in tasks:
        task.cancel()
    return [count // SECONDS for count in good]


async def beginnings():
    sent = ssl.MemoryBIO()
    with contextlib.suppress(ssl.SSLWantReadError):
        ssl.create_default_context().wrap_bio(ssl.MemoryBIO(), sent, server_hostname="node").do_handshake()
    whole = [sent.read(), HELLO + frame(AUTH_RESPONSE, counted(b"\0low\0wrong"))]
    async with node(2) as process:
        for count in [0, 10_000, 100_000]:
            for number in range(count):
                data = bytearray(whole[number % 2])
                data[random.randrange(len(data))] = random.randrange(256)
                with socket.create_connection(ADDRESS) as client, contextlib.suppress(OSError):
                    client.sendall(data[: random.randrange(len(data) * 5 // 4)])
                    client.shutdown(socket.SHUT_WR)
                    while client.recv(4096):
                        pass
            await asyncio.sleep(1)
            print(f"{count} more beginnings: {megabytes(process, 'VmRSS')} MB, {len(os.listdir(process / 'fd'))} descriptors")


async def logins():
    async def crowd():
        while True:
            (await log_in("low"))[1].close()

    async def changes():
        reader, writer = await log_in("cassandra")
        while True:
            writer.write(query("ALTER ROLE low WITH PASSWORD = 'low'") + query("ALTER SERVICE LEVEL low WITH shares = 9"))
            assert await answer(reader) and await answer(reader)

    async def others(parallel, work):
        # As if on another machine: the client that measures must not wait for these.
        os.nice(10)
        await asyncio.gather(*(work() for _ in range(parallel)))

    async with node(1):
        reader, writer = await log_in("high")
        for parallel, work in [(0, crowd), (50, crowd), (8, changes)] * 3:
            process, times = multiprocessing.get_context("fork").Process(target=lambda: asyncio.run(others(parallel, work))), []
            process.start()
            await asyncio.sleep(0.5)
            for _ in range(5_000):
                began = time.perf_counter()
                writer.write(READS[0])
                await answer(reader)
                times.append(time.perf_counter() - began)
            assert process.is_alive() or not parallel
            process.kill()
            print(f"{work.__name__} of {parallel}: p99 of another client {statistics.quantiles(times, n=100)[-1] * 1e6:.0f} µs")


async def shares():
    for shards, lows, highs, window in [(1, 1, 1, 256), (1, 16, 2, 64), (1, 32, 32, 1), (2, 4, 4, 128)]:
        async with node(shards):
            low, high = await goodput([("low", lows, window), ("high", highs, window)])
            print(f"{shards} shards, {lows} and {highs} connections × {window}: {low} and {high} a second, 1:{high / max(low, 1):.1f}")


for part in [beginnings, logins, shares]:
    if part.__name__ in sys.argv[2:] or not sys.argv[2:]:
        asyncio.run(part())
