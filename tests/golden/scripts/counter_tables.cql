# Definitions of counter tables.
CREATE TABLE t (k int, c int, a counter, s counter static, PRIMARY KEY (k, c));
-- created table $KS.t
CREATE TABLE plain (k int PRIMARY KEY, v int);
-- created table $KS.plain
CREATE TABLE keys (k int PRIMARY KEY);
-- created table $KS.keys
SELECT table_name, flags FROM system_schema.tables WHERE keyspace_name = '$KS';
-- table_name text | flags set<text>
-- 'keys'          | {'compound'}
-- 'plain'         | {'compound'}
-- 't'             | {'compound', 'counter'}
SELECT column_name, kind, type FROM system_schema.columns WHERE keyspace_name = '$KS' AND table_name = 't';
-- column_name text | kind text       | type text
-- 'a'              | 'regular'       | 'counter'
-- 'c'              | 'clustering'    | 'int'
-- 'k'              | 'partition_key' | 'int'
-- 's'              | 'static'        | 'counter'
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
--       k int,
--       c int,
--       s counter static,
--       a counter,
--       PRIMARY KEY (k, c)
--   ) WITH CLUSTERING ORDER BY (c ASC)
--       AND additional_write_policy = ''99p''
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
--       AND speculative_retry = ''99p'';'
CREATE TABLE bad (k int PRIMARY KEY, a counter, v int);
-- error INVALID: Cannot mix counter and non counter columns in the same table (line 1:48 'v'); keep the counters in a table of their own [errors#definition]
CREATE TABLE bad (k int, c int, a counter, v int static, PRIMARY KEY (k, c));
-- error INVALID: Cannot mix counter and non counter columns in the same table (line 1:43 'v'); keep the counters in a table of their own [errors#definition]
CREATE TABLE bad (k int, c int, a counter static, v int, PRIMARY KEY (k, c));
-- error INVALID: Cannot mix counter and non counter columns in the same table (line 1:50 'v'); keep the counters in a table of their own [errors#definition]
CREATE TABLE bad (k counter PRIMARY KEY, a counter);
-- error INVALID: counter type is not supported for PRIMARY KEY column 'k' (line 1:18 'k'); use bigint [errors#definition]
CREATE TABLE bad (k int, c counter, PRIMARY KEY (k, c));
-- error INVALID: counter type is not supported for PRIMARY KEY column 'c' (line 1:52 'c'); use bigint [errors#definition]
CREATE TABLE bad (k int PRIMARY KEY, a list<counter>);
-- error INVALID: Counters are not allowed inside collections, tuples or vectors: list<counter>; use bigint [errors#definition]
CREATE TABLE bad (k int PRIMARY KEY, a set<counter>);
-- error INVALID: Counters are not allowed inside collections, tuples or vectors: set<counter>; use bigint [errors#definition]
CREATE TABLE bad (k int PRIMARY KEY, a map<counter, int>);
-- error INVALID: Counters are not allowed inside collections, tuples or vectors: map<counter, int>; use bigint [errors#definition]
CREATE TABLE bad (k int PRIMARY KEY, a frozen<map<int, counter>>);
-- error INVALID: Counters are not allowed inside collections, tuples or vectors: frozen<map<int, counter>>; use bigint [errors#definition]
CREATE TABLE bad (k int PRIMARY KEY, a tuple<int, counter>);
-- error INVALID: Counters are not allowed inside collections, tuples or vectors: frozen<tuple<int, counter>>; use bigint [errors#definition]
CREATE TABLE bad (k int PRIMARY KEY, a frozen<counter>);
-- error SYNTAX_ERROR: Invalid type frozen<counter>: invalid type: expected a collection, tuple or user type inside frozen<> at character 7 [errors#definition]
CREATE TABLE bad (k int PRIMARY KEY, a counter) WITH default_time_to_live = 10;
-- error INVALID: Cannot set default_time_to_live on a table with counters (line 1:53 'default_time_to_live') [errors#definition]
CREATE TABLE vectors (k int PRIMARY KEY, a vector<counter, 2>);
-- differs from Cassandra: A vector cannot contain counters.
-- error INVALID: Counters are not allowed inside collections, tuples or vectors: vector<counter, 2>; use bigint [errors#definition]
CREATE TABLE zero (k int PRIMARY KEY, a counter) WITH default_time_to_live = 0;
-- created table $KS.zero
CREATE TYPE bad (a counter);
-- error INVALID: A user type cannot contain counters (line 1:17 'a'); use bigint [errors#definition]
CREATE TYPE pair (a int);
-- created type $KS.pair
ALTER TYPE pair ADD b counter;
-- error INVALID: A user type cannot contain counters (line 1:20 'b'); use bigint [errors#definition]

# ALTER TABLE.
UPDATE t SET a = a + 1, s = s + 2 WHERE k = 1 AND c = 1;
-- ok
ALTER TABLE t ADD b counter;
-- updated table $KS.t
ALTER TABLE t ADD z counter static;
-- updated table $KS.t
ALTER TABLE t ADD v int;
-- error CONFIG_ERROR: Cannot have a non counter column ("v") in a counter table (line 1:18 'v'); keep the counters in a table of their own [errors#definition]
ALTER TABLE t ADD (x counter, v int);
-- error CONFIG_ERROR: Cannot have a non counter column ("v") in a counter table (line 1:30 'v'); keep the counters in a table of their own [errors#definition]
ALTER TABLE plain ADD a counter;
-- error CONFIG_ERROR: Cannot have a counter column ("a") in a non counter table (line 1:22 'a'); keep the counters in a table of their own [errors#definition]
ALTER TABLE keys ADD a counter;
-- error CONFIG_ERROR: Cannot have a counter column ("a") in a non counter table (line 1:21 'a'); keep the counters in a table of their own [errors#definition]
ALTER TABLE t WITH default_time_to_live = 10;
-- error INVALID: Cannot set default_time_to_live on a table with counters (line 1:19 'default_time_to_live') [errors#definition]
ALTER TABLE t WITH comment = 'counted';
-- updated table $KS.t
ALTER TABLE t RENAME c TO d;
-- updated table $KS.t
UPDATE t SET b = b + 3 WHERE k = 1 AND d = 1;
-- ok
SELECT * FROM t;
-- k int | d int | s counter | z counter | a counter | b counter
-- 1     | 1     | 2         | null      | 1         | 3
ALTER TABLE t DROP a;
-- updated table $KS.t
SELECT * FROM t;
-- k int | d int | s counter | z counter | b counter
-- 1     | 1     | 2         | null      | 3
ALTER TABLE t ADD a counter;
-- error INVALID: Cannot re-add previously dropped column 'a' of a counter table (line 1:18 'a'); choose another name [errors#definition]
ALTER TABLE t ADD a bigint;
-- error INVALID: Cannot re-add previously dropped column 'a' of a counter table (line 1:18 'a'); choose another name [errors#definition]
SELECT column_name, kind, type FROM system_schema.dropped_columns WHERE keyspace_name = '$KS';
-- column_name text | kind text | type text
-- 'a'              | 'regular' | 'counter'
ALTER TABLE plain DROP v;
-- updated table $KS.plain
ALTER TABLE plain ADD v counter;
-- error INVALID: Cannot re-add previously dropped column 'v' of type counter, incompatible with previous type int (line 1:22 'v'); choose another name [errors#definition]

# It stays a counter table without its counters.
ALTER TABLE t DROP (b, s, z);
-- updated table $KS.t
SELECT flags FROM system_schema.tables WHERE keyspace_name = '$KS' AND table_name = 't';
-- flags set<text>
-- {'compound', 'counter'}
SELECT * FROM t;
-- k int | d int
-- (no rows)
ALTER TABLE t ADD v int;
-- error CONFIG_ERROR: Cannot have a non counter column ("v") in a counter table (line 1:18 'v'); keep the counters in a table of their own [errors#definition]
INSERT INTO t (k, d) VALUES (1, 1);
-- error INVALID: INSERT statements are not allowed on counter tables, use UPDATE instead (line 1:12 't'); write UPDATE ... SET c = c + 1 [errors#counter]
ALTER TABLE t ADD n counter;
-- updated table $KS.t
UPDATE t SET n = n + 1 WHERE k = 1 AND d = 1;
-- ok
SELECT * FROM t;
-- k int | d int | n counter
-- 1     | 1     | 1
