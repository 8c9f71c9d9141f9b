# Keyspaces: replication, durable writes, names.
CREATE KEYSPACE $KS_a WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1};
-- created keyspace $KS_a
CREATE KEYSPACE $KS_a WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1};
-- error ALREADY_EXISTS ($KS_a.): Cannot add existing keyspace "$KS_a" (line 1:16 '$KS_a') [errors#definition]
CREATE KEYSPACE IF NOT EXISTS $KS_a WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1};
-- ok
SELECT keyspace_name, durable_writes FROM system_schema.keyspaces WHERE keyspace_name = '$KS_a';
-- keyspace_name text | durable_writes boolean
-- '$KS_a'            | true
ALTER KEYSPACE $KS_a WITH durable_writes = false;
-- updated keyspace $KS_a
-- warning: the property 'durable_writes' is accepted but has no effect: all writes go to the commit log
SELECT durable_writes FROM system_schema.keyspaces WHERE keyspace_name = '$KS_a';
-- durable_writes boolean
-- false
ALTER KEYSPACE $KS_a WITH replication = {'class': 'NetworkTopologyStrategy', 'datacenter1': 1} AND durable_writes = true;
-- updated keyspace $KS_a
ALTER KEYSPACE $KS_nosuch WITH durable_writes = true;
-- error INVALID: Keyspace '$KS_nosuch' doesn't exist (line 1:15 '$KS_nosuch') [errors#definition]
CREATE KEYSPACE $KS_bad1 WITH replication = {'class': 'SimpleStrategy'};
-- created keyspace $KS_bad1
CREATE KEYSPACE $KS_bad2 WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 'many'};
-- error CONFIG_ERROR: Replication factor of 'replication_factor' must be a number from 0 to 1000, found 'many' (line 1:43 'replication') [errors#definition]
CREATE KEYSPACE $KS_bad3 WITH replication = {'class': 'SimpleStrategy', 'replication_factor': -1};
-- error CONFIG_ERROR: Replication factor of 'replication_factor' must be a number from 0 to 1000, found '-1' (line 1:43 'replication') [errors#definition]
CREATE KEYSPACE $KS_bad4 WITH replication = {'replication_factor': 1};
-- error CONFIG_ERROR: Missing replication strategy class (line 1:43 'replication') [errors#definition]
CREATE KEYSPACE $KS_bad5 WITH replication = {'class': 'NetworkTopologyStrategy', 'nosuchdc': 1};
-- error CONFIG_ERROR: unknown data center 'nosuchdc' (line 1:94 ''nosuchdc''); known data centers: datacenter1 [errors#definition]
CREATE KEYSPACE $KS_bad6 WITH nope = 1;
-- error SYNTAX_ERROR: Unknown property 'nope' (line 1:43 'nope') [errors#definition]
CREATE KEYSPACE $KS_b WITH replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 1};
-- created keyspace $KS_b
USE $KS_b;
-- keyspace $KS_b
CREATE TABLE t (id int PRIMARY KEY);
-- created table $KS_b.t
INSERT INTO t (id) VALUES (1);
-- ok
SELECT * FROM $KS_b.t;
-- id int
-- 1
CREATE TABLE $KS_a.t (id int PRIMARY KEY, v int);
-- created table $KS_a.t
SELECT * FROM $KS_a.t;
-- id int | v int
-- (no rows)
USE $KS;
-- keyspace $KS
SELECT * FROM t;
-- error INVALID: unconfigured table t (line 1:14 't') [errors#unknown-table]
DROP KEYSPACE $KS_a;
-- dropped keyspace $KS_a
SELECT * FROM $KS_a.t;
-- error INVALID: Keyspace $KS_a does not exist (line 1:14 '$KS_a.t'); did you mean '$KS_b'? [errors#unknown-keyspace]
DROP KEYSPACE $KS_b;
-- dropped keyspace $KS_b
DROP KEYSPACE $KS_b;
-- error INVALID: Keyspace '$KS_b' doesn't exist (line 1:14 '$KS_b'); did you mean '$KS'? [errors#definition]
DROP KEYSPACE IF EXISTS $KS_b;
-- ok
CREATE KEYSPACE "with space" WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1};
-- error INVALID: a keyspace name must consist of 1 to 48 letters, digits and underscores (got "with space") (line 1:16 '"with space"') [errors#definition]
CREATE TABLE this_name_is_far_too_long_to_be_the_name_of_a_table_and_so_it_is_refused (id int PRIMARY KEY);
-- created table $KS.this_name_is_far_too_long_to_be_the_name_of_a_table_and_so_it_is_refused
