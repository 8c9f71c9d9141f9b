"""Compares instructions and allocations per request with a baseline. Start it with `run`."""
