"""Child processes that never outlive the benchmark."""

import contextlib
import os
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import NoReturn

from messina import Node, NodeError

Command = Sequence[str | Path]

STOP_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
STOP_TIMEOUT_S = 60


class BenchmarkError(Exception):
    """A failure that ends the run. Its text gives the cause and, if there is one, the remedy."""


@dataclass(frozen=True)
class Child:
    """A process whose output goes to `log`."""

    name: str
    process: subprocess.Popen[bytes]
    log: Path

    def output(self) -> str:
        return self.log.read_text(errors="replace")

    def error(self, what: str) -> BenchmarkError:
        tail = "\n".join(line[:300] for line in self.output().splitlines()[-20:])
        return BenchmarkError(f"{self.name} {what}; its output ends with:\n{tail}")

    def check_alive(self) -> None:
        if (status := self.process.poll()) is not None:
            raise self.error(f"exited unexpectedly with status {status}")

    def wait(self, timeout_s: float, statuses: Collection[int] = (0,)) -> None:
        try:
            status = self.process.wait(timeout_s)
        except subprocess.TimeoutExpired:
            raise self.error(f"did not finish within {timeout_s:.0f} s") from None
        if status not in statuses:
            raise self.error(f"failed with status {status}")

    def terminate(self) -> None:
        """Lets it stop the servers that it has started.

        They have process groups of their own, so SIGKILL would orphan them.
        """
        if self.process.returncode is None:
            os.killpg(self.process.pid, signal.SIGTERM)
            with contextlib.suppress(subprocess.TimeoutExpired):
                self.process.wait(STOP_TIMEOUT_S)


@contextlib.contextmanager
def spawn(
    name: str, command: Command, cwd: Path, env: Mapping[str, str] | None = None
) -> Iterator[Child]:
    """Starts `command` in its own process group, and kills the group when the block ends."""
    with tempfile.NamedTemporaryFile(prefix="messina-bench-", suffix=".log") as log:
        try:
            process = subprocess.Popen(
                command,
                cwd=cwd,
                env={**os.environ, **(env or {})},
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=subprocess.STDOUT,
                process_group=0,
            )
        except OSError as error:
            words = shlex.join(str(word) for word in command[:4])
            raise BenchmarkError(f"failed to start {name} ({words}): {error.strerror}") from None
        try:
            yield Child(name, process, Path(log.name))
        finally:
            # Once the leader has been reaped, its id may belong to another process.
            if process.returncode is None:
                os.killpg(process.pid, signal.SIGKILL)
                process.wait(60)


@contextlib.contextmanager
def spawn_node(name: str, node: Node) -> Iterator[Child]:
    """Starts a node without waiting for it, and kills it when the block ends."""
    try:
        yield Child(name, node.spawn(), node.log_file)
    finally:
        node.kill()


def run(
    name: str, command: Command, cwd: Path, timeout_s: float, env: Mapping[str, str] | None = None
) -> str:
    """Runs `command` to its end and returns its output."""
    with spawn(name, command, cwd, env) as child:
        child.wait(timeout_s)
        return child.output()


def require(program: str, package: str) -> None:
    if shutil.which(program) is None:
        raise BenchmarkError(f"`{program}` is not in PATH; install {package}")


def progress(message: str) -> None:
    """Progress goes to stderr, so that stdout holds the report alone."""
    print(message, file=sys.stderr, flush=True)


def exit_with(main: Callable[[], int]) -> NoReturn:
    """Runs `main`. A stop signal unwinds it, so that its processes and directories are removed."""

    def unwind(number: int, _frame: object) -> None:
        for each in STOP_SIGNALS:  # A second Ctrl-C must not interrupt the clean-up.
            signal.signal(each, signal.SIG_IGN)
        sys.exit(128 + number)

    for each in STOP_SIGNALS:
        signal.signal(each, unwind)
    try:
        sys.exit(main())
    except (BenchmarkError, NodeError, OSError) as error:
        progress(f"error: {error}")
        sys.exit(2)
