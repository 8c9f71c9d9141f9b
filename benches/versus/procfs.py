"""CPU time and memory, from `/proc`."""

import contextlib
import os
import re
import time
from collections.abc import Collection
from dataclasses import dataclass
from pathlib import Path

TICKS_PER_S = os.sysconf("SC_CLK_TCK")
PAGE_BYTES = os.sysconf("SC_PAGE_SIZE")
JIT_THREADS = ("C1 Compiler", "C2 Compiler")
# The threads of which Messina has more with more shards.
PARALLEL_THREADS = ("shard ", "offload ", "read ", "log ", "flush-", "compaction-")


@dataclass(frozen=True)
class Stat:
    """The `stat` file of a process or a thread."""

    name: str
    cpu_s: float
    resident_bytes: int


@dataclass(frozen=True)
class Usage:
    cpu_s: float
    jit_cpu_s: float
    resident_bytes: int
    # On Messina's threads that exist once for each node.
    serial_cpu_s: float = 0

    def cpu_s_since(self, before: Usage) -> float:
        """Leaves out the JIT compiler."""
        return self.cpu_s - before.cpu_s - (self.jit_cpu_s - before.jit_cpu_s)


def parse_stat(text: str) -> Stat:
    # The name may contain spaces and parentheses. proc(5) numbers the field after it 3.
    head, _, tail = text.rpartition(")")
    fields = dict(enumerate(tail.split(), start=3))
    ticks = int(fields[14]) + int(fields[15])
    return Stat(head.partition("(")[2], ticks / TICKS_PER_S, int(fields[24]) * PAGE_BYTES)


def usage(pids: Collection[int]) -> Usage:
    """The sum over the processes, in user and kernel mode."""
    processes = [parse_stat(Path(f"/proc/{pid}/stat").read_text()) for pid in pids]
    threads = [thread for pid in pids for thread in _threads(pid).values()]
    return Usage(
        cpu_s=sum(process.cpu_s for process in processes),
        jit_cpu_s=sum(thread.cpu_s for thread in threads if thread.name.startswith(JIT_THREADS)),
        resident_bytes=sum(process.resident_bytes for process in processes),
        serial_cpu_s=sum(it.cpu_s for it in threads if not it.name.startswith(PARALLEL_THREADS)),
    )


def exact_cpu_s(pids: Collection[int]) -> float:
    """The `cpu_s` of `usage`, but not in ticks. The clock is the one that clock_getcpuclockid(3) names."""
    return sum(time.clock_gettime(~pid << 3 | 2) for pid in pids)


def peak_resident_bytes(pid: int) -> int:
    """The high-water mark, which unlike sampling misses no spike."""
    return int(re.findall(r"VmHWM:\s*(\d+) kB", Path(f"/proc/{pid}/status").read_text())[0]) * 1024


def reset_peak_resident(pid: int) -> None:
    Path(f"/proc/{pid}/clear_refs").write_text("5")


def set_affinity(pid: int, cpus: Collection[int]) -> None:
    """Of all threads, also those that start meanwhile and inherit the old one."""
    done: set[str] = set()
    while threads := set(os.listdir(f"/proc/{pid}/task")) - done:
        for thread in threads:
            with contextlib.suppress(ProcessLookupError):  # The thread has ended.
                os.sched_setaffinity(int(thread), cpus)
        done |= threads


def set_jit_affinity(pid: int, cpus: Collection[int]) -> None:
    """Moves only the compiler threads of a JVM."""
    for thread, stat in _threads(pid).items():
        if stat.name.startswith(JIT_THREADS):
            os.sched_setaffinity(thread, cpus)


def set_jit_idle_priority(pid: int) -> None:
    """Lets the compiler threads of a JVM run only while nothing else wants their CPU."""
    for thread, stat in _threads(pid).items():
        if stat.name.startswith(JIT_THREADS):
            os.sched_setscheduler(thread, os.SCHED_IDLE, os.sched_param(0))


def utilization(cpus: Collection[int]) -> float:
    """The part of the next second in which these CPUs are not idle."""

    def idle_s() -> float:
        names = {f"cpu{cpu}" for cpu in cpus}
        lines = [line.split() for line in Path("/proc/stat").read_text().splitlines()]
        return sum(int(line[4]) + int(line[5]) for line in lines if line[0] in names) / TICKS_PER_S

    before = idle_s()
    time.sleep(1)
    return max(0, 1 - (idle_s() - before) / len(cpus))


def _threads(pid: int) -> dict[int, Stat]:
    threads = {}
    for task in Path(f"/proc/{pid}/task").iterdir():
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # The thread has ended.
            threads[int(task.name)] = parse_stat((task / "stat").read_text())
    return threads
