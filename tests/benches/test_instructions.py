"""`benches/instructions`: parsing, and the comparison with the baseline."""

import subprocess
import sys
from pathlib import Path

import pytest
from harness.cargo import ROOT
from harness.process import BenchmarkError
from instructions import callgrind, counts
from instructions.counts import Baseline, Counts

BASELINE = Baseline({"compiler": "rustc 1.95.0"}, {"read": Counts(10_000, 6.0)})

OUTPUT = """\
--1-- a warning of valgrind
| case    | operations | µs CPU/op | allocations/op |
| ------- | ---------- | --------- | -------------- |
| options | 1000       | 0.17      | 0.01           |
| slice   | 10         | 31.00     | 46.10          |
"""


def test_each_dump_is_divided_by_the_operations_of_its_case() -> None:
    dumps = ["events: Ir\nsummary: 7\ntotals: 1500000\n", "totals: 2570000\n"]
    assert callgrind.parse(OUTPUT, dumps) == {
        "options": Counts(1_500, 0.01),
        "slice": Counts(257_000, 46.1),
    }


@pytest.mark.parametrize(
    ("output", "dumps", "message"),
    [
        (OUTPUT, [], "2 cases and called .* 0 times"),
        ("another program", [], "0 cases"),
        (OUTPUT, ["totals: 5\n", "totals: 0\n"], "no instructions for slice"),
    ],
)
def test_a_run_that_counted_nothing_is_an_error(
    output: str, dumps: list[str], message: str
) -> None:
    with pytest.raises(BenchmarkError, match=message):
        callgrind.parse(output, dumps)


@pytest.mark.parametrize(
    ("measured", "failures"),
    [
        (Counts(10_300, 6.17), []),
        (Counts(9_700, 5.83), []),
        (Counts(10_301, 6.0), ["read: instructions rose from 10,000 to 10,301"]),
        (Counts(9_699, 6.0), ["read: instructions fell from 10,000 to 9,699"]),
        (Counts(10_000, 6.19), ["read: allocations rose from 6.0 to 6.19"]),
    ],
)
def test_counts_may_differ_by_three_percent(measured: Counts, failures: list[str]) -> None:
    assert BASELINE.failures({"read": measured}) == failures


def test_a_case_without_allocations_tolerates_noise_but_not_a_new_allocation() -> None:
    baseline = Baseline({}, {"options": Counts(1_500, 0.0)})
    assert baseline.failures({"options": Counts(1_500, 0.02)}) == []
    assert baseline.failures({"options": Counts(1_500, 1.0)}) != []


def test_missing_and_new_cases_fail() -> None:
    assert BASELINE.failures({"scan": Counts(1, 1)}) == [
        "read: not measured",
        "scan: not in the baseline",
    ]


def test_another_compiler_is_a_warning() -> None:
    assert BASELINE.warnings({"compiler": "rustc 1.95.0"}) == []
    assert BASELINE.warnings({"compiler": "rustc 1.96.0"}) == [
        "the compiler is rustc 1.96.0, but the baseline's is rustc 1.95.0"
    ]


def test_the_table_shows_the_change() -> None:
    table = counts.table({"read": Counts(10_120, 7.0), "scan": Counts(5, 1)}, BASELINE.cases)
    assert table.splitlines()[2:] == [
        "| read | 10,120 (+1.2 %) | 7.00 (+1.00) |",
        "| scan | 5 | 1.00 |",
    ]


@pytest.mark.parametrize(
    ("instructions", "runs", "fails"),
    [([10_100], 1, False), ([11_000, 10_100, 10_000], 3, False), ([11_000, 10_000, 10_900], 3, True)],
)
def test_only_a_run_beyond_the_limit_is_repeated_and_its_median_decides(instructions, runs, fails, monkeypatch):
    results = iter(instructions)
    monkeypatch.setattr(callgrind, "require", lambda *_: None)
    monkeypatch.setattr(callgrind, "compile_library", lambda directory: directory)
    monkeypatch.setattr(callgrind, "RUNS", [("", ())])
    monkeypatch.setattr(callgrind, "_count", lambda *_: {"read": Counts(next(results), 6.0)})
    measured = callgrind.measure(Path(), lambda first: not BASELINE.differences(first))
    assert len(measured["read"]) == runs
    assert bool(BASELINE.failures({"read": Counts.median(measured["read"])})) == fails
    assert bool(counts.unsteady(measured)) == (runs > 1)


def test_a_program_gets_the_same_times_and_random_bytes_whatever_its_other_threads_do(tmp_path):
    program = """
import ctypes, os, platform, sys, time
libc, raw, thread = ctypes.CDLL(None), ctypes.create_string_buffer(8), ctypes.c_ulong()
work = ctypes.CFUNCTYPE(None)(lambda: [(time.time_ns(), os.urandom(8)) for _ in range(int(sys.argv[1]))] and None)
libc.pthread_create(ctypes.byref(thread), None, work, None)
libc.pthread_join(thread, None)
libc.syscall(*map(ctypes.c_long, [{"x86_64": 318}.get(platform.machine(), 278), ctypes.addressof(raw), 8, 0]))
print(time.time_ns() // 1000, raw.raw.hex(), os.urandom(8).hex(), os.urandom(8).hex())
"""
    environment = {"LD_PRELOAD": str(callgrind.compile_library(tmp_path))}
    first, second = (
        subprocess.check_output([sys.executable, "-c", program, draws], env=environment, text=True, timeout=60).split()
        for draws in ("1", "1000")
    )
    assert abs(int(first[0]) - int(second[0])) <= 1
    assert first[1:] == second[1:] and len({*first[1:], "00" * 8}) == 4


def test_a_recorded_baseline_reads_back(tmp_path: Path) -> None:
    BASELINE.write(tmp_path / "baseline.json")
    assert Baseline.read(tmp_path / "baseline.json") == BASELINE


@pytest.mark.parametrize("text", ["", "[]", '{"cases": {"read": {}}}'])
def test_a_damaged_baseline_names_the_remedy(tmp_path: Path, text: str) -> None:
    (tmp_path / "baseline.json").write_text(text)
    with pytest.raises(BenchmarkError, match="--record"):
        Baseline.read(tmp_path / "baseline.json")


def test_the_committed_baseline_has_its_environment_and_three_nodes() -> None:
    baseline = Baseline.read(ROOT / "benches/instructions/baseline.json")
    assert {"compiler", "architecture"} <= baseline.environment.keys()
    assert {"read", "read, 3 nodes", "overwrite, 3 nodes"} <= baseline.cases.keys()
