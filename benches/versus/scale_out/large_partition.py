"""The memory of both ends while a partition far larger than it moves."""

import time
from dataclasses import replace

from harness.process import BenchmarkError, progress

from versus import cluster, cql, procfs
from versus.figures import SECONDS, Goal
from versus.latte import Latte
from versus.runner import Run
from versus.scale_out import data
from versus.scale_out.admin import Admin
from versus.scale_out.data import ScaleOutOptions

MEMORY_MIB = 128
SOURCE, RECEIVER = 0, 1
PEAKS = "peak MB of the source while loading", "peak MB of the source", "peak MB of the receiver"
GOALS = [Goal("large-partition", peak, 160) for peak in PEAKS]


def measure(run: Run[ScaleOutOptions]) -> None:
    server, latte_binary, options = run.messina, run.latte, run.options
    one_node = replace(options, nodes=1, memory=MEMORY_MIB)
    script, table = data.large_partition(options.partition_size), data.LARGE_TABLE
    with cluster.start(server, one_node, options.all_cpus) as nodes:
        admin, latte = Admin(nodes, options.api_port), Latte(latte_binary, nodes, one_node)
        progress("Messina: loading the partition")
        latte.load(script)
        admin.flush()
        # The balancer does not see a large partition, and may or may not move its tablet.
        admin.post(SOURCE, "/storage_service/tablets/balancing?enabled=false")
        nodes.add(server, RECEIVER)
        nodes.wait_until_idle()
        source, receiver = (nodes.nodes[node].process.pid for node in (SOURCE, RECEIVER))
        select = f"SELECT token(id) FROM {data.KEYSPACE}.{table} WHERE id = 0 LIMIT 1"
        move = (
            f"/storage_service/tablets/move?ks={data.KEYSPACE}&table={table}"
            f"&token={cql.bigint(nodes.query(SOURCE, select))}"
            f"&src_host={admin.host_id(SOURCE)}&src_shard=0"
            f"&dst_host={admin.host_id(RECEIVER)}&dst_shard=0"
        )
        load_peak_bytes = procfs.peak_resident_bytes(source)
        procfs.reset_peak_resident(source)

        progress("Messina: moving the partition")
        started = time.monotonic()
        admin.post(SOURCE, move)
        move_s = time.monotonic() - started
        admin.cleanup()
        nodes.wait_until_idle()
        peaks = load_peak_bytes, procfs.peak_resident_bytes(source), procfs.peak_resident_bytes(receiver)
        figures = {SECONDS: move_s, "MB sent": admin.received_bytes() / data.MB}
        figures |= {name: peak / data.MB for name, peak in zip(PEAKS, peaks, strict=True)}
        path = f"/storage_service/natural_endpoints/{data.KEYSPACE}?cf={table}&key=0"
        if (replicas := admin.get(SOURCE, path)) != [one_node.address_of(RECEIVER)]:
            raise BenchmarkError(f"the partition has not moved: its replicas are {replicas}")
        latte.check_rows(script, data.SAMPLE_READS, "ALL")
    run.figures.add("large-partition", figures)
    run.figures.note(f"The partition has {options.partition_size:,} MB, and its nodes `--memory {MEMORY_MIB}MB`.")
