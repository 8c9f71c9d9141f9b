"""A soak of five real nodes; docs/internals/testing.md describes it."""
