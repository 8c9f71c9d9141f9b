# The TTL column, REDUCEFUNC, and what views, CDC logs and copies take from their table.
CREATE TABLE bad (p int TTL PRIMARY KEY);
-- error INVALID: The TTL column 'p' cannot be static or part of the PRIMARY KEY (line 1:18 'p'); use a regular column [errors#definition]
CREATE TABLE bad (p int, c int, e int STATIC TTL, PRIMARY KEY (p, c));
-- error INVALID: The TTL column 'e' cannot be static or part of the PRIMARY KEY (line 1:32 'e'); use a regular column [errors#definition]
CREATE TABLE bad (p int PRIMARY KEY, e text TTL);
-- error INVALID: The TTL column 'e' cannot have the type text (line 1:37 'e'); use timestamp, or bigint or int for seconds since the epoch [errors#definition]
CREATE TABLE bad (p int PRIMARY KEY, e int TTL, f bigint TTL);
-- error INVALID: A table can have only one TTL column, not both 'e' and 'f' (line 1:37 'e'); to change it, first run ALTER TABLE ... TTL NULL [errors#definition]
CREATE TYPE u (a int);
-- created type $KS.u
CREATE FUNCTION hide(l list<int>, how u) CALLED ON NULL INPUT RETURNS list<int> LANGUAGE java AS 'return null; // $$';
-- created function $KS.hide
CREATE TABLE t (p int CHECK p > 0, c int, e timestamp TTL, n int, l list<int> MASKED WITH hide({a: 1}), PRIMARY KEY (p, c)) WITH cdc = {'enabled': true, 'preimage': 'full', 'ttl': 60};
-- created table $KS.t
COMMENT ON COLUMN t.p IS 'key';
-- updated table $KS.t
COMMENT ON FIELD u.a IS 'field';
-- updated type $KS.u
CREATE MATERIALIZED VIEW v AS SELECT * FROM t WHERE p IS NOT NULL AND c IS NOT NULL PRIMARY KEY (c, p);
-- created table $KS.v
COMMENT ON TABLE v IS 'x';
-- error INVALID: Cannot set a comment on a materialized view (line 1:17 'v'); name its base table [errors#definition]
COMMENT ON TABLE t_scylla_cdc_log IS 'x';
-- error INVALID: Cannot set a comment on the CDC log $KS.t_scylla_cdc_log (line 1:17 't_scylla_cdc_log'); name its base table t, which the log follows [errors#definition]
ALTER TABLE v TTL e;
-- error INVALID: Cannot use ALTER TABLE on a materialized view; use ALTER MATERIALIZED VIEW instead (line 1:12 'v') [errors#definition]
ALTER TABLE t TTL e;
-- ok
ALTER TABLE t TTL n;
-- error INVALID: A table can have only one TTL column, not both 'e' and 'n'; to change it, first run ALTER TABLE ... TTL NULL [errors#definition]
ALTER TABLE t TTL nothing;
-- error INVALID: Column nothing was not found in table '$KS.t' (line 1:18 'nothing') [errors#definition]
ALTER TABLE t DROP e;
-- error INVALID: Cannot drop the TTL column e (line 1:19 'e'); first run ALTER TABLE ... TTL NULL [errors#definition]
# Renames keep constraints, comments and masks.
ALTER TABLE t RENAME p TO q;
-- updated table $KS.t
ALTER TYPE u RENAME a TO "B";
-- updated type $KS.u
DESCRIBE TYPE u;
-- each row:
--   keyspace_name text
--   type text
--   name text
--   create_statement text
-- row 1:
--   '$KS'
--   'type'
--   'u'
--   'CREATE TYPE $KS.u (
--       "B" int
--   );
--   COMMENT ON FIELD $KS.u."B" IS ''field'';'
DESCRIBE FUNCTION hide;
-- each row:
--   keyspace_name text
--   type text
--   name text
--   create_statement text
-- row 1:
--   '$KS'
--   'function'
--   'hide(list<int>, u)'
--   'CREATE FUNCTION $KS.hide(l list<int>, how u)
--       CALLED ON NULL INPUT
--       RETURNS list<int>
--       LANGUAGE java
--       AS ''return null; // $$'';'
SELECT table_name, column_name FROM system.messina_constraints WHERE keyspace_name = '$KS' ALLOW FILTERING;
-- table_name text | column_name text
-- 't'             | 'q'
SELECT table_name, column_name FROM system.messina_ttl_columns WHERE keyspace_name = '$KS' ALLOW FILTERING;
-- table_name text | column_name text
-- 't'             | 'e'
SELECT table_name, column_name FROM system.messina_table_annotations WHERE keyspace_name = '$KS' ALLOW FILTERING;
-- table_name text | column_name text
-- 't'             | 'q'
SELECT table_name, column_name, function_name FROM system_schema.column_masks WHERE keyspace_name = '$KS';
-- table_name text    | column_name text         | function_name text
-- 't'                | 'l'                      | 'hide'
-- 't_scylla_cdc_log' | 'cdc$deleted_elements_l' | 'mask_null'
-- 't_scylla_cdc_log' | 'l'                      | 'mask_null'
-- 'v'                | 'l'                      | 'hide'
ALTER TABLE t TTL NULL;
-- updated table $KS.t
ALTER TABLE t TTL NULL;
-- ok
ALTER TABLE t TTL n;
-- updated table $KS.t
# Omitted sub-options of cdc are reset, with a warning.
ALTER TABLE t WITH cdc = {'enabled': true, 'preimage': 'full', 'ttl': 120};
-- updated table $KS.t
ALTER TABLE t WITH cdc = {'enabled': true};
-- updated table $KS.t
-- warning: the cdc option replaces all sub-options, so it has reset 'preimage' from full to false, 'ttl' from 120 to 86400; to keep a sub-option, name it
-- warning: the feed goes on with fewer images; readers that need them should check cdc$preimage and cdc$postimage, or run messina changes with --require
# A copy has global, local and unique indexes of its own.
CREATE INDEX ON t (e);
-- updated table $KS.t
CREATE INDEX ON t (l);
-- updated table $KS.t
CREATE INDEX near ON t ((q), n);
-- updated table $KS.t
CREATE TABLE copy LIKE t WITH INDEXES AND COMMENTS;
-- created table $KS.copy
DESCRIBE TABLE copy;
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
--       q int CHECK q > 0,
--       c int,
--       e timestamp,
--       n int TTL,
--       l list<int> MASKED WITH $KS.hide({"B": 1}),
--       PRIMARY KEY (q, c)
--   ) WITH CLUSTERING ORDER BY (c ASC)
--       AND additional_write_policy = ''99p''
--       AND allow_auto_snapshot = true
--       AND bloom_filter_fp_chance = 0.01
--       AND caching = {''keys'': ''ALL'', ''rows_per_partition'': ''NONE''}
--       AND cdc = {''delta'': ''full'', ''enabled'': ''true'', ''postimage'': ''false'', ''preimage'': ''false'', ''ttl'': ''86400''}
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
--       AND speculative_retry = ''99p'';
--   COMMENT ON COLUMN $KS.copy.q IS ''key'';'
-- row 2:
--   '$KS'
--   'index'
--   'copy_e_idx'
--   'CREATE INDEX copy_e_idx ON $KS.copy (e);'
-- row 3:
--   '$KS'
--   'index'
--   'copy_l_idx'
--   'CREATE INDEX copy_l_idx ON $KS.copy (values(l));'
-- row 4:
--   '$KS'
--   'index'
--   'near_1'
--   'CREATE INDEX near_1 ON $KS.copy ((q), n);'
CREATE TABLE users (id int PRIMARY KEY, a text, b int) WITH transactional_mode = 'full';
-- created table $KS.users
CREATE UNIQUE INDEX ON users (a, b);
-- updated table $KS.users
CREATE TABLE others LIKE users WITH INDEXES AND transactional_mode = 'off';
-- error INVALID: A unique index needs a strongly consistent table (line 1:13 'others'); convert it with ALTER TABLE ... WITH transactional_mode = 'full' [errors#definition]
CREATE TABLE others LIKE users WITH INDEXES;
-- created table $KS.others
INSERT INTO others (id, a, b) VALUES (1, 'x', 1);
-- ok
INSERT INTO others (id, a, b) VALUES (2, 'x', 1);
-- error INVALID: Duplicate value disallowed by unique index others_a_b_idx [errors#invalid]
# A reduce function combines two states.
CREATE FUNCTION plus(a int, b int) RETURNS NULL ON NULL INPUT RETURNS int LANGUAGE java AS 'return a + b;';
-- created function $KS.plus
CREATE FUNCTION step(a int, b text) RETURNS NULL ON NULL INPUT RETURNS int LANGUAGE java AS 'return a + 1;';
-- created function $KS.step
CREATE AGGREGATE total(text) SFUNC step STYPE int REDUCEFUNC step INITCOND 0;
-- error INVALID: Reduce function $KS.step(int, int) doesn't exist (line 1:61 'step'); did you mean step(int, text)? [errors#definition]
CREATE AGGREGATE total(text) SFUNC step STYPE int REDUCEFUNC plus INITCOND 0;
-- created aggregate $KS.total
-- warning: REDUCEFUNC is accepted but has no effect: the coordinator computes the whole aggregate
DESCRIBE AGGREGATE total;
-- each row:
--   keyspace_name text
--   type text
--   name text
--   create_statement text
-- row 1:
--   '$KS'
--   'aggregate'
--   'total(text)'
--   'CREATE AGGREGATE $KS.total(text)
--       SFUNC step
--       STYPE int
--       REDUCEFUNC plus
--       INITCOND 0;'
DROP FUNCTION plus;
-- error INVALID: Function '$KS.plus(int, int)' is still referenced by aggregate total(text) (line 1:14 'plus'); drop that first [errors#definition]
CREATE OR REPLACE AGGREGATE total(text) SFUNC step STYPE int INITCOND 0;
-- updated aggregate $KS.total
DROP FUNCTION plus;
-- dropped function $KS.plus

CREATE TYPE place ("Zip" int);
-- created type $KS.place
CREATE FUNCTION keep(s tuple<text, place>) CALLED ON NULL INPUT RETURNS tuple<text, place> LANGUAGE java AS 'return s;';
-- created function $KS.keep
CREATE AGGREGATE unnamed() SFUNC keep STYPE tuple<text, place> INITCOND ('"', null);
-- created aggregate $KS.unnamed
CREATE AGGREGATE named() SFUNC keep STYPE tuple<text, place> INITCOND ('', {"Zip": 1});
-- created aggregate $KS.named
-- warning: the Java driver 4 cannot parse an INITCOND with a quoted field name, and then loads no schema metadata at all; if a client uses it, drop this aggregate, and use a tuple or field names without quotes
