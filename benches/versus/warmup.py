"""Repeats a workload until its figures are steady."""

from collections.abc import Callable, Sequence
from statistics import fmean

from versus.results import Cost

TOLERANCE = 0.10
# A JVM's figures can stand still for a long time while its compiler takes half of the CPU.
JIT_SHARE_MAX = 0.05

RULE = (
    "throughput and CPU per operation of the last two windows are within"
    f" {TOLERANCE * 100:.0f} % of the two before, and JIT compilation takes under"
    f" {JIT_SHARE_MAX * 100:.0f} % of the server's CPU time"
)


def is_steady(windows: Sequence[Cost]) -> bool:
    """Applies `RULE`."""
    if len(windows) < 4:
        return False
    earlier, later = windows[-4:-2], windows[-2:]

    def drift(figure: Callable[[Cost], float]) -> float:
        return abs(fmean(map(figure, later)) / fmean(map(figure, earlier)) - 1)

    return (
        drift(lambda window: window.ops_per_s) <= TOLERANCE
        and drift(lambda window: window.cpu_us_per_op) <= TOLERANCE
        and all(window.jit_share < JIT_SHARE_MAX for window in later)
    )


def warm_up[C: Cost](run_window: Callable[[], C], windows_max: int) -> list[C]:
    windows: list[C] = []
    while len(windows) < windows_max and not is_steady(windows):
        windows.append(run_window())
    return windows
