"""The writes with `cdc = true` on Cassandra, which keeps its commit log and writes no rows."""

from harness.process import progress

from versus import cluster
from versus.cdc.bench import FLUSH_US, insert
from versus.figures import CPU_US, RATE
from versus.options import Options
from versus.scale_out.admin import Admin
from versus.scale_out.data import KEYSPACE
from versus.servers import Server
from versus.transactions.cases import TABLES
from versus.transactions.client import Client, after, succeeded

# Only this keyspace is flushed.
TABLE = f"{KEYSPACE}.rows"
REPLICATION = "{'class': 'SimpleStrategy', 'replication_factor': 1}"
SCHEMA = [
    f"CREATE KEYSPACE {KEYSPACE} WITH replication = {REPLICATION}",
    f"CREATE TABLE {TABLE} ({TABLES['k.rows']}) WITH cdc = true",
]


def write(server: Server, options: Options, rows: int) -> dict[str, float]:
    """Ends with a flush, as on Messina. The time of the JIT compiler does not count."""
    progress("measuring Cassandra")
    with cluster.start(server, options, options.all_cpus) as nodes:
        for definition in SCHEMA:
            nodes.query(0, definition)
        client, admin = Client(nodes), Admin(nodes, options.api_port)
        statement = insert(TABLE, lambda number: number % rows)
        # The flushes need a warm-up too.
        for _ in range(3):
            is_over = after(options.max_warmup / 3)
            succeeded(client.run_until(statement, is_over, options.in_flight))
            admin.flush()
        nodes.wait_until_idle()
        nodes.pin_jvms()
        began = nodes.usage()
        result = client.run_until(statement, after(options.duration), options.in_flight)
        served = nodes.usage()
        admin.flush()
        ended, count = nodes.usage(), succeeded(result)
    cpu_us, flush_us = (ended.cpu_s_since(it) / count * 1e6 for it in (began, served))
    return {RATE: count / result.seconds, CPU_US: cpu_us, FLUSH_US: flush_us}
