"""What is measured."""

from dataclasses import dataclass, field

from versus.results import Measurement


@dataclass(frozen=True)
class Build:
    duration_s: float
    # Until the result is flushed and the node is idle, less what the client and polling cost.
    cpu_s: float
    # The part of `cpu_s` that JIT compilers took.
    jit_cpu_s: float
    p99_before_ms: float | None
    p99_during_ms: float | None
    failed: int


@dataclass(frozen=True)
class Memory:
    duration_s: float
    load_peak_bytes: int
    build_peak_bytes: int


@dataclass
class Results:
    """Of one server. Filled step by step, so that a failure keeps the earlier figures."""

    workloads: dict[str, Measurement] = field(default_factory=dict)
    builds: dict[str, Build] = field(default_factory=dict)
    memory: Memory | None = None
    errors: list[str] = field(default_factory=list)
