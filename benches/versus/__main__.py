"""Chooses the benchmark by the first argument."""

import sys
from typing import Any

from harness.process import exit_with

from versus import backup, comparison, raft_groups, runner
from versus.cdc import plan as cdc
from versus.indexes import plan as indexes
from versus.language import plan as language
from versus.open_loop import plan as open_loop
from versus.operations import plan as operations
from versus.scale_out import plan as scale_out
from versus.speed import plan as speed
from versus.transactions import plan as transactions
from versus.vectors import plan as vectors

BENCHMARKS: list[runner.Benchmark[Any]] = [
    backup.BENCHMARK,
    cdc.BENCHMARK,
    indexes.BENCHMARK,
    language.BENCHMARK,
    open_loop.BENCHMARK,
    operations.BENCHMARK,
    raft_groups.BENCHMARK,
    scale_out.BENCHMARK,
    speed.BENCHMARK,
    transactions.BENCHMARK,
    vectors.BENCHMARK,
]


def choose(arguments: list[str]) -> tuple[runner.Benchmark[Any], list[str]]:
    """Returns the benchmark and its own arguments."""
    for benchmark in BENCHMARKS:
        if arguments[:1] == [benchmark.name]:
            return benchmark, arguments[1:]
    return comparison.BENCHMARK, arguments


if __name__ == "__main__":
    exit_with(lambda: runner.main(*choose(sys.argv[1:])))
