#!/usr/bin/env python3
"""Copies the output of `cargo test`, and writes the times of its programs and slowest tests to a file.

Stable Rust reports no time for a test. But its harness starts the tests in the order of their names,
each as soon as a thread is free, so the moments at which tests end also tell when the others began.
"""

import os
import re
import sys
import time
from collections.abc import Iterable
from dataclasses import dataclass, field
from pathlib import Path

SLOWEST_TESTS = 20
# As in tests/build.rs.
BLACK_BOX_THREADS_MIN = 8
PROGRAM = re.compile(r" +(?:Running (?:unittests )?(\S+) \(.*/(\w+)-\w+\)|(Doc-tests) (\w+))$")
RESULT = re.compile(r"test (.+?)(?: - should panic)? \.\.\. (?:ok|FAILED|ignored)")
# `--color always` wraps some words in these.
COLOR = re.compile(r"\x1b(\[[0-9;]*m|\(B)")


@dataclass
class Program:
    name: str
    start: float
    end: float
    # The name of each test and the moment of its end, in that order of time.
    results: list[tuple[str, float]] = field(default_factory=list)

    def tests(self, threads: int) -> list[tuple[float, str]]:
        if self.name.startswith("black_box "):
            threads = max(len(os.sched_getaffinity(0)), BLACK_BOX_THREADS_MIN)
        ends = dict(self.results)
        starts = [self.start] * threads + [end for _, end in self.results]
        return [(ends[name] - start, f"{self.name}: {name}") for name, start in zip(sorted(ends), starts, strict=False)]


def read(lines: Iterable[tuple[float, str]]) -> list[Program]:
    programs: list[Program] = []
    for now, line in lines:
        text = COLOR.sub("", line).rstrip()
        if started := PROGRAM.match(text):
            source, target = filter(None, started.groups())
            programs.append(Program(f"{target} ({source})", now, now))
        elif programs:
            programs[-1].end = now
            if result := RESULT.match(text):
                programs[-1].results.append((result[1], now))
    return programs


def report(programs: list[Program], threads: int) -> str:
    def table(title: str, rows: list[tuple[float, str]]) -> str:
        return f"\n=== {title}\n" + "".join(f"{seconds:8.1f}  {name}\n" for seconds, name in rows)

    totals = sorted(((program.end - program.start, program.name) for program in programs), reverse=True)
    tests = sorted((test for program in programs for test in program.tests(threads)), reverse=True)
    return table("Seconds of each test program", totals) + table("Seconds of the slowest tests", tests[:SLOWEST_TESTS])


def copy_input() -> Iterable[tuple[float, str]]:
    for line in sys.stdin.buffer:
        sys.stdout.buffer.write(line)
        sys.stdout.buffer.flush()
        yield time.monotonic(), line.decode(errors="replace")


if __name__ == "__main__":
    Path(sys.argv[1]).write_text(report(read(copy_input()), int(os.environ["RUST_TEST_THREADS"])))
