# Conditional batches, as text and in the protocol.
CREATE TABLE t (k int, c int, s int static, v int, w int, PRIMARY KEY (k, c));
-- created table $KS.t
CREATE TABLE u (k int PRIMARY KEY, v int);
-- created table $KS.u
BEGIN BATCH INSERT INTO t (k, c, v) VALUES (1, 1, 1) IF NOT EXISTS; INSERT INTO t (k, c, v) VALUES (1, 2, 2) IF NOT EXISTS; INSERT INTO t (k, c, v) VALUES (1, 3, 3); APPLY BATCH;
-- [applied] boolean
-- true
BEGIN UNLOGGED BATCH INSERT INTO t (k, c, v) VALUES (1, 4, 4) IF NOT EXISTS; INSERT INTO t (k, c, v) VALUES (1, 5, 5) IF NOT EXISTS; APPLY BATCH;
-- [applied] boolean
-- true
SELECT * FROM t;
-- k int | c int | s int | v int | w int
-- 1     | 1     | null  | 1     | null
-- 1     | 2     | null  | 2     | null
-- 1     | 3     | null  | 3     | null
-- 1     | 4     | null  | 4     | null
-- 1     | 5     | null  | 5     | null

# The result has the rows that conditions name, in their order, with the primary key.
BEGIN BATCH INSERT INTO t (k, c, v) VALUES (1, 3, 3) IF NOT EXISTS; INSERT INTO t (k, c, v) VALUES (1, 9, 9) IF NOT EXISTS; INSERT INTO t (k, c, v) VALUES (1, 1, 1) IF NOT EXISTS; APPLY BATCH;
-- [applied] boolean | k int | c int | s int | v int | w int
-- false             | 1     | 1     | null  | 1     | null
-- false             | 1     | 3     | null  | 3     | null
BEGIN BATCH UPDATE t SET w = 9 WHERE k = 1 AND c = 2 IF v = 0; APPLY BATCH;
-- [applied] boolean | k int | c int | v int
-- false             | 1     | 2     | 2
BEGIN BATCH UPDATE t SET w = 9 WHERE k = 1 AND c = 9 IF v = 0; APPLY BATCH;
-- [applied] boolean
-- false
BEGIN BATCH UPDATE t SET w = 9 WHERE k = 1 AND c = 2 IF w = 0; UPDATE t SET w = 9 WHERE k = 1 AND c = 1 IF v = 1; UPDATE t SET w = 9 WHERE k = 1 AND c = 3; APPLY BATCH;
-- [applied] boolean | k int | c int | w int | v int
-- false             | 1     | 1     | null  | 1
-- false             | 1     | 2     | null  | 2
BEGIN BATCH UPDATE t SET w = 9 WHERE k = 1 AND c = 9 IF EXISTS; APPLY BATCH;
-- [applied] boolean
-- false
BEGIN BATCH UPDATE t SET w = 9 WHERE k = 1 AND c = 9 IF EXISTS; UPDATE t SET w = 9 WHERE k = 1 AND c = 1 IF EXISTS; APPLY BATCH;
-- [applied] boolean | k int | c int | s int | v int | w int
-- false             | 1     | 1     | null  | 1     | null
BEGIN BATCH UPDATE t SET w = 9 WHERE k = 1 AND c = 9 IF EXISTS; UPDATE t SET w = 9 WHERE k = 1 AND c = 1 IF v = 1; APPLY BATCH;
-- [applied] boolean | k int | c int | s int | v int | w int
-- false             | 1     | 1     | null  | 1     | null
BEGIN BATCH UPDATE t SET w = 9 WHERE k = 1 AND c = 1 IF v = 1; UPDATE t SET w = 9 WHERE k = 1 AND c = 1 IF w = 1; APPLY BATCH;
-- [applied] boolean | k int | c int | v int | w int
-- false             | 1     | 1     | 1     | null
BEGIN BATCH UPDATE t SET w = 9 WHERE k = 1 AND c = 1 IF v = 0; UPDATE t SET w = 9 WHERE k = 1 AND c = 1 IF v = 0; APPLY BATCH;
-- [applied] boolean | k int | c int | v int
-- false             | 1     | 1     | 1
BEGIN BATCH INSERT INTO t (k, c, v) VALUES (1, 1, 1) IF NOT EXISTS; INSERT INTO t (k, c, v) VALUES (1, 1, 1) IF NOT EXISTS; APPLY BATCH;
-- [applied] boolean | k int | c int | s int | v int | w int
-- false             | 1     | 1     | null  | 1     | null
BEGIN BATCH UPDATE t SET s = 9 WHERE k = 1 IF s = 0; APPLY BATCH;
-- [applied] boolean | k int | c int | s int
-- false             | 1     | 1     | null
BEGIN BATCH UPDATE t SET s = 9 WHERE k = 1 IF s = 0; UPDATE t SET w = 9 WHERE k = 1 AND c = 2; APPLY BATCH;
-- [applied] boolean | k int | c int | s int
-- false             | 1     | 1     | null
BEGIN BATCH UPDATE t SET s = 9 WHERE k = 1 IF s = 0; UPDATE t SET w = 9 WHERE k = 1 AND c = 2 IF v = 2; APPLY BATCH;
-- [applied] boolean | k int | c int | s int | v int
-- false             | 1     | 2     | null  | 2
BEGIN BATCH UPDATE t SET s = 9 WHERE k = 1 IF EXISTS; UPDATE t SET w = 9 WHERE k = 1 AND c = 2; APPLY BATCH;
-- [applied] boolean | k int | c int | s int | v int | w int
-- false             | 1     | 1     | null  | 1     | null
BEGIN BATCH UPDATE t SET s = 9 WHERE k = 2 IF s = 0; UPDATE t SET w = 9 WHERE k = 2 AND c = 2; APPLY BATCH;
-- [applied] boolean
-- false
BEGIN BATCH UPDATE t SET s = 1 WHERE k = 1 IF s = null; UPDATE t SET w = 9 WHERE k = 1 AND c = 2 IF v = 2; APPLY BATCH;
-- [applied] boolean
-- true
BEGIN BATCH UPDATE t SET s = 9 WHERE k = 1 IF s = 0; APPLY BATCH;
-- [applied] boolean | k int | c int | s int
-- false             | 1     | 1     | 1
BEGIN BATCH UPDATE t SET s = 9 WHERE k = 1 IF s = 0; UPDATE t SET w = 9 WHERE k = 1 AND c = 9 IF v = 2; APPLY BATCH;
-- [applied] boolean | k int | c int | s int | v int
-- false             | 1     | null  | 1     | null
BEGIN BATCH UPDATE t SET s = 9 WHERE k = 1; UPDATE t SET w = 9 WHERE k = 1 AND c = 9 IF v = 2; APPLY BATCH;
-- [applied] boolean
-- false
BEGIN BATCH UPDATE t SET s = 9 WHERE k = 1; UPDATE t SET w = 9 WHERE k = 1 AND c = 9 IF EXISTS; APPLY BATCH;
-- [applied] boolean
-- false
BEGIN BATCH INSERT INTO t (k, c, v) VALUES (1, 1, 1) IF NOT EXISTS; APPLY BATCH;
-- [applied] boolean | k int | c int | s int | v int | w int
-- false             | 1     | 1     | null  | 1     | null
BEGIN BATCH INSERT INTO t (k, c, v) VALUES (1, 1, 1) IF NOT EXISTS; UPDATE t SET s = 9 WHERE k = 1; APPLY BATCH;
-- [applied] boolean | k int | c int | s int | v int | w int
-- false             | 1     | 1     | null  | 1     | null
BEGIN BATCH INSERT INTO t (k, c, v) VALUES (1, 1, 1) IF NOT EXISTS; UPDATE t SET s = 9 WHERE k = 1 IF s = 1; APPLY BATCH;
-- [applied] boolean | k int | c int | s int | v int | w int
-- false             | 1     | 1     | 1     | 1     | null
BEGIN BATCH INSERT INTO t (k, s) VALUES (1, 2) IF NOT EXISTS; APPLY BATCH;
-- [applied] boolean | k int | c int | s int | v int | w int
-- false             | 1     | 1     | 1     | null  | null
BEGIN BATCH INSERT INTO t (k, s) VALUES (1, 2) IF NOT EXISTS; INSERT INTO t (k, c, v) VALUES (1, 9, 9); APPLY BATCH;
-- [applied] boolean | k int | c int | s int | v int | w int
-- false             | 1     | 1     | 1     | 1     | null
BEGIN BATCH INSERT INTO t (k, s) VALUES (1, 2) IF NOT EXISTS; INSERT INTO t (k, c, v) VALUES (1, 9, 9) IF NOT EXISTS; APPLY BATCH;
-- [applied] boolean | k int | c int | s int | v int | w int
-- false             | 1     | null  | 1     | null  | null
BEGIN BATCH UPDATE t SET s = 9 WHERE k = 1 IF s = 0; DELETE FROM t WHERE k = 1; APPLY BATCH;
-- [applied] boolean | k int | c int | s int
-- false             | 1     | 1     | 1
BEGIN BATCH UPDATE t SET s = 9 WHERE k = 1 IF s = 0; DELETE FROM t WHERE k = 1 AND c > 1; APPLY BATCH;
-- [applied] boolean | k int | c int | s int
-- false             | 1     | 1     | 1
BEGIN BATCH INSERT INTO u (k, v) VALUES (1, 1) IF NOT EXISTS; APPLY BATCH;
-- [applied] boolean
-- true
BEGIN BATCH UPDATE u SET v = 2 WHERE k = 1 IF v = 2; APPLY BATCH;
-- [applied] boolean | k int | v int
-- false             | 1     | 1

