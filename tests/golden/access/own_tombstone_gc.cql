# The option is stored and described, and an empty map is the default.
CREATE TABLE t (p int PRIMARY KEY) WITH tombstone_gc = {'mode': 'repair', 'propagation_delay_in_seconds': 60};
-- ok
DESCRIBE TABLE t;
-- ok
ALTER TABLE t WITH tombstone_gc = {};
-- ok
SELECT extensions FROM system_schema.tables WHERE keyspace_name = '$KS' AND table_name = 't';
-- ok
