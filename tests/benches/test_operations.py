"""`benches/versus/operations` without servers: its cases, its goals, and its client."""

import itertools
import struct
from functools import partial
from types import SimpleNamespace

import pytest
from harness.process import BenchmarkError
from versus import cql
from versus.figures import CPU_US, Figures
from versus.operations import plan
from versus.operations.bench import repeat, warm_up_and_measure
from versus.operations.cases import CASES, Operation, collection
from versus.results import Cost
from versus.transactions.client import CUSTOM_PAYLOAD, Connection

RESULT = 0x08


@pytest.mark.parametrize("quick", [False, True])
def test_each_statement_binds_its_markers_and_has_a_label_of_its_own(quick):
    labels = []
    for case in CASES:
        for _, size, table in plan.tables(case, quick=quick):
            for statement in [*(load.statement for load in table.loads), *table.operations]:
                assert len(statement.bind(size)) == statement.text.count("?"), statement.text
            is_write = [not each.text.startswith("SELECT") for each in table.operations]
            assert is_write == sorted(is_write) == [each.rows == 0 for each in table.operations]
            labels += [plan.label(case, each, size) for each in table.operations]
    assert len(labels) == len({*labels})


def test_a_map_has_a_key_and_a_value_for_each_element():
    assert collection([7], 2) == struct.pack(">iiqiq", 1, 8, 7, 8, 7)


def test_only_an_operation_that_touches_more_may_cost_ten_times_as_much():
    figures = Figures([*plan.goals("blobs", quick=False)])
    for title in "Read a column beside a blob", "Read a blob":
        figures.add(f"{title}, 100,000 bytes", {CPU_US: 10})
        figures.add(f"{title}, 1,000,000 bytes", {CPU_US: 100})
    figures.add("Read a blob, 100,000 bytes", {CPU_US: 5}, "Cassandra")
    assert [row[1:] for row in figures.verdicts()] == [
        ["10.0", "at most 3", "no"],
        ["10.0", "at most 30", "yes"],
        ["2.00", "at most 1", "no"],
    ]


@pytest.mark.parametrize(("cassandra_us", "is_close"), [(35, True), (45, False)])
def test_cassandra_gets_the_long_warm_up_only_near_the_lowest_ratio(cassandra_us, is_close):
    figures, warm_ups = Figures([]), []
    for case in "first", "second":
        figures.add(case, {CPU_US: 10})
    cost = Cost(ops_per_s=1, cpu_us_per_op=cassandra_us, jit_share=0)
    assert plan.is_close(figures, "first", cost)
    figures.add("first", {CPU_US: 20}, "Cassandra")

    def run_until_steady(_work, *short):
        warm_ups.append("short" if short else "long")
        return not short

    nodes = SimpleNamespace(options=plan.OperationOptions())
    bench = SimpleNamespace(is_jvm=True, nodes=nodes, run_until_steady=run_until_steady, cost=lambda _: cost)
    assert warm_up_and_measure(bench, None, partial(plan.is_close, figures, "second")) == (cost, is_close)
    assert warm_ups == ["short", "long"][: 1 + is_close]


def frame(body, opcode=RESULT, flags=0):
    return cql.HEADER.pack(0x84, flags, 0, opcode, len(body)) + body


def page(rows, state=b""):
    flags = cql.NO_METADATA | (cql.MORE_PAGES if state else 0)
    return struct.pack(">iii", cql.ROWS, flags, 2) + (len(state).to_bytes(4) + state if state else b"") + rows.to_bytes(4)


class Peer:
    """Answers STARTUP and PREPARE, and then each request with the next response."""

    def __init__(self, responses):
        self.responses, self.requests = [frame(b""), frame(bytes(20)), *responses], []
        self.setsockopt = lambda *_: None

    def sendall(self, request):
        self.requests.append(bytes(request))

    def recv(self, _):
        return self.responses[len(self.requests) - 1]


def execute(peer, rows):
    return repeat(Connection(peer, ""), Operation("", "", rows), itertools.count(), 1, lambda: True)


def test_all_pages_are_read_and_count_as_one_operation():
    payload = b"\0\x01\0\x01k\0\0\0\x02vv"
    peer = Peer([frame(payload + page(2, b"first"), flags=CUSTOM_PAYLOAD), frame(page(0, b"second")), frame(page(3))])
    assert execute(peer, 5) == 1
    assert peer.requests[-2].endswith(b"first") and peer.requests[-1].endswith(b"second")


@pytest.mark.parametrize(
    ("response", "message"),
    [
        (frame(page(4)), "4 rows in place of 5"),
        (frame((1).to_bytes(4)), "0 rows in place of 5"),
        (frame(b"\0\0\0\0\0\x07refused", cql.ERROR), "refused"),
    ],
)
def test_a_wrong_result_is_not_measured(response, message):
    with pytest.raises(BenchmarkError, match=message):
        execute(Peer([response]), 5)
