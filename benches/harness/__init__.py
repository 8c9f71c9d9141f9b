"""What the benchmark scripts share: child processes, builds and tables."""
