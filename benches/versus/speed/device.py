"""A disk with a read latency: ext4 on a loop device over the file of `delay_fs.c`."""

import contextlib
import ctypes
import mmap
import os
import signal
import statistics
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

from harness.process import BenchmarkError, Child, require, run, spawn

TIMEOUT_S = 120
CLONE_NEWNS, MNT_DETACH = 0x20000, 2
BLOCK_BYTES = 4096
PROBE_THREADS, PROBE_READS = 16, 100
# Above the clients, whose CPU it shares: waiting for them would add to the latency.
NICENESS = -20


@dataclass(frozen=True)
class Reads:
    """Totals of the device."""

    count: int
    wait_ms: int


@dataclass(frozen=True)
class Device:
    path: Path
    mount_point: Path
    delay_fs: Child

    def toggle_latency(self) -> None:
        """It is off at first."""
        self.delay_fs.check_alive()
        self.delay_fs.process.send_signal(signal.SIGUSR1)

    def reads(self) -> Reads:
        fields = Path(f"/sys/block/{self.path.name}/stat").read_text().split()
        return Reads(int(fields[0]), int(fields[3]))

    def probe(self) -> tuple[float, float]:
        """The median milliseconds of a direct read, and the reads per second of `PROBE_THREADS`."""

        def read_blocks(thread: int) -> list[float]:
            latencies_ms = []
            # A mapping is aligned, as O_DIRECT requires.
            with mmap.mmap(-1, BLOCK_BYTES) as buffer:
                for block in range(thread * PROBE_READS, (thread + 1) * PROBE_READS):
                    started = time.monotonic()
                    os.preadv(descriptor, [buffer], block * BLOCK_BYTES)
                    latencies_ms.append((time.monotonic() - started) * 1000)
            return latencies_ms

        descriptor = os.open(self.path, os.O_RDONLY | os.O_DIRECT)
        try:
            latency_ms, started = statistics.median(read_blocks(0)), time.monotonic()
            with ThreadPoolExecutor(PROBE_THREADS) as pool:
                reads = sum(map(len, pool.map(read_blocks, range(PROBE_THREADS))))
            return latency_ms, reads / (time.monotonic() - started)
        finally:
            os.close(descriptor)


def check_requirements() -> None:
    if os.geteuid() != 0:
        raise BenchmarkError("slow-disk needs root, to mount FUSE and a loop device")
    for path in "/dev/fuse", "/dev/loop-control":
        if not Path(path).exists():
            raise BenchmarkError(f"slow-disk needs {path}")
    require("cc", "GCC 16")
    require("mkfs.ext4", "e2fsprogs")
    for program in "losetup", "findmnt", "setpriv":
        require(program, "util-linux")


@contextlib.contextmanager
def mounted(size_bytes: int, latency_us: int) -> Iterator[Device]:
    with contextlib.ExitStack() as stack:
        root = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="messina-versus-")))

        def execute(*command: str | Path) -> str:
            return run(str(command[0]), command, root, TIMEOUT_S)

        _unshare_mounts()
        execute("mount", "--make-rprivate", "/")
        execute("cc", "-std=c23", "-O2", "-o", "delay_fs", Path(__file__).with_name("delay_fs.c"))
        image, delayed, mount_point = root / "image", root / "delayed", root / "disk"
        with image.open("wb") as file:
            file.truncate(size_bytes)
        delayed.touch()
        mount_point.mkdir()
        execute("mkfs.ext4", "-q", "-b", str(BLOCK_BYTES), "-O", "^has_journal", image)

        command = [str(root / "delay_fs"), str(image), str(delayed), str(latency_us)]
        stack.callback(_unmount, delayed)
        delay_fs = stack.enter_context(spawn("delay_fs", command, root))
        while "mounted" not in delay_fs.output():
            delay_fs.check_alive()
            time.sleep(0.01)
        os.setpriority(os.PRIO_PROCESS, delay_fs.process.pid, NICENESS)

        stack.callback(_unmount, mount_point)
        # The kernel frees a loop device that `mount` has set up when it is unmounted.
        execute("mount", "-t", "ext4", "-o", "loop,noatime,noinit_itable", delayed, mount_point)
        device = Path(execute("findmnt", "--noheadings", "--output=SOURCE", mount_point).strip())
        execute("losetup", "--direct-io=on", device)
        yield Device(device, mount_point, delay_fs)


def _unshare_mounts() -> None:
    """In a namespace of their own, the mounts end with their processes, even after SIGKILL."""
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNS) != 0:
        cause = os.strerror(ctypes.get_errno())
        raise BenchmarkError(f"slow-disk needs CAP_SYS_ADMIN, for a mount namespace: {cause}")


def _unmount(path: Path) -> None:
    """Also if it is busy. Fails only if nothing is mounted there."""
    ctypes.CDLL(None).umount2(bytes(path), MNT_DETACH)
