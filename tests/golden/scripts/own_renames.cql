# A table and its columns get other names, and all that depends on them follows.
CREATE TABLE t (p int, c int, s int STATIC, a text MASKED WITH DEFAULT, n int CHECK n > 0, m map<int, int>, e timestamp TTL, PRIMARY KEY (p, c)) WITH cdc = {'enabled': true};
-- created table $KS.t
COMMENT ON COLUMN t.n IS 'a number';
-- updated table $KS.t
CREATE INDEX global ON t (a);
-- updated table $KS.t
CREATE INDEX attached ON t (keys(m)) USING 'sai';
-- updated table $KS.t
CREATE INDEX on_key ON t (c);
-- updated table $KS.t
CREATE MATERIALIZED VIEW by_n AS SELECT a FROM t WHERE n IS NOT NULL AND p IS NOT NULL AND c > 0 PRIMARY KEY (n, p, c);
-- created table $KS.by_n
INSERT INTO t (p, c, s, a, n, m) VALUES (1, 1, 5, 'x', 10, {7: 8});
-- ok
ALTER TABLE t RENAME TO u;
-- created table $KS.u
SELECT * FROM t;
-- error INVALID: unconfigured table t (line 1:14 't') [errors#unknown-table]
ALTER TABLE u RENAME s TO s2 AND a TO "A" AND n TO n2 AND m TO m2 AND e TO e2 AND c TO c2;
-- updated table $KS.u
INSERT INTO u (p, c2, "A", n2, m2) VALUES (1, 2, 'x', 20, {7: 9});
-- ok
SELECT * FROM u;
-- p int | c2 int | s2 int | A text | e2 timestamp | m2 map<int, int> | n2 int
-- 1     | 1      | 5      | 'x'    | null         | {7: 8}           | 10
-- 1     | 2      | 5      | 'x'    | null         | {7: 9}           | 20
SELECT c2 FROM u WHERE "A" = 'x';
-- c2 int
-- 1
-- 2
SELECT c2 FROM u WHERE m2 CONTAINS KEY 7;
-- c2 int
-- 1
-- 2
SELECT p FROM u WHERE c2 = 1;
-- p int
-- 1
SELECT * FROM by_n WHERE n2 IN (10, 20);
-- n2 int | p int | c2 int | A text
-- 10     | 1     | 1      | 'x'
-- 20     | 1     | 2      | 'x'
SELECT c2, "A", n2 FROM u_scylla_cdc_log WHERE "cdc$operation" = 2 AND n2 > 0 ALLOW FILTERING;
-- c2 int | A text | n2 int
-- 1      | 'x'    | 10
-- 2      | 'x'    | 20
UPDATE u SET n2 = 0 WHERE p = 1 AND c2 = 1;
-- error INVALID: The value for column 'n2' does not satisfy its constraint n2 > 0 [errors#constraint]
SELECT table_name FROM system_schema.tables WHERE keyspace_name = '$KS';
-- table_name text
-- 'u'
-- 'u_scylla_cdc_log'
SELECT table_name, index_name, options['target'] FROM system_schema.indexes WHERE keyspace_name = '$KS';
-- table_name text | index_name text | options['target'] text
-- 'u'             | 'attached'      | 'keys(m2)'
-- 'u'             | 'global'        | '"A"'
-- 'u'             | 'on_key'        | 'c2'
SELECT base_table_name, where_clause FROM system_schema.views WHERE keyspace_name = '$KS';
-- base_table_name text | where_clause text
-- 'u'                  | 'n2 IS NOT NULL AND p IS NOT NULL AND c2 > 0'
SELECT table_name, column_name FROM system_schema.column_masks WHERE keyspace_name = '$KS';
-- table_name text    | column_name text
-- 'by_n'             | 'A'
-- 'u'                | 'A'
-- 'u_scylla_cdc_log' | 'A'
SELECT column_name FROM system.messina_ttl_columns WHERE keyspace_name = '$KS' AND table_name IN ('t', 'u');
-- column_name text
-- 'e2'
SELECT column_name, comment FROM system.messina_table_annotations WHERE keyspace_name = '$KS' AND table_name IN ('t', 'u');
-- column_name text | comment text
-- 'n2'             | 'a number'

# The old name is free, and has nothing of the old table.
CREATE TABLE t (p int PRIMARY KEY, a int);
-- created table $KS.t
SELECT * FROM t;
-- p int | a int
-- (no rows)
ALTER TABLE t RENAME TO u;
-- error ALREADY_EXISTS ($KS.u): Cannot add already existing table "u" to keyspace "$KS" (line 1:24 'u') [errors#definition]
ALTER TABLE t RENAME TO by_n;
-- error ALREADY_EXISTS ($KS.by_n): Cannot add already existing table "by_n" to keyspace "$KS" (line 1:24 'by_n') [errors#definition]
ALTER TABLE t RENAME TO t;
-- error ALREADY_EXISTS ($KS.t): Cannot add already existing table "t" to keyspace "$KS" (line 1:24 't') [errors#definition]
ALTER TABLE t RENAME TO "no spaces";
-- error CONFIG_ERROR: a table name must consist of 1 to 222 letters, digits and underscores (got "no spaces") (line 1:24 '"no spaces"') [errors#definition]
ALTER TABLE t RENAME TO $KS.other;
-- error SYNTAX_ERROR: line 1:42 write the new name without a keyspace; a table stays in its keyspace (expected ';' or the end of the statement but found '.') [errors#syntax]
ALTER TABLE by_n RENAME TO other;
-- error INVALID: Cannot use ALTER TABLE on a materialized view; use ALTER MATERIALIZED VIEW instead (line 1:12 'by_n') [errors#definition]
ALTER TABLE u_scylla_cdc_log RENAME TO other;
-- error INVALID: Cannot alter the CDC log $KS.u_scylla_cdc_log (line 1:12 'u_scylla_cdc_log'); name its base table u, which the log follows [errors#definition]
ALTER TABLE nosuch RENAME TO other;
-- error INVALID: Table '$KS.nosuch' doesn't exist (line 1:12 'nosuch') [errors#definition]
ALTER TABLE IF EXISTS nosuch RENAME TO other;
-- ok
CREATE TABLE w_scylla_cdc_log (p int PRIMARY KEY);
-- created table $KS.w_scylla_cdc_log
ALTER TABLE u RENAME TO w;
-- error INVALID: Table $KS.w cannot have a CDC log, because the name w_scylla_cdc_log is taken; drop that table or view first [errors#definition]

# Two columns swap their names.
ALTER TABLE t ADD b text;
-- updated table $KS.t
INSERT INTO t (p, a, b) VALUES (1, 1, 'one');
-- ok
ALTER TABLE t RENAME a TO b AND b TO a;
-- error INVALID: Cannot rename column a to b in table '$KS.t'; another column with that name already exists (line 1:32 'b') [errors#definition]
ALTER TABLE t RENAME a TO swap AND b TO a AND swap TO b;
-- updated table $KS.t
SELECT * FROM t;
-- p int | a text | b int
-- 1     | 'one'  | 1

# A column takes the name of a dropped one. Its own values stay, also those from before the drop, and the others stay gone.
ALTER TABLE t DROP a;
-- updated table $KS.t
ALTER TABLE t RENAME b TO a;
-- updated table $KS.t
SELECT * FROM t;
-- p int | a int
-- 1     | 1
SELECT column_name, type FROM system_schema.dropped_columns WHERE keyspace_name = '$KS' AND table_name = 't';
-- column_name text   | type text
-- 'dropped_column_1' | 'text'

# A new column under the old name is empty, and may have any type.
ALTER TABLE t ADD b double;
-- updated table $KS.t
SELECT * FROM t;
-- p int | a int | b double
-- 1     | 1     | null

# A column that was dropped and added again takes that drop along.
ALTER TABLE t DROP a;
-- updated table $KS.t
ALTER TABLE t ADD a int;
-- updated table $KS.t
ALTER TABLE t RENAME a TO z;
-- updated table $KS.t
ALTER TABLE t ADD a blob;
-- updated table $KS.t
SELECT * FROM t;
-- p int | a blob | b double | z int
-- 1     | null   | null     | null
SELECT column_name, type FROM system_schema.dropped_columns WHERE keyspace_name = '$KS' AND table_name = 't';
-- column_name text   | type text
-- 'dropped_column_1' | 'text'
-- 'z'                | 'int'

# Counters, and a unique index.
CREATE TABLE counts (p int PRIMARY KEY, n counter);
-- created table $KS.counts
BEGIN COUNTER BATCH UPDATE counts SET n = n + 2 WHERE p = 1; APPLY BATCH;
-- ok
ALTER TABLE counts RENAME n TO hits;
-- updated table $KS.counts
ALTER TABLE counts RENAME TO visits;
-- created table $KS.visits
BEGIN COUNTER BATCH UPDATE visits SET hits = hits + 3 WHERE p = 1; APPLY BATCH;
-- ok
SELECT * FROM visits;
-- p int | hits counter
-- 1     | 5
CREATE TABLE users (p int PRIMARY KEY, mail text, site int) WITH transactional_mode = 'full';
-- created table $KS.users
CREATE UNIQUE INDEX one_mail ON users (mail, site);
-- updated table $KS.users
INSERT INTO users (p, mail, site) VALUES (1, 'a', 1);
-- ok
ALTER TABLE users RENAME mail TO email;
-- updated table $KS.users
ALTER TABLE users RENAME TO people;
-- created table $KS.people
INSERT INTO people (p, email, site) VALUES (2, 'a', 1);
-- error INVALID: Duplicate value disallowed by unique index one_mail [errors#invalid]
SELECT p FROM people WHERE email = 'a' AND site = 1;
-- p int
-- 1
DESCRIBE INDEX one_mail;
-- keyspace_name text | type text | name text  | create_statement text
-- '$KS'              | 'index'   | 'one_mail' | 'CREATE UNIQUE INDEX one_mail ON $KS.people (email, site);'

# Two tables swap their names in one change.
BEGIN SCHEMA BATCH ALTER TABLE u RENAME TO swap; ALTER TABLE t RENAME TO u; ALTER TABLE swap RENAME TO t; APPLY BATCH;
-- created table $KS.t
SELECT * FROM u;
-- p int | a blob | b double | z int
-- 1     | null   | null     | null
SELECT c2 FROM t WHERE "A" = 'x';
-- c2 int
-- 1
-- 2
SELECT base_table_name FROM system_schema.views WHERE keyspace_name = '$KS';
-- base_table_name text
-- 't'
SELECT count(*) FROM t_scylla_cdc_log;
-- count bigint
-- 3
-- warning: Aggregation query used without partition key
