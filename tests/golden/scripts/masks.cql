# Masking functions, and masks in the schema. A superuser sees clear values.
CREATE TYPE pair (x int, y text);
-- created type $KS.pair
CREATE TABLE v (p int PRIMARY KEY, t text, a ascii, i int, bi bigint, de decimal, db double, bo boolean, bl blob, ip inet, id uuid, tu timeuuid, ts timestamp, da date, ti time, du duration, vi varint, l list<int>, m map<int, int>, tp tuple<int, text>, u pair, ve vector<float, 2>);
-- created table $KS.v
INSERT INTO v (p, t, a, i, l, u) VALUES (1, 'aé😀cdef', 'abcdef', 5, [1], {x: 1});
-- ok
INSERT INTO v (p, t, a) VALUES (2, '', '');
-- ok
INSERT INTO v (p) VALUES (3);
-- ok

# Functions.
SELECT mask_default(t), mask_default(a), mask_default(i), mask_default(bi), mask_default(de), mask_default(db), mask_default(bo), mask_default(bl), mask_default(ip), mask_default(id), mask_default(tu), mask_default(ts), mask_default(da), mask_default(ti), mask_default(du), mask_default(vi), mask_default(l), mask_default(m), mask_default(tp), mask_default(u), mask_default(ve) FROM v WHERE p = 3;
-- each row:
--   system.mask_default(t) text
--   system.mask_default(a) ascii
--   system.mask_default(i) int
--   system.mask_default(bi) bigint
--   system.mask_default(de) decimal
--   system.mask_default(db) double
--   system.mask_default(bo) boolean
--   system.mask_default(bl) blob
--   system.mask_default(ip) inet
--   system.mask_default(id) uuid
--   system.mask_default(tu) timeuuid
--   system.mask_default(ts) timestamp
--   system.mask_default(da) date
--   system.mask_default(ti) time
--   system.mask_default(du) duration
--   system.mask_default(vi) varint
--   system.mask_default(l) list<int>
--   system.mask_default(m) map<int, int>
--   system.mask_default(tp) frozen<tuple<int, text>>
--   system.mask_default(u) pair
--   system.mask_default(ve) vector<float, 2>
-- row 1:
--   '****'
--   '****'
--   0
--   0
--   0
--   0.0
--   false
--   0x
--   '0.0.0.0'
--   00000000-0000-0000-0000-000000000000
--   13814000-1dd2-11b2-8080-808080808080
--   '1970-01-01T00:00:00.000Z'
--   '1970-01-01'
--   '00:00:00.000000000'
--   0ns
--   0
--   []
--   {}
--   (0, '****')
--   {x: 0, y: '****'}
--   [0.0, 0.0]
SELECT mask_null(t), mask_null(l) FROM v;
-- system.mask_null(t) text | system.mask_null(l) list<int>
-- null                     | null
-- null                     | null
-- null                     | null
SELECT mask_replace(t, 'x'), mask_replace(i, 0) FROM v;
-- system.mask_replace(t, 'x') text | system.mask_replace(i, 0) int
-- 'x'                              | 0
-- 'x'                              | 0
-- 'x'                              | 0
SELECT mask_replace(t, null) FROM v;
-- system.mask_replace(t, NULL) text
-- null
-- null
-- null
SELECT mask_replace(i, 'x') FROM v;
-- error INVALID: Invalid call to function mask_replace: no overload accepts i of type int, 'x' (line 1:7 'mask_replace(i, 'x')'); known type signatures: system.mask_replace : (T: any, T) -> T [errors#function]
SELECT mask_replace(l, [9]) FROM v;
-- system.mask_replace(l, [9]) list<int>
-- [9]
-- [9]
-- [9]
SELECT mask_replace(t, a) FROM v;
-- system.mask_replace(t, a) text
-- 'abcdef'
-- ''
-- null
SELECT mask_replace(t) FROM v;
-- error INVALID: Invalid number of arguments in call to function mask_replace: 2 required but 1 provided (line 1:7 'mask_replace(t)'); known type signatures: system.mask_replace : (T: any, T) -> T [errors#function]
SELECT mask_inner(a, 1, 2), mask_outer(a, 1, 2) FROM v;
-- system.mask_inner(a, 1, 2) ascii | system.mask_outer(a, 1, 2) ascii
-- 'a***ef'                         | '*bcd**'
-- ''                               | ''
-- null                             | null
SELECT mask_inner(t, 1, 2), mask_outer(t, 2, 1) FROM v;
-- system.mask_inner(t, 1, 2) text | system.mask_outer(t, 2, 1) text
-- 'a*****ef'                      | '**😀cde*'
-- ''                              | ''
-- null                            | null
SELECT mask_inner(a, null, null), mask_outer(a, null, null) FROM v;
-- system.mask_inner(a, NULL, NULL) ascii | system.mask_outer(a, NULL, NULL) ascii
-- '******'                               | 'abcdef'
-- ''                                     | ''
-- null                                   | null
SELECT mask_inner(a, -1, 2), mask_outer(a, -1, 2) FROM v;
-- system.mask_inner(a, -1, 2) ascii | system.mask_outer(a, -1, 2) ascii
-- '****ef'                          | 'abcd**'
-- ''                                | ''
-- null                              | null
SELECT mask_inner(a, 4, 4), mask_outer(a, 4, 4) FROM v;
-- system.mask_inner(a, 4, 4) ascii | system.mask_outer(a, 4, 4) ascii
-- 'abcdef'                         | '******'
-- ''                               | ''
-- null                             | null
SELECT mask_inner(a, 1, 1, '#'), mask_outer(a, 1, 1, null) FROM v;
-- system.mask_inner(a, 1, 1, '#') ascii | system.mask_outer(a, 1, 1, NULL) ascii
-- 'a####f'                              | '*bcde*'
-- ''                                    | ''
-- null                                  | null
SELECT mask_inner(t, 0, 0, 'é') FROM v;
-- system.mask_inner(t, 0, 0, 'é') text
-- 'éééééééé'
-- ''
-- null
SELECT mask_inner(a, 1, 1, '##') FROM v;
-- error INVALID: The padding argument for a mask should be single-character, but '##' has 2 characters. [errors#function]
SELECT mask_inner(a, 1, 1, '') FROM v;
-- error INVALID: The padding argument for a mask should be single-character, but '' has 0 characters. [errors#function]
SELECT mask_inner(a, i, 0) FROM v;
-- system.mask_inner(a, i, 0) ascii
-- 'abcde*'
-- ''
-- null
SELECT mask_inner(i, 1, 1) FROM v;
-- error INVALID: Invalid call to function mask_inner: no overload accepts i of type int, 1, 1 (line 1:7 'mask_inner(i, 1, 1)'); known type signatures: system.mask_inner : (T: text or ascii, int, int) -> T [errors#function]
SELECT mask_inner(a, 1) FROM v;
-- error INVALID: Invalid number of arguments in call to function mask_inner: 3 or 4 required but 2 provided (line 1:7 'mask_inner(a, 1)'); known type signatures: system.mask_inner : (T: text or ascii, int, int) -> T, system.mask_inner : (T: text or ascii, int, int, text) -> T [errors#function]
SELECT mask_hash(a) FROM v;
-- system.mask_hash(a) blob
-- 0xbef57ec7f53a6d40beb640a780a639c83bc29ac8a9816f1fc6c5c6dcd93c4721
-- 0xe3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855
-- null
SELECT mask_hash(i, 'MD5'), mask_hash(l, 'md5') FROM v;
-- system.mask_hash(i, 'MD5') blob    | system.mask_hash(l, 'md5') blob
-- 0xbb3e7acf9d8474b5672b2aa6f27bf644 | 0xa92c69eb3eaa74c8e7f478004b9e68c0
-- null                               | null
-- null                               | null
SELECT mask_hash(a, 'SHA-1') FROM v;
-- system.mask_hash(a, 'SHA-1') blob
-- 0x1f8ac10f23c5b5bc1167bda84b833e5c057a77d2
-- 0xda39a3ee5e6b4b0d3255bfef95601890afd80709
-- null
SELECT mask_hash(a, 'SHA-512') FROM v;
-- each row:
--   system.mask_hash(a, 'SHA-512') blob
-- row 1:
--   0xe32ef19623e8ed9d267f657a81944b3d07adbb768518068e88435745564e8d4150a0a703be2a7d88b61e3d390c2bb97e2d4c311fdc69d6b1267f05f59aa920e7
-- row 2:
--   0xcf83e1357eefb8bdf1542850d66d8007d620e4050b5715dc83f4a921d36ce9ce47d0d13c5d85f2b0ff8318d2877eec2f63b931bd47417a81a538327af927da3e
-- row 3:
--   null
SELECT mask_hash(a, 'SHA3-256') FROM v;
-- system.mask_hash(a, 'SHA3-256') blob
-- 0x59890c1d183aa279505750422e6384ccb1499c793872d6f31bb3bcaa4bc9f5a5
-- 0xa7ffc6f8bf1ed76651c14756a061d662f580ff4de43b49fa82d80a4b80f8434a
-- null
SELECT mask_hash(a, null) FROM v;
-- system.mask_hash(a, NULL) blob
-- 0xbef57ec7f53a6d40beb640a780a639c83bc29ac8a9816f1fc6c5c6dcd93c4721
-- 0xe3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855
-- null
SELECT mask_hash(a, 'nosuch') FROM v;
-- error INVALID: Hash algorithm not found: nosuch; use MD5, SHA-1, SHA-256 or another SHA-2 or SHA-3 algorithm [errors#function]
SELECT mask_default() FROM v;
-- error INVALID: Invalid number of arguments in call to function mask_default: 1 required but 0 provided (line 1:7 'mask_default()'); known type signatures: system.mask_default : (T: any) -> T [errors#function]
SELECT mask_default(1) FROM v;
-- system.mask_default(1) int
-- 0
-- 0
-- 0
SELECT mask_null(null) FROM v;
-- error INVALID: Invalid call to function mask_null: no overload accepts NULL (line 1:7 'mask_null(null)'); known type signatures: system.mask_null : (T: any) -> T [errors#function]
SELECT system.mask_default((int) 1) FROM v;
-- system.mask_default((int)1) int
-- 0
-- 0
-- 0

# Definitions.
CREATE TABLE t (p int MASKED WITH DEFAULT, c text MASKED WITH mask_inner(1, null), s int STATIC MASKED WITH mask_null(), a text MASKED WITH system.mask_replace('two words'), b text MASKED WITH mask_outer(1, 2, '#'), l list<int> MASKED WITH DEFAULT, u frozen<pair> MASKED WITH mask_replace({x: 1}), h blob MASKED WITH mask_hash('MD5'), n int, PRIMARY KEY (p, c));
-- created table $KS.t
CREATE TABLE one (p int MASKED WITH DEFAULT PRIMARY KEY, n counter MASKED WITH DEFAULT);
-- created table $KS.one
CREATE TABLE bad (p int PRIMARY KEY, v int MASKED WITH mask_inner(1, 1));
-- error INVALID: Masking function mask_inner can only mask text columns, not one of type int (use mask_default, mask_null or mask_replace) (line 1:55 'mask_inner') [errors#definition]
CREATE TABLE bad (p int PRIMARY KEY, v text MASKED WITH mask_hash());
-- error INVALID: Masking function mask_hash can only mask blob columns, not one of type text (use mask_default, mask_null or mask_replace) (line 1:56 'mask_hash') [errors#definition]
CREATE TABLE bad (p int PRIMARY KEY, v text MASKED WITH nosuch());
-- error INVALID: Unable to find masking function nosuch (choose one of mask_default, mask_hash, mask_inner, mask_null, mask_outer, mask_replace) (line 1:56 'nosuch') [errors#definition]
CREATE TABLE bad (p int PRIMARY KEY, v int MASKED WITH mask_replace('x'));
-- error INVALID: Invalid STRING constant (x) for "v" of type int (line 1:68 ''x'') [errors#value]
CREATE TABLE bad (p int PRIMARY KEY, v int MASKED WITH mask_replace());
-- error INVALID: Invalid number of arguments for masking function mask_replace (the column is the first argument, and is not written) (line 1:55 'mask_replace') [errors#definition]
CREATE TABLE bad (p int PRIMARY KEY, v int MASKED WITH mask_replace(p));
-- error SYNTAX_ERROR: line 1:68 write a string as 'p' (expected ')' or a value but found 'p') [errors#syntax]
CREATE TABLE bad (p int PRIMARY KEY, v int MASKED WITH mask_null);
-- error SYNTAX_ERROR: line 1:64 expected '(' but found ')' [errors#syntax]
CREATE TABLE bad (p int PRIMARY KEY, v int MASKED WITH mask_default(1));
-- error INVALID: Invalid number of arguments for masking function mask_default (the column is the first argument, and is not written) (line 1:55 'mask_default') [errors#definition]
CREATE TABLE bad (p int PRIMARY KEY, v int MASKED WITH abs());
-- error INVALID: Unable to find masking function abs (choose one of mask_default, mask_hash, mask_inner, mask_null, mask_outer, mask_replace) (line 1:55 'abs') [errors#definition]
CREATE TABLE bad (p int PRIMARY KEY, v int MASKED);
-- error SYNTAX_ERROR: line 1:49 expected WITH but found ')' [errors#syntax]
SELECT table_name, column_name, function_keyspace, function_name, function_argument_types, function_argument_values, function_argument_nulls FROM system_schema.column_masks WHERE keyspace_name = '$KS';
-- differs from Cassandra: `system_schema.column_masks` lists only existing columns, and shows arguments with parts in hexadecimal.
-- each row:
--   table_name text
--   column_name text
--   function_keyspace text
--   function_name text
--   function_argument_types list<text>
--   function_argument_values list<text>
--   function_argument_nulls list<boolean>
-- row 1:
--   'one'
--   'n'
--   'system'
--   'mask_default'
--   []
--   []
--   []
-- row 2:
--   'one'
--   'p'
--   'system'
--   'mask_default'
--   []
--   []
--   []
-- row 3:
--   't'
--   'a'
--   'system'
--   'mask_replace'
--   ['text']
--   ['two words']
--   [false]
-- row 4:
--   't'
--   'b'
--   'system'
--   'mask_outer'
--   ['int', 'int', 'text']
--   ['1', '2', '#']
--   [false, false, false]
-- row 5:
--   't'
--   'c'
--   'system'
--   'mask_inner'
--   ['int', 'int']
--   ['1', '']
--   [false, true]
-- row 6:
--   't'
--   'h'
--   'system'
--   'mask_hash'
--   ['text']
--   ['MD5']
--   [false]
-- row 7:
--   't'
--   'l'
--   'system'
--   'mask_default'
--   []
--   []
--   []
-- row 8:
--   't'
--   'p'
--   'system'
--   'mask_default'
--   []
--   []
--   []
-- row 9:
--   't'
--   's'
--   'system'
--   'mask_null'
--   []
--   []
--   []
-- row 10:
--   't'
--   'u'
--   'system'
--   'mask_replace'
--   ['frozen<pair>']
--   ['0000000400000001ffffffff']
--   [false]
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
--       p int MASKED WITH system.mask_default(),
--       c text MASKED WITH system.mask_inner(1, null),
--       s int static MASKED WITH system.mask_null(),
--       a text MASKED WITH system.mask_replace(''two words''),
--       b text MASKED WITH system.mask_outer(1, 2, ''#''),
--       h blob MASKED WITH system.mask_hash(''MD5''),
--       n int,
--       u frozen<pair> MASKED WITH system.mask_replace({x: 1, y: null}),
--       l list<int> MASKED WITH system.mask_default(),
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
--       AND gc_grace_seconds = 864000
--       AND incremental_backups = true
--       AND max_index_interval = 2048
--       AND memtable_flush_period_in_ms = 0
--       AND min_index_interval = 128
--       AND read_repair = ''BLOCKING''
--       AND speculative_retry = ''99p'';'
INSERT INTO t (p, c, s, a, b, l) VALUES (1, 'clear', 2, 'clear', 'clear', [3]);
-- ok
SELECT p, c, s, a, b, l FROM t WHERE p = 1 AND c = 'clear';
-- p int | c text  | s int | a text  | b text  | l list<int>
-- 1     | 'clear' | 2     | 'clear' | 'clear' | [3]

# ALTER TABLE.
ALTER TABLE t ALTER n MASKED WITH mask_replace(1 + 1);
-- updated table $KS.t
ALTER TABLE t ALTER n MASKED WITH mask_replace(2);
-- ok
ALTER TABLE t ALTER n MASKED WITH mask_inner(1, 1);
-- error INVALID: Masking function mask_inner can only mask text columns, not one of type int (use mask_default, mask_null or mask_replace) (line 1:34 'mask_inner') [errors#definition]
ALTER TABLE t ALTER a DROP MASKED;
-- updated table $KS.t
ALTER TABLE t ALTER a DROP MASKED;
-- ok
ALTER TABLE t ALTER nosuch MASKED WITH DEFAULT;
-- error INVALID: Column nosuch was not found in table '$KS.t' (line 1:20 'nosuch') [errors#definition]
ALTER TABLE t ALTER nosuch DROP MASKED;
-- error INVALID: Column nosuch was not found in table '$KS.t' (line 1:20 'nosuch') [errors#definition]
ALTER TABLE t ALTER IF EXISTS nosuch MASKED WITH DEFAULT;
-- ok
ALTER TABLE t ALTER IF EXISTS nosuch DROP MASKED;
-- ok
ALTER TABLE t ALTER b MASKED WITH mask_inner(1, 1, '##');
-- differs from Cassandra: Otherwise the statement that defines the mask fails, because every read of the column would.
-- error INVALID: The padding argument for a mask should be single-character, but '##' has 2 characters. (line 1:34 'mask_inner') [errors#definition]
ALTER TABLE t ALTER h MASKED WITH mask_hash('nosuch');
-- differs from Cassandra: Otherwise the statement that defines the mask fails, because every read of the column would.
-- error INVALID: Hash algorithm not found: nosuch (line 1:34 'mask_hash') [errors#definition]
ALTER TABLE t ADD (x text MASKED WITH mask_replace(null), y int STATIC MASKED WITH DEFAULT);
-- updated table $KS.t
ALTER TABLE t ADD IF NOT EXISTS a text MASKED WITH DEFAULT;
-- ok
ALTER TABLE t DROP (l, y);
-- updated table $KS.t
ALTER TABLE t ADD l list<int>;
-- updated table $KS.t
ALTER TABLE t RENAME c TO c2;
-- updated table $KS.t
ALTER TABLE IF EXISTS nosuch ALTER a MASKED WITH DEFAULT;
-- ok
SELECT table_name, column_name, function_name, function_argument_values, function_argument_nulls FROM system_schema.column_masks WHERE keyspace_name = '$KS';
-- differs from Cassandra: `system_schema.column_masks` lists only existing columns, and shows arguments with parts in hexadecimal.
-- each row:
--   table_name text
--   column_name text
--   function_name text
--   function_argument_values list<text>
--   function_argument_nulls list<boolean>
-- row 1:
--   'one'
--   'n'
--   'mask_default'
--   []
--   []
-- row 2:
--   'one'
--   'p'
--   'mask_default'
--   []
--   []
-- row 3:
--   't'
--   'b'
--   'mask_outer'
--   ['1', '2', '#']
--   [false, false, false]
-- row 4:
--   't'
--   'c2'
--   'mask_inner'
--   ['1', '']
--   [false, true]
-- row 5:
--   't'
--   'h'
--   'mask_hash'
--   ['MD5']
--   [false]
-- row 6:
--   't'
--   'n'
--   'mask_replace'
--   ['2']
--   [false]
-- row 7:
--   't'
--   'p'
--   'mask_default'
--   []
--   []
-- row 8:
--   't'
--   's'
--   'mask_null'
--   []
--   []
-- row 9:
--   't'
--   'u'
--   'mask_replace'
--   ['0000000400000001ffffffff']
--   [false]
-- row 10:
--   't'
--   'x'
--   'mask_replace'
--   ['']
--   [true]

# Views follow the masks of their base.
CREATE TABLE base (p int PRIMARY KEY, a text MASKED WITH DEFAULT, b int, x int MASKED WITH DEFAULT);
-- created table $KS.base
CREATE MATERIALIZED VIEW by_a AS SELECT p, a, b FROM base WHERE a IS NOT NULL AND p IS NOT NULL PRIMARY KEY (a, p);
-- differs from Cassandra: Creating a view or a SASI index returns no warning that it is experimental.
-- created table $KS.by_a
CREATE MATERIALIZED VIEW by_b AS SELECT * FROM base WHERE b IS NOT NULL AND p IS NOT NULL PRIMARY KEY (b, p);
-- differs from Cassandra: Creating a view or a SASI index returns no warning that it is experimental.
-- created table $KS.by_b
CREATE INDEX ON base (a);
-- updated table $KS.base
ALTER TABLE base ALTER b MASKED WITH mask_null();
-- updated table $KS.base
ALTER TABLE base ALTER x DROP MASKED;
-- updated table $KS.base
ALTER TABLE base ADD z int MASKED WITH mask_replace(7);
-- updated table $KS.base
ALTER TABLE by_a ALTER a DROP MASKED;
-- error INVALID: Cannot use ALTER TABLE on a materialized view; use ALTER MATERIALIZED VIEW instead (line 1:12 'by_a') [errors#definition]
SELECT table_name, column_name, function_name FROM system_schema.column_masks WHERE keyspace_name = '$KS' AND table_name IN ('base', 'by_a', 'by_b');
-- table_name text | column_name text | function_name text
-- 'base'          | 'a'              | 'mask_default'
-- 'base'          | 'b'              | 'mask_null'
-- 'base'          | 'z'              | 'mask_replace'
-- 'by_a'          | 'a'              | 'mask_default'
-- 'by_a'          | 'b'              | 'mask_null'
-- 'by_b'          | 'a'              | 'mask_default'
-- 'by_b'          | 'b'              | 'mask_null'
-- 'by_b'          | 'z'              | 'mask_replace'
DESCRIBE MATERIALIZED VIEW by_a;
-- each row:
--   keyspace_name text
--   type text
--   name text
--   create_statement text
-- row 1:
--   '$KS'
--   'materialized_view'
--   'by_a'
--   'CREATE MATERIALIZED VIEW $KS.by_a AS
--       SELECT a, p, b
--       FROM $KS.base
--       WHERE a IS NOT NULL AND p IS NOT NULL
--       PRIMARY KEY (a, p)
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
