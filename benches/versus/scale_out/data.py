"""The data sets, sized by the bytes of their keys and values."""

from versus.scale_out.options import REPLICAS
from versus.workloads import Script

MB = 10**6
KEYSPACE = "messina_bench"
SMALL_TABLE, SMALL_ROW_BYTES = "scale_out", 8 + 5 * 34
LARGE_TABLE, LARGE_ROW_BYTES = "large_partition", 2000
SAMPLE_READS = 2000


def small_rows(megabytes: int) -> Script:
    rows = megabytes * MB // (REPLICAS * SMALL_ROW_BYTES)
    return Script("scale_out.rn", parameters={"rows": rows})


def large_partition(megabytes: int) -> Script:
    return Script("large_partition.rn", parameters={"rows": megabytes * MB // LARGE_ROW_BYTES})
