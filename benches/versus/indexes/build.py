"""The build of one index or view, and what a light client sees of it."""

import signal
import time

from harness.process import progress

from versus.figures import CPU_S, FAILED, SECONDS
from versus.indexes.bench import Bench
from versus.indexes.schema import Definition, loaded_table
from versus.latte import GRACE_S
from versus.scale_out import timeline
from versus.scale_out.clients import IN_FLIGHT_MAX, SAMPLING_MS
from versus.scale_out.timeline import Span

# Keeps the client's start out of the rest, and lets the samples at the ends of a span close.
PAUSE_S = 2 * SAMPLING_MS / 1000
CPU_S_WITHOUT_JIT, P99_RATIO = "CPU s without JIT", "p99 during / before"


def measure(bench: Bench, name: str, definition: Definition) -> dict[str, float | None]:
    """CPU time runs until the result is flushed, and excludes what the client and polling cost at rest."""
    nodes, options = bench.nodes, bench.options
    report = nodes.directory / "timeline.json"
    flags = ["--quiet", "--functions=read", "--consistency=ONE", "--warmup=0", "--duration=24h"]
    flags += [f"--rate={options.rate}", f"--concurrency={IN_FLIGHT_MAX}"]
    flags += [f"--sampling={SAMPLING_MS}ms", f"--output={report}"]
    bench.settle()
    progress(f"{bench.server.name}: {name}")
    with bench.latte.spawn("run", loaded_table(options.rows), flags) as client:
        while "Running benchmark" not in client.output():
            client.check_alive()
            time.sleep(0.1)
        time.sleep(PAUSE_S)
        at_rest, rest_start = nodes.usage(), time.time()
        rest_end = rest_start + nodes.options.duration
        # Polls as during the build, so that the cost of polling is subtracted too.
        nodes.wait_until(0, "rest", lambda _: definition.is_built(nodes) or time.time() > rest_end)
        before, started = nodes.usage(), time.time()
        nodes.query(0, definition.create)
        definition.wait(nodes)
        built = time.time()
        time.sleep(PAUSE_S)
        client.check_alive()
        client.process.send_signal(signal.SIGINT)
        rests = (time.time() - started) / (started - rest_start)
        client.wait(GRACE_S)
    bench.settle()
    after = nodes.usage()
    definition.check(nodes)

    spans = [Span("rest", rest_start, started), Span(name, started, built)]
    rest, during = timeline.cut(report.read_text(), spans)
    # JIT compilation at rest says nothing about the time after it.
    client_cpu_s = before.cpu_s - at_rest.cpu_s - (before.jit_cpu_s - at_rest.jit_cpu_s)
    cpu_s = after.cpu_s - before.cpu_s - client_cpu_s * rests
    progress(f"{bench.server.name}: {name}: {built - started:.1f} s, CPU {cpu_s:.1f} s")
    return {
        SECONDS: built - started,
        CPU_S: cpu_s,
        CPU_S_WITHOUT_JIT: cpu_s - (after.jit_cpu_s - before.jit_cpu_s),
        "p99 before, ms": rest.p99_ms,
        "p99 during, ms": during.p99_ms,
        P99_RATIO: during.p99_ms / rest.p99_ms if during.p99_ms and rest.p99_ms else None,
        FAILED: rest.failed + during.failed,
    }
