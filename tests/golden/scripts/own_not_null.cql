# A strongly consistent table tests NOT NULL on the resulting row.
CREATE TABLE t (k int, c int, email text NOT NULL, v int, n int, l list<int>, PRIMARY KEY (k, c)) WITH transactional_mode = 'full';
-- created table $KS.t
INSERT INTO t (k, c, email) VALUES (1, 1, 'a');
-- ok
INSERT INTO t (k, c, email) VALUES (2, 1, 'b');
-- ok
UPDATE t SET v = 1 WHERE k = 1 AND c = 1;
-- ok
INSERT INTO t (k, c, n) VALUES (1, 1, 1);
-- ok
UPDATE t SET v = 1 WHERE k = 1 AND c = 2;
-- error INVALID: Column 'email' is NOT NULL, and the row would have no value for it; set it in this write [errors#constraint]
INSERT INTO t (k, c) VALUES (1, 2);
-- error INVALID: Column 'email' is NOT NULL, and the row would have no value for it; set it in this write [errors#constraint]
UPDATE t SET l += [1] WHERE k = 1 AND c = 2;
-- error INVALID: Column 'email' is NOT NULL, and the row would have no value for it; set it in this write [errors#constraint]
UPDATE t SET n = coalesce(n, 0) + 1 WHERE k = 1 AND c = 2;
-- error INVALID: Column 'email' is NOT NULL, and the row would have no value for it; set it in this write [errors#constraint]
UPDATE t SET v = 9 WHERE k = 1 AND c IN (1, 2);
-- error INVALID: Column 'email' is NOT NULL, and the row would have no value for it; set it in this write [errors#constraint]
UPDATE t SET v = 9 WHERE k IN (1, 2, 3) AND c = 1;
-- error INVALID: Column 'email' is NOT NULL, and the row would have no value for it; set it in this write [errors#constraint]
SELECT * FROM t WHERE k IN (1, 2, 3);
-- k int | c int | email text | l list<int> | n int | v int
-- 1     | 1     | 'a'        | null        | 1     | 1
-- 2     | 1     | 'b'        | null        | null  | null
UPDATE t SET v = 2 WHERE k IN (1, 2) AND c = 1;
-- ok

# What writes no value creates no row.
UPDATE t SET v = null, n += 1 WHERE k = 1 AND c = 2;
-- ok
DELETE v FROM t WHERE k = 1 AND c = 2;
-- ok
DELETE email FROM t WHERE k = 1 AND c = 1;
-- error INVALID: Column 'email' can not be set to null. (line 1:18 't'); it is NOT NULL; delete the whole row [errors#constraint]
UPDATE t SET email = null WHERE k = 1 AND c = 1;
-- error INVALID: The value for column 'email' is null, and does not satisfy its constraint NOT NULL; leave the column unset, as with DEFAULT UNSET in INSERT JSON; only DELETE removes a constrained value [errors#constraint]

# Conditions come first.
UPDATE t SET v = 3 WHERE k = 1 AND c = 1 IF EXISTS;
-- [applied] boolean
-- true
UPDATE t SET v = 3 WHERE k = 1 AND c = 2 IF EXISTS;
-- [applied] boolean
-- false
UPDATE t SET v = 3 WHERE k = 1 AND c = 1 IF v = 0;
-- [applied] boolean | v int
-- false             | 3
UPDATE t SET v = 3 WHERE k = 1 AND c = 2 IF v = null;
-- error INVALID: Column 'email' is NOT NULL, and the row would have no value for it; set it in this write [errors#constraint]
INSERT INTO t (k, c, v) VALUES (1, 2, 3) IF NOT EXISTS;
-- error INVALID: Column 'email' is NOT NULL, and the row would have no value for it; set it in this write [errors#constraint]

# The statements of a batch or transaction count together.
BEGIN BATCH UPDATE t SET v = 4 WHERE k = 3 AND c = 1; UPDATE t SET email = 'c' WHERE k = 3 AND c = 1; UPDATE t SET v = 4 WHERE k = 2 AND c = 1; APPLY BATCH;
-- ok
BEGIN BATCH UPDATE t SET v = 5 WHERE k = 2 AND c = 1; UPDATE t SET v = 5 WHERE k = 4 AND c = 1; APPLY BATCH;
-- error INVALID: Column 'email' is NOT NULL, and the row would have no value for it; set it in this write [errors#constraint]
BEGIN BATCH UPDATE t SET v = 5 WHERE k = 2 AND c = 1 IF EXISTS; UPDATE t SET v = 5 WHERE k = 4 AND c = 1; APPLY BATCH;
-- error INVALID: Column 'email' is NOT NULL, and the row would have no value for it; set it in this write [errors#constraint]
BEGIN BATCH UPDATE t SET v = 5 WHERE k = 2 AND c = 1 IF EXISTS; DELETE FROM t WHERE k = 2; APPLY BATCH;
-- error INVALID: Column 'email' is NOT NULL, and the row would have no value for it; set it in this write [errors#constraint]
BEGIN TRANSACTION UPDATE t SET n = 6 WHERE k = 1 AND c = 1; COMMIT TRANSACTION;
-- ok
BEGIN TRANSACTION UPDATE t SET n = 6 WHERE k = 4 AND c = 1; COMMIT TRANSACTION;
-- error INVALID: Column 'email' is NOT NULL, and the row would have no value for it; set it in this write [errors#constraint]
BEGIN TRANSACTION UPDATE t SET n = 7 WHERE k = 1 AND c = 1; UPDATE t SET n = 7 WHERE k = 4 AND c = 1; COMMIT TRANSACTION;
-- error INVALID: Column 'email' is NOT NULL, and the row would have no value for it; set it in this write [errors#constraint]
BEGIN TRANSACTION DELETE FROM t WHERE k = 1 AND c > 0; UPDATE t SET n = 7 WHERE k = 1 AND c = 1; COMMIT TRANSACTION;
-- error INVALID: Column 'email' is NOT NULL, and the row would have no value for it; set it in this write [errors#constraint]
BEGIN TRANSACTION LET x = (SELECT email FROM t WHERE k = 1 AND c = 1); UPDATE t SET n = 8 WHERE k = 5 AND c = 1; UPDATE t SET email = x.email WHERE k = 5 AND c = 1; COMMIT TRANSACTION;
-- ok
BEGIN TRANSACTION LET x = (SELECT v FROM t WHERE k = 4 AND c = 1); SELECT [branch]; IF x IS NOT NULL THEN UPDATE t SET v = 1 WHERE k = 4 AND c = 1; ELSE UPDATE t SET v = 1 WHERE k = 5 AND c = 1; END IF COMMIT TRANSACTION;
-- [branch] int
-- 2
SELECT * FROM t WHERE k IN (1, 2, 3, 4, 5);
-- k int | c int | email text | l list<int> | n int | v int
-- 1     | 1     | 'a'        | null        | 6     | 3
-- 2     | 1     | 'b'        | null        | null  | 4
-- 3     | 1     | 'c'        | null        | null  | 4
-- 5     | 1     | 'a'        | null        | 8     | 1

# A table with a unique index is written under locks.
CREATE TABLE u (k int PRIMARY KEY, email text NOT NULL, name text) WITH transactional_mode = 'full';
-- created table $KS.u
CREATE UNIQUE INDEX ON u (name);
-- updated table $KS.u
INSERT INTO u (k, email) VALUES (1, 'a');
-- ok
UPDATE u SET name = 'x' WHERE k = 2;
-- error INVALID: Column 'email' is NOT NULL, and the row would have no value for it; set it in this write [errors#constraint]
UPDATE u SET name = 'x' WHERE k = 1;
-- ok
SELECT * FROM u WHERE name = 'x';
-- k int | email text | name text
-- 1     | 'a'        | 'x'

# Each row needs a static column, and the static row needs no regular one.
CREATE TABLE s (k int, c int, owner text STATIC NOT NULL, note text STATIC, v int NOT NULL, PRIMARY KEY (k, c)) WITH transactional_mode = 'full';
-- created table $KS.s
INSERT INTO s (k, c, v) VALUES (1, 1, 1);
-- error INVALID: Column 'owner' is NOT NULL, and the row would have no value for it; set it in this write [errors#constraint]
UPDATE s SET note = 'n' WHERE k = 1;
-- error INVALID: Column 'owner' is NOT NULL, and the row would have no value for it; set it in this write [errors#constraint]
UPDATE s SET owner = 'o' WHERE k = 1;
-- ok
UPDATE s SET note = 'n' WHERE k = 1;
-- ok
INSERT INTO s (k, c, v) VALUES (1, 1, 1);
-- ok
INSERT INTO s (k, c, owner) VALUES (1, 2, 'p');
-- error INVALID: Column 'v' is NOT NULL, and the row would have no value for it; set it in this write [errors#constraint]
UPDATE s SET v = 2 WHERE k = 1 AND c = 2 IF EXISTS;
-- [applied] boolean
-- false
BEGIN TRANSACTION INSERT INTO s (k, c, v) VALUES (1, 2, 2); UPDATE s SET note = 'm' WHERE k = 1; COMMIT TRANSACTION;
-- ok
BEGIN TRANSACTION INSERT INTO s (k, c, v) VALUES (2, 2, 2); COMMIT TRANSACTION;
-- error INVALID: Column 'owner' is NOT NULL, and the row would have no value for it; set it in this write [errors#constraint]
BEGIN TRANSACTION DELETE FROM s WHERE k = 1; INSERT INTO s (k, c, v) VALUES (1, 3, 3); COMMIT TRANSACTION;
-- error INVALID: Column 'owner' is NOT NULL, and the row would have no value for it; set it in this write [errors#constraint]
SELECT * FROM s;
-- k int | c int | note text | owner text | v int
-- 1     | 1     | 'm'       | 'o'        | 1
-- 1     | 2     | 'm'       | 'o'        | 2

# A row from before the constraint must get the column with its next value.
ALTER TABLE u ADD age int NOT NULL;
-- updated table $KS.u
UPDATE u SET email = 'b' WHERE k = 1;
-- error INVALID: Column 'age' is NOT NULL, and the row would have no value for it; set it in this write [errors#constraint]
UPDATE u SET age = 1 WHERE k = 1;
-- ok
