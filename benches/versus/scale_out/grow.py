"""Three nodes with RF 3 grow to four."""

import tempfile
import time
from dataclasses import dataclass
from pathlib import Path

from harness.process import BenchmarkError, progress

from versus import cluster
from versus.figures import CASSANDRA, CPU_S, MESSINA, Figures, Goal
from versus.latte import Latte
from versus.report import number
from versus.runner import Run
from versus.scale_out import cassandra, data
from versus.scale_out.admin import Admin
from versus.scale_out.data import REPLICAS, ScaleOutOptions
from versus.servers import Messina, Server
from versus.workloads import Script

NEW_NODE = REPLICAS
# An even share is 0.75, and ten per cent off it is balanced.
SHARE_MIN = 0.65
STREAM_CPU_RATIO_MAX = 0.05
TOTAL_S, CPU_PER_GB, SERIAL_SHARE = "total s", "CPU s/GB", "share of threads that a node has once"
GOALS = [
    # Ten times as fast as Cassandra with its defaults, and 15 times without its throttles and ring delay.
    Goal("grow", TOTAL_S, 1 / 10, over_server=CASSANDRA),
    Goal("grow", TOTAL_S, 1 / 15, "grow, unthrottled", CASSANDRA),
    Goal("streaming", CPU_PER_GB, STREAM_CPU_RATIO_MAX, "loading through CQL"),
    Goal("streaming and cleanup", CPU_PER_GB, STREAM_CPU_RATIO_MAX, "loading through CQL"),
    Goal("CPU of the join", SERIAL_SHARE, 0.05),
]


@dataclass(frozen=True)
class Growth:
    # From the start of the fourth node until it has its data.
    join_s: float
    cleanup_s: float
    # The part of `join_s` that is not counted.
    subtracted_s: float
    join_cpu_s: float
    cleanup_cpu_s: float
    # The part of the rows that the fourth node has.
    share: float
    # The part of `join_cpu_s` that Messina spends on threads that exist once for each node.
    join_serial_cpu_s: float = 0

    @property
    def total_s(self) -> float:
        return self.join_s + self.cleanup_s - self.subtracted_s


@dataclass(frozen=True)
class MessinaGrowth:
    growth: Growth
    # Keys and values, of all replicas.
    loaded_bytes: int
    streamed_bytes: int
    # What the nodes count as received.
    wire_bytes: int
    # Until the rows are flushed and compaction has ended.
    load_cpu_s: float


def measure(run: Run[ScaleOutOptions]) -> None:
    options, script = run.options, data.small_rows(run.options.size)
    own = _grow_messina(run.messina, run.latte, script, options)
    run.details["grow"] = {"messina": own}
    run.figures.note(f"`grow` goes from 3 nodes to 4 with RF 3 and {options.size:,} MB.")
    add_messina(run.figures, own)
    if rival := run.cassandra:
        with tempfile.TemporaryDirectory(prefix="messina-versus-") as directory:
            progress("Cassandra: writing the SSTable")
            cassandra.prepare(rival, Path(directory), script.parameters["rows"], options)
            for name, throttled in ("grow", True), ("grow, unthrottled", False):
                server = cassandra.Node(rival, Path(directory), options.api_port, throttled)
                _add(run.figures, name, CASSANDRA, _grow_cassandra(server, run.latte, script, options))


def add_messina(figures: Figures, result: MessinaGrowth) -> None:
    growth = result.growth
    _add(figures, "grow", MESSINA, growth)
    for name, size, cpu_s in (
        ("loading through CQL", result.loaded_bytes, result.load_cpu_s),
        ("streaming", result.streamed_bytes, growth.join_cpu_s),
        ("streaming and cleanup", result.streamed_bytes, growth.join_cpu_s + growth.cleanup_cpu_s),
    ):
        figures.add(name, {"MB of replicas": size / data.MB, CPU_PER_GB: cpu_s * 1000 * data.MB / size})
    figures.add("CPU of the join", {SERIAL_SHARE: growth.join_serial_cpu_s / growth.join_cpu_s})
    figures.note(f"Messina's streams sent {number(result.wire_bytes / data.MB)} MB.")


