# Tables and types: what can be changed, and what is refused.
CREATE TABLE t (id int PRIMARY KEY, v int);
-- created table $KS.t
CREATE TABLE t (id int PRIMARY KEY, v int);
-- error ALREADY_EXISTS ($KS.t): Cannot add already existing table "t" to keyspace "$KS" (line 1:13 't') [errors#definition]
CREATE TABLE IF NOT EXISTS t (id int PRIMARY KEY, v int);
-- ok
ALTER TABLE t ADD w text;
-- updated table $KS.t
INSERT INTO t (id, v, w) VALUES (1, 1, 'w');
-- ok
SELECT * FROM t;
-- id int | v int | w text
-- 1      | 1     | 'w'
ALTER TABLE t ADD w text;
-- error INVALID: Column with name 'w' already exists (line 1:18 'w') [errors#definition]
ALTER TABLE t DROP w;
-- updated table $KS.t
SELECT * FROM t;
-- id int | v int
-- 1      | 1
ALTER TABLE t ADD w text;
-- updated table $KS.t
SELECT * FROM t;
-- id int | v int | w text
-- 1      | 1     | null
ALTER TABLE t DROP nope;
-- error INVALID: Column nope was not found in table '$KS.t' (line 1:19 'nope') [errors#definition]
ALTER TABLE t DROP id;
-- error INVALID: Cannot drop PRIMARY KEY column id (line 1:19 'id') [errors#definition]
ALTER TABLE t RENAME id TO key;
-- updated table $KS.t
SELECT * FROM t WHERE key = 1;
-- key int | v int | w text
-- 1       | 1     | null
ALTER TABLE t RENAME v TO vv AND vv TO v;
-- differs from Cassandra: `RENAME` takes every column, also a regular, static or indexed one.
-- updated table $KS.t
ALTER TABLE t WITH comment = 'about' AND gc_grace_seconds = 100;
-- updated table $KS.t
SELECT comment, gc_grace_seconds FROM system_schema.tables WHERE keyspace_name = '$KS' AND table_name = 't';
-- comment text | gc_grace_seconds int
-- 'about'      | 100
ALTER TABLE t WITH nope = 1;
-- error SYNTAX_ERROR: Unknown property 'nope' (line 1:19 'nope') [errors#definition]
SELECT column_name, kind, position, type, clustering_order FROM system_schema.columns WHERE keyspace_name = '$KS' AND table_name = 't';
-- column_name text | kind text       | position int | type text | clustering_order text
-- 'key'            | 'partition_key' | 0            | 'int'     | 'none'
-- 'v'              | 'regular'       | -1           | 'int'     | 'none'
-- 'w'              | 'regular'       | -1           | 'text'    | 'none'
CREATE TABLE nopk (id int, v int);
-- error INVALID: No PRIMARY KEY specified (exactly one required) (line 1:13 'nopk'); add PRIMARY KEY (column, ...) after the columns [errors#definition]
CREATE TABLE two (id int PRIMARY KEY, v int PRIMARY KEY);
-- error INVALID: Multiple PRIMARY KEYs specified (exactly one required) (line 1:38 'v') [errors#definition]
CREATE TABLE dupcol (id int PRIMARY KEY, v int, v text);
-- error INVALID: Duplicate column 'v' declaration for table 'dupcol' (line 1:48 'v') [errors#definition]
CREATE TABLE badtype (id int PRIMARY KEY, v nosuch);
-- error INVALID: unknown type 'nosuch' (line 1:44 'nosuch') [errors#definition]
CREATE TABLE badkey (id int, PRIMARY KEY (nope));
-- error INVALID: Unknown column 'nope' referenced in PRIMARY KEY for table 'badkey' (line 1:42 'nope') [errors#definition]
CREATE TABLE dur (id duration PRIMARY KEY);
-- error INVALID: duration type is not supported for PRIMARY KEY column 'id' (line 1:18 'id'); durations are not ordered [errors#definition]
CREATE TABLE badorder (a int, b int, PRIMARY KEY (a, b)) WITH CLUSTERING ORDER BY (c DESC);
-- error INVALID: Only clustering key columns can be defined in CLUSTERING ORDER directive: c is not one (line 1:83 'c') [errors#definition]
CREATE TABLE badttl (a int PRIMARY KEY) WITH default_time_to_live = -1;
-- error CONFIG_ERROR: default_time_to_live must be greater than or equal to 0 (got -1) (line 1:45 'default_time_to_live') [errors#definition]
DROP TABLE t;
-- dropped table $KS.t
DROP TABLE t;
-- error INVALID: Table '$KS.t' doesn't exist (line 1:11 't') [errors#definition]
DROP TABLE IF EXISTS t;
-- ok
SELECT * FROM t;
-- error INVALID: unconfigured table t (line 1:14 't') [errors#unknown-table]
CREATE TABLE "MixedCase" ("Id" int PRIMARY KEY, "select" text);
-- created table $KS.MixedCase
INSERT INTO "MixedCase" ("Id", "select") VALUES (1, 'x');
-- ok
SELECT * FROM "MixedCase";
-- Id int | select text
-- 1      | 'x'
SELECT * FROM MixedCase;
-- error INVALID: unconfigured table mixedcase (line 1:14 'MixedCase'); write "MixedCase", in double quotes, to match its case [errors#unknown-table]
CREATE KEYSPACE nostrategy WITH replication = {'class': 'NoStrategy'};
-- error CONFIG_ERROR: Unable to find replication strategy class 'NoStrategy' (line 1:32 'replication'); choose one of NetworkTopologyStrategy, SimpleStrategy, EverywhereStrategy [errors#definition]
DROP KEYSPACE nosuchkeyspace;
-- error INVALID: Keyspace 'nosuchkeyspace' doesn't exist (line 1:14 'nosuchkeyspace') [errors#definition]
DROP KEYSPACE IF EXISTS nosuchkeyspace;
-- ok
DROP KEYSPACE system;
-- error UNAUTHORIZED: system keyspace is not user-modifiable. (line 1:14 'system') [errors#unauthorized]
DROP TABLE system.local;
-- error UNAUTHORIZED: system keyspace is not user-modifiable. (line 1:11 'system') [errors#unauthorized]
INSERT INTO system.local (key) VALUES ('x');
-- differs from Cassandra: System tables are read-only.
-- error UNAUTHORIZED: system.local is a system table and is not user-modifiable (line 1:12 'system.local') [errors#write]
USE nosuchkeyspace;
-- error INVALID: Keyspace 'nosuchkeyspace' does not exist (line 1:4 'nosuchkeyspace') [errors#unknown-keyspace]
SELECT * FROM nosuchkeyspace.t;
-- error INVALID: Keyspace nosuchkeyspace does not exist (line 1:14 'nosuchkeyspace.t') [errors#unknown-keyspace]
