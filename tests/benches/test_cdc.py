"""`benches/versus/cdc` without servers: its reading of pages, its options, and its verdicts."""

import struct

import pytest
from versus.cdc.feed import NULL, parse_page
from versus.cdc.plan import BENCHMARK
from versus.figures import CPU_US, Figures

INSERT = b"\0\0\0\x01\x02"


def page(*rows: tuple[bytes, bytes]) -> bytes:
    cells = (operation + len(position).to_bytes(4) + position for operation, position in rows)
    return struct.pack(">4I", 2, 4, 2, len(rows)) + b"".join(cells)


def test_a_bare_position_is_no_change() -> None:
    assert parse_page(page((NULL, b"one")), 3) == (0, b"one")
    assert parse_page(page((INSERT, b"one"), (INSERT, b"two")), 3) == (2, b"two")


def test_streams_are_measured_on_one_node() -> None:
    assert BENCHMARK.parse([], [0, 1]).sizes == [1, 3]
    assert BENCHMARK.parse(["stream"], [0, 1]).sizes == [1]
    with pytest.raises(SystemExit):
        BENCHMARK.parse(["stream", "--nodes", "3"], [0, 1])


def test_a_reader_is_charged_what_it_adds_to_the_writes() -> None:
    figures = Figures([*BENCHMARK.goals])
    for name, cpu_us in {"strong-plain": 10, "strong-deltas": 20, "strong-followed": 25}.items():
        figures.add(f"{name}, 3 nodes", {CPU_US: cpu_us})
    assert [row[1:] for row in figures.verdicts()] == [
        ["2.00", "at most 1.4", "no"],
        ["1.25", "at most 1.5", "yes"],
    ]
