"""Ordinary operations beyond point requests, each at two sizes."""
