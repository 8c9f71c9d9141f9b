"""Compares Messina with Apache Cassandra under latte workloads. Start it with `run`."""
