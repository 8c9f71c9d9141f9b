"""Generates `docs/reference/performance.md` from one build on one idle machine."""
