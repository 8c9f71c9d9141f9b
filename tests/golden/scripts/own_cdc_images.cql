# A pre-image (0) exists only if the row did. With true it has the written columns; `dX` is cdc$deleted_X.
CREATE TABLE written (p int, c int, s int STATIC, v int, w int, PRIMARY KEY (p, c)) WITH cdc = {'enabled': true, 'preimage': true};
-- created table $KS.written
INSERT INTO written (p, c, v) VALUES (1, 1, 1);
-- ok
UPDATE written SET w = 2 WHERE p = 1 AND c = 1;
-- ok
UPDATE written SET v = null WHERE p = 1 AND c = 1;
-- ok
DELETE FROM written WHERE p = 1 AND c = 1;
-- ok
SELECT "cdc$batch_seq_no" AS n, "cdc$operation" AS op, c, v, "cdc$deleted_v" AS dv, w, "cdc$deleted_w" AS dw FROM written_scylla_cdc_log;
-- n int | op tinyint | c int | v int | dv boolean | w int | dw boolean
-- 0     | 2          | 1     | 1     | null       | null  | null
-- 0     | 0          | 1     | null  | null       | null  | true
-- 1     | 1          | 1     | null  | null       | 2     | null
-- 0     | 0          | 1     | 1     | null       | null  | null
-- 1     | 1          | 1     | null  | true       | null  | null
-- 0     | 0          | 1     | null  | true       | 2     | null
-- 1     | 3          | 1     | null  | null       | null  | null

# A post-image (9) has all columns, and follows inserts and updates.
CREATE TABLE post (p int, c int, s int STATIC, v int, w int, PRIMARY KEY (p, c)) WITH cdc = {'enabled': true, 'postimage': true, 'delta': 'keys'};
-- created table $KS.post
INSERT INTO post (p, c, v) VALUES (1, 1, 1);
-- ok
UPDATE post SET w = 2 WHERE p = 1 AND c = 1;
-- ok
UPDATE post SET v = null WHERE p = 1 AND c = 1;
-- ok
DELETE FROM post WHERE p = 1 AND c = 1;
-- ok
SELECT "cdc$batch_seq_no" AS n, "cdc$operation" AS op, c, v, "cdc$deleted_v" AS dv, w, "cdc$deleted_w" AS dw FROM post_scylla_cdc_log;
-- n int | op tinyint | c int | v int | dv boolean | w int | dw boolean
-- 0     | 2          | 1     | null  | null       | null  | null
-- 1     | 9          | 1     | 1     | null       | null  | null
-- 0     | 1          | 1     | null  | null       | null  | null
-- 1     | 9          | 1     | 1     | null       | 2     | null
-- 0     | 1          | 1     | null  | null       | null  | null
-- 1     | 9          | 1     | null  | null       | 2     | null
-- 0     | 3          | 1     | null  | null       | null  | null

# Both, with all columns.
CREATE TABLE t (p int, c int, s int STATIC, v int, w int, PRIMARY KEY (p, c)) WITH cdc = {'enabled': true, 'preimage': 'full', 'postimage': true};
-- created table $KS.t
INSERT INTO t (p, c, v) VALUES (1, 1, 1);
-- ok
UPDATE t SET w = 2 WHERE p = 1 AND c = 1;
-- ok
UPDATE t SET v = null WHERE p = 1 AND c = 1;
-- ok
DELETE FROM t WHERE p = 1 AND c = 1;
-- ok
SELECT "cdc$batch_seq_no" AS n, "cdc$operation" AS op, c, v, "cdc$deleted_v" AS dv, w, "cdc$deleted_w" AS dw FROM t_scylla_cdc_log;
-- n int | op tinyint | c int | v int | dv boolean | w int | dw boolean
-- 0     | 2          | 1     | 1     | null       | null  | null
-- 1     | 9          | 1     | 1     | null       | null  | null
-- 0     | 0          | 1     | 1     | null       | null  | true
-- 1     | 1          | 1     | null  | null       | 2     | null
-- 2     | 9          | 1     | 1     | null       | 2     | null
-- 0     | 0          | 1     | 1     | null       | 2     | null
-- 1     | 1          | 1     | null  | true       | null  | null
-- 2     | 9          | 1     | null  | null       | 2     | null
-- 0     | 0          | 1     | null  | true       | 2     | null
-- 1     | 3          | 1     | null  | null       | null  | null

