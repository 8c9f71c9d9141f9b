"""The memory of both ends while a partition far larger than it moves."""

import time
from dataclasses import replace
from pathlib import Path

from harness.process import BenchmarkError, progress

from versus import cluster, cql, procfs
from versus.latte import Latte
from versus.scale_out import data
from versus.scale_out.admin import Admin
from versus.scale_out.options import ScaleOutOptions
from versus.scale_out.results import LargePartition
from versus.servers import Messina

MEMORY_MIB = 128
SOURCE, RECEIVER = 0, 1


def measure(server: Messina, latte_binary: Path, options: ScaleOutOptions) -> LargePartition:
    one_node = replace(options.cluster, nodes=1, memory=MEMORY_MIB)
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
        result = LargePartition(
            move_s=move_s,
            wire_bytes=admin.received_bytes(),
            load_peak_bytes=load_peak_bytes,
            source_peak_bytes=procfs.peak_resident_bytes(source),
            receiver_peak_bytes=procfs.peak_resident_bytes(receiver),
        )
        path = f"/storage_service/natural_endpoints/{data.KEYSPACE}?cf={table}&key=0"
        if (replicas := admin.get(SOURCE, path)) != [one_node.address_of(RECEIVER)]:
            raise BenchmarkError(f"the partition has not moved: its replicas are {replicas}")
        latte.check_rows(script, data.SAMPLE_READS, "ALL")
    return result
