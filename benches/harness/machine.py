"""The hardware and the versions that a figure depends on."""

import os
import platform
import re
from pathlib import Path


def hardware() -> str:
    model = re.search(r"^model name\s*: (.+)$", Path("/proc/cpuinfo").read_text(), re.MULTILINE)
    memory_gib = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") / 2**30
    kernel = platform.release().split("-")[0]
    name = model[1] if model else platform.machine()
    return f"{os.cpu_count()} CPUs ({name}), {memory_gib:.0f} GiB, Linux {kernel}"


def compiler(binary: Path) -> str:
    """The rustc that built `binary`, which need not be the one in PATH, from its ELF comment."""
    found = re.search(rb"rustc version (\d[\w.-]*)", binary.read_bytes())
    return f"rustc {found[1].decode()}" if found else "unknown compiler"
