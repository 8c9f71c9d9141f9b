"""Cuts the sampling log of one run of latte into phases."""

import base64
import json
import math
import struct
import zlib
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from harness.process import BenchmarkError

# Cookie, payload length, index offset, significant digits, lowest and highest value, ratio.
HDR_HEADER = struct.Struct(">IIIIQQd")
ERRORS_KEPT = 5


@dataclass(frozen=True)
class Phase:
    name: str
    duration_s: float
    ops_per_s: float
    # `None` if no request ended.
    p99_ms: float | None
    failed: int
    errors: list[str]


@dataclass(frozen=True)
class Span:
    """In Unix time."""

    name: str
    start: float
    end: float


def cut(report: str, spans: Sequence[Span]) -> list[Phase]:
    """A failure between two spans counts for the earlier one: a timeout ends long after its cause."""
    try:
        result = json.loads(report)["result"]
        origin = datetime.fromisoformat(result["start_time"]).timestamp()
        phases = []
        for span, limit in zip(spans, [*(each.start for each in spans[1:]), math.inf], strict=True):
            samples = [
                each
                for each in result["log"]
                if span.start < origin + each["time_s"] + each["duration_s"] <= limit
            ]
            during = [each for each in samples if origin + each["time_s"] < span.end]
            phases.append(_phase(span, during, samples))
    except (KeyError, TypeError, ValueError, zlib.error, struct.error) as error:
        raise BenchmarkError(f"failed to parse latte's report: {error!r}") from None
    return phases


def _phase(span: Span, during: list[Any], until_next: list[Any]) -> Phase:
    latencies_ns: Counter[int] = Counter()
    for sample in during:
        latencies_ns.update(decode_histogram(sample["cycle_latency"]["histogram"]))
    sampled_s = sum(sample["duration_s"] for sample in during)
    return Phase(
        span.name,
        duration_s=span.end - span.start,
        ops_per_s=latencies_ns.total() / sampled_s if sampled_s else 0,
        p99_ms=percentile(latencies_ns, 99) / 1e6 if latencies_ns else None,
        failed=sum(sample["req_error_count"] for sample in until_next),
        errors=sorted({text for each in until_next for text in each["req_errors"]})[:ERRORS_KEPT],
    )


def percentile(counts: Counter[int], percent: float) -> int:
    remaining = counts.total() * percent / 100
    for value in sorted(counts):
        remaining -= counts[value]
        if remaining <= 0:
            break
    return value


def decode_histogram(text: str) -> dict[int, int]:
    """Counts by value, from HdrHistogram's compressed V2 format. Percentiles cannot be merged."""
    encoded = zlib.decompress(base64.b64decode(text)[8:])
    _, _, _, digits, lowest, _, _ = HDR_HEADER.unpack_from(encoded)
    half = 1 << ((2 * 10**digits - 1).bit_length() - 1)
    unit = lowest.bit_length() - 1
    counts, index = {}, 0
    for count in _zigzag_varints(encoded[HDR_HEADER.size :]):
        if count > 0:
            bucket = max(index // half - 1, 0)
            counts[(index - bucket * half) << (bucket + unit)] = count
        index += -count if count < 0 else 1  # A negative count is a run of zeros.
    return counts


def _zigzag_varints(encoded: bytes) -> Iterator[int]:
    value = shift = 0
    for byte in encoded:
        value |= (byte & 0x7F) << shift
        shift += 7
        if byte < 0x80:
            yield (value >> 1) ^ -(value & 1)
            value = shift = 0
