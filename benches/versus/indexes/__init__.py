"""`benches/versus/run indexes`: what indexes and materialized views cost."""
