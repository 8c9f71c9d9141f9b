"""The times that `.ci/run` prints for cargo's tests."""

import runpy
from pathlib import Path

script = runpy.run_path(str(Path(__file__).parents[2] / ".ci/time_tests.py"))


def test_a_test_begins_when_a_thread_is_free():
    output = [
        (0, "   Compiling x v0.1.0"),
        (10, "     Running unittests src/lib.rs (target/debug/deps/one-0a1b)"),
        (11, "test b ... ok"),
        (14, "test c - should panic ... ok"),
        (17, "test a ... FAILED"),
        (19, "test d ... ok"),
        (20, "\x1b[1m   Doc-tests\x1b[0m two"),
        (22, "test result: ok."),
    ]
    report = script["report"](script["read"](output), 2)
    assert [" ".join(line.split()) for line in report.splitlines() if line] == [
        "=== Seconds of each test program",
        "9.0 one (src/lib.rs)",
        "2.0 two (Doc-tests)",
        "=== Seconds of the slowest tests",
        "7.0 one (src/lib.rs): a",
        "5.0 one (src/lib.rs): d",
        "3.0 one (src/lib.rs): c",
        "1.0 one (src/lib.rs): b",
    ]