# Conditions of different kinds on one row.
BEGIN BATCH INSERT INTO t (k, c, v) VALUES (1, 1, 1) IF NOT EXISTS; UPDATE t SET w = 9 WHERE k = 1 AND c = 1 IF EXISTS; APPLY BATCH;
-- error INVALID: Cannot mix IF EXISTS, IF NOT EXISTS and IF conditions for the same row; keep one of them [errors#condition]
BEGIN BATCH UPDATE t SET w = 9 WHERE k = 1 AND c = 1 IF EXISTS; INSERT INTO t (k, c, v) VALUES (1, 1, 1) IF NOT EXISTS; APPLY BATCH;
-- error INVALID: Cannot mix IF EXISTS, IF NOT EXISTS and IF conditions for the same row; keep one of them [errors#condition]
BEGIN BATCH INSERT INTO t (k, c, v) VALUES (1, 1, 1) IF NOT EXISTS; UPDATE t SET w = 9 WHERE k = 1 AND c = 1 IF v = 0; APPLY BATCH;
-- error INVALID: Cannot mix IF EXISTS, IF NOT EXISTS and IF conditions for the same row; keep one of them [errors#condition]
BEGIN BATCH UPDATE t SET w = 9 WHERE k = 1 AND c = 1 IF v = 0; INSERT INTO t (k, c, v) VALUES (1, 1, 1) IF NOT EXISTS; APPLY BATCH;
-- error INVALID: Cannot mix IF EXISTS, IF NOT EXISTS and IF conditions for the same row; keep one of them [errors#condition]
BEGIN BATCH UPDATE t SET w = 9 WHERE k = 1 AND c = 1 IF EXISTS; UPDATE t SET w = 9 WHERE k = 1 AND c = 1 IF v = 0; APPLY BATCH;
-- error INVALID: Cannot mix IF EXISTS, IF NOT EXISTS and IF conditions for the same row; keep one of them [errors#condition]
BEGIN BATCH UPDATE t SET w = 9 WHERE k = 1 AND c = 1 IF v = 0; UPDATE t SET w = 9 WHERE k = 1 AND c = 1 IF EXISTS; APPLY BATCH;
-- error INVALID: Cannot mix IF EXISTS, IF NOT EXISTS and IF conditions for the same row; keep one of them [errors#condition]
BEGIN BATCH UPDATE t SET s = 9 WHERE k = 1 IF EXISTS; UPDATE t SET s = 9 WHERE k = 1 IF s = 0; APPLY BATCH;
-- error INVALID: Cannot mix IF EXISTS, IF NOT EXISTS and IF conditions for the same row; keep one of them [errors#condition]
BEGIN BATCH UPDATE t SET s = 9 WHERE k = 1 IF s = 0; UPDATE t SET s = 9 WHERE k = 1 IF EXISTS; APPLY BATCH;
-- error INVALID: Cannot mix IF EXISTS, IF NOT EXISTS and IF conditions for the same row; keep one of them [errors#condition]
BEGIN BATCH UPDATE t SET w = 9 WHERE k = 1 AND c = 9 IF EXISTS; UPDATE t SET w = 9 WHERE k = 1 AND c = 9 IF s = 0; APPLY BATCH;
-- [applied] boolean | k int | c int | s int | v int | w int
-- false             | 1     | null  | 1     | null  | null

# Deletions.
BEGIN BATCH UPDATE t SET w = 9 WHERE k = 1 AND c = 1 IF v = 1; DELETE FROM t WHERE k = 1 AND c > 2 AND c <= 4; APPLY BATCH;
-- [applied] boolean
-- true
SELECT * FROM t;
-- k int | c int | s int | v int | w int
-- 1     | 1     | 1     | 1     | 9
-- 1     | 2     | 1     | 2     | 9
-- 1     | 5     | 1     | 5     | null
BEGIN BATCH DELETE FROM t WHERE k = 1 AND c = 5 IF EXISTS; UPDATE t SET v = null WHERE k = 1 AND c = 2; INSERT INTO t (k, c, v) VALUES (1, 6, 6); DELETE FROM t WHERE k = 1 AND c = 6; APPLY BATCH;
-- [applied] boolean
-- true
SELECT * FROM t;
-- k int | c int | s int | v int | w int
-- 1     | 1     | 1     | 1     | 9
-- 1     | 2     | 1     | null  | 9
BEGIN BATCH UPDATE t SET w = 9 WHERE k = 1 AND c = 1 IF v = 1; UPDATE t SET v = 7 WHERE k = 1 AND c IN (7, 8); APPLY BATCH;
-- error INVALID: IN on the clustering key columns is not supported with conditional statements; use a batch with one statement for each row [errors#condition]
SELECT * FROM t;
-- k int | c int | s int | v int | w int
-- 1     | 1     | 1     | 1     | 9
-- 1     | 2     | 1     | null  | 9
BEGIN BATCH UPDATE t SET w = 9 WHERE k = 1 AND c = 1 IF v = 1; DELETE FROM t WHERE k = 1 AND c IN (7, 8); APPLY BATCH;
-- error INVALID: IN on the clustering key columns is not supported with conditional statements; use a batch with one statement for each row [errors#condition]
SELECT * FROM t;
-- k int | c int | s int | v int | w int
-- 1     | 1     | 1     | 1     | 9
-- 1     | 2     | 1     | null  | 9
BEGIN BATCH UPDATE t SET w = 9 WHERE k = 1 AND c = 1 IF v = 1; DELETE FROM t WHERE k = 1 AND c IN (); APPLY BATCH;
-- error INVALID: IN on the clustering key columns is not supported with conditional statements; use a batch with one statement for each row [errors#condition]
BEGIN BATCH UPDATE t SET w = 9 WHERE k = 1 AND c = 1 IF v = 1; DELETE FROM t WHERE k = 1 AND c > 5 AND c < 3; APPLY BATCH;
-- [applied] boolean
-- true
BEGIN BATCH UPDATE t SET s = 9 WHERE k = 1 IF s = 1; DELETE FROM t WHERE k = 1; APPLY BATCH;
-- [applied] boolean
-- true
SELECT * FROM t;
-- k int | c int | s int | v int | w int
-- 1     | null  | 9     | null  | null

# What the batch writes survives its deletion of a range or of the partition, but not that of a row.
BEGIN BATCH DELETE FROM t WHERE k = 9 AND c > 0; INSERT INTO t (k, c, v) VALUES (9, 1, 1) IF NOT EXISTS; APPLY BATCH;
-- [applied] boolean
-- true
BEGIN BATCH INSERT INTO t (k, c, v) VALUES (9, 2, 2) IF NOT EXISTS; DELETE FROM t WHERE k = 9 AND c >= 1 AND c <= 2; APPLY BATCH;
-- [applied] boolean
-- true
SELECT * FROM t WHERE k = 9;
-- k int | c int | s int | v int | w int
-- 9     | 2     | null  | 2     | null
BEGIN BATCH UPDATE t SET w = 3 WHERE k = 9 AND c = 2 IF v = 2; DELETE FROM t WHERE k = 9; APPLY BATCH;
-- [applied] boolean
-- true
SELECT * FROM t WHERE k = 9;
-- k int | c int | s int | v int | w int
-- 9     | 2     | null  | null  | 3
BEGIN BATCH UPDATE t SET w = 4 WHERE k = 9 AND c = 2 IF EXISTS; DELETE FROM t WHERE k = 9 AND c = 2; APPLY BATCH;
-- [applied] boolean
-- true
SELECT * FROM t WHERE k = 9;
-- k int | c int | s int | v int | w int
-- (no rows)
BEGIN BATCH DELETE FROM u WHERE k = 1 IF v = 1; UPDATE u SET v = 5 WHERE k = 1; APPLY BATCH;
-- [applied] boolean
-- true
SELECT * FROM u;
-- k int | v int
-- 1     | 5
CREATE TABLE deep (k int, a int, b int, PRIMARY KEY (k, a, b));
-- created table $KS.deep
BEGIN BATCH INSERT INTO deep (k, a, b) VALUES (1, 1, 1) IF NOT EXISTS; INSERT INTO deep (k, a, b) VALUES (1, 2, 1); APPLY BATCH;
-- [applied] boolean
-- true
BEGIN BATCH INSERT INTO deep (k, a, b) VALUES (1, 1, 2) IF NOT EXISTS; DELETE FROM deep WHERE k = 1 AND a = 1; APPLY BATCH;
-- [applied] boolean
-- true
SELECT * FROM deep;
-- k int | a int | b int
-- 1     | 1     | 2
-- 1     | 2     | 1
BEGIN BATCH INSERT INTO deep (k, a, b) VALUES (1, 3, 1) IF NOT EXISTS; DELETE FROM deep WHERE k = 1 AND a IN (1, 2); APPLY BATCH;
-- error INVALID: IN on the clustering key columns is not supported with conditional statements; use a batch with one statement for each row [errors#condition]
BEGIN BATCH INSERT INTO deep (k, a, b) VALUES (1, 4, 1) IF NOT EXISTS; DELETE FROM deep WHERE k = 1 AND a IN (1, 2) AND b > 0; APPLY BATCH;
-- error INVALID: IN on the clustering key columns is not supported with conditional statements; use a batch with one statement for each row [errors#condition]
SELECT * FROM deep;
-- k int | a int | b int
-- 1     | 1     | 2
-- 1     | 2     | 1

# Refusals.
BEGIN BATCH INSERT INTO t (k, c, v) VALUES (1, 1, 1) IF NOT EXISTS; INSERT INTO t (k, c, v) VALUES (2, 1, 1) IF NOT EXISTS; APPLY BATCH;
-- error INVALID: Batch with conditions cannot span multiple partitions; use one batch for each partition [errors#condition]
BEGIN BATCH INSERT INTO t (k, c, v) VALUES (1, 1, 1) IF NOT EXISTS; INSERT INTO t (k, c, v) VALUES (2, 1, 1); APPLY BATCH;
-- error INVALID: Batch with conditions cannot span multiple partitions; use one batch for each partition [errors#condition]
BEGIN BATCH INSERT INTO t (k, c, v) VALUES (2, 1, 1); INSERT INTO t (k, c, v) VALUES (1, 1, 1) IF NOT EXISTS; APPLY BATCH;
-- error INVALID: Batch with conditions cannot span multiple partitions; use one batch for each partition [errors#condition]
BEGIN BATCH INSERT INTO t (k, c, v) VALUES (1, 1, 1) IF NOT EXISTS; INSERT INTO u (k) VALUES (1); APPLY BATCH;
-- error INVALID: Batch with conditions cannot span multiple tables (line 1:0 'BEGIN BATCH INSERT INTO t (k, c, v) VALU...'); use one batch for each table [errors#condition]
BEGIN BATCH INSERT INTO u (k) VALUES (1); INSERT INTO t (k, c, v) VALUES (1, 1, 1) IF NOT EXISTS; APPLY BATCH;
-- error INVALID: Batch with conditions cannot span multiple tables (line 1:0 'BEGIN BATCH INSERT INTO u (k) VALUES (1)...'); use one batch for each table [errors#condition]
BEGIN BATCH INSERT INTO t (k, c, v) VALUES (1, 1, 1) IF NOT EXISTS; DELETE FROM t WHERE k IN (1, 2); APPLY BATCH;
-- differs from Cassandra: Where Cassandra fails with an internal error, Messina returns a result or INVALID.
-- error INVALID: Batch with conditions cannot span multiple partitions; use one batch for each partition [errors#condition]
BEGIN BATCH UPDATE t SET w = 9 WHERE k = 1 AND c = 1 IF v = 0; DELETE FROM t WHERE k IN (1); APPLY BATCH;
-- [applied] boolean
-- false
BEGIN BATCH UPDATE t SET w = 9 WHERE k = 1 AND c = 1 IF v = 0; DELETE FROM t WHERE k IN (1, 1); APPLY BATCH;
-- differs from Cassandra: Where Cassandra fails with an internal error, Messina returns a result or INVALID.
-- [applied] boolean
-- false
BEGIN BATCH UPDATE t SET w = 9 WHERE k = 1 AND c = 1 IF v = 0; DELETE FROM t WHERE k IN (); APPLY BATCH;
-- differs from Cassandra: Where Cassandra fails with an internal error, Messina returns a result or INVALID.
-- error INVALID: Batch with conditions cannot span multiple partitions; use one batch for each partition [errors#condition]
BEGIN BATCH USING TIMESTAMP 1 INSERT INTO t (k, c, v) VALUES (1, 1, 1) IF NOT EXISTS; APPLY BATCH;
-- error INVALID: Cannot provide custom timestamp for conditional BATCH (line 1:0 'BEGIN BATCH USING TIMESTAMP 1 INSERT INT...'); remove USING TIMESTAMP [errors#condition]
BEGIN COUNTER BATCH INSERT INTO t (k, c, v) VALUES (1, 1, 1) IF NOT EXISTS; APPLY BATCH;
-- error INVALID: Cannot include non-counter statement in a counter batch (line 1:20 'INSERT INTO t (k, c, v) VALUES (1, 1, 1)...'); use a batch of its own [errors#counter]
BEGIN BATCH INSERT INTO t (k, c, v) VALUES (1, 1, 1) IF NOT EXISTS USING TIMESTAMP 1; APPLY BATCH;
-- error INVALID: Cannot provide custom timestamp for conditional updates (line 1:24 't'); remove USING TIMESTAMP [errors#condition]
SELECT * FROM t;
-- k int | c int | s int | v int | w int
-- 1     | null  | 9     | null  | null

# A statement without a condition may have a timestamp.
BEGIN BATCH INSERT INTO t (k, c, v) VALUES (3, 1, 1) IF NOT EXISTS; INSERT INTO t (k, c, v) VALUES (3, 2, 2) USING TIMESTAMP 1; APPLY BATCH;
-- differs from Cassandra: `USING TIMESTAMP` on an unconditional statement of a conditional batch has no effect, as in Cassandra, but returns a warning.
-- [applied] boolean
-- true
-- warning: USING TIMESTAMP has no effect in a conditional batch
UPDATE t USING TIMESTAMP 2 SET v = 0 WHERE k = 3 AND c = 2;
-- ok
SELECT * FROM t;
-- k int | c int | s int | v int | w int
-- 1     | null  | 9     | null  | null
-- 3     | 1     | null  | 1     | null
-- 3     | 2     | null  | 2     | null

# Prepared.
PREPARE insert AS INSERT INTO t (k, c, v) VALUES (?, ?, ?);
-- prepared (k int [key 0], c int, v int)
PREPARE create AS INSERT INTO t (k, c, v) VALUES (?, ?, ?) IF NOT EXISTS;
-- prepared (k int [key 0], c int, v int)
PREPARE swap AS UPDATE t SET v = ? WHERE k = ? AND c = ? IF v = ?;
-- prepared (v int, k int [key 0], c int, v int)
PREPARE trim AS DELETE FROM t WHERE k = ? AND c < ?;
-- prepared (k int [key 0], c int)
PREPARE other AS INSERT INTO u (k) VALUES (?);
-- prepared (k int [key 0])
PREPARE both AS BEGIN BATCH UPDATE t SET v = ? WHERE k = :k AND c = 1 IF v = ? AND s IN ?; DELETE FROM t WHERE k = :k AND c = ?; APPLY BATCH;
-- prepared (v int, k int, v int, in(s) list<int>, k int [key 0], c int)
BATCH LOGGED insert (5, 1, 1), create (5, 2, 2), insert (5, 3, 3);
-- [applied] boolean
-- true
BATCH LOGGED insert (5, 4, 4), create (5, 2, 2);
-- [applied] boolean | k int | c int | s int | v int | w int
-- false             | 5     | 2     | null  | 2     | null
BATCH UNLOGGED swap (10, 5, 1, 1), swap (20, 5, 2, 0);
-- [applied] boolean | k int | c int | v int
-- false             | 5     | 1     | 1
-- false             | 5     | 2     | 2
BATCH UNLOGGED swap (30, 5, 3, 3), trim (5, 2);
-- [applied] boolean
-- true
BATCH LOGGED swap (1, 6, 1, 1);
-- [applied] boolean
-- false
BATCH LOGGED swap (1, 5, 3, unset);
-- error INVALID: Invalid 'unset' value in condition (line 1:44 'v = ?') [errors#condition]
BATCH LOGGED insert (6, 1, 1), create (5, 9, 9);
-- error INVALID: Batch with conditions cannot span multiple partitions; use one batch for each partition [errors#condition]
BATCH LOGGED other (5), create (5, 9, 9);
-- error INVALID: Batch with conditions cannot span multiple tables; use one batch for each table [errors#condition]
BATCH LOGGED create (5, 9, 9), other (5);
-- error INVALID: Batch with conditions cannot span multiple tables; use one batch for each table [errors#condition]
BATCH COUNTER create (5, 9, 9);
-- error INVALID: Cannot include non-counter statement in a counter batch; use a batch of its own [errors#counter]
@timestamp 1 BATCH LOGGED swap (31, 5, 3, 30);
-- [applied] boolean
-- true
@serial LOCAL_SERIAL BATCH LOGGED swap (32, 5, 3, 31);
-- [applied] boolean
-- true
@serial ONE BATCH LOGGED swap (33, 5, 3, 32);
-- error INVALID: Invalid consistency for conditional update. Must be one of SERIAL or LOCAL_SERIAL [errors#invalid]
@consistency SERIAL BATCH LOGGED swap (33, 5, 3, 32);
-- error INVALID: SERIAL is not supported as conditional update commit consistency; set it as the serial consistency, and use another level such as QUORUM [errors#invalid]
EXECUTE both (1, 5, 1, [1], 5, 2);
-- [applied] boolean
-- false
EXECUTE both (1, 5, 1, [1], 6, 2);
-- error INVALID: Batch with conditions cannot span multiple partitions; use one batch for each partition [errors#condition]
SELECT * FROM t WHERE k IN (5, 6);
-- k int | c int | s int | v int | w int
-- 5     | 2     | null  | 2     | null
-- 5     | 3     | null  | 32    | null
