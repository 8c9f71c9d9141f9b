"""`benches/versus/backup_targets.py` without servers: what it reads from the product's output."""

import pytest
from harness.process import BenchmarkError
from versus.backup_targets import last_restorable_time, sum_of

METRICS = """\
# TYPE reads_total counter
reads_total{shard="0"} 2
reads_total{shard="1"} 3
reads_total_other 100
lag_seconds 1.5
"""

LISTING = """\
20270104T000000.412Z  12 tables, 41.20 GiB, from cluster `shop` (shop), scheduled

Restorable times:
  2027-01-04T00:00:01.250Z to 2027-01-04T06:10:00.000Z  all writes
  2027-01-04T06:10:00.001Z to 2027-01-04T09:30:12.480Z  at least the writes at QUORUM
Gaps:
  2027-01-04T06:10:00.001Z to 2027-01-04T10:00:00.000Z  node 127.0.0.3: objects are missing
"""


def test_a_metric_is_the_sum_of_its_series() -> None:
    assert sum_of(METRICS, "reads_total") == 5
    assert sum_of(METRICS, "lag_seconds") == 1.5
    with pytest.raises(BenchmarkError, match="no metric reads"):
        sum_of(METRICS, "reads")


def test_a_gap_is_no_restorable_time() -> None:
    assert last_restorable_time(LISTING) == "2027-01-04T09:30:12.480Z"
    with pytest.raises(BenchmarkError, match="can restore no time"):
        last_restorable_time("Restorable times:\n  none yet")
