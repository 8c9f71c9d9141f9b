"""The data sets, and the options that size them by the bytes of their keys and values."""

from dataclasses import dataclass

from versus.options import Compared, Options, flag
from versus.workloads import Script

REPLICAS = 3
MB = 10**6
KEYSPACE = "messina_bench"
SMALL_TABLE, SMALL_ROW_BYTES = "scale_out", 8 + 5 * 34
LARGE_TABLE, LARGE_ROW_BYTES = "large_partition", 2000
SAMPLE_READS = 2000


@dataclass(frozen=True)
class ScaleOutOptions(Compared, Options):
    nodes: int = REPLICAS
    size: int = flag(1000, "data of grow and repair", metavar="MB")
    clients_size: int = flag(200, "data of clients and repair-clients", metavar="MB")
    partition_size: int = flag(1000, "data of large-partition", metavar="MB")
    load: int = flag(50, "rate of clients, in percent of the peak")
    duration: int = flag(10, "seconds at the peak rate, and at rest")


def small_rows(megabytes: int) -> Script:
    rows = megabytes * MB // (REPLICAS * SMALL_ROW_BYTES)
    return Script("scale_out.rn", parameters={"rows": rows})


def large_partition(megabytes: int) -> Script:
    return Script("large_partition.rn", parameters={"rows": megabytes * MB // LARGE_ROW_BYTES})
