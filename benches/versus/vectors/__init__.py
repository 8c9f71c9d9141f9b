"""Vector search beside Cassandra, on real embeddings."""
