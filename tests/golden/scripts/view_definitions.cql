# CREATE, ALTER and DROP MATERIALIZED VIEW, and what a view forbids its base.
CREATE TYPE pair (x int, y text);
-- created type $KS.pair
CREATE TABLE t (p int, c int, a int, b text, "Odd" int, l list<int>, f frozen<list<int>>, u pair, d duration, PRIMARY KEY (p, c)) WITH CLUSTERING ORDER BY (c DESC) AND comment = 'base' AND gc_grace_seconds = 1000;
-- created table $KS.t
CREATE TABLE st (p int, c int, s int static, a int, PRIMARY KEY (p, c));
-- created table $KS.st
CREATE TABLE counts (p int, c int, n counter, PRIMARY KEY (p, c));
-- created table $KS.counts
CREATE TABLE two (p int, q text, c int, d int, a int, b int, PRIMARY KEY ((p, q), c, d));
-- created table $KS.two

# The key.
CREATE MATERIALIZED VIEW bad AS SELECT * FROM t WHERE p IS NOT NULL AND c IS NOT NULL AND a IS NOT NULL PRIMARY KEY (a, p);
-- error INVALID: Cannot create materialized view 'bad' without primary key columns c from base table 't' [errors#definition]
CREATE MATERIALIZED VIEW bad AS SELECT * FROM t WHERE p IS NOT NULL AND c IS NOT NULL AND a IS NOT NULL PRIMARY KEY (a, c);
-- error INVALID: Cannot create materialized view 'bad' without primary key columns p from base table 't' [errors#definition]
CREATE MATERIALIZED VIEW bad AS SELECT * FROM t WHERE p IS NOT NULL AND c IS NOT NULL AND a IS NOT NULL PRIMARY KEY (a, p, c, c);
-- error INVALID: Duplicate column 'c' in PRIMARY KEY clause for materialized view 'bad' (line 1:126 'c') [errors#definition]
CREATE MATERIALIZED VIEW bad AS SELECT * FROM t WHERE p IS NOT NULL AND c IS NOT NULL AND a IS NOT NULL PRIMARY KEY (nosuch, p, c);
-- error INVALID: Unknown column 'nosuch' referenced in materialized view 'bad' (line 1:117 'nosuch') [errors#definition]
CREATE MATERIALIZED VIEW bad AS SELECT * FROM t WHERE p IS NOT NULL AND c IS NOT NULL AND a IS NOT NULL AND b IS NOT NULL PRIMARY KEY (a, b, p, c);
-- error INVALID: Cannot include more than one non-primary key column in materialized view primary key (got a, b) [errors#definition]
CREATE MATERIALIZED VIEW bad AS SELECT * FROM t WHERE p IS NOT NULL AND c IS NOT NULL AND l IS NOT NULL PRIMARY KEY (l, p, c);
-- error INVALID: Invalid non-frozen collection type list<int> for PRIMARY KEY column 'l' (line 1:117 'l'); write frozen<list<int>> [errors#definition]
CREATE MATERIALIZED VIEW bad AS SELECT * FROM t WHERE p IS NOT NULL AND c IS NOT NULL AND u IS NOT NULL PRIMARY KEY (u, p, c);
-- error INVALID: Invalid non-frozen user-defined type pair for PRIMARY KEY column 'u' (line 1:117 'u'); write frozen<pair> [errors#definition]
CREATE MATERIALIZED VIEW bad AS SELECT * FROM t WHERE p IS NOT NULL AND c IS NOT NULL AND d IS NOT NULL PRIMARY KEY (d, p, c);
-- error INVALID: duration type is not supported for PRIMARY KEY column 'd' (line 1:117 'd'); durations are not ordered [errors#definition]
CREATE MATERIALIZED VIEW bad AS SELECT * FROM t WHERE p IS NOT NULL AND c IS NOT NULL AND b IS NOT NULL PRIMARY KEY (a, p, c);
-- error INVALID: Primary key columns a must be restricted with 'IS NOT NULL' or otherwise [errors#definition]
CREATE MATERIALIZED VIEW bad AS SELECT * FROM t WHERE p IS NOT NULL AND c IS NOT NULL AND a IS NOT NULL;
-- error SYNTAX_ERROR: line 1:103 expected AND or PRIMARY but found ';' [errors#syntax]
CREATE MATERIALIZED VIEW bad AS SELECT * FROM t WHERE p IS NOT NULL AND c IS NOT NULL AND a IS NOT NULL PRIMARY KEY (a, p, c) PRIMARY KEY (a, p, c);
-- error SYNTAX_ERROR: line 1:126 expected WITH, ';' or the end of the statement but found 'PRIMARY' [errors#syntax]

# The filter.
CREATE MATERIALIZED VIEW bad AS SELECT * FROM t WHERE p IS NOT NULL AND c IS NOT NULL AND a = 1 PRIMARY KEY (c, p);
-- error INVALID: Non-primary key columns can only be restricted with 'IS NOT NULL' (got: a restricted illegally) (line 1:90 'a = 1') [errors#definition]
CREATE MATERIALIZED VIEW bad AS SELECT * FROM t WHERE p IS NOT NULL AND c IS NOT NULL AND a = 1 PRIMARY KEY (a, p, c);
-- error INVALID: Non-primary key columns can only be restricted with 'IS NOT NULL' (got: a restricted illegally) (line 1:90 'a = 1') [errors#definition]
CREATE MATERIALIZED VIEW bad AS SELECT * FROM t WHERE p IS NOT NULL AND c IS NOT NULL AND a IS NOT NULL AND b = 'x' PRIMARY KEY (a, p, c);
-- error INVALID: Non-primary key columns can only be restricted with 'IS NOT NULL' (got: b restricted illegally) (line 1:108 'b = 'x'') [errors#definition]
CREATE MATERIALIZED VIEW bad AS SELECT * FROM t WHERE p IS NOT NULL AND c IS NOT NULL AND nosuch IS NOT NULL PRIMARY KEY (c, p);
-- error INVALID: Undefined column name nosuch in table $KS.t (line 1:90 'nosuch') [errors#unknown-column]
CREATE MATERIALIZED VIEW bad AS SELECT * FROM t WHERE p IS NOT NULL AND c IS NOT NULL AND token(p) > 0 PRIMARY KEY (c, p);
-- error INVALID: Cannot use token relations or index expressions when defining a materialized view (line 1:90 'token(p) > 0') [errors#definition]
CREATE MATERIALIZED VIEW bad AS SELECT * FROM t WHERE p IS NOT NULL AND c IS NOT NULL AND c = ? PRIMARY KEY (c, p);
-- error INVALID: Bind variables are not allowed in CREATE MATERIALIZED VIEW statements (line 1:0 'CREATE MATERIALIZED VIEW bad AS SELECT *...') [errors#invalid]
CREATE MATERIALIZED VIEW bad AS SELECT * FROM t WHERE p IS NOT NULL AND c IS NOT NULL AND c = 'x' PRIMARY KEY (c, p);
-- error INVALID: Invalid STRING constant (x) for "c" of type int (line 1:94 ''x'') [errors#value]
CREATE MATERIALIZED VIEW lenient AS SELECT * FROM t WHERE p IS NOT NULL AND c IS NOT NULL AND c != 1 PRIMARY KEY (c, p);
-- differs from Cassandra: A view includes its key columns even if they are not selected, and takes `!=` and a partial `CLUSTERING ORDER BY`.
-- created table $KS.lenient
DROP MATERIALIZED VIEW IF EXISTS lenient;
-- differs from Cassandra: A view includes its key columns even if they are not selected, and takes `!=` and a partial `CLUSTERING ORDER BY`.
-- dropped table $KS.lenient
CREATE MATERIALIZED VIEW bad AS SELECT * FROM t WHERE p IS NOT NULL AND c IS NOT NULL AND c = 1 AND c = 2 PRIMARY KEY (c, p);
-- error INVALID: c cannot be restricted by more than one relation if it includes an Equal (line 1:100 'c = 2') [errors#where]
CREATE MATERIALIZED VIEW bad AS SELECT * FROM t WHERE p IS NOT NULL AND c IS NOT NULL AND a IS NOT NULL ORDER BY c PRIMARY KEY (a, p, c);
-- error SYNTAX_ERROR: line 1:104 expected AND or PRIMARY but found 'ORDER' [errors#syntax]
CREATE MATERIALIZED VIEW bad AS SELECT * FROM t WHERE p IS NOT NULL AND c IS NOT NULL AND a IS NOT NULL LIMIT 1 PRIMARY KEY (a, p, c);
-- error SYNTAX_ERROR: line 1:104 expected AND or PRIMARY but found 'LIMIT' [errors#syntax]
CREATE MATERIALIZED VIEW bad AS SELECT * FROM t PRIMARY KEY (c, p);
-- error INVALID: Primary key columns c, p must be restricted with 'IS NOT NULL' or otherwise [errors#definition]
CREATE MATERIALIZED VIEW bad AS SELECT * FROM t WHERE c IS NOT NULL PRIMARY KEY (c, p);
-- error INVALID: Primary key columns p must be restricted with 'IS NOT NULL' or otherwise [errors#definition]
CREATE MATERIALIZED VIEW bad AS SELECT * FROM t WHERE p IS NOT NULL PRIMARY KEY (c, p);
-- error INVALID: Primary key columns c must be restricted with 'IS NOT NULL' or otherwise [errors#definition]

# The selection, the base, and options.
CREATE MATERIALIZED VIEW bad AS SELECT p, c, a AS x FROM t WHERE p IS NOT NULL AND c IS NOT NULL PRIMARY KEY (c, p);
-- error INVALID: Cannot use aliases when defining a materialized view (line 1:50 'x') [errors#definition]
CREATE MATERIALIZED VIEW bad AS SELECT p, c, writetime(a) FROM t WHERE p IS NOT NULL AND c IS NOT NULL PRIMARY KEY (c, p);
-- error INVALID: Can only select columns by name when defining a materialized view (line 1:45 'writetime(a)') [errors#definition]
CREATE MATERIALIZED VIEW bad AS SELECT p, c, a + 1 FROM t WHERE p IS NOT NULL AND c IS NOT NULL PRIMARY KEY (c, p);
-- error INVALID: Can only select columns by name when defining a materialized view (line 1:45 'a + 1') [errors#definition]
CREATE MATERIALIZED VIEW bad AS SELECT p, c, u.x FROM t WHERE p IS NOT NULL AND c IS NOT NULL PRIMARY KEY (c, p);
-- error INVALID: Can only select columns by name when defining a materialized view (line 1:45 'u.x') [errors#definition]
CREATE MATERIALIZED VIEW bad AS SELECT p, c, nosuch FROM t WHERE p IS NOT NULL AND c IS NOT NULL PRIMARY KEY (c, p);
-- error INVALID: Undefined column name nosuch in table $KS.t (line 1:45 'nosuch') [errors#unknown-column]
CREATE MATERIALIZED VIEW bad AS SELECT count(*) FROM t WHERE p IS NOT NULL AND c IS NOT NULL PRIMARY KEY (c, p);
-- error INVALID: Can only select columns by name when defining a materialized view (line 1:39 'count(*)') [errors#definition]
CREATE MATERIALIZED VIEW bad AS SELECT DISTINCT p, c FROM t WHERE p IS NOT NULL AND c IS NOT NULL PRIMARY KEY (c, p);
-- error SYNTAX_ERROR: line 1:48 expected AS, ',' or FROM but found 'p' [errors#syntax]
CREATE MATERIALIZED VIEW bad AS SELECT JSON p, c FROM t WHERE p IS NOT NULL AND c IS NOT NULL PRIMARY KEY (c, p);
-- error SYNTAX_ERROR: line 1:44 expected AS, ',' or FROM but found 'p' [errors#syntax]
CREATE MATERIALIZED VIEW lenient AS SELECT a FROM t WHERE p IS NOT NULL AND c IS NOT NULL PRIMARY KEY (c, p);
-- differs from Cassandra: A view includes its key columns even if they are not selected, and takes `!=` and a partial `CLUSTERING ORDER BY`.
-- created table $KS.lenient
DROP MATERIALIZED VIEW IF EXISTS lenient;
-- differs from Cassandra: A view includes its key columns even if they are not selected, and takes `!=` and a partial `CLUSTERING ORDER BY`.
-- dropped table $KS.lenient
CREATE MATERIALIZED VIEW bad AS SELECT * FROM nosuch WHERE p IS NOT NULL AND c IS NOT NULL PRIMARY KEY (c, p);
-- error INVALID: unconfigured table nosuch (line 1:46 'nosuch') [errors#unknown-table]
CREATE MATERIALIZED VIEW bad AS SELECT * FROM nosuchkeyspace.t WHERE p IS NOT NULL AND c IS NOT NULL PRIMARY KEY (c, p);
-- error INVALID: Keyspace nosuchkeyspace does not exist (line 1:46 'nosuchkeyspace.t') [errors#unknown-keyspace]
CREATE MATERIALIZED VIEW bad AS SELECT * FROM st WHERE p IS NOT NULL AND c IS NOT NULL PRIMARY KEY (c, p);
-- error INVALID: Cannot include static column 's' in materialized view 'bad' [errors#definition]
CREATE MATERIALIZED VIEW bad AS SELECT * FROM counts WHERE p IS NOT NULL AND c IS NOT NULL PRIMARY KEY (c, p);
-- error INVALID: Materialized views are not supported on counter tables (line 1:46 'counts') [errors#definition]
CREATE MATERIALIZED VIEW bad AS SELECT p, c, s FROM st WHERE p IS NOT NULL AND c IS NOT NULL PRIMARY KEY (c, p);
-- error INVALID: Cannot include static column 's' in materialized view 'bad' (line 1:45 's') [errors#definition]
CREATE MATERIALIZED VIEW system_auth.bad AS SELECT * FROM $KS.t WHERE p IS NOT NULL AND c IS NOT NULL PRIMARY KEY (c, p);
-- error INVALID: Cannot create a materialized view on a table in a different keyspace (line 1:58 '$KS.t') [errors#definition]
CREATE MATERIALIZED VIEW st AS SELECT * FROM $KS.t WHERE p IS NOT NULL AND c IS NOT NULL PRIMARY KEY (c, p);
-- error INVALID: Cannot create materialized view 'st' - a table with the same name already exists (line 1:25 'st') [errors#definition]
CREATE MATERIALIZED VIEW IF NOT EXISTS st AS SELECT * FROM $KS.t WHERE p IS NOT NULL AND c IS NOT NULL PRIMARY KEY (c, p);
-- error INVALID: Cannot create materialized view 'st' - a table with the same name already exists (line 1:39 'st') [errors#definition]
CREATE MATERIALIZED VIEW "a b" AS SELECT * FROM $KS.t WHERE p IS NOT NULL AND c IS NOT NULL PRIMARY KEY (c, p);
-- error CONFIG_ERROR: a table name must consist of 1 to 222 letters, digits and underscores (got "a b") (line 1:25 '"a b"') [errors#definition]
CREATE MATERIALIZED VIEW bad AS SELECT * FROM t WHERE p IS NOT NULL AND c IS NOT NULL PRIMARY KEY (c, p) WITH default_time_to_live = 5;
-- error INVALID: Cannot set default_time_to_live for a materialized view. Data in a materialized view always expires at the same time as the corresponding data in the base table. (line 1:110 'default_time_to_live') [errors#definition]
CREATE MATERIALIZED VIEW bad AS SELECT * FROM t WHERE p IS NOT NULL AND c IS NOT NULL PRIMARY KEY (c, p) WITH nosuch = 1;
-- error SYNTAX_ERROR: Unknown property 'nosuch' (line 1:110 'nosuch') [errors#definition]
CREATE MATERIALIZED VIEW bad AS SELECT * FROM t WHERE p IS NOT NULL AND c IS NOT NULL PRIMARY KEY (c, p) WITH COMPACT STORAGE;
-- error SYNTAX_ERROR: Cannot use 'COMPACT STORAGE' when defining a materialized view (line 1:110 'COMPACT STORAGE') [errors#definition]
CREATE MATERIALIZED VIEW bad AS SELECT * FROM t WHERE p IS NOT NULL AND c IS NOT NULL PRIMARY KEY (c, p) WITH CLUSTERING ORDER BY (c DESC);
-- error INVALID: Clustering key columns must exactly match columns in CLUSTERING ORDER BY directive; the key has p [errors#definition]
CREATE MATERIALIZED VIEW bad AS SELECT * FROM t WHERE p IS NOT NULL AND c IS NOT NULL PRIMARY KEY (c, p) WITH CLUSTERING ORDER BY (a DESC);
-- error INVALID: Clustering key columns must exactly match columns in CLUSTERING ORDER BY directive; the key has p [errors#definition]
CREATE MATERIALIZED VIEW bad AS SELECT * FROM t WHERE p IS NOT NULL AND c IS NOT NULL PRIMARY KEY (c, p) WITH gc_grace_seconds = -1;
-- error CONFIG_ERROR: gc_grace_seconds must be greater than or equal to 0 (got -1) (line 1:110 'gc_grace_seconds') [errors#definition]
CREATE MATERIALIZED VIEW lenient AS SELECT * FROM t WHERE p IS NOT NULL AND c IS NOT NULL AND a IS NOT NULL PRIMARY KEY (a, p, c) WITH CLUSTERING ORDER BY (p DESC);
-- differs from Cassandra: A view includes its key columns even if they are not selected, and takes `!=` and a partial `CLUSTERING ORDER BY`.
-- created table $KS.lenient
DROP MATERIALIZED VIEW IF EXISTS lenient;
-- differs from Cassandra: A view includes its key columns even if they are not selected, and takes `!=` and a partial `CLUSTERING ORDER BY`.
-- dropped table $KS.lenient
CREATE MATERIALIZED VIEW bad AS SELECT * FROM t WHERE p IS NOT NULL AND c IS NOT NULL AND a IS NOT NULL PRIMARY KEY (a, p, c) WITH CLUSTERING ORDER BY (c DESC);
-- error INVALID: Clustering key columns must exactly match columns in CLUSTERING ORDER BY directive; the key has p, c [errors#definition]
CREATE MATERIALIZED VIEW bad AS SELECT * FROM t WHERE p IS NOT NULL AND c IS NOT NULL AND a IS NOT NULL PRIMARY KEY (a, p, c) WITH CLUSTERING ORDER BY (c DESC, p ASC);
-- error INVALID: Clustering key columns must exactly match columns in CLUSTERING ORDER BY directive; the key has p, c [errors#definition]
DROP MATERIALIZED VIEW IF EXISTS bad;
-- ok
ALTER TABLE st WITH gc_grace_seconds = 0;
-- updated table $KS.st
CREATE MATERIALIZED VIEW of_st AS SELECT p, c, a FROM st WHERE p IS NOT NULL AND c IS NOT NULL PRIMARY KEY (c, p);
-- error INVALID: Cannot create a materialized view for base table 'st' with gc_grace_seconds of 0, since this value is used to TTL undelivered updates. (line 1:54 'st') [errors#definition]
ALTER TABLE st WITH gc_grace_seconds = 10;
-- updated table $KS.st
CREATE MATERIALIZED VIEW of_st AS SELECT p, c, a FROM st WHERE p IS NOT NULL AND c IS NOT NULL PRIMARY KEY (c, p);
-- differs from Cassandra: Creating a view or a SASI index returns no warning that it is experimental.
-- created table $KS.of_st

# Views that are made.
CREATE MATERIALIZED VIEW every AS SELECT * FROM t WHERE a IS NOT NULL AND p IS NOT NULL AND c IS NOT NULL PRIMARY KEY (a, p, c);
-- differs from Cassandra: Creating a view or a SASI index returns no warning that it is experimental.
-- created table $KS.every
CREATE MATERIALIZED VIEW every AS SELECT * FROM t WHERE a IS NOT NULL AND p IS NOT NULL AND c IS NOT NULL PRIMARY KEY (a, p, c);
-- error ALREADY_EXISTS ($KS.every): Cannot add already existing table "every" to keyspace "$KS" (line 1:25 'every') [errors#definition]
CREATE MATERIALIZED VIEW IF NOT EXISTS every AS SELECT * FROM t WHERE p IS NOT NULL AND c IS NOT NULL PRIMARY KEY (c, p);
-- differs from Cassandra: Creating a view or a SASI index returns no warning that it is experimental.
-- ok
CREATE MATERIALIZED VIEW "Some" AS SELECT b, c, "Odd", p, b FROM t WHERE "Odd" is not null and P   IN (2,1) AND c>=2 AND c<(int)9 AND b IS NOT NULL PRIMARY KEY (("Odd", c), p) WITH CLUSTERING ORDER BY (p DESC) AND comment = 'view' AND default_time_to_live = 0;
-- differs from Cassandra: Creating a view or a SASI index returns no warning that it is experimental.
-- created table $KS.Some
CREATE MATERIALIZED VIEW same AS SELECT p, q, c, d FROM two WHERE p = -1 AND q = 'it''s' AND (c, d) > (1, 2) PRIMARY KEY ((p, q), c, d);
-- differs from Cassandra: Creating a view or a SASI index returns no warning that it is experimental.
-- created table $KS.same
CREATE MATERIALIZED VIEW calls AS SELECT p, q, c, d, a FROM two WHERE p > blob_as_int(0x00000001) AND q IS NOT NULL AND (c, d) IN ((1, 2), (3, 4)) PRIMARY KEY (d, c, q, p);
-- differs from Cassandra: Creating a view or a SASI index returns no warning that it is experimental.
-- created table $KS.calls
CREATE MATERIALIZED VIEW bad AS SELECT * FROM every WHERE a IS NOT NULL AND p IS NOT NULL AND c IS NOT NULL PRIMARY KEY (p, a, c);
-- error INVALID: Materialized views cannot be created against other materialized views (line 1:46 'every') [errors#definition]
SELECT view_name, base_table_name, include_all_columns, where_clause, comment, gc_grace_seconds FROM system_schema.views WHERE keyspace_name = '$KS';
-- differs from Cassandra: Quotes in the strings of a view's `where_clause` are escaped.
-- each row:
--   view_name text
--   base_table_name text
--   include_all_columns boolean
--   where_clause text
--   comment text
--   gc_grace_seconds int
-- row 1:
--   'Some'
--   't'
--   false
--   '"Odd" IS NOT NULL AND p IN (2, 1) AND c >= 2 AND c < (int)9 AND b IS NOT NULL'
--   'view'
--   864000
-- row 2:
--   'calls'
--   'two'
--   false
--   'p > blob_as_int(0x00000001) AND q IS NOT NULL AND (c, d) IN ((1, 2), (3, 4))'
--   ''
--   864000
-- row 3:
--   'every'
--   't'
--   true
--   'a IS NOT NULL AND p IS NOT NULL AND c IS NOT NULL'
--   ''
--   864000
-- row 4:
--   'of_st'
--   'st'
--   false
--   'p IS NOT NULL AND c IS NOT NULL'
--   ''
--   864000
-- row 5:
--   'same'
--   'two'
--   false
--   'p = -1 AND q = ''it''''s'' AND (c, d) > (1, 2)'
--   ''
--   864000
SELECT table_name, column_name, kind, position, clustering_order, type FROM system_schema.columns WHERE keyspace_name = '$KS' AND table_name IN ('Some', 'every', 'same');
-- each row:
--   table_name text
--   column_name text
--   kind text
--   position int
--   clustering_order text
--   type text
-- row 1:
--   'Some'
--   'Odd'
--   'partition_key'
--   0
--   'none'
--   'int'
-- row 2:
--   'Some'
--   'b'
--   'regular'
--   -1
--   'none'
--   'text'
-- row 3:
--   'Some'
--   'c'
--   'partition_key'
--   1
--   'none'
--   'int'
-- row 4:
--   'Some'
--   'p'
--   'clustering'
--   0
--   'desc'
--   'int'
-- row 5:
--   'every'
--   'Odd'
--   'regular'
--   -1
--   'none'
--   'int'
-- row 6:
--   'every'
--   'a'
--   'partition_key'
--   0
--   'none'
--   'int'
-- row 7:
--   'every'
--   'b'
--   'regular'
--   -1
--   'none'
--   'text'
-- row 8:
--   'every'
--   'c'
--   'clustering'
--   1
--   'desc'
--   'int'
-- row 9:
--   'every'
--   'd'
--   'regular'
--   -1
--   'none'
--   'duration'
-- row 10:
--   'every'
--   'f'
--   'regular'
--   -1
--   'none'
--   'frozen<list<int>>'
-- row 11:
--   'every'
--   'l'
--   'regular'
--   -1
--   'none'
--   'list<int>'
-- row 12:
--   'every'
--   'p'
--   'clustering'
--   0
--   'asc'
--   'int'
-- row 13:
--   'every'
--   'u'
--   'regular'
--   -1
--   'none'
--   'pair'
-- row 14:
--   'same'
--   'c'
--   'clustering'
--   0
--   'asc'
--   'int'
-- row 15:
--   'same'
--   'd'
--   'clustering'
--   1
--   'asc'
--   'int'
-- row 16:
--   'same'
--   'p'
--   'partition_key'
--   0
--   'none'
--   'int'
-- row 17:
--   'same'
--   'q'
--   'partition_key'
--   1
--   'none'
--   'text'
SELECT table_name FROM system_schema.tables WHERE keyspace_name = '$KS';
-- table_name text
-- 'counts'
-- 'st'
-- 't'
-- 'two'
DESCRIBE MATERIALIZED VIEW every;
-- each row:
--   keyspace_name text
--   type text
--   name text
--   create_statement text
-- row 1:
--   '$KS'
--   'materialized_view'
--   'every'
--   'CREATE MATERIALIZED VIEW $KS.every AS
--       SELECT *
--       FROM $KS.t
--       WHERE a IS NOT NULL AND p IS NOT NULL AND c IS NOT NULL
--       PRIMARY KEY (a, p, c)
--    WITH CLUSTERING ORDER BY (p ASC, c DESC)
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
--       AND extensions = {}
--       AND gc_grace_seconds = 864000
--       AND incremental_backups = true
--       AND max_index_interval = 2048
--       AND memtable_flush_period_in_ms = 0
--       AND min_index_interval = 128
--       AND read_repair = ''BLOCKING''
--       AND speculative_retry = ''99p'';'
DESCRIBE "Some";
-- each row:
--   keyspace_name text
--   type text
--   name text
--   create_statement text
-- row 1:
--   '$KS'
--   'materialized_view'
--   '"Some"'
--   'CREATE MATERIALIZED VIEW $KS."Some" AS
--       SELECT "Odd", c, p, b
--       FROM $KS.t
--       WHERE "Odd" IS NOT NULL AND p IN (2, 1) AND c >= 2 AND c < (int)9 AND b IS NOT NULL
--       PRIMARY KEY (("Odd", c), p)
--    WITH CLUSTERING ORDER BY (p DESC)
--       AND additional_write_policy = ''99p''
--       AND allow_auto_snapshot = true
--       AND bloom_filter_fp_chance = 0.01
--       AND caching = {''keys'': ''ALL'', ''rows_per_partition'': ''NONE''}
--       AND cdc = false
--       AND comment = ''view''
--       AND compaction = {''class'': ''org.apache.cassandra.db.compaction.SizeTieredCompactionStrategy'', ''max_threshold'': ''32'', ''min_threshold'': ''4''}
--       AND compression = {''chunk_length_in_kb'': ''16'', ''class'': ''org.apache.cassandra.io.compress.LZ4Compressor''}
--       AND memtable = ''default''
--       AND crc_check_chance = 1.0
--       AND extensions = {}
--       AND gc_grace_seconds = 864000
--       AND incremental_backups = true
--       AND max_index_interval = 2048
--       AND memtable_flush_period_in_ms = 0
--       AND min_index_interval = 128
--       AND read_repair = ''BLOCKING''
--       AND speculative_retry = ''99p'';'
DESCRIBE MATERIALIZED VIEW t;
-- error INVALID: Materialized view 't' not found in '$KS' (line 1:27 't') [errors#invalid]
DESCRIBE MATERIALIZED VIEW nosuch;
-- error INVALID: Materialized view 'nosuch' not found in '$KS' (line 1:27 'nosuch') [errors#invalid]
DESCRIBE TABLE same;
-- error INVALID: Table 'same' not found in keyspace '$KS' (line 1:15 'same'); did you mean 'Some'? [errors#unknown-table]
DESCRIBE TABLE st;
-- each row:
--   keyspace_name text
--   type text
--   name text
--   create_statement text
-- row 1:
--   '$KS'
--   'table'
--   'st'
--   'CREATE TABLE $KS.st (
--       p int,
--       c int,
--       s int static,
--       a int,
--       PRIMARY KEY (p, c)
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
--       AND gc_grace_seconds = 10
--       AND incremental_backups = true
--       AND max_index_interval = 2048
--       AND memtable_flush_period_in_ms = 0
--       AND min_index_interval = 128
--       AND read_repair = ''BLOCKING''
--       AND speculative_retry = ''99p'';'
-- row 2:
--   '$KS'
--   'materialized_view'
--   'of_st'
--   'CREATE MATERIALIZED VIEW $KS.of_st AS
--       SELECT c, p, a
--       FROM $KS.st
--       WHERE p IS NOT NULL AND c IS NOT NULL
--       PRIMARY KEY (c, p)
--    WITH CLUSTERING ORDER BY (p ASC)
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
--       AND extensions = {}
--       AND gc_grace_seconds = 864000
--       AND incremental_backups = true
--       AND max_index_interval = 2048
--       AND memtable_flush_period_in_ms = 0
--       AND min_index_interval = 128
--       AND read_repair = ''BLOCKING''
--       AND speculative_retry = ''99p'';'
DESCRIBE TABLES;
-- keyspace_name text | type text | name text
-- '$KS'              | 'table'   | 'counts'
-- '$KS'              | 'table'   | 'st'
-- '$KS'              | 'table'   | 't'
-- '$KS'              | 'table'   | 'two'

# A view is no table.
INSERT INTO every (a, p, c) VALUES (1, 1, 1);
-- error INVALID: Cannot directly modify a materialized view (line 1:12 'every'); modify its base table t [errors#write]
UPDATE every SET b = 'x' WHERE a = 1 AND p = 1 AND c = 1;
-- error INVALID: Cannot directly modify a materialized view (line 1:7 'every'); modify its base table t [errors#write]
DELETE FROM every WHERE a = 1;
-- error INVALID: Cannot directly modify a materialized view (line 1:12 'every'); modify its base table t [errors#write]
BEGIN BATCH DELETE FROM every WHERE a = 1 APPLY BATCH;
-- error INVALID: Cannot directly modify a materialized view (line 1:24 'every'); modify its base table t [errors#batch]
TRUNCATE every;
-- error INVALID: Cannot directly modify a materialized view (line 1:9 'every'); modify its base table t [errors#invalid]
DROP TABLE every;
-- error INVALID: Cannot use DROP TABLE on a materialized view. Please use DROP MATERIALIZED VIEW instead. (line 1:11 'every') [errors#definition]
DROP TABLE IF EXISTS every;
-- error INVALID: Cannot use DROP TABLE on a materialized view. Please use DROP MATERIALIZED VIEW instead. (line 1:21 'every') [errors#definition]
ALTER TABLE every ADD z int;
-- error INVALID: Cannot use ALTER TABLE on a materialized view; use ALTER MATERIALIZED VIEW instead (line 1:12 'every') [errors#definition]
ALTER TABLE every WITH comment = 'x';
-- error INVALID: Cannot use ALTER TABLE on a materialized view; use ALTER MATERIALIZED VIEW instead (line 1:12 'every') [errors#definition]
CREATE INDEX ON every (b);
-- error INVALID: Secondary indexes on materialized views aren't supported (line 1:16 'every') [errors#definition]

# ALTER MATERIALIZED VIEW.
ALTER MATERIALIZED VIEW every WITH comment = 'new' AND gc_grace_seconds = 5;
-- updated table $KS.every
ALTER MATERIALIZED VIEW every WITH gc_grace_seconds = 0;
-- error INVALID: Cannot alter gc_grace_seconds of a materialized view to 0, since this value is used to TTL undelivered updates. (line 1:35 'gc_grace_seconds') [errors#definition]
ALTER MATERIALIZED VIEW every WITH default_time_to_live = 1;
-- error INVALID: Cannot set default_time_to_live for a materialized view. Data in a materialized view always expires at the same time as the corresponding data in the base table. (line 1:35 'default_time_to_live') [errors#definition]
ALTER MATERIALIZED VIEW every WITH default_time_to_live = 0;
-- ok
ALTER MATERIALIZED VIEW every WITH nosuch = 1;
-- error SYNTAX_ERROR: Unknown property 'nosuch' (line 1:35 'nosuch') [errors#definition]
ALTER MATERIALIZED VIEW every ADD z int;
-- error SYNTAX_ERROR: line 1:30 expected WITH, ';' or the end of the statement but found 'ADD' [errors#syntax]
ALTER MATERIALIZED VIEW t WITH comment = 'x';
-- error INVALID: Materialized view '$KS.t' doesn't exist (line 1:24 't') [errors#definition]
ALTER MATERIALIZED VIEW nosuch WITH comment = 'x';
-- error INVALID: Materialized view '$KS.nosuch' doesn't exist (line 1:24 'nosuch') [errors#definition]
ALTER MATERIALIZED VIEW IF EXISTS nosuch WITH comment = 'x';
-- ok
ALTER MATERIALIZED VIEW IF EXISTS nosuchkeyspace.v WITH comment = 'x';
-- ok

# Changes of the base.
ALTER TABLE t ADD z int;
-- updated table $KS.t
ALTER TABLE t ADD zs int static;
-- updated table $KS.t
ALTER TABLE t DROP a;
-- error INVALID: Cannot drop column a on base table t with materialized views (every) (line 1:19 'a') [errors#definition]
ALTER TABLE t DROP l;
-- error INVALID: Cannot drop column l on base table t with materialized views (every) (line 1:19 'l') [errors#definition]
ALTER TABLE two DROP b;
-- error INVALID: Cannot drop column b on base table two with materialized views (calls) (line 1:21 'b') [errors#definition]
ALTER TABLE t WITH gc_grace_seconds = 0;
-- error INVALID: Cannot alter gc_grace_seconds of the base table of a materialized view to 0, since this value is used to TTL undelivered updates. (line 1:19 'gc_grace_seconds') [errors#definition]
ALTER TABLE t WITH default_time_to_live = 100000;
-- updated table $KS.t
ALTER TABLE t RENAME c TO c2;
-- updated table $KS.t
ALTER TABLE two RENAME p TO "P" AND d TO d2;
-- updated table $KS.two
ALTER TYPE pair ADD z int;
-- updated type $KS.pair
INSERT INTO t (p, c2, a, "Odd", u, z) VALUES (1, 2, 3, 4, {z: 5}, 6);
-- ok
SELECT * FROM every;
-- each row:
--   a int
--   p int
--   c2 int
--   Odd int
--   b text
--   d duration
--   f list<int>
--   l list<int>
--   u pair
--   z int
-- row 1:
--   3
--   1
--   2
--   4
--   null
--   null
--   null
--   null
--   {x: null, y: null, z: 5}
--   6
SELECT * FROM "Some";
-- Odd int | c2 int | p int | b text
-- 4       | 2      | 1     | null
SELECT * FROM calls;
-- d2 int | c int | q text | P int | a int
-- (no rows)
SELECT view_name, where_clause, comment, default_time_to_live FROM system_schema.views WHERE keyspace_name = '$KS';
-- differs from Cassandra: Quotes in the strings of a view's `where_clause` are escaped.
-- each row:
--   view_name text
--   where_clause text
--   comment text
--   default_time_to_live int
-- row 1:
--   'Some'
--   '"Odd" IS NOT NULL AND p IN (2, 1) AND c2 >= 2 AND c2 < (int)9 AND b IS NOT NULL'
--   'view'
--   0
-- row 2:
--   'calls'
--   '"P" > blob_as_int(0x00000001) AND q IS NOT NULL AND (c, d2) IN ((1, 2), (3, 4))'
--   ''
--   0
-- row 3:
--   'every'
--   'a IS NOT NULL AND p IS NOT NULL AND c2 IS NOT NULL'
--   'new'
--   0
-- row 4:
--   'of_st'
--   'p IS NOT NULL AND c IS NOT NULL'
--   ''
--   0
-- row 5:
--   'same'
--   '"P" = -1 AND q = ''it''''s'' AND (c, d2) > (1, 2)'
--   ''
--   0
TRUNCATE t;
-- ok
SELECT p FROM every;
-- p int
-- (no rows)
DROP TABLE t;
-- error INVALID: Cannot drop a table when materialized views still depend on it (every, Some) (line 1:11 't') [errors#definition]

# DROP MATERIALIZED VIEW.
DROP MATERIALIZED VIEW t;
-- error INVALID: Materialized view '$KS.t' doesn't exist (line 1:23 't') [errors#definition]
DROP MATERIALIZED VIEW IF EXISTS t;
-- ok
DROP MATERIALIZED VIEW nosuch;
-- error INVALID: Materialized view '$KS.nosuch' doesn't exist (line 1:23 'nosuch') [errors#definition]
DROP MATERIALIZED VIEW nosuchkeyspace.v;
-- error INVALID: Keyspace 'nosuchkeyspace' doesn't exist (line 1:23 'nosuchkeyspace') [errors#definition]
DROP MATERIALIZED VIEW IF EXISTS nosuchkeyspace.v;
-- ok
DROP MATERIALIZED VIEW some;
-- error INVALID: Materialized view '$KS.some' doesn't exist (line 1:23 'some'); did you mean 'Some'? [errors#definition]
DROP MATERIALIZED VIEW "Some";
-- dropped table $KS.Some
DROP MATERIALIZED VIEW $KS.every;
-- dropped table $KS.every
DROP MATERIALIZED VIEW same;
-- dropped table $KS.same
DROP MATERIALIZED VIEW of_st;
-- dropped table $KS.of_st
SELECT * FROM every;
-- error INVALID: unconfigured table every (line 1:14 'every') [errors#unknown-table]
ALTER TABLE t DROP a;
-- updated table $KS.t
DROP TABLE t;
-- dropped table $KS.t
DROP TABLE st;
-- dropped table $KS.st
DROP TABLE counts;
-- dropped table $KS.counts
DESCRIBE KEYSPACE $KS;
-- each row:
--   keyspace_name text
--   type text
--   name text
--   create_statement text
-- row 1:
--   '$KS'
--   'keyspace'
--   '$KS'
--   'CREATE KEYSPACE $KS WITH replication = {''class'': ''SimpleStrategy'', ''replication_factor'': ''1''}  AND durable_writes = true;'
-- row 2:
--   '$KS'
--   'type'
--   'pair'
--   'CREATE TYPE $KS.pair (
--       x int,
--       y text,
--       z int
--   );'
-- row 3:
--   '$KS'
--   'table'
--   'two'
--   'CREATE TABLE $KS.two (
--       "P" int,
--       q text,
--       c int,
--       d2 int,
--       a int,
--       b int,
--       PRIMARY KEY (("P", q), c, d2)
--   ) WITH CLUSTERING ORDER BY (c ASC, d2 ASC)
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
-- row 4:
--   '$KS'
--   'materialized_view'
--   'calls'
--   'CREATE MATERIALIZED VIEW $KS.calls AS
--       SELECT d2, c, q, "P", a
--       FROM $KS.two
--       WHERE "P" > blob_as_int(0x00000001) AND q IS NOT NULL AND (c, d2) IN ((1, 2), (3, 4))
--       PRIMARY KEY (d2, c, q, "P")
--    WITH CLUSTERING ORDER BY (c ASC, q ASC, "P" ASC)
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
--       AND extensions = {}
--       AND gc_grace_seconds = 864000
--       AND incremental_backups = true
--       AND max_index_interval = 2048
--       AND memtable_flush_period_in_ms = 0
--       AND min_index_interval = 128
--       AND read_repair = ''BLOCKING''
--       AND speculative_retry = ''99p'';'
