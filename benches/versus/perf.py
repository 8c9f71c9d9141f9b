"""Records CPU profiles of running nodes with `perf`."""

import contextlib
import signal
import time
from collections.abc import Collection, Iterator
from pathlib import Path

from harness.process import progress, spawn

# It is no multiple of a timer's frequency, so the samples do not fall in step with one.
FREQUENCY_HZ = 1999
TIMEOUT_S = 120
POLL_PERIOD_S = 0.05


@contextlib.contextmanager
def record(pids: Collection[int], path: Path, call_graph: str | None) -> Iterator[None]:
    """Samples all threads of the processes until the block ends."""
    path = path.resolve()
    path.parent.mkdir(parents=True, exist_ok=True)
    path.unlink(missing_ok=True)
    command = ["perf", "record", f"--freq={FREQUENCY_HZ}", f"--pid={','.join(map(str, pids))}"]
    command += [f"--output={path}", *([f"--call-graph={call_graph}"] if call_graph else [])]
    with spawn("perf", command, path.parent) as perf:
        deadline = time.monotonic() + TIMEOUT_S
        # It writes the header once it has attached.
        while not (path.exists() and path.stat().st_size):
            perf.check_alive()
            if time.monotonic() > deadline:
                raise perf.error(f"did not start within {TIMEOUT_S} s")
            time.sleep(POLL_PERIOD_S)
        yield
        perf.check_alive()
        perf.process.send_signal(signal.SIGINT)
        # It completes the file, and then ends itself with that signal.
        perf.wait(TIMEOUT_S, statuses=(0, -signal.SIGINT, 128 + signal.SIGINT))
    progress(f"wrote {path}; read it with `perf report --input`")
