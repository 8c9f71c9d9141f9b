"""`benches/harness`: child processes fail clearly and never outlive their block."""

import signal
from pathlib import Path

import pytest
from harness import machine
from harness.process import BenchmarkError, run, spawn


@pytest.mark.parametrize(
    ("command", "timeout_s", "message"),
    [
        (["sh", "-c", "echo the cause; exit 3"], 60, "(?s)failed with status 3.*the cause"),
        (["sleep", "60"], 0, "did not finish"),
        (["./missing"], 60, "failed to start"),
    ],
)
def test_a_failure_has_its_cause(
    tmp_path: Path, command: list[str], timeout_s: int, message: str
) -> None:
    with pytest.raises(BenchmarkError, match=message):
        run("the child", command, tmp_path, timeout_s)


def test_a_stop_signal_kills_the_child_and_removes_its_log(tmp_path: Path) -> None:
    with pytest.raises(SystemExit), spawn("the child", ["sleep", "60"], tmp_path) as child:
        raise SystemExit(130)
    assert child.process.returncode == -signal.SIGKILL
    assert not child.log.exists()


def test_the_compiler_is_read_from_the_binary(tmp_path: Path) -> None:
    (tmp_path / "binary").write_bytes(b"\x7fELF\0rustc version 1.95.0 (abc 2026-04-14)\0")
    assert machine.compiler(tmp_path / "binary") == "rustc 1.95.0"
