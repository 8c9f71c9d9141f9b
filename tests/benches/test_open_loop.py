"""`benches/versus/open_loop` without servers: the generator, its figures, and void runs."""

import itertools
import socket
import threading
import time
from array import array
from contextlib import ExitStack
from pathlib import Path
from types import SimpleNamespace

import pytest
from harness.process import BenchmarkError
from versus import cql
from versus.bench import AdministeredCassandra
from versus.figures import P99_MS
from versus.open_loop import plan, summary, workload
from versus.open_loop.generator import HEADS, TALLY_S, Generator, Link, Phase, Tally
from versus.runner import Run
from versus.servers import Cassandra, Messina

RESULT = 0x08
REQUEST = workload.encode(b"\0\1x", [])
REQUESTS = itertools.repeat(REQUEST)


@pytest.fixture
def ends():
    client, server = socket.socketpair()
    with client, server:
        yield Link(client), server


def response(stream, opcode=RESULT):
    return cql.HEADER.pack(0x84, 0, stream, opcode, 4) + b"body"


def tally(offered, *latencies_s, errors=0):
    return Tally(offered, errors, array("d", latencies_s))


def test_responses_may_come_in_pieces_and_in_any_order(ends):
    (link, server), first, second = ends, Tally(), Tally()
    link.offer(REQUESTS, 1, time.monotonic() - 5, first)
    link.offer(REQUESTS, 1, time.monotonic(), second)
    for byte in response(2, cql.ERROR) + response(1):
        server.send(bytes([byte]))
        link.receive()
    assert (first.errors, second.errors, len(second.latencies_s)) == (0, 1, 0)
    assert first.latencies_s[0] >= 5
    assert not link.pending and len(link.free) == len(HEADS) - 1


def test_a_request_without_a_stream_id_is_offered_but_not_sent(ends):
    (link, _), counts = ends, Tally()
    for count in len(HEADS) - 1, 0, 3, 5:
        link.offer(REQUESTS, count, 0, counts)
    assert (counts.offered, len(link.pending)) == (len(HEADS) + 7, len(HEADS) - 1)


def test_a_wrong_stream_and_a_closed_connection_are_errors(ends):
    link, server = ends
    server.send(response(7))
    with pytest.raises(BenchmarkError, match="unused stream 7"):
        link.receive()
    server.close()
    with pytest.raises(BenchmarkError, match="closed a connection"):
        Generator([link], REQUESTS, [], REQUESTS).open_loop(0.01, [1000])


def test_an_error_on_stream_0_counts_for_the_request_that_is_left(ends):
    (link, server), counts = ends, Tally()
    link.offer(REQUESTS, 2, 0, counts)
    server.send(response(0, cql.ERROR) + response(2))
    Generator([link], REQUESTS, [], REQUESTS).closed_loop(0, 0)
    assert (counts.errors, len(counts.latencies_s), link.in_flight()) == (1, 1, 0)


def test_a_stalled_server_does_not_slow_the_schedule(ends):
    link, server = ends

    def answer_after_the_last():
        size = len(HEADS[0] + REQUEST)
        frames = server.recv(300 * size, socket.MSG_WAITALL)
        server.sendall(b"".join(response(cql.HEADER.unpack_from(frames, at)[2]) for at in range(0, len(frames), size)))

    threading.Thread(target=answer_after_the_last, daemon=True).start()
    first, second = Generator([link], REQUESTS, [], REQUESTS).open_loop(0.1, [2000, 1000])
    assert [len(each.tallies[0].latencies_s) for each in (first, second)] == [200, 100]
    assert min(first.tallies[0].latencies_s) > 0.09


def test_only_timely_answers_without_an_error_are_useful():
    figures = summary.summarize(Phase(2, [tally(4, 0.5, 2, 2.5), tally(4, 1, errors=2)]), 3)
    names = summary.OFFERED, summary.USEFUL, summary.USEFUL_PERCENT, summary.LATE, summary.ERRORS, summary.UNSENT, P99_MS
    assert [figures[name] for name in names] == [4, 1.5, 50, 0.5, 1, 1, 2500]


def test_recovery_needs_prompt_answers_to_all_requests():
    bad = [tally(2, 0.01, errors=1), tally(2, 0.01), tally(2, 0.01, 0.5)]
    assert summary.recovery_s(Phase(1, bad)) is None
    assert summary.recovery_s(Phase(1, [*bad, tally(2, 0.01, 0.01)])) == 3 * TALLY_S


@pytest.mark.parametrize(
    ("lags_s", "latency_s", "is_void"),
    [([0.001], 0.002, False), ([0.05], 1, False), ([0.05, 0.001], 0.06, False), ([0.05] * plan.ATTEMPTS, 0.06, True)],
)
def test_a_load_is_repeated_while_the_generator_lags_and_then_void(lags_s, latency_s, is_void):
    run = Run(plan.BENCHMARK, plan.BENCHMARK.parse([], [0, 1]), ExitStack())
    phases = [Phase(1, [tally(1, latency_s)], lags_s=[lag_s]) for lag_s in lags_s]
    generator = SimpleNamespace(open_loop=lambda *_: [phases.pop(0)])
    plan.Bench(run, Messina(Path()), SimpleNamespace(wait_until_idle=lambda: None), generator)._offer(1, {"20 %": 20})
    assert not phases
    assert ["`20 %` is void" in error for error in run.errors] == [True] * is_void


def test_the_servers_have_their_default_timeouts(tmp_path, monkeypatch):
    monkeypatch.setattr("versus.jdk.home", lambda: tmp_path)
    options = plan.BENCHMARK.parse([], [0, 1])
    flags = Messina(Path(), plan.BENCHMARK.messina_overrides).flags(options)
    assert not [name for name in flags if "request_timeout" in name]
    cassandra = Cassandra(tmp_path, overrides=plan.BENCHMARK.cassandra_overrides)
    AdministeredCassandra(cassandra, tmp_path).configure(options, 0, tmp_path)
    assert "60000ms" not in (tmp_path / "cassandra.yaml").read_text()
