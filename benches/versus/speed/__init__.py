"""`benches/versus/run speed`: scans, disk space, large data sets, shards and tail latency."""