def _add(figures: Figures, name: str, server: str, growth: Growth) -> None:
    row = {
        "join s": growth.join_s,
        "cleanup s": growth.cleanup_s,
        "ring delay subtracted, s": growth.subtracted_s,
        TOTAL_S: growth.total_s,
        CPU_S: growth.join_cpu_s + growth.cleanup_cpu_s,
        "share of the rows on the new node": growth.share,
    }
    figures.add(name, row, server)


def _grow_messina(
    server: Messina, latte_binary: Path, script: Script, options: ScaleOutOptions
) -> MessinaGrowth:
    with cluster.start(server, options, options.all_cpus) as nodes:
        admin, latte = Admin(nodes, options.api_port), Latte(latte_binary, nodes, options)
        progress("Messina: loading")
        empty = nodes.usage()
        latte.load(script)
        admin.flush()
        admin.quiesce()
        nodes.wait_until_idle()
        load_cpu_s = nodes.usage().cpu_s - empty.cpu_s
        received = admin.received_bytes()
        growth = _grow(server, admin, latte, script)
        replica_bytes = script.parameters["rows"] * data.SMALL_ROW_BYTES
        return MessinaGrowth(
            growth,
            loaded_bytes=REPLICAS * replica_bytes,
            streamed_bytes=round(growth.share * replica_bytes),
            wire_bytes=admin.received_bytes() - received,
            load_cpu_s=load_cpu_s,
        )


def _grow_cassandra(
    server: cassandra.Node, latte_binary: Path, script: Script, options: ScaleOutOptions
) -> Growth:
    with cluster.empty(options, options.all_cpus) as nodes:
        admin, latte = Admin(nodes, options.api_port), Latte(latte_binary, nodes, options)
        progress(f"Cassandra, throttles {'on' if server.throttled else 'off'}: starting")
        for node in range(REPLICAS):
            nodes.launch(server, node)
        nodes.wait_for_peers()
        latte.create_schema(script)
        admin.post_to_all("/import")
        latte.check_rows(script, data.SAMPLE_READS, "ALL")
        nodes.wait_until_idle()
        return _grow(server, admin, latte, script)


def _grow(server: Server, admin: Admin, latte: Latte, script: Script) -> Growth:
    nodes = admin.cluster
    progress(f"{server.name}: adding the fourth node")
    before, started = nodes.usage(), time.monotonic()
    nodes.add(server, NEW_NODE)
    # Cassandra serves CQL after its bootstrap, Messina before it has data.
    if isinstance(server, Messina):
        admin.quiesce()
    joined, join_usage = time.monotonic(), nodes.usage()
    shares = admin.shares(data.SMALL_TABLE)
    admin.cleanup(nodes.nodes if isinstance(server, Messina) else range(REPLICAS))
    cleaned = time.monotonic()
    nodes.wait_until_idle()
    cleanup_usage = nodes.usage()
    progress(
        f"{server.name}: joined in {joined - started:.1f} s, clean {cleaned - joined:.1f} s later"
    )

    # A read at ALL would hide and repair what only the new node lacks, so ONE comes first.
    for consistency in "ONE", "ALL":
        latte.check_rows(script, data.SAMPLE_READS, consistency)
    share = shares.get(nodes.options.address_of(NEW_NODE), 0)
    final = admin.shares(data.SMALL_TABLE)
    if share < SHARE_MIN or any(abs(final[node] - shares.get(node, 0)) > 1e-6 for node in final):
        raise BenchmarkError(
            f"{server.name} was not balanced when the join ended: the shares of the nodes were"
            f" {shares}, and are now {final}"
        )
    unthrottled = isinstance(server, cassandra.Node) and not server.throttled
    return Growth(
        join_s=joined - started,
        cleanup_s=cleaned - joined,
        subtracted_s=cassandra.ring_delay_s(nodes.nodes[NEW_NODE]) if unthrottled else 0,
        join_cpu_s=join_usage.cpu_s - before.cpu_s,
        cleanup_cpu_s=cleanup_usage.cpu_s - join_usage.cpu_s,
        share=share,
        join_serial_cpu_s=join_usage.serial_cpu_s - before.serial_cpu_s,
    )
