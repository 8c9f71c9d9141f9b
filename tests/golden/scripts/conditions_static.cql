# Conditions and static columns. Partition 1 has static cells and rows, 2 only static cells, 3 only rows, 4 nothing, and 5 a row without a marker.
CREATE TABLE t (k int, c int, s int static, z int static, v int, w int, PRIMARY KEY (k, c));
-- created table $KS.t
BEGIN BATCH INSERT INTO t (k, c, s, v) VALUES (1, 1, 1, 1); INSERT INTO t (k, c, v) VALUES (1, 2, 2); INSERT INTO t (k, s) VALUES (2, 2); INSERT INTO t (k, c, v) VALUES (3, 1, 3); UPDATE t SET w = 5 WHERE k = 5 AND c = 1; APPLY BATCH;
-- ok

# None of these is applied.
UPDATE t SET s = 9 WHERE k = 1 IF s = 0;
-- [applied] boolean | s int
-- false             | 1
UPDATE t SET s = 9 WHERE k = 2 IF s = 0;
-- [applied] boolean | s int
-- false             | 2
UPDATE t SET s = 9 WHERE k = 3 IF s = 0;
-- [applied] boolean | s int
-- false             | null
UPDATE t SET s = 9 WHERE k = 4 IF s = 0;
-- [applied] boolean
-- false
UPDATE t SET s = 9 WHERE k = 5 IF s = 0;
-- [applied] boolean
-- false
UPDATE t SET s = 9 WHERE k = 1 IF z = 0;
-- [applied] boolean | z int
-- false             | null
UPDATE t SET s = 9 WHERE k = 2 IF z = 0;
-- [applied] boolean | z int
-- false             | null
UPDATE t SET s = 9 WHERE k = 3 IF z = 0;
-- [applied] boolean | z int
-- false             | null
UPDATE t SET s = 9 WHERE k = 4 IF z = 0;
-- [applied] boolean
-- false
UPDATE t SET s = 9 WHERE k = 5 IF z = 0;
-- [applied] boolean
-- false
UPDATE t SET v = 9 WHERE k = 1 AND c = 1 IF s = 0;
-- [applied] boolean | s int
-- false             | 1
UPDATE t SET v = 9 WHERE k = 2 AND c = 1 IF s = 0;
-- [applied] boolean | s int
-- false             | 2
UPDATE t SET v = 9 WHERE k = 3 AND c = 1 IF s = 0;
-- [applied] boolean | s int
-- false             | null
UPDATE t SET v = 9 WHERE k = 4 AND c = 1 IF s = 0;
-- [applied] boolean
-- false
UPDATE t SET v = 9 WHERE k = 5 AND c = 1 IF s = 0;
-- [applied] boolean | s int
-- false             | null
UPDATE t SET v = 9 WHERE k = 1 AND c = 7 IF z = 0;
-- [applied] boolean | z int
-- false             | null
UPDATE t SET v = 9 WHERE k = 2 AND c = 7 IF z = 0;
-- [applied] boolean
-- false
UPDATE t SET v = 9 WHERE k = 3 AND c = 7 IF z = 0;
-- [applied] boolean | z int
-- false             | null
UPDATE t SET v = 9 WHERE k = 4 AND c = 7 IF z = 0;
-- [applied] boolean
-- false
UPDATE t SET v = 9 WHERE k = 5 AND c = 7 IF z = 0;
-- [applied] boolean | z int
-- false             | null
UPDATE t SET v = 9 WHERE k = 1 AND c = 1 IF v = 0;
-- [applied] boolean | v int
-- false             | 1
UPDATE t SET v = 9 WHERE k = 2 AND c = 1 IF v = 0;
-- [applied] boolean
-- false
UPDATE t SET v = 9 WHERE k = 3 AND c = 1 IF v = 0;
-- [applied] boolean | v int
-- false             | 3
UPDATE t SET v = 9 WHERE k = 4 AND c = 1 IF v = 0;
-- [applied] boolean
-- false
UPDATE t SET v = 9 WHERE k = 5 AND c = 1 IF v = 0;
-- [applied] boolean | v int
-- false             | null
UPDATE t SET v = 9 WHERE k = 1 AND c = 1 IF s = 0 AND v = 0;
-- [applied] boolean | v int | s int
-- false             | 1     | 1
UPDATE t SET v = 9 WHERE k = 2 AND c = 1 IF s = 0 AND v = 0;
-- [applied] boolean | v int | s int
-- false             | null  | 2
UPDATE t SET v = 9 WHERE k = 3 AND c = 1 IF s = 0 AND v = 0;
-- [applied] boolean | v int | s int
-- false             | 3     | null
UPDATE t SET v = 9 WHERE k = 4 AND c = 1 IF s = 0 AND v = 0;
-- [applied] boolean
-- false
UPDATE t SET v = 9 WHERE k = 5 AND c = 1 IF s = 0 AND v = 0;
-- [applied] boolean | v int | s int
-- false             | null  | null
UPDATE t SET v = 9 WHERE k = 1 AND c = 7 IF z = 0 AND v = 0;
-- [applied] boolean
-- false
UPDATE t SET v = 9 WHERE k = 2 AND c = 7 IF z = 0 AND v = 0;
-- [applied] boolean
-- false
UPDATE t SET v = 9 WHERE k = 3 AND c = 7 IF z = 0 AND v = 0;
-- [applied] boolean
-- false
UPDATE t SET s = 9 WHERE k = 1 AND c = 7 IF v = 0;
-- [applied] boolean | v int
-- false             | null
UPDATE t SET s = 9 WHERE k = 2 AND c = 7 IF v = 0;
-- [applied] boolean | v int
-- false             | null
UPDATE t SET s = 9 WHERE k = 3 AND c = 7 IF v = 0;
-- [applied] boolean
-- false
UPDATE t SET z = 9, v = 9 WHERE k = 1 AND c = 7 IF EXISTS;
-- [applied] boolean | k int | c int | s int | z int | v int | w int
-- false             | 1     | null  | 1     | null  | null  | null
UPDATE t SET z = 9, v = 9 WHERE k = 2 AND c = 7 IF EXISTS;
-- [applied] boolean | k int | c int | s int | z int | v int | w int
-- false             | 2     | null  | 2     | null  | null  | null
UPDATE t SET z = 9, v = 9 WHERE k = 3 AND c = 7 IF EXISTS;
-- [applied] boolean
-- false
UPDATE t SET v = 9 WHERE k = 1 AND c = 7 IF EXISTS;
-- [applied] boolean
-- false
UPDATE t SET v = 9 WHERE k = 2 AND c = 7 IF EXISTS;
-- [applied] boolean
-- false
DELETE FROM t WHERE k = 1 AND c = 7 IF EXISTS;
-- [applied] boolean
-- false
DELETE FROM t WHERE k = 2 AND c = 7 IF EXISTS;
-- [applied] boolean
-- false
DELETE FROM t WHERE k = 1 AND c = 1 IF s = 0;
-- [applied] boolean | s int
-- false             | 1
DELETE FROM t WHERE k = 2 AND c = 1 IF s = 0;
-- [applied] boolean | s int
-- false             | 2
DELETE FROM t WHERE k = 3 AND c = 1 IF s = 0;
-- [applied] boolean | s int
-- false             | null
DELETE FROM t WHERE k = 4 AND c = 1 IF s = 0;
-- [applied] boolean
-- false
DELETE FROM t WHERE k = 5 AND c = 1 IF s = 0;
-- [applied] boolean | s int
-- false             | null
DELETE s FROM t WHERE k = 1 IF z = 0;
-- [applied] boolean | z int
-- false             | null
DELETE s FROM t WHERE k = 2 IF z = 0;
-- [applied] boolean | z int
-- false             | null
DELETE s FROM t WHERE k = 3 IF z = 0;
-- [applied] boolean | z int
-- false             | null
DELETE s FROM t WHERE k = 4 IF z = 0;
-- [applied] boolean
-- false
DELETE s FROM t WHERE k = 5 IF z = 0;
-- [applied] boolean
-- false
INSERT INTO t (k, c, v) VALUES (1, 1, 9) IF NOT EXISTS;
-- [applied] boolean | k int | c int | s int | z int | v int | w int
-- false             | 1     | 1     | null  | null  | 1     | null
INSERT INTO t (k, c, v) VALUES (3, 1, 9) IF NOT EXISTS;
-- [applied] boolean | k int | c int | s int | z int | v int | w int
-- false             | 3     | 1     | null  | null  | 3     | null
INSERT INTO t (k, c, v) VALUES (5, 1, 9) IF NOT EXISTS;
-- [applied] boolean | k int | c int | s int | z int | v int | w int
-- false             | 5     | 1     | null  | null  | null  | 5
INSERT INTO t (k, c, z) VALUES (1, 1, 9) IF NOT EXISTS;
-- [applied] boolean | k int | c int | s int | z int | v int | w int
-- false             | 1     | 1     | 1     | null  | 1     | null
INSERT INTO t (k, c, z) VALUES (3, 1, 9) IF NOT EXISTS;
-- [applied] boolean | k int | c int | s int | z int | v int | w int
-- false             | 3     | 1     | null  | null  | 3     | null
INSERT INTO t (k, c, z) VALUES (5, 1, 9) IF NOT EXISTS;
-- [applied] boolean | k int | c int | s int | z int | v int | w int
-- false             | 5     | 1     | null  | null  | null  | 5

