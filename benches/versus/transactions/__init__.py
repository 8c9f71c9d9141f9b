"""Transactions over several partitions, beside their goals and beside Cassandra 6."""