# Pre-images come first and post-images last. Ranges and partitions have none.
TRUNCATE t;
-- ok
@timestamp 10 UPDATE t SET s = 1, v = 1 WHERE p = 1 AND c = 1;
-- ok
@timestamp 20 UPDATE t SET s = 2, w = 2 WHERE p = 1 AND c IN (1, 2);
-- ok
BEGIN BATCH UPDATE t USING TIMESTAMP 30 SET v = 3 WHERE p = 1 AND c = 1; UPDATE t USING TIMESTAMP 40 SET w = 4 WHERE p = 1 AND c = 1; APPLY BATCH;
-- ok
@timestamp 50 DELETE FROM t WHERE p = 1 AND c > 1;
-- ok
@timestamp 60 DELETE FROM t WHERE p = 1;
-- ok
SELECT writetime("cdc$operation") AS at, "cdc$batch_seq_no" AS n, "cdc$operation" AS op, "cdc$end_of_batch" AS last, c, s, v, w FROM t_scylla_cdc_log;
-- at bigint | n int | op tinyint | last boolean | c int | s int | v int | w int
-- 10        | 0     | 1          | null         | null  | 1     | null  | null
-- 10        | 1     | 1          | null         | 1     | null  | 1     | null
-- 10        | 2     | 9          | null         | null  | 1     | null  | null
-- 10        | 3     | 9          | true         | 1     | null  | 1     | null
-- 20        | 0     | 0          | null         | null  | 1     | null  | null
-- 20        | 1     | 0          | null         | 1     | null  | 1     | null
-- 20        | 2     | 1          | null         | null  | 2     | null  | null
-- 20        | 3     | 1          | null         | 1     | null  | null  | 2
-- 20        | 4     | 1          | null         | 2     | null  | null  | 2
-- 20        | 5     | 9          | null         | null  | 2     | null  | null
-- 20        | 6     | 9          | null         | 1     | null  | 1     | 2
-- 20        | 7     | 9          | true         | 2     | null  | null  | 2
-- 30        | 0     | 0          | null         | 1     | null  | 1     | 2
-- 30        | 1     | 1          | null         | 1     | null  | 3     | null
-- 30        | 2     | 9          | true         | 1     | null  | 3     | 2
-- 40        | 0     | 0          | null         | 1     | null  | 3     | 2
-- 40        | 1     | 1          | null         | 1     | null  | null  | 4
-- 40        | 2     | 9          | true         | 1     | null  | 3     | 4
-- 50        | 0     | 6          | null         | 1     | null  | null  | null
-- 50        | 1     | 7          | true         | null  | null  | null  | null
-- 60        | 0     | 4          | true         | null  | null  | null  | null

# Images have whole collections. Without clustering columns, a partition delete has a pre-image.
CREATE TABLE m (p int PRIMARY KEY, s set<int>, l list<int>) WITH cdc = {'enabled': true, 'preimage': 'full', 'postimage': true};
-- created table $KS.m
INSERT INTO m (p, s, l) VALUES (1, {1, 2}, [1, 2]);
-- ok
UPDATE m SET s += {3}, s -= {1}, l[0] = 3 WHERE p = 1;
-- ok
UPDATE m SET s = {4}, l = [0] + l WHERE p = 1;
-- ok
DELETE FROM m WHERE p = 1;
-- ok
SELECT "cdc$batch_seq_no" AS n, "cdc$operation" AS op, s, "cdc$deleted_s" AS ds, "cdc$deleted_elements_s" AS es, map_values(l) AS l FROM m_scylla_cdc_log;
-- n int | op tinyint | s set<int> | ds boolean | es set<int> | l list<int>
-- 0     | 2          | {1, 2}     | true       | null        | [1, 2]
-- 1     | 9          | {1, 2}     | null       | null        | [1, 2]
-- 0     | 0          | {1, 2}     | null       | null        | [1, 2]
-- 1     | 1          | {3}        | null       | {1}         | [3]
-- 2     | 9          | {2, 3}     | null       | null        | [3, 2]
-- 0     | 0          | {2, 3}     | null       | null        | [3, 2]
-- 1     | 1          | {4}        | true       | null        | [0]
-- 2     | 9          | {4}        | null       | null        | [0, 3, 2]
-- 0     | 0          | {4}        | null       | null        | [0, 3, 2]
-- 1     | 4          | null       | null       | null        | null

# A condition that fails logs nothing.
TRUNCATE t;
-- ok
INSERT INTO t (p, c, v) VALUES (1, 1, 1) IF NOT EXISTS;
-- [applied] boolean
-- true
UPDATE t SET w = 9 WHERE p = 1 AND c = 1 IF v = 9;
-- [applied] boolean | v int
-- false             | 1
UPDATE t SET w = 2 WHERE p = 1 AND c = 1 IF v = 1;
-- [applied] boolean
-- true
BEGIN BATCH UPDATE t SET s = 3 WHERE p = 1 IF s = null; UPDATE t SET v = 3 WHERE p = 1 AND c = 1; APPLY BATCH;
-- [applied] boolean
-- true
DELETE FROM t WHERE p = 1 AND c = 1 IF EXISTS;
-- [applied] boolean
-- true
SELECT "cdc$batch_seq_no" AS n, "cdc$operation" AS op, c, s, v, w, "cdc$deleted_w" AS dw FROM t_scylla_cdc_log;
-- n int | op tinyint | c int | s int | v int | w int | dw boolean
-- 0     | 2          | 1     | null  | 1     | null  | null
-- 1     | 9          | 1     | null  | 1     | null  | null
-- 0     | 0          | 1     | null  | 1     | null  | true
-- 1     | 1          | 1     | null  | null  | 2     | null
-- 2     | 9          | 1     | null  | 1     | 2     | null
-- 0     | 0          | 1     | null  | 1     | 2     | null
-- 1     | 1          | null  | 3     | null  | null  | null
-- 2     | 1          | 1     | null  | 3     | null  | null
-- 3     | 9          | null  | 3     | null  | null  | null
-- 4     | 9          | 1     | null  | 3     | 2     | null
-- 0     | 0          | 1     | null  | 3     | 2     | null
-- 1     | 3          | 1     | null  | null  | null  | null