# The static row exists by its cells.
UPDATE t SET z = null WHERE k = 1 IF EXISTS;
-- [applied] boolean
-- true
UPDATE t SET z = null WHERE k = 2 IF EXISTS;
-- [applied] boolean
-- true
UPDATE t SET z = null WHERE k = 3 IF EXISTS;
-- [applied] boolean | k int | c int | s int | z int | v int | w int
-- false             | 3     | 1     | null  | null  | null  | null
UPDATE t SET z = null WHERE k = 4 IF EXISTS;
-- [applied] boolean
-- false
UPDATE t SET z = null WHERE k = 5 IF EXISTS;
-- [applied] boolean
-- false
DELETE z FROM t WHERE k = 1 IF EXISTS;
-- [applied] boolean
-- true
DELETE z FROM t WHERE k = 2 IF EXISTS;
-- [applied] boolean
-- true
DELETE z FROM t WHERE k = 3 IF EXISTS;
-- [applied] boolean | k int | c int | s int | z int | v int | w int
-- false             | 3     | 1     | null  | null  | null  | null
DELETE z FROM t WHERE k = 4 IF EXISTS;
-- [applied] boolean
-- false
DELETE z FROM t WHERE k = 5 IF EXISTS;
-- [applied] boolean
-- false
INSERT INTO t (k, z) VALUES (1, null) IF NOT EXISTS;
-- [applied] boolean | k int | c int | s int | z int | v int | w int
-- false             | 1     | 1     | 1     | null  | null  | null
INSERT INTO t (k, z) VALUES (2, null) IF NOT EXISTS;
-- [applied] boolean | k int | c int | s int | z int | v int | w int
-- false             | 2     | null  | 2     | null  | null  | null
INSERT INTO t (k, z) VALUES (3, null) IF NOT EXISTS;
-- [applied] boolean
-- true
INSERT INTO t (k, z) VALUES (4, null) IF NOT EXISTS;
-- [applied] boolean
-- true
INSERT INTO t (k, z) VALUES (5, null) IF NOT EXISTS;
-- [applied] boolean
-- true

