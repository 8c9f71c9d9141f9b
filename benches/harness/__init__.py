"""What `benches/versus` and `benches/instructions` share: child processes, builds and tables."""
