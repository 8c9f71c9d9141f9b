# Slices and ranges that are empty, turned round, doubled; deletions of ranges over several columns.
CREATE TABLE t (pk int, a int, b int, c int, v int, PRIMARY KEY (pk, a, b, c));
-- created table $KS.t
INSERT INTO t (pk, a, b, c, v) VALUES (1, 1, 1, 1, 111);
-- ok
INSERT INTO t (pk, a, b, c, v) VALUES (1, 1, 1, 2, 112);
-- ok
INSERT INTO t (pk, a, b, c, v) VALUES (1, 1, 2, 1, 121);
-- ok
INSERT INTO t (pk, a, b, c, v) VALUES (1, 2, 1, 1, 211);
-- ok
INSERT INTO t (pk, a, b, c, v) VALUES (1, 2, 2, 2, 222);
-- ok
INSERT INTO t (pk, a, b, c, v) VALUES (1, -1, 0, 0, 0);
-- ok
SELECT v FROM t WHERE pk = 1 AND a > 2;
-- v int
-- (no rows)
SELECT v FROM t WHERE pk = 1 AND a > 2 AND a < 1;
-- v int
-- (no rows)
SELECT v FROM t WHERE pk = 1 AND a > 1 AND a > 0;
-- error INVALID: More than one restriction was found for the start bound on a (line 1:43 'a > 0') [errors#where]
SELECT v FROM t WHERE pk = 1 AND a = 1 AND a > 0;
-- error INVALID: a cannot be restricted by more than one relation if it includes an Equal (line 1:43 'a > 0') [errors#where]
SELECT v FROM t WHERE pk = 1 AND a = 1 AND a = 1;
-- error INVALID: a cannot be restricted by more than one relation if it includes an Equal (line 1:43 'a = 1') [errors#where]
SELECT v FROM t WHERE pk = 1 AND (a, b) > (1, 1) AND (a) < (2);
-- v int
-- 121
SELECT v FROM t WHERE pk = 1 AND a = 1 AND (b, c) > (1, 1);
-- v int
-- 112
-- 121
SELECT v FROM t WHERE pk = 1 AND (a, c) > (1, 1);
-- error INVALID: Clustering columns must appear in the PRIMARY KEY order in multi-column relations: a, c (line 1:33 '(a, c) > (1, 1)') [errors#where]
SELECT v FROM t WHERE pk = 1 AND (b, c) > (1, 1);
-- error INVALID: PRIMARY KEY column "b" cannot be restricted as preceding column "a" is not restricted (line 1:33 '(b, c) > (1, 1)') [errors#where]
SELECT v FROM t WHERE pk = 1 AND (a, b) > (1);
-- error INVALID: Expected 2 elements in value tuple, but got 1 (line 1:42 '(1)') [errors#where]
SELECT v FROM t WHERE pk = 1 AND (a, b) = (1, 1) AND c >= 2;
-- v int
-- 112
SELECT v FROM t WHERE pk = 1 AND (a, b) <= (1, 1) ORDER BY a DESC, b DESC, c DESC;
-- v int
-- 112
-- 111
-- 0
SELECT v FROM t WHERE pk = 1 AND a <= 2147483647 AND a >= -2147483648;
-- v int
-- 0
-- 111
-- 112
-- 121
-- 211
-- 222
SELECT v FROM t WHERE pk = 1 AND a != 1;
-- differs from Cassandra: `!=`, `NOT IN`, `NOT CONTAINS` and `BETWEEN`, as in Cassandra 6.
-- v int
-- 0
-- 211
-- 222
SELECT v FROM t WHERE pk = 1 AND a CONTAINS 1;
-- error INVALID: Cannot use CONTAINS on non-collection column a (line 1:33 'a CONTAINS 1') [errors#where]
SELECT v FROM t WHERE pk = 1 AND a IN (1, 2) AND b > 1;
-- v int
-- 121
-- 222
SELECT v FROM t WHERE pk = 1 AND a IN (1, 2) AND b IN (1, 2) AND c IN (1, 2);
-- v int
-- 111
-- 112
-- 121
-- 211
-- 222
SELECT v FROM t WHERE pk = 1 AND a IN (2, 1, 2, 1) LIMIT 2;
-- v int
-- 111
-- 112
DELETE FROM t WHERE pk = 1 AND (a, b) > (1, 1) AND (a, b) <= (2, 1);
-- ok
SELECT v FROM t WHERE pk = 1;
-- v int
-- 0
-- 111
-- 112
-- 222
DELETE FROM t WHERE pk = 1 AND a < 0;
-- ok
SELECT v FROM t WHERE pk = 1;
-- v int
-- 111
-- 112
-- 222
DELETE FROM t WHERE pk = 1 AND a = 1 AND b = 1 AND c IN (1, 9);
-- ok
SELECT v FROM t WHERE pk = 1;
-- v int
-- 112
-- 222
DELETE v FROM t WHERE pk = 1 AND a > 1;
-- error INVALID: Range deletions are not supported for specific columns (line 1:14 't') [errors#write]
DELETE FROM t WHERE pk = 1 AND a >= 1 AND a < 1;
-- ok
SELECT v FROM t WHERE pk = 1;
-- v int
-- 112
-- 222
DELETE FROM t USING TIMESTAMP 5 WHERE pk = 2 AND a >= 1 AND a <= 3;
-- ok
INSERT INTO t (pk, a, b, c, v) VALUES (2, 2, 1, 1, 4) USING TIMESTAMP 4;
-- ok
INSERT INTO t (pk, a, b, c, v) VALUES (2, 2, 1, 2, 6) USING TIMESTAMP 6;
-- ok
DELETE FROM t USING TIMESTAMP 7 WHERE pk = 2 AND a >= 3 AND a <= 5;
-- ok
INSERT INTO t (pk, a, b, c, v) VALUES (2, 3, 1, 1, 6) USING TIMESTAMP 6;
-- ok
INSERT INTO t (pk, a, b, c, v) VALUES (2, 3, 1, 2, 8) USING TIMESTAMP 8;
-- ok
INSERT INTO t (pk, a, b, c, v) VALUES (2, 5, 1, 1, 7) USING TIMESTAMP 7;
-- ok
INSERT INTO t (pk, a, b, c, v) VALUES (2, 6, 1, 1, 1) USING TIMESTAMP 1;
-- ok
SELECT a, b, c, v FROM t WHERE pk = 2;
-- a int | b int | c int | v int
-- 2     | 1     | 2     | 6
-- 3     | 1     | 2     | 8
-- 6     | 1     | 1     | 1
DELETE FROM t USING TIMESTAMP 6 WHERE pk = 2;
-- ok
SELECT a, b, c, v FROM t WHERE pk = 2;
-- a int | b int | c int | v int
-- 3     | 1     | 2     | 8
