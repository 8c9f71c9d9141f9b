# What the schemas of older applications have, and tables that are made of others.
CREATE TABLE wide (key blob, column1 blob, value blob, PRIMARY KEY (key, column1)) WITH COMPACT STORAGE AND CLUSTERING ORDER BY (column1 DESC) AND comment = 'old';
-- differs from Cassandra: `WITH COMPACT STORAGE` creates a regular table, with a warning.
-- created table $KS.wide
-- warning: COMPACT STORAGE has no effect: the table is created as a regular table with the same columns
INSERT INTO wide (key, column1, value) VALUES (0x01, 0x02, 0x03);
-- ok
SELECT * FROM wide;
-- key blob | column1 blob | value blob
-- 0x01     | 0x02         | 0x03
ALTER TABLE wide DROP COMPACT STORAGE;
-- differs from Cassandra: `WITH COMPACT STORAGE` creates a regular table, with a warning.
-- ok
-- warning: COMPACT STORAGE has no effect: the table is created as a regular table with the same columns
CREATE TABLE classes (id 'Int32Type' PRIMARY KEY, c 'org.apache.cassandra.db.marshal.CompositeType(UTF8Type, ReversedType(Int32Type))', d 'DynamicCompositeType(s => UTF8Type)', u 'LexicalUUIDType');
-- created table $KS.classes
SELECT column_name, type FROM system_schema.columns WHERE keyspace_name = '$KS' AND table_name = 'classes';
-- each row:
--   column_name text
--   type text
-- row 1:
--   'c'
--   '''org.apache.cassandra.db.marshal.CompositeType(org.apache.cassandra.db.marshal.UTF8Type,org.apache.cassandra.db.marshal.ReversedType(org.apache.cassandra.db.marshal.Int32Type))'''
-- row 2:
--   'd'
--   '''org.apache.cassandra.db.marshal.DynamicCompositeType(s=>org.apache.cassandra.db.marshal.UTF8Type)'''
-- row 3:
--   'id'
--   'int'
-- row 4:
--   'u'
--   '''org.apache.cassandra.db.marshal.LexicalUUIDType'''
INSERT INTO classes (id, c) VALUES (1, 0x00016100);
-- ok
SELECT c FROM classes;
-- each row:
--   c 'org.apache.cassandra.db.marshal.CompositeType(org.apache.cassandra.db.marshal.UTF8Type,org.apache.cassandra.db.marshal.ReversedType(org.apache.cassandra.db.marshal.Int32Type))'
-- row 1:
--   0x00016100
CREATE TABLE copy LIKE wide WITH per_partition_rate_limit = {'max_reads_per_second': 100};
-- differs from Cassandra: `CREATE TABLE ... LIKE`, as in Cassandra 6, and `per_partition_rate_limit`, as in ScyllaDB.
-- created table $KS.copy
DESCRIBE TABLE copy;
-- differs from Cassandra: `CREATE TABLE ... LIKE`, as in Cassandra 6, and `per_partition_rate_limit`, as in ScyllaDB.
-- each row:
--   keyspace_name text
--   type text
--   name text
--   create_statement text
-- row 1:
--   '$KS'
--   'table'
--   'copy'
--   'CREATE TABLE $KS.copy (
--       key blob,
--       column1 blob,
--       value blob,
--       PRIMARY KEY (key, column1)
--   ) WITH CLUSTERING ORDER BY (column1 DESC)
--       AND additional_write_policy = ''99p''
--       AND allow_auto_snapshot = true
--       AND bloom_filter_fp_chance = 0.01
--       AND caching = {''keys'': ''ALL'', ''rows_per_partition'': ''NONE''}
--       AND cdc = false
--       AND comment = ''old''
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
--       AND per_partition_rate_limit = {''max_reads_per_second'': ''100''};'
CREATE TABLE other LIKE wyde;
-- differs from Cassandra: `CREATE TABLE ... LIKE`, as in Cassandra 6, and `per_partition_rate_limit`, as in ScyllaDB.
-- error INVALID: Table '$KS.wyde' doesn't exist (line 1:24 'wyde'); did you mean 'wide'? [errors#definition]
ALTER TABLE copy WITH per_partition_rate_limit = {'max_read_per_second': 100};
-- differs from Cassandra: `CREATE TABLE ... LIKE`, as in Cassandra 6, and `per_partition_rate_limit`, as in ScyllaDB.
-- error CONFIG_ERROR: Properties specified [max_read_per_second] are not understood by per_partition_rate_limit (line 1:22 'per_partition_rate_limit'); did you mean 'max_reads_per_second'? [errors#definition]
INSERT INTO classes (id, c, d, u) VALUES (2, 'a\:b:123', 's@x:s@yz', 550e8400-e29b-41d4-a716-446655440000);
-- ok
SELECT c, d, u FROM classes WHERE id = 2;
-- each row:
--   c 'org.apache.cassandra.db.marshal.CompositeType(org.apache.cassandra.db.marshal.UTF8Type,org.apache.cassandra.db.marshal.ReversedType(org.apache.cassandra.db.marshal.Int32Type))'
--   d 'org.apache.cassandra.db.marshal.DynamicCompositeType(s=>org.apache.cassandra.db.marshal.UTF8Type)'
--   u 'org.apache.cassandra.db.marshal.LexicalUUIDType'
-- row 1:
--   0x0003613a620000040000007b00
--   0x80730001780080730002797a00
--   0x550e8400e29b41d4a716446655440000
INSERT INTO classes (id, c) VALUES (2, 'a:b');
-- error INVALID: Unable to make int from 'b': expected an integer within the range of the type (line 1:39 ''a:b'') [errors#value]
ALTER TABLE classes ADD n 'Int32Type()';
-- updated table $KS.classes
ALTER TABLE classes ADD r 'ReversedType(Int32Type)';
-- updated table $KS.classes
CREATE TABLE reversed (p 'ReversedType(Int32Type)', c 'org.apache.cassandra.db.marshal.ReversedType(Int32Type)', v 'ReversedType(Int32Type)', PRIMARY KEY (p, c));
-- created table $KS.reversed
UPDATE reversed SET v = 1 WHERE p = 1 AND c IN (1, 2, 3);
-- ok
SELECT * FROM reversed WHERE p = 1 AND c > 1;
-- p int | c int | v int
-- 1     | 3     | 1
-- 1     | 2     | 1
