# Spellings of SQL that have one meaning.
CREATE TABLE t (id integer NOT NULL PRIMARY KEY, age int CHECK (age > 0 AND age <> 7));
-- created table $KS.t
ALTER TABLE t ADD COLUMN ok bool;
-- updated table $KS.t
INSERT INTO t (id, age, ok) VALUES (1, 10, true), (2, 20, false);
-- ok
# One wrong row keeps all from being written.
INSERT INTO t (id, age) VALUES (3, 30), (4, 7);
-- error INVALID: The value for column 'age' does not satisfy its constraint age != 7 [errors#constraint]
INSERT INTO t (id, age) VALUES (3, 30), (4);
-- error INVALID: Unmatched column names/values (line 1:40 '(4)'); got 2 columns and 1 values [errors#write]
INSERT INTO t (id, age) VALUES (3, 30), (4, 40) IF NOT EXISTS;
-- error INVALID: An INSERT of several rows cannot have IF NOT EXISTS (line 1:48 'IF NOT EXISTS'); send one INSERT ... IF NOT EXISTS for each row; to insert all or none, put those into a batch [errors#condition]
SELECT id, age FROM t WHERE id IN (1, 2, 3, 4) AND age <> 20 ALLOW FILTERING;
-- id int | age int
-- 1      | 10
# USING holds for each row.
PREPARE two AS INSERT INTO t (id, age) VALUES (?, ?), (?, ?) USING TIMESTAMP ?;
-- prepared (id int, age int, id int [key 0], age int, [timestamp] bigint)
EXECUTE two (5, 50, 6, 60, 1234);
-- ok
SELECT id, writetime(age) AS at FROM t WHERE id IN (5, 6);
-- id int | at bigint
-- 5      | 1234
-- 6      | 1234
BATCH LOGGED two (5, 50, 6, 60, 1234);
-- error INVALID: Invalid statement in batch: only UPDATE, INSERT and DELETE statements are allowed. An INSERT of several rows is a batch itself; add each row as a statement. [errors#invalid]
BEGIN BATCH INSERT INTO t (id) VALUES (7), (8) DELETE FROM t WHERE id = 1 APPLY BATCH;
-- ok
ALTER TABLE t RENAME COLUMN id TO k;
-- updated table $KS.t
ALTER TABLE t DROP COLUMN ok;
-- updated table $KS.t
SELECT * FROM t WHERE k IN (1, 7, 8);
-- k int | age int
-- 7     | null
-- 8     | null
CREATE TABLE s (id int PRIMARY KEY, v int) WITH transactional_mode = 'full';
-- created table $KS.s
INSERT INTO s (id, v) VALUES (1, 10), (2, 20);
-- ok
BEGIN TRANSACTION LET a = (SELECT v FROM s WHERE id = 1); INSERT INTO s (id, v) VALUES (3, 30), (4, a.v); COMMIT TRANSACTION;
-- ok
SELECT * FROM s WHERE id IN (2, 3, 4);
-- id int | v int
-- 2      | 20
-- 3      | 30
-- 4      | 10
