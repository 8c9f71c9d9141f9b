"""Latency and useful throughput at fixed rates, from a light load to overload."""
