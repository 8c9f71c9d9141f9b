"""The cost of change data capture, beside its goals."""
