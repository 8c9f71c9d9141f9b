# A strongly consistent table tests NOT NULL on the resulting row.
CREATE TABLE t (k int, c int, email text NOT NULL, v int, n int, l list<int>, PRIMARY KEY (k, c)) WITH transactional_mode = 'full';
INSERT INTO t (k, c, email) VALUES (1, 1, 'a');
INSERT INTO t (k, c, email) VALUES (2, 1, 'b');
UPDATE t SET v = 1 WHERE k = 1 AND c = 1;
INSERT INTO t (k, c, n) VALUES (1, 1, 1);
UPDATE t SET v = 1 WHERE k = 1 AND c = 2;
INSERT INTO t (k, c) VALUES (1, 2);
UPDATE t SET l += [1] WHERE k = 1 AND c = 2;
UPDATE t SET n = coalesce(n, 0) + 1 WHERE k = 1 AND c = 2;
UPDATE t SET v = 9 WHERE k = 1 AND c IN (1, 2);
UPDATE t SET v = 9 WHERE k IN (1, 2, 3) AND c = 1;
SELECT * FROM t WHERE k IN (1, 2, 3);
UPDATE t SET v = 2 WHERE k IN (1, 2) AND c = 1;

# What writes no value creates no row.
UPDATE t SET v = null, n += 1 WHERE k = 1 AND c = 2;
DELETE v FROM t WHERE k = 1 AND c = 2;
DELETE email FROM t WHERE k = 1 AND c = 1;
UPDATE t SET email = null WHERE k = 1 AND c = 1;

# Conditions come first.
UPDATE t SET v = 3 WHERE k = 1 AND c = 1 IF EXISTS;
UPDATE t SET v = 3 WHERE k = 1 AND c = 2 IF EXISTS;
UPDATE t SET v = 3 WHERE k = 1 AND c = 1 IF v = 0;
UPDATE t SET v = 3 WHERE k = 1 AND c = 2 IF v = null;
INSERT INTO t (k, c, v) VALUES (1, 2, 3) IF NOT EXISTS;

# The statements of a batch or transaction count together.
BEGIN BATCH UPDATE t SET v = 4 WHERE k = 3 AND c = 1; UPDATE t SET email = 'c' WHERE k = 3 AND c = 1; UPDATE t SET v = 4 WHERE k = 2 AND c = 1; APPLY BATCH;
BEGIN BATCH UPDATE t SET v = 5 WHERE k = 2 AND c = 1; UPDATE t SET v = 5 WHERE k = 4 AND c = 1; APPLY BATCH;
BEGIN BATCH UPDATE t SET v = 5 WHERE k = 2 AND c = 1 IF EXISTS; UPDATE t SET v = 5 WHERE k = 4 AND c = 1; APPLY BATCH;
BEGIN BATCH UPDATE t SET v = 5 WHERE k = 2 AND c = 1 IF EXISTS; DELETE FROM t WHERE k = 2; APPLY BATCH;
BEGIN TRANSACTION UPDATE t SET n = 6 WHERE k = 1 AND c = 1; COMMIT TRANSACTION;
BEGIN TRANSACTION UPDATE t SET n = 6 WHERE k = 4 AND c = 1; COMMIT TRANSACTION;
BEGIN TRANSACTION UPDATE t SET n = 7 WHERE k = 1 AND c = 1; UPDATE t SET n = 7 WHERE k = 4 AND c = 1; COMMIT TRANSACTION;
BEGIN TRANSACTION DELETE FROM t WHERE k = 1 AND c > 0; UPDATE t SET n = 7 WHERE k = 1 AND c = 1; COMMIT TRANSACTION;
BEGIN TRANSACTION LET x = (SELECT email FROM t WHERE k = 1 AND c = 1); UPDATE t SET n = 8 WHERE k = 5 AND c = 1; UPDATE t SET email = x.email WHERE k = 5 AND c = 1; COMMIT TRANSACTION;
BEGIN TRANSACTION LET x = (SELECT v FROM t WHERE k = 4 AND c = 1); SELECT [branch]; IF x IS NOT NULL THEN UPDATE t SET v = 1 WHERE k = 4 AND c = 1; ELSE UPDATE t SET v = 1 WHERE k = 5 AND c = 1; END IF COMMIT TRANSACTION;
SELECT * FROM t WHERE k IN (1, 2, 3, 4, 5);

# A table with a unique index is written under locks.
CREATE TABLE u (k int PRIMARY KEY, email text NOT NULL, name text) WITH transactional_mode = 'full';
CREATE UNIQUE INDEX ON u (name);
INSERT INTO u (k, email) VALUES (1, 'a');
UPDATE u SET name = 'x' WHERE k = 2;
UPDATE u SET name = 'x' WHERE k = 1;
SELECT * FROM u WHERE name = 'x';

# Each row needs a static column, and the static row needs no regular one.
CREATE TABLE s (k int, c int, owner text STATIC NOT NULL, note text STATIC, v int NOT NULL, PRIMARY KEY (k, c)) WITH transactional_mode = 'full';
INSERT INTO s (k, c, v) VALUES (1, 1, 1);
UPDATE s SET note = 'n' WHERE k = 1;
UPDATE s SET owner = 'o' WHERE k = 1;
UPDATE s SET note = 'n' WHERE k = 1;
INSERT INTO s (k, c, v) VALUES (1, 1, 1);
INSERT INTO s (k, c, owner) VALUES (1, 2, 'p');
UPDATE s SET v = 2 WHERE k = 1 AND c = 2 IF EXISTS;
BEGIN TRANSACTION INSERT INTO s (k, c, v) VALUES (1, 2, 2); UPDATE s SET note = 'm' WHERE k = 1; COMMIT TRANSACTION;
BEGIN TRANSACTION INSERT INTO s (k, c, v) VALUES (2, 2, 2); COMMIT TRANSACTION;
BEGIN TRANSACTION DELETE FROM s WHERE k = 1; INSERT INTO s (k, c, v) VALUES (1, 3, 3); COMMIT TRANSACTION;
SELECT * FROM s;

# A row from before the constraint must get the column with its next value.
ALTER TABLE u ADD age int NOT NULL;
UPDATE u SET email = 'b' WHERE k = 1;
UPDATE u SET age = 1 WHERE k = 1;
