# Clustering keys: slices, both directions, composite, multi-column relations.
CREATE TABLE t (pk int, a int, b int, c text, v int, PRIMARY KEY (pk, a, b, c));
-- created table $KS.t
INSERT INTO t (pk, a, b, c, v) VALUES (1, 1, 1, 'a', 1);
-- ok
INSERT INTO t (pk, a, b, c, v) VALUES (1, 1, 1, 'b', 2);
-- ok
INSERT INTO t (pk, a, b, c, v) VALUES (1, 1, 2, 'a', 3);
-- ok
INSERT INTO t (pk, a, b, c, v) VALUES (1, 2, 1, 'a', 4);
-- ok
INSERT INTO t (pk, a, b, c, v) VALUES (1, 2, 2, 'b', 5);
-- ok
INSERT INTO t (pk, a, b, c, v) VALUES (1, 3, 1, 'a', 6);
-- ok
INSERT INTO t (pk, a, b, c, v) VALUES (2, 1, 1, 'a', 7);
-- ok
SELECT * FROM t WHERE pk = 1;
-- pk int | a int | b int | c text | v int
-- 1      | 1     | 1     | 'a'    | 1
-- 1      | 1     | 1     | 'b'    | 2
-- 1      | 1     | 2     | 'a'    | 3
-- 1      | 2     | 1     | 'a'    | 4
-- 1      | 2     | 2     | 'b'    | 5
-- 1      | 3     | 1     | 'a'    | 6
SELECT v FROM t WHERE pk = 1 AND a = 1;
-- v int
-- 1
-- 2
-- 3
SELECT v FROM t WHERE pk = 1 AND a > 1;
-- v int
-- 4
-- 5
-- 6
SELECT v FROM t WHERE pk = 1 AND a >= 1 AND a < 3;
-- v int
-- 1
-- 2
-- 3
-- 4
-- 5
SELECT v FROM t WHERE pk = 1 AND a <= 2;
-- v int
-- 1
-- 2
-- 3
-- 4
-- 5
SELECT v FROM t WHERE pk = 1 AND a = 1 AND b > 1;
-- v int
-- 3
SELECT v FROM t WHERE pk = 1 AND a = 1 AND b = 1 AND c >= 'b';
-- v int
-- 2
SELECT v FROM t WHERE pk = 1 AND (a, b) > (1, 1);
-- v int
-- 3
-- 4
-- 5
-- 6
SELECT v FROM t WHERE pk = 1 AND (a, b) >= (1, 2) AND (a, b) < (3, 0);
-- v int
-- 3
-- 4
-- 5
SELECT v FROM t WHERE pk = 1 AND (a, b, c) = (2, 2, 'b');
-- v int
-- 5
SELECT v FROM t WHERE pk = 1 AND (a, b) IN ((1, 1), (2, 2));
-- v int
-- 1
-- 2
-- 5
SELECT v FROM t WHERE pk = 1 AND a IN (3, 1);
-- v int
-- 1
-- 2
-- 3
-- 6
SELECT v FROM t WHERE pk = 1 AND a IN (1, 2) AND b = 1;
-- v int
-- 1
-- 2
-- 4
SELECT v FROM t WHERE pk = 1 ORDER BY a DESC, b DESC, c DESC;
-- v int
-- 6
-- 5
-- 4
-- 3
-- 2
-- 1
SELECT v FROM t WHERE pk = 1 AND a > 1 ORDER BY a DESC;
-- v int
-- 6
-- 5
-- 4
SELECT v FROM t WHERE pk = 1 ORDER BY a ASC LIMIT 2;
-- v int
-- 1
-- 2
SELECT v FROM t WHERE pk IN (1, 2) PER PARTITION LIMIT 2;
-- v int
-- 1
-- 2
-- 7
SELECT v FROM t WHERE pk = 1 LIMIT 3;
-- v int
-- 1
-- 2
-- 3
SELECT v FROM t WHERE pk = 1 AND b = 1;
-- error INVALID: PRIMARY KEY column "b" cannot be restricted as preceding column "a" is not restricted (line 1:33 'b = 1') [errors#where]
SELECT v FROM t WHERE pk = 1 AND a > 1 AND b = 1;
-- error INVALID: Clustering column "b" cannot be restricted (preceding column "a" is restricted by a non-EQ relation) (line 1:43 'b = 1') [errors#where]
SELECT v FROM t WHERE a = 1;
-- error INVALID: Cannot execute this query as it might involve data filtering and thus may have unpredictable performance. If you want to execute this query despite the performance unpredictability, use ALLOW FILTERING (line 1:14 't'); or restrict pk too, or create an index or a materialized view [errors#filtering]
SELECT v FROM t WHERE pk = 1 ORDER BY b;
-- error INVALID: Order by is currently only supported on the clustered columns of the PRIMARY KEY, in the order of their declaration (line 1:38 'b'); for another order, create a materialized view with those clustering columns [errors#order-by]
SELECT v FROM t WHERE pk = 1 ORDER BY a ASC, b DESC;
-- error INVALID: Unsupported order by relation: it must be the clustering order or its exact reverse (line 1:45 'b') [errors#order-by]
SELECT v FROM t WHERE v = 1;
-- error INVALID: Cannot execute this query as it might involve data filtering and thus may have unpredictable performance. If you want to execute this query despite the performance unpredictability, use ALLOW FILTERING (line 1:22 'v = 1'); or create an index with CREATE INDEX ON $KS.t (v) USING 'sai', or a materialized view or another table with PRIMARY KEY ((v), pk, a, b, c) [errors#filtering]
SELECT v FROM t WHERE pk = 1 AND a = null;
-- error INVALID: Invalid null value in condition for column a [errors#invalid]
CREATE TABLE d (pk int, a int, b text, v int, PRIMARY KEY (pk, a, b)) WITH CLUSTERING ORDER BY (a DESC, b ASC);
-- created table $KS.d
INSERT INTO d (pk, a, b, v) VALUES (1, 1, 'x', 1);
-- ok
INSERT INTO d (pk, a, b, v) VALUES (1, 1, 'y', 2);
-- ok
INSERT INTO d (pk, a, b, v) VALUES (1, 2, 'x', 3);
-- ok
INSERT INTO d (pk, a, b, v) VALUES (1, 3, 'z', 4);
-- ok
SELECT a, b, v FROM d WHERE pk = 1;
-- a int | b text | v int
-- 3     | 'z'    | 4
-- 2     | 'x'    | 3
-- 1     | 'x'    | 1
-- 1     | 'y'    | 2
SELECT a, b, v FROM d WHERE pk = 1 AND a > 1;
-- a int | b text | v int
-- 3     | 'z'    | 4
-- 2     | 'x'    | 3
SELECT a, b, v FROM d WHERE pk = 1 AND a <= 2;
-- a int | b text | v int
-- 2     | 'x'    | 3
-- 1     | 'x'    | 1
-- 1     | 'y'    | 2
SELECT a, b, v FROM d WHERE pk = 1 ORDER BY a ASC, b DESC;
-- a int | b text | v int
-- 1     | 'y'    | 2
-- 1     | 'x'    | 1
-- 2     | 'x'    | 3
-- 3     | 'z'    | 4
SELECT a, b, v FROM d WHERE pk = 1 AND (a, b) > (1, 'x');
-- a int | b text | v int
-- 3     | 'z'    | 4
-- 2     | 'x'    | 3
-- 1     | 'y'    | 2
