"""`benches/versus/cdc` without servers: its reading of pages, its options, and its verdicts."""

import struct

import pytest
from versus.cdc.command import parse
from versus.cdc.feed import NULL, parse_page
from versus.cdc.report import Report, Sample

INSERT = b"\0\0\0\x01\x02"


def page(*rows: tuple[bytes, bytes]) -> bytes:
    cells = (operation + len(position).to_bytes(4) + position for operation, position in rows)
    return struct.pack(">4I", 2, 4, 2, len(rows)) + b"".join(cells)


def test_a_bare_position_is_no_change() -> None:
    assert parse_page(page((NULL, b"one")), 3) == (0, b"one")
    assert parse_page(page((INSERT, b"one"), (INSERT, b"two")), 3) == (2, b"two")


def test_streams_are_measured_on_one_node() -> None:
    assert [options.nodes for options in parse([], [0, 1])[0]] == [1, 3]
    assert [options.nodes for options in parse(["stream"], [0, 1])[0]] == [1]
    with pytest.raises(SystemExit):
        parse(["stream", "--nodes", "3"], [0, 1])


def test_a_reader_is_charged_what_it_adds_to_the_writes() -> None:
    cpu_us = {"strong-plain": 10, "strong-deltas": 20, "strong-followed": 25}
    report = Report({name: Sample(1, cpu, 0) for name, cpu in cpu_us.items()})
    assert [row[1:] for row in report.goals()] == [
        ["2.0", "at most 1.4", "no"],
        ["0.25", "at most 0.5", "yes"],
    ]