# Which statements need a clustering key.
UPDATE t SET s = 9 WHERE k = 1 AND c = 1 IF s = 0;
-- error INVALID: Invalid restrictions on clustering columns since the UPDATE statement modifies only static columns (c) (line 1:7 't') [errors#write]
UPDATE t SET s = 9 WHERE k = 1 AND c = 1 IF EXISTS;
-- error INVALID: Invalid restrictions on clustering columns since the UPDATE statement modifies only static columns (c) (line 1:7 't') [errors#write]
UPDATE t SET s = 9 WHERE k = 1 IF v = 0;
-- error INVALID: Some clustering keys are missing: c (line 1:7 't') [errors#write]
UPDATE t SET v = 9 WHERE k = 1 IF s = 0;
-- error INVALID: Some clustering keys are missing: c (line 1:7 't') [errors#write]
DELETE s FROM t WHERE k = 1 AND c = 1 IF s = 0;
-- error INVALID: Invalid restrictions on clustering columns since the DELETE statement modifies only static columns (line 1:14 't') [errors#write]
DELETE s FROM t WHERE k = 1 AND c = 1 IF v = 0;
-- [applied] boolean | v int
-- false             | 1
DELETE s FROM t WHERE k = 1 AND c = 1 IF EXISTS;
-- error INVALID: Invalid restrictions on clustering columns since the DELETE statement modifies only static columns (line 1:14 't') [errors#write]
DELETE s FROM t WHERE k = 1 IF v = 0;
-- error INVALID: Some clustering keys are missing: c (line 1:14 't') [errors#write]
DELETE v FROM t WHERE k = 1 IF s = 0;
-- error INVALID: Some clustering keys are missing: c (line 1:14 't') [errors#write]
DELETE FROM t WHERE k = 1 IF s = 0;
-- error INVALID: DELETE statements must restrict all PRIMARY KEY columns with equality relations in order to use IF (line 1:12 't'); to delete several rows, put this DELETE without IF into a batch with a conditional statement [errors#condition]
DELETE FROM t WHERE k = 1 AND c > 0 IF s = 0;
-- error INVALID: DELETE statements must restrict all PRIMARY KEY columns with equality relations in order to use IF (line 1:12 't'); to delete several rows, put this DELETE without IF into a batch with a conditional statement [errors#condition]
DELETE FROM t WHERE k = 1 AND c IN (1, 2) IF s = 0;
-- error INVALID: IN on the clustering key columns is not supported with conditional statements; use a batch with one statement for each row [errors#condition]
DELETE FROM t WHERE k = 1 IF EXISTS;
-- error INVALID: DELETE statements must restrict all PRIMARY KEY columns with equality relations in order to use IF (line 1:12 't'); to delete several rows, put this DELETE without IF into a batch with a conditional statement [errors#condition]
UPDATE t SET v = 9 WHERE k = 1 AND c IN (1, 2) IF s = 0;
-- error INVALID: IN on the clustering key columns is not supported with conditional statements; use a batch with one statement for each row [errors#condition]
INSERT INTO t (k) VALUES (1) IF NOT EXISTS;
-- error INVALID: Some clustering keys are missing: c (line 1:12 't') [errors#write]
INSERT INTO t JSON '{"k": 1, "z": 1}' IF NOT EXISTS;
-- error INVALID: Invalid null value in condition for column c [errors#invalid]
INSERT INTO t JSON '{"k": 1, "z": 1}' DEFAULT UNSET IF NOT EXISTS;
-- error INVALID: Invalid unset value for column c [errors#invalid]
SELECT * FROM t;
-- k int | c int | s int | z int | v int | w int
-- 5     | 1     | null  | null  | null  | 5
-- 1     | 1     | 1     | null  | 1     | null
-- 1     | 2     | 1     | null  | 2     | null
-- 2     | null  | 2     | null  | null  | null
-- 3     | 1     | null  | null  | 3     | null

# These are applied.
INSERT INTO t (k, c, s) VALUES (2, 1, 20) IF NOT EXISTS;
-- [applied] boolean
-- true
INSERT INTO t (k, s) VALUES (3, 30) IF NOT EXISTS;
-- [applied] boolean
-- true
UPDATE t SET s = 40 WHERE k = 4 IF s = null;
-- [applied] boolean
-- true
UPDATE t SET v = 4 WHERE k = 4 AND c = 4 IF s = 40 AND v = null;
-- [applied] boolean
-- true
UPDATE t SET z = 50 WHERE k = 5 AND c = 1 IF w = 5;
-- [applied] boolean
-- true
DELETE FROM t WHERE k = 1 AND c = 2 IF s = 1;
-- [applied] boolean
-- true
DELETE s FROM t WHERE k = 1 IF s = 1;
-- [applied] boolean
-- true
SELECT * FROM t;
-- k int | c int | s int | z int | v int | w int
-- 5     | 1     | null  | 50    | null  | 5
-- 1     | 1     | null  | null  | 1     | null
-- 2     | 1     | 20    | null  | null  | null
-- 4     | 4     | 40    | null  | 4     | null
-- 3     | 1     | 30    | null  | 3     | null

# The first row has no marker, and the second has one.
INSERT INTO t (k, c) VALUES (6, 2);
-- ok
UPDATE t SET v = 1 WHERE k = 6 AND c = 1;
-- ok
UPDATE t SET s = 1 WHERE k = 6 IF s = 0;
-- differs from Cassandra: If conditions on static columns fail, the result shows the partition's first row only if an INSERT wrote it; Cassandra searches on for such a row.
-- [applied] boolean
-- false
