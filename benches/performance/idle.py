"""Checks that nothing but the benchmark uses the machine's CPUs."""

import contextlib
import os
import time
from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from harness.process import BenchmarkError
from versus import procfs

# The CPUs that other programs may use, on average between two snapshots.
OTHERS_MAX = 0.2
# A shorter interval counts as this long, so that a moment's work does not end a run.
INTERVAL_MIN_S = 5
# The share of CPU time that a hypervisor may give to other guests during a measurement.
STEAL_MAX = 0.1
# The kernel may still be writing back the files of the last measurement.
SETTLE_S = 30

PF_KTHREAD = 0x0020_0000
RESUME = "run the same command again, which keeps the finished measurements"


class BusyError(BenchmarkError):
    """Ends the whole run, because the next measurement would be disturbed too."""


@dataclass(frozen=True)
class Process:
    name: str
    parent: int
    is_kernel: bool
    cpu_s: float
    # That of the children which have ended.
    children_cpu_s: float


@dataclass(frozen=True)
class Snapshot:
    time_s: float
    # By process id.
    others: Mapping[int, Process]
    # The mean of all CPUs.
    steal_s: float


def parse_process(stat: str) -> Process:
    # The name may contain spaces and parentheses. proc(5) numbers the field after it 3.
    fields = dict(enumerate(stat.rpartition(")")[2].split(), start=3))
    own = procfs.parse_stat(stat)
    children_cpu_s = (int(fields[16]) + int(fields[17])) / procfs.TICKS_PER_S
    is_kernel = bool(int(fields[9]) & PF_KTHREAD)
    return Process(own.name, int(fields[4]), is_kernel, own.cpu_s, children_cpu_s)


def others(processes: Mapping[int, Process], benchmark: int) -> dict[int, Process]:
    """Leaves out the benchmark, its descendants, and kernel threads, which do its I/O."""
    own = {benchmark}
    while children := {pid for pid, each in processes.items() if each.parent in own} - own:
        own |= children
    return {pid: each for pid, each in processes.items() if pid not in own and not each.is_kernel}


def snapshot() -> Snapshot:
    processes = {}
    for pid in filter(str.isdecimal, os.listdir("/proc")):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # The process has ended.
            stat = Path(f"/proc/{pid}/stat").read_text(errors="replace")
            processes[int(pid)] = parse_process(stat)
    steal_s = int(Path("/proc/stat").read_text().split()[8]) / procfs.TICKS_PER_S
    return Snapshot(time.monotonic(), others(processes, os.getpid()), steal_s / len(_cpus()))


def check_others(before: Snapshot, after: Snapshot) -> None:
    def total_s(each: Snapshot) -> float:
        return sum(process.cpu_s + process.children_cpu_s for process in each.others.values())

    # The totals include short-lived processes, but fall when a process ends that nobody waits for.
    used_s = max(total_s(after) - total_s(before), sum(_usage(before, after).values()))
    cpus = used_s / max(after.time_s - before.time_s, INTERVAL_MIN_S)
    if cpus > OTHERS_MAX:
        raise _busy(cpus, before, after)


def check_steal(before: Snapshot, after: Snapshot) -> None:
    share = (after.steal_s - before.steal_s) / max(after.time_s - before.time_s, INTERVAL_MIN_S)
    if share > STEAL_MAX:
        raise BusyError(
            f"the hypervisor gave {share * 100:.0f} % of the CPU time to other guests, and"
            f" {STEAL_MAX * 100:.0f} % is allowed; when the host is less busy, {RESUME}"
        )


def wait_until_idle() -> None:
    """Reads the CPUs' idle time, which also shows programs outside this container."""
    before = snapshot()
    while (cpus := procfs.utilization(_cpus()) * len(_cpus())) > OTHERS_MAX:
        if time.monotonic() - before.time_s > SETTLE_S:
            raise _busy(cpus, before, snapshot())


def _cpus() -> range:
    return range(os.cpu_count() or 1)


def _usage(before: Snapshot, after: Snapshot) -> dict[str, float]:
    """The CPU seconds between the snapshots, of each process that is still running."""
    earlier = {pid: each.cpu_s for pid, each in before.others.items()}
    return {
        f"{each.name} (pid {pid})": each.cpu_s - earlier.get(pid, 0)
        for pid, each in after.others.items()
        if each.cpu_s > earlier.get(pid, 0)
    }


def _busy(cpus: float, before: Snapshot, after: Snapshot) -> BusyError:
    busiest = ", ".join(name for name, _ in Counter(_usage(before, after)).most_common(3))
    return BusyError(
        f"the machine is not idle: other programs used {cpus:.2f} CPUs, and {OTHERS_MAX} is allowed"
        + (f". The busiest are {busiest}" if busiest else "")
        + f". Stop them or wait for them, and {RESUME}"
    )
