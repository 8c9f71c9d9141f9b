# Logged and unlogged batches.
CREATE TABLE t (pk int, ck int, v int, PRIMARY KEY (pk, ck));
-- created table $KS.t
BEGIN BATCH INSERT INTO t (pk, ck, v) VALUES (1, 1, 1); INSERT INTO t (pk, ck, v) VALUES (1, 2, 2); UPDATE t SET v = 3 WHERE pk = 1 AND ck = 3; APPLY BATCH;
-- ok
SELECT * FROM t WHERE pk = 1;
-- pk int | ck int | v int
-- 1      | 1      | 1
-- 1      | 2      | 2
-- 1      | 3      | 3
BEGIN UNLOGGED BATCH DELETE FROM t WHERE pk = 1 AND ck = 1; INSERT INTO t (pk, ck, v) VALUES (2, 1, 1); APPLY BATCH;
-- ok
SELECT * FROM t WHERE pk IN (1, 2);
-- pk int | ck int | v int
-- 1      | 2      | 2
-- 1      | 3      | 3
-- 2      | 1      | 1
BEGIN BATCH APPLY BATCH;
-- ok
BEGIN BATCH SELECT * FROM t; APPLY BATCH;
-- error SYNTAX_ERROR: line 1:12 expected USING, INSERT, UPDATE, DELETE or APPLY but found 'SELECT' [errors#syntax]
BEGIN COUNTER BATCH INSERT INTO t (pk, ck, v) VALUES (1, 1, 1); APPLY BATCH;
-- error INVALID: Cannot include non-counter statement in a counter batch (line 1:20 'INSERT INTO t (pk, ck, v) VALUES (1, 1, ...'); use a batch of its own [errors#counter]
BEGIN BATCH INSERT INTO t (pk, ck, nope) VALUES (1, 1, 1); APPLY BATCH;
-- error INVALID: Undefined column name nope in table $KS.t (line 1:35 'nope') [errors#unknown-column]
