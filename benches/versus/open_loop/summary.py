"""The figures of a phase, and whether they are the server's."""

import bisect
import math
from collections.abc import Mapping, Sequence
from itertools import chain

from versus.figures import P99_MS
from versus.open_loop.generator import TALLY_S, Phase
from versus.report import number

# An answer is useful if it is no error and comes within this time.
USEFUL_S = 2
# A server has recovered once it answers all requests of a tally within this time.
RECOVERED_S = 0.1
# The p99 of the generator's lag may reach the larger of this time and this part of the p99 that it measures.
LAG_MAX_MS = 2
LAG_SHARE_MAX = 0.1

OFFERED, USEFUL, USEFUL_PERCENT = "offered/s", "useful/s", "useful, % of the peak"
LATE, ERRORS, UNSENT = "late/s", "errors/s", "unsent/s"
P50_MS, LAG_MS = "p50 ms", "lag ms"

Summary = Mapping[str, float | None]


def percentile_ms(sorted_s: Sequence[float], percent: int) -> float | None:
    return sorted_s[math.ceil(len(sorted_s) * percent / 100) - 1] * 1e3 if sorted_s else None


def summarize(phase: Phase, peak: float) -> Summary:
    """Latencies are of all answers that are no error, also of the late ones."""
    latencies_s = sorted(chain.from_iterable(each.latencies_s for each in phase.tallies))
    offered, errors = sum(each.offered for each in phase.tallies), sum(each.errors for each in phase.tallies)
    useful = bisect.bisect_right(latencies_s, USEFUL_S)
    return {
        OFFERED: offered / phase.seconds,
        USEFUL: useful / phase.seconds,
        USEFUL_PERCENT: useful / phase.seconds / peak * 100,
        LATE: (len(latencies_s) - useful) / phase.seconds,
        ERRORS: errors / phase.seconds,
        UNSENT: (offered - errors - len(latencies_s)) / phase.seconds,
        P50_MS: percentile_ms(latencies_s, 50),
        P99_MS: percentile_ms(latencies_s, 99),
        LAG_MS: percentile_ms(sorted(phase.lags_s), 99),
    }


def lag_problem(summary: Summary) -> str | None:
    lag_ms, allowed_ms = summary[LAG_MS] or 0, max(LAG_MAX_MS, LAG_SHARE_MAX * (summary[P99_MS] or USEFUL_S * 1e3))
    if lag_ms <= allowed_ms:
        return None
    return f"the generator lagged by {number(lag_ms)} ms, and {number(allowed_ms)} ms is allowed"


def recovery_s(phase: Phase) -> float | None:
    """`None` if the server did not recover during the phase."""
    for index, tally in enumerate(phase.tallies):
        if 0 < tally.offered == len(tally.latencies_s) and max(tally.latencies_s) <= RECOVERED_S:
            return index * TALLY_S
    return None
