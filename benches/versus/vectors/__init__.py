"""Vector search beside Cassandra and FAISS, on real embeddings."""
