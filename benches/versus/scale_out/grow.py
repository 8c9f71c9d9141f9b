"""Three nodes with RF 3 grow to four."""

import tempfile
import time
from pathlib import Path

from harness.process import BenchmarkError, progress

from versus import cluster
from versus.latte import Latte
from versus.scale_out import cassandra, data
from versus.scale_out.admin import Admin
from versus.scale_out.options import REPLICAS, ScaleOutOptions
from versus.scale_out.results import Grow, Growth, MessinaGrowth
from versus.servers import Cassandra, Messina, Server
from versus.workloads import Script

NEW_NODE = REPLICAS
# An even share is 0.75, and ten per cent off it is balanced.
SHARE_MIN = 0.65


def measure(
    messina: Messina, rival: Cassandra | None, latte: Path, options: ScaleOutOptions
) -> Grow:
    script = data.small_rows(options.size)
    own = _grow_messina(messina, latte, script, options)
    if rival is None:
        return Grow(own, None, None)
    with tempfile.TemporaryDirectory(prefix="messina-versus-") as directory:
        progress("Cassandra: writing the SSTable")
        cassandra.prepare(rival, Path(directory), script.parameters["rows"], options)
        default, unthrottled = (
            _grow_cassandra(
                cassandra.Node(rival, Path(directory), options.api_port, throttled),
                latte,
                script,
                options,
            )
            for throttled in (True, False)
        )
    return Grow(own, default, unthrottled)


def _grow_messina(
    server: Messina, latte_binary: Path, script: Script, options: ScaleOutOptions
) -> MessinaGrowth:
    with cluster.start(server, options.cluster, options.all_cpus) as nodes:
        admin, latte = Admin(nodes, options.api_port), Latte(latte_binary, nodes, options.cluster)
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
    with cluster.empty(options.cluster, options.all_cpus) as nodes:
        admin, latte = Admin(nodes, options.api_port), Latte(latte_binary, nodes, options.cluster)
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