# A strongly consistent table logs the same.
CREATE TABLE strong (p int, c int, s int STATIC, v int, w int, PRIMARY KEY (p, c)) WITH transactional_mode = 'full' AND cdc = {'enabled': true, 'preimage': 'full', 'postimage': true};
-- created table $KS.strong
INSERT INTO strong (p, c, v) VALUES (1, 1, 1) IF NOT EXISTS;
-- [applied] boolean
-- true
UPDATE strong SET w = 9 WHERE p = 1 AND c = 1 IF v = 9;
-- [applied] boolean | v int
-- false             | 1
UPDATE strong SET w = 2 WHERE p = 1 AND c = 1 IF v = 1;
-- [applied] boolean
-- true
BEGIN BATCH UPDATE strong SET s = 3 WHERE p = 1 IF s = null; UPDATE strong SET v = 3 WHERE p = 1 AND c = 1; APPLY BATCH;
-- [applied] boolean
-- true
DELETE FROM strong WHERE p = 1 AND c = 1 IF EXISTS;
-- [applied] boolean
-- true
SELECT "cdc$batch_seq_no" AS n, "cdc$operation" AS op, c, s, v, w, "cdc$deleted_w" AS dw FROM strong_scylla_cdc_log;
-- n int | op tinyint | c int | s int | v int | w int | dw boolean
-- 0     | 2          | 1     | null  | 1     | null  | null
-- 1     | 9          | 1     | null  | 1     | null  | null
-- 0     | 0          | 1     | null  | 1     | null  | true
-- 1     | 1          | 1     | null  | null  | 2     | null
-- 2     | 9          | 1     | null  | 1     | 2     | null
-- 0     | 0          | 1     | null  | 1     | 2     | null
-- 1     | 1          | null  | 3     | null  | null  | null
-- 2     | 1          | 1     | null  | 3     | null  | null
-- 3     | 9          | null  | 3     | null  | null  | null
-- 4     | 9          | 1     | null  | 3     | 2     | null
-- 0     | 0          | 1     | null  | 3     | 2     | null
-- 1     | 3          | 1     | null  | null  | null  | null
TRUNCATE strong;
-- ok
INSERT INTO strong (p, c, v) VALUES (1, 1, 10);
-- ok
BEGIN TRANSACTION UPDATE strong SET v -= 3 WHERE p = 1 AND c = 1; INSERT INTO strong (p, c, v) VALUES (3, 1, 3); COMMIT TRANSACTION;
-- ok
BEGIN TRANSACTION LET a = (SELECT v FROM strong WHERE p = 1 AND c = 1); IF a.v > 7 THEN DELETE FROM strong WHERE p = 1; END IF COMMIT TRANSACTION;
-- ok
SELECT "cdc$batch_seq_no" AS n, "cdc$operation" AS op, "cdc$end_of_batch" AS last, p, v FROM strong_scylla_cdc_log;
-- n int | op tinyint | last boolean | p int | v int
-- 0     | 2          | null         | 1     | 10
-- 1     | 9          | true         | 1     | 10
-- 0     | 0          | null         | 1     | 10
-- 1     | 1          | null         | 1     | 7
-- 2     | 9          | true         | 1     | 7
-- 0     | 2          | null         | 3     | 3
-- 1     | 9          | true         | 3     | 3

# What a transaction writes survives its deletions, which therefore form an earlier group.
TRUNCATE strong;
-- ok
INSERT INTO strong (p, c, v) VALUES (1, 1, 1);
-- ok
BEGIN TRANSACTION DELETE FROM strong WHERE p = 1; INSERT INTO strong (p, c, w) VALUES (1, 1, 2); COMMIT TRANSACTION;
-- ok
SELECT "cdc$batch_seq_no" AS n, "cdc$operation" AS op, c, v, w FROM strong_scylla_cdc_log;
-- n int | op tinyint | c int | v int | w int
-- 0     | 2          | 1     | 1     | null
-- 1     | 9          | 1     | 1     | null
-- 0     | 4          | null  | null  | null
-- 0     | 2          | 1     | null  | 2
-- 1     | 9          | 1     | null  | 2
