# A transaction needs SELECT on what it reads, and MODIFY on what it writes.
CREATE TABLE t (k int PRIMARY KEY, v int, pin int MASKED WITH mask_replace(0), l list<int> MASKED WITH DEFAULT) WITH transactional_mode = 'full';
-- created table $KS.t
CREATE TABLE other (k int PRIMARY KEY, v int, l list<int>) WITH transactional_mode = 'full';
-- created table $KS.other
CREATE ROLE ann WITH LOGIN = true AND PASSWORD = '$PASSWORD';
-- ok
INSERT INTO t (k, v, pin, l) VALUES (1, 5, 1234, [1]);
-- ok
GRANT MODIFY ON other TO ann;
-- ok
@as ann BEGIN TRANSACTION UPDATE other SET v = 1, l += [1] WHERE k = 1; COMMIT TRANSACTION;
-- ok
@as ann BEGIN TRANSACTION UPDATE other SET v += 1 WHERE k = 1; COMMIT TRANSACTION;
-- error UNAUTHORIZED: User ann has no SELECT permission on <table $KS.other> or any of its parents [errors#unauthorized]
@as ann BEGIN TRANSACTION LET x = (SELECT * FROM t WHERE k = 1); UPDATE other SET v = x.v WHERE k = 1; COMMIT TRANSACTION;
-- error UNAUTHORIZED: User ann has no SELECT permission on <table $KS.t> or any of its parents [errors#unauthorized]
@as ann BEGIN TRANSACTION SELECT v FROM t WHERE k = 1; COMMIT TRANSACTION;
-- error UNAUTHORIZED: User ann has no SELECT permission on <table $KS.t> or any of its parents [errors#unauthorized]
GRANT SELECT ON t TO ann;
-- ok
@as ann BEGIN TRANSACTION LET x = (SELECT * FROM t WHERE k = 1); UPDATE other SET v = x.v WHERE k = 1; COMMIT TRANSACTION;
-- ok
@as ann BEGIN TRANSACTION DELETE FROM other WHERE k = 1; DELETE FROM t WHERE k = 1; COMMIT TRANSACTION;
-- error UNAUTHORIZED: User ann has no MODIFY permission on <table $KS.t> or any of its parents [errors#unauthorized]
GRANT MODIFY ON t TO ann;
-- ok

# A batch does not tell the length of a list that its role may not select.
@as ann BEGIN BATCH DELETE l[5] FROM other WHERE k = 1; DELETE FROM t WHERE k = 1; APPLY BATCH;
-- error INVALID: List index out of bound [errors#invalid]
@as ann BEGIN BATCH DELETE l[5] FROM other WHERE k = 1; DELETE FROM t WHERE k = 1 IF EXISTS; APPLY BATCH;
-- error UNAUTHORIZED: User ann has no SELECT permission on <table $KS.other> or any of its parents [errors#unauthorized]
PREPARE pop AS DELETE l[5] FROM other WHERE k = ?;
-- prepared (k int [key 0])
PREPARE claim AS INSERT INTO t (k) VALUES (?) IF NOT EXISTS;
-- prepared (k int [key 0])
@as ann BATCH LOGGED pop (1), claim (2);
-- error UNAUTHORIZED: User ann has no SELECT permission on <table $KS.other> or any of its parents [errors#unauthorized]

# Results show masks, a test needs SELECT_MASKED, and a copy needs UNMASK.
@as ann BATCH LOGGED claim (2), claim (1);
-- [applied] boolean | k int | l list<int> | pin int | v int
-- false             | 1     | []          | 0       | 5
@as ann BEGIN TRANSACTION LET x = (SELECT * FROM t WHERE k = 1); SELECT x.v, x.pin, x.pin + 1, x.l[0]; COMMIT TRANSACTION;
-- x.v int | x.pin int | x.pin + 1 int | x.l[0] int
-- 5       | 0         | 1             | null
@as ann BEGIN TRANSACTION SELECT v, pin FROM t WHERE k = 1; COMMIT TRANSACTION;
-- v int | pin int
-- 5     | 0
@as ann BEGIN TRANSACTION SELECT v FROM t WHERE k = 1 AND pin = 1234 ALLOW FILTERING; COMMIT TRANSACTION;
-- error UNAUTHORIZED: User ann has no UNMASK nor SELECT_MASKED permission on table $KS.t, cannot query masked columns [pin] [errors#unauthorized]
@as ann BEGIN TRANSACTION LET x = (SELECT * FROM t WHERE k = 1); SELECT [applied], x.pin; IF x.pin = 1234 THEN END IF COMMIT TRANSACTION;
-- error UNAUTHORIZED: User ann has no UNMASK nor SELECT_MASKED permission on table $KS.t, cannot query masked columns [pin] [errors#unauthorized]
@as ann BEGIN TRANSACTION DELETE l[5] FROM t WHERE k = 1; COMMIT TRANSACTION;
-- error UNAUTHORIZED: User ann has no UNMASK nor SELECT_MASKED permission on table $KS.t, cannot query masked columns [l] [errors#unauthorized]
GRANT SELECT_MASKED ON t TO ann;
-- ok
@as ann BEGIN TRANSACTION LET x = (SELECT * FROM t WHERE k = 1); SELECT [applied], x.pin; IF x.pin = 1234 THEN END IF COMMIT TRANSACTION;
-- [applied] boolean | x.pin int
-- true              | 0
@as ann BEGIN TRANSACTION LET x = (SELECT * FROM t WHERE k = 1); SELECT x.pin; UPDATE t SET v = x.pin + 1 WHERE k = 1; COMMIT TRANSACTION;
-- error UNAUTHORIZED: User ann has no UNMASK permission on <table $KS.t> or any of its parents [errors#unauthorized]
GRANT UNMASK ON t TO ann;
-- ok
@as ann BEGIN TRANSACTION LET x = (SELECT * FROM t WHERE k = 1); SELECT x.pin; UPDATE t SET v = x.pin + 1 WHERE k = 1; COMMIT TRANSACTION;
-- x.pin int
-- 1234

# Each table is audited, and a write does not hide the reads.
CREATE ROLE bob WITH LOGIN = true AND SUPERUSER = true AND PASSWORD = '$PASSWORD';
-- ok
UPDATE system.config SET value = 'DML' WHERE name = 'audit_categories';
-- ok
@as bob BEGIN TRANSACTION LET x = (SELECT * FROM t WHERE k = 1); SELECT x.v; COMMIT TRANSACTION;
-- x.v int
-- 1235
@as bob BEGIN TRANSACTION LET x = (SELECT * FROM t WHERE k = 1); UPDATE other SET v = x.v WHERE k = 1; COMMIT TRANSACTION;
-- ok
UPDATE system.config SET value = 'QUERY' WHERE name = 'audit_categories';
-- ok
@as bob BEGIN TRANSACTION LET x = (SELECT * FROM t WHERE k = 1); SELECT x.v; DELETE FROM t WHERE k = 2; COMMIT TRANSACTION;
-- x.v int
-- 1235
SELECT category, table_name FROM system.audit_log WHERE username = 'bob' ALLOW FILTERING;
-- category text | table_name text
-- 'DML'         | 'other'
-- 'DML'         | 't'
-- 'QUERY'       | 't'
UPDATE system.config SET value = 'AUTH,DCL' WHERE name = 'audit_categories';
-- ok

# Guardrails see what references write.
ALTER TABLE other WITH large_data_guardrails_enabled = true;
-- updated table $KS.other
UPDATE system.config SET value = '2' WHERE name = 'large_collection_elements_fail_threshold';
-- ok
BEGIN TRANSACTION LET x = (SELECT * FROM t WHERE k = 1); UPDATE other SET l = [x.v, x.v, x.v] WHERE k = 1; COMMIT TRANSACTION;
-- error INVALID: A write of 3 elements is forbidden by the guardrail large_collection_elements_fail_threshold [errors#limit]
BEGIN TRANSACTION UPDATE other SET l = [1, 2, 3] WHERE k = 1; COMMIT TRANSACTION;
-- error INVALID: A write of 3 elements is forbidden by the guardrail large_collection_elements_fail_threshold [errors#limit]
UPDATE system.config SET value = 'ALL' WHERE name = 'write_consistency_levels_warned';
-- ok
UPDATE system.config SET value = 'TWO' WHERE name = 'write_consistency_levels_disallowed';
-- ok
@consistency TWO BEGIN TRANSACTION DELETE FROM other WHERE k = 1; COMMIT TRANSACTION;
-- error INVALID: A write at consistency level TWO is forbidden by the guardrail write_consistency_levels_disallowed [errors#limit]
@consistency ALL BEGIN TRANSACTION SELECT * FROM other WHERE k = 1; DELETE FROM other WHERE k = 1; COMMIT TRANSACTION;
-- k int | l list<int> | v int
-- 1     | [1]         | 1235
-- warning: A write at consistency level ALL is not recommended by the guardrail write_consistency_levels_warned

# Counters and views take no transactions.
CREATE KEYSPACE strong WITH replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 1} AND consistency = 'global';
-- created keyspace strong
CREATE TABLE strong.hits (k int PRIMARY KEY, n counter);
-- created table strong.hits
BEGIN TRANSACTION UPDATE strong.hits SET n += 1 WHERE k = 1; COMMIT TRANSACTION;
-- error INVALID: A transaction cannot use strong.hits, which is a counter table (line 1:25 'strong.hits'); keep the value in a bigint column, and change it with += [errors#transaction]
CREATE MATERIALIZED VIEW by_v AS SELECT * FROM other WHERE v IS NOT NULL AND k IS NOT NULL PRIMARY KEY (v, k);
-- created table $KS.by_v
BEGIN TRANSACTION SELECT * FROM by_v WHERE v = 1; COMMIT TRANSACTION;
-- error INVALID: A transaction cannot use $KS.by_v, which is a materialized view (line 1:32 'by_v'); use its base table [errors#transaction]
BEGIN TRANSACTION DELETE FROM t WHERE k = ?; COMMIT TRANSACTION;
-- error INVALID: Invalid amount of bind variables: expected 1 but 0 were bound; gocql sends values only if it prepares the statement; end it with the comment -- batch [errors#markers]

# Each branch needs its permissions, and a read by a unique index those of any read.
CREATE TABLE users (k int PRIMARY KEY, email text NOT NULL MASKED WITH DEFAULT, name text, pin int MASKED WITH mask_replace(0)) WITH transactional_mode = 'full';
-- created table $KS.users
CREATE UNIQUE INDEX ON users (email);
-- updated table $KS.users
CREATE UNIQUE INDEX ON users (name);
-- updated table $KS.users
INSERT INTO users (k, email, name, pin) VALUES (1, 'a', 'ann', 1234);
-- ok
CREATE ROLE eve WITH LOGIN = true AND PASSWORD = '$PASSWORD';
-- ok
@as eve BEGIN TRANSACTION SELECT k FROM users WHERE name = 'ann'; COMMIT TRANSACTION;
-- error UNAUTHORIZED: User eve has no SELECT permission on <table $KS.users> or any of its parents [errors#unauthorized]
GRANT SELECT ON users TO eve;
-- ok
@as eve BEGIN TRANSACTION SELECT k, pin FROM users WHERE name = 'ann'; COMMIT TRANSACTION;
-- k int | pin int
-- 1     | 0
@as eve BEGIN TRANSACTION LET u = (SELECT * FROM users WHERE name = 'ann'); SELECT coalesce(u.pin, 1); COMMIT TRANSACTION;
-- system.coalesce(u.pin, 1) int
-- 0
@as eve BEGIN TRANSACTION LET u = (SELECT k FROM users WHERE email = 'a'); SELECT u.k; COMMIT TRANSACTION;
-- error UNAUTHORIZED: User eve has no UNMASK nor SELECT_MASKED permission on table $KS.users, cannot query masked columns [email] [errors#unauthorized]
@as eve BEGIN TRANSACTION LET u = (SELECT * FROM users WHERE k = 1); SELECT [branch]; IF u IS NULL THEN ELSE IF coalesce(u.pin, 0) = 1234 THEN END IF COMMIT TRANSACTION;
-- error UNAUTHORIZED: User eve has no UNMASK nor SELECT_MASKED permission on table $KS.users, cannot query masked columns [pin] [errors#unauthorized]
@as eve BEGIN TRANSACTION LET u = (SELECT * FROM users WHERE k = 1); IF u IS NOT NULL THEN ELSE DELETE FROM users WHERE k = 1; END IF COMMIT TRANSACTION;
-- error UNAUTHORIZED: User eve has no MODIFY permission on <table $KS.users> or any of its parents [errors#unauthorized]

# The test of NOT NULL needs no SELECT, but a calculation does.
REVOKE SELECT ON users FROM eve;
-- ok
GRANT MODIFY ON users TO eve;
-- ok
@as eve UPDATE users SET pin = 1 WHERE k = 1;
-- ok
@as eve UPDATE users SET pin = 1 WHERE k = 2;
-- error INVALID: Column 'email' is NOT NULL, and the row would have no value for it; set it in this write [errors#constraint]
@as eve UPDATE users SET pin = coalesce(pin, 0) + 1 WHERE k = 1;
-- error UNAUTHORIZED: User eve has no SELECT permission on <table $KS.users> or any of its parents [errors#unauthorized]
