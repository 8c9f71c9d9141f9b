# The option is stored and described, and an empty map is the default.
CREATE TABLE t (p int PRIMARY KEY) WITH tombstone_gc = {'mode': 'repair', 'propagation_delay_in_seconds': 60};
-- created table $KS.t
DESCRIBE TABLE t;
-- each row:
--   keyspace_name text
--   type text
--   name text
--   create_statement text
-- row 1:
--   '$KS'
--   'table'
--   't'
--   'CREATE TABLE $KS.t (
--       p int PRIMARY KEY
--   ) WITH additional_write_policy = ''99p''
--       AND allow_auto_snapshot = true
--       AND bloom_filter_fp_chance = 0.01
--       AND caching = {''keys'': ''ALL'', ''rows_per_partition'': ''NONE''}
--       AND cdc = false
--       AND comment = ''''
--       AND compaction = {''class'': ''org.apache.cassandra.db.compaction.SizeTieredCompactionStrategy'', ''max_threshold'': ''32'', ''min_threshold'': ''4''}
--       AND compression = {''chunk_length_in_kb'': ''16'', ''class'': ''org.apache.cassandra.io.compress.LZ4Compressor''}
--       AND memtable = ''default''
--       AND crc_check_chance = 1.0
--       AND default_time_to_live = 0
--       AND extensions = {}
--       AND gc_grace_seconds = 864000
--       AND incremental_backups = true
--       AND max_index_interval = 2048
--       AND memtable_flush_period_in_ms = 0
--       AND min_index_interval = 128
--       AND read_repair = ''BLOCKING''
--       AND speculative_retry = ''99p''
--       AND tombstone_gc = {''mode'': ''repair'', ''propagation_delay_in_seconds'': ''60''};'
ALTER TABLE t WITH tombstone_gc = {};
-- updated table $KS.t
SELECT extensions FROM system_schema.tables WHERE keyspace_name = '$KS' AND table_name = 't';
-- extensions map<text, blob>
-- {}
