"""`benches/versus/run scale-out`: what it costs to add, remove and replace nodes."""
