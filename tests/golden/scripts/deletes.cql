# Cells, rows, ranges, partitions; what a deletion shadows.
CREATE TABLE t (pk int, a int, b int, v int, w int, PRIMARY KEY (pk, a, b));
-- created table $KS.t
INSERT INTO t (pk, a, b, v, w) VALUES (1, 1, 1, 1, 1);
-- ok
INSERT INTO t (pk, a, b, v, w) VALUES (1, 1, 2, 2, 2);
-- ok
INSERT INTO t (pk, a, b, v, w) VALUES (1, 2, 1, 3, 3);
-- ok
INSERT INTO t (pk, a, b, v, w) VALUES (1, 3, 1, 4, 4);
-- ok
INSERT INTO t (pk, a, b, v, w) VALUES (1, 4, 1, 5, 5);
-- ok
DELETE v FROM t WHERE pk = 1 AND a = 1 AND b = 1;
-- ok
SELECT * FROM t WHERE pk = 1 AND a = 1;
-- pk int | a int | b int | v int | w int
-- 1      | 1     | 1     | null  | 1
-- 1      | 1     | 2     | 2     | 2
DELETE v, w FROM t WHERE pk = 1 AND a = 1 AND b = 1;
-- ok
SELECT * FROM t WHERE pk = 1 AND a = 1;
-- pk int | a int | b int | v int | w int
-- 1      | 1     | 1     | null  | null
-- 1      | 1     | 2     | 2     | 2
DELETE FROM t WHERE pk = 1 AND a = 1 AND b = 1;
-- ok
SELECT * FROM t WHERE pk = 1 AND a = 1;
-- pk int | a int | b int | v int | w int
-- 1      | 1     | 2     | 2     | 2
DELETE FROM t WHERE pk = 1 AND a = 1;
-- ok
SELECT * FROM t WHERE pk = 1;
-- pk int | a int | b int | v int | w int
-- 1      | 2     | 1     | 3     | 3
-- 1      | 3     | 1     | 4     | 4
-- 1      | 4     | 1     | 5     | 5
DELETE FROM t WHERE pk = 1 AND a > 2 AND a <= 3;
-- ok
SELECT * FROM t WHERE pk = 1;
-- pk int | a int | b int | v int | w int
-- 1      | 2     | 1     | 3     | 3
-- 1      | 4     | 1     | 5     | 5
INSERT INTO t (pk, a, b, v) VALUES (1, 3, 1, 44);
-- ok
SELECT * FROM t WHERE pk = 1;
-- pk int | a int | b int | v int | w int
-- 1      | 2     | 1     | 3     | 3
-- 1      | 3     | 1     | 44    | null
-- 1      | 4     | 1     | 5     | 5
DELETE FROM t WHERE pk = 1;
-- ok
SELECT * FROM t WHERE pk = 1;
-- pk int | a int | b int | v int | w int
-- (no rows)
UPDATE t SET v = 1 WHERE pk = 2 AND a = 1 AND b = 1;
-- ok
SELECT * FROM t WHERE pk = 2;
-- pk int | a int | b int | v int | w int
-- 2      | 1     | 1     | 1     | null
UPDATE t SET v = null WHERE pk = 2 AND a = 1 AND b = 1;
-- ok
SELECT * FROM t WHERE pk = 2;
-- pk int | a int | b int | v int | w int
-- (no rows)
DELETE FROM t WHERE pk IN (1, 2);
-- ok
DELETE FROM t WHERE pk = 1 AND b = 1;
-- error INVALID: PRIMARY KEY column "b" cannot be restricted as preceding column "a" is not restricted (line 1:31 'b = 1') [errors#where]
DELETE FROM t WHERE a = 1;
-- error INVALID: Some partition key parts are missing: pk (line 1:0 'DELETE FROM t WHERE a = 1') [errors#write]
DELETE v FROM t WHERE pk = 1;
-- error INVALID: Some clustering keys are missing: a, b (line 1:14 't') [errors#write]
DELETE a FROM t WHERE pk = 1 AND a = 1 AND b = 1;
-- error INVALID: PRIMARY KEY part a found in SET part (line 1:7 'a') [errors#write]
