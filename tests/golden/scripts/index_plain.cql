# Queries through indexes that name no class.
CREATE TABLE t (p int, q int, c int, d int, s int static, a int, b text, n int, PRIMARY KEY ((p, q), c, d)) WITH CLUSTERING ORDER BY (c ASC, d DESC);
-- created table $KS.t
CREATE INDEX ON t (a);
-- updated table $KS.t
CREATE INDEX ON t (b);
-- updated table $KS.t
CREATE INDEX ON t (s);
-- updated table $KS.t
CREATE INDEX ON t (q);
-- updated table $KS.t
CREATE INDEX ON t (d);
-- updated table $KS.t
INSERT INTO t (p, q, c, d, s, a, b, n) VALUES (1, 1, 1, 1, 7, 10, 'x', 1);
-- ok
INSERT INTO t (p, q, c, d, s, a, b, n) VALUES (1, 1, 1, 2, 7, 10, 'y', 2);
-- ok
INSERT INTO t (p, q, c, d, s, a, b, n) VALUES (1, 1, 2, 1, 7, 20, 'x', 1);
-- ok
INSERT INTO t (p, q, c, d, s, a, b, n) VALUES (1, 2, 1, 1, 8, 10, 'x', 2);
-- ok
INSERT INTO t (p, q, c, d, s, a, b, n) VALUES (2, 1, 3, 3, null, 30, null, 1);
-- ok
INSERT INTO t (p, q, c, d, s, a, b, n) VALUES (2, 2, 2, 2, 7, 10, '', null);
-- ok
INSERT INTO t (p, q, s) VALUES (3, 1, 7);
-- ok

# One index, and when ALLOW FILTERING is needed.
SELECT p, q, c, d FROM t WHERE a = 10;
-- p int | q int | c int | d int
-- 2     | 2     | 2     | 2
-- 1     | 2     | 1     | 1
-- 1     | 1     | 1     | 2
-- 1     | 1     | 1     | 1
SELECT p, q, c, d FROM t WHERE b = '';
-- p int | q int | c int | d int
-- 2     | 2     | 2     | 2
SELECT p, q, c, d FROM t WHERE s = 7;
-- p int | q int | c int | d int
-- 2     | 2     | 2     | 2
-- 1     | 1     | 1     | 2
-- 1     | 1     | 1     | 1
-- 1     | 1     | 2     | 1
-- 3     | 1     | null  | null
SELECT p, q, c, d FROM t WHERE q = 1;
-- p int | q int | c int | d int
-- 2     | 1     | 3     | 3
-- 1     | 1     | 1     | 2
-- 1     | 1     | 1     | 1
-- 1     | 1     | 2     | 1
-- 3     | 1     | null  | null
SELECT p, q, c, d FROM t WHERE d = 1;
-- p int | q int | c int | d int
-- 1     | 2     | 1     | 1
-- 1     | 1     | 1     | 1
-- 1     | 1     | 2     | 1
SELECT p, q, c, d FROM t WHERE a > 10;
-- error INVALID: Cannot execute this query as it might involve data filtering and thus may have unpredictable performance. If you want to execute this query despite the performance unpredictability, use ALLOW FILTERING (line 1:31 'a > 10') [errors#filtering]
SELECT p, q, c, d FROM t WHERE a > 10 ALLOW FILTERING;
-- p int | q int | c int | d int
-- 2     | 1     | 3     | 3
-- 1     | 1     | 2     | 1
SELECT p, q, c, d FROM t WHERE a >= 10 AND a < 30;
-- error INVALID: Cannot execute this query as it might involve data filtering and thus may have unpredictable performance. If you want to execute this query despite the performance unpredictability, use ALLOW FILTERING (line 1:31 'a >= 10') [errors#filtering]
SELECT p, q, c, d FROM t WHERE a > 20 AND a < 20;
-- error INVALID: Cannot execute this query as it might involve data filtering and thus may have unpredictable performance. If you want to execute this query despite the performance unpredictability, use ALLOW FILTERING (line 1:31 'a > 20') [errors#filtering]
SELECT p, q, c, d FROM t WHERE a = 10 AND a > 5;
-- error INVALID: a cannot be restricted by more than one relation if it includes an Equal (line 1:42 'a > 5') [errors#where]
SELECT p, q, c, d FROM t WHERE a IN (10);
-- p int | q int | c int | d int
-- 2     | 2     | 2     | 2
-- 1     | 2     | 1     | 1
-- 1     | 1     | 1     | 2
-- 1     | 1     | 1     | 1
SELECT p, q, c, d FROM t WHERE a IN (20, 30);
-- differs from Cassandra: Indexes accept more queries and values than in Cassandra.
-- p int | q int | c int | d int
-- 2     | 1     | 3     | 3
-- 1     | 1     | 2     | 1
SELECT p, q, c, d FROM t WHERE a IN (20, 30) ALLOW FILTERING;
-- p int | q int | c int | d int
-- 2     | 1     | 3     | 3
-- 1     | 1     | 2     | 1
SELECT p, q, c, d FROM t WHERE b > 'x';
-- error INVALID: Cannot execute this query as it might involve data filtering and thus may have unpredictable performance. If you want to execute this query despite the performance unpredictability, use ALLOW FILTERING (line 1:31 'b > 'x'') [errors#filtering]
SELECT p, q, c, d FROM t WHERE b > 'x' ALLOW FILTERING;
-- p int | q int | c int | d int
-- 1     | 1     | 1     | 2
SELECT p, q, c, d FROM t WHERE b LIKE 'x%';
-- error INVALID: Cannot execute this query as it might involve data filtering and thus may have unpredictable performance. If you want to execute this query despite the performance unpredictability, use ALLOW FILTERING (line 1:31 'b LIKE 'x%'') [errors#filtering]
SELECT p, q, c, d FROM t WHERE a != 10;
-- error INVALID: Cannot execute this query as it might involve data filtering and thus may have unpredictable performance. If you want to execute this query despite the performance unpredictability, use ALLOW FILTERING (line 1:31 'a != 10') [errors#filtering]
SELECT p, q, c, d FROM t WHERE a IS NOT NULL;
-- error INVALID: Cannot execute this query as it might involve data filtering and thus may have unpredictable performance. If you want to execute this query despite the performance unpredictability, use ALLOW FILTERING (line 1:31 'a IS NOT NULL') [errors#filtering]
SELECT p, q, c, d FROM t WHERE s > 7;
-- differs from Cassandra: Indexes accept more queries and values than in Cassandra.
-- p int | q int | c int | d int
-- 1     | 2     | 1     | 1
SELECT p, q, c, d FROM t WHERE q > 1;
-- differs from Cassandra: Indexes accept more queries and values than in Cassandra.
-- p int | q int | c int | d int
-- 2     | 2     | 2     | 2
-- 1     | 2     | 1     | 1
SELECT p, q, c, d FROM t WHERE d > 1;
-- differs from Cassandra: Indexes accept more queries and values than in Cassandra.
-- p int | q int | c int | d int
-- 2     | 2     | 2     | 2
-- 2     | 1     | 3     | 3
-- 1     | 1     | 1     | 2
SELECT p, q, c, d FROM t WHERE (c, d) = (1, 1);
-- differs from Cassandra: Indexes accept more queries and values than in Cassandra.
-- p int | q int | c int | d int
-- 1     | 2     | 1     | 1
-- 1     | 1     | 1     | 1
SELECT p, q, c, d FROM t WHERE (d) = (1);
-- p int | q int | c int | d int
-- 1     | 2     | 1     | 1
-- 1     | 1     | 1     | 1
-- 1     | 1     | 2     | 1
SELECT p, q, c, d FROM t WHERE c = 1 AND d = 1;
-- differs from Cassandra: Indexes accept more queries and values than in Cassandra.
-- p int | q int | c int | d int
-- 1     | 2     | 1     | 1
-- 1     | 1     | 1     | 1

# Several conditions.
SELECT p, q, c, d FROM t WHERE a = 10 AND b = 'x';
-- error INVALID: Cannot execute this query as it might involve data filtering and thus may have unpredictable performance. If you want to execute this query despite the performance unpredictability, use ALLOW FILTERING (line 1:31 'a = 10'); or create a materialized view or another table with PRIMARY KEY ((a, b), p, q, c, d) [errors#filtering]
SELECT p, q, c, d FROM t WHERE a = 10 AND b = 'x' ALLOW FILTERING;
-- p int | q int | c int | d int
-- 1     | 2     | 1     | 1
-- 1     | 1     | 1     | 1
SELECT p, q, c, d FROM t WHERE a = 10 AND n = 2;
-- error INVALID: Cannot execute this query as it might involve data filtering and thus may have unpredictable performance. If you want to execute this query despite the performance unpredictability, use ALLOW FILTERING (line 1:31 'a = 10'); or create an index with CREATE INDEX ON $KS.t (n) USING 'sai', or a materialized view or another table with PRIMARY KEY ((a, n), p, q, c, d) [errors#filtering]
SELECT p, q, c, d FROM t WHERE a = 10 AND n = 2 ALLOW FILTERING;
-- p int | q int | c int | d int
-- 1     | 2     | 1     | 1
-- 1     | 1     | 1     | 2
SELECT p, q, c, d FROM t WHERE a = 10 AND s = 7;
-- error INVALID: Cannot execute this query as it might involve data filtering and thus may have unpredictable performance. If you want to execute this query despite the performance unpredictability, use ALLOW FILTERING (line 1:31 'a = 10'); or create a materialized view or another table with PRIMARY KEY ((a, s), p, q, c, d) [errors#filtering]
SELECT p, q, c, d FROM t WHERE a = 10 AND s = 7 ALLOW FILTERING;
-- p int | q int | c int | d int
-- 2     | 2     | 2     | 2
-- 1     | 1     | 1     | 2
-- 1     | 1     | 1     | 1
SELECT p, q, c, d FROM t WHERE a = 10 AND q = 2;
-- error INVALID: Cannot execute this query as it might involve data filtering and thus may have unpredictable performance. If you want to execute this query despite the performance unpredictability, use ALLOW FILTERING (line 1:31 'a = 10'); or create a materialized view or another table with PRIMARY KEY ((q, a), p, c, d) [errors#filtering]
SELECT p, q, c, d FROM t WHERE a = 10 AND d = 1;
-- error INVALID: Cannot execute this query as it might involve data filtering and thus may have unpredictable performance. If you want to execute this query despite the performance unpredictability, use ALLOW FILTERING (line 1:31 'a = 10'); or create a materialized view or another table with PRIMARY KEY ((a, d), p, q, c) [errors#filtering]
SELECT p, q, c, d FROM t WHERE s = 7 AND q = 1 ALLOW FILTERING;
-- p int | q int | c int | d int
-- 1     | 1     | 1     | 2
-- 1     | 1     | 1     | 1
-- 1     | 1     | 2     | 1
-- 3     | 1     | null  | null
SELECT p, q, c, d FROM t WHERE a = 10 AND b IN ('x', 'y');
-- error INVALID: Cannot execute this query as it might involve data filtering and thus may have unpredictable performance. If you want to execute this query despite the performance unpredictability, use ALLOW FILTERING (line 1:31 'a = 10'); or create a materialized view or another table with PRIMARY KEY ((a, b), p, q, c, d) [errors#filtering]
SELECT p, q, c, d FROM t WHERE a = 10 AND b IN ('x', 'y') ALLOW FILTERING;
-- p int | q int | c int | d int
-- 1     | 2     | 1     | 1
-- 1     | 1     | 1     | 2
-- 1     | 1     | 1     | 1
SELECT p, q, c, d FROM t WHERE a = 10 AND b > 'x';
-- error INVALID: Cannot execute this query as it might involve data filtering and thus may have unpredictable performance. If you want to execute this query despite the performance unpredictability, use ALLOW FILTERING (line 1:31 'a = 10'); or create a materialized view or another table with PRIMARY KEY ((a), b, p, q, c, d) [errors#filtering]

# With restrictions of the primary key.
SELECT p, q, c, d FROM t WHERE p = 1 AND a = 10;
-- error INVALID: Cannot execute this query as it might involve data filtering and thus may have unpredictable performance. If you want to execute this query despite the performance unpredictability, use ALLOW FILTERING (line 1:41 'a = 10'); or create a materialized view or another table with PRIMARY KEY ((p, a), q, c, d) [errors#filtering]
SELECT p, q, c, d FROM t WHERE p = 1 AND q = 1 AND a = 10;
-- p int | q int | c int | d int
-- 1     | 1     | 1     | 2
-- 1     | 1     | 1     | 1
SELECT p, q, c, d FROM t WHERE p = 1 AND q = 1 AND a > 10;
-- error INVALID: Cannot execute this query as it might involve data filtering and thus may have unpredictable performance. If you want to execute this query despite the performance unpredictability, use ALLOW FILTERING (line 1:51 'a > 10'); or create a materialized view or another table with PRIMARY KEY ((p, q), a, c, d) [errors#filtering]
SELECT p, q, c, d FROM t WHERE p = 1 AND q = 1 AND s = 7;
-- p int | q int | c int | d int
-- 1     | 1     | 1     | 2
-- 1     | 1     | 1     | 1
-- 1     | 1     | 2     | 1
SELECT p, q, c, d FROM t WHERE p = 1 AND q = 1 AND d = 1;
-- p int | q int | c int | d int
-- 1     | 1     | 1     | 1
-- 1     | 1     | 2     | 1
SELECT p, q, c, d FROM t WHERE p = 1 AND q = 1 AND d > 1;
-- differs from Cassandra: Indexes accept more queries and values than in Cassandra.
-- p int | q int | c int | d int
-- 1     | 1     | 1     | 2
SELECT p, q, c, d FROM t WHERE p = 1 AND q = 1 AND a = 10 AND b = 'x';
-- error INVALID: Cannot execute this query as it might involve data filtering and thus may have unpredictable performance. If you want to execute this query despite the performance unpredictability, use ALLOW FILTERING (line 1:51 'a = 10'); or create a materialized view or another table with PRIMARY KEY ((p, q, a, b), c, d) [errors#filtering]
SELECT p, q, c, d FROM t WHERE p = 1 AND q = 1 AND c = 1 AND a = 10;
-- p int | q int | c int | d int
-- 1     | 1     | 1     | 2
-- 1     | 1     | 1     | 1
SELECT p, q, c, d FROM t WHERE p = 1 AND q = 1 AND c > 1 AND b = 'x';
-- p int | q int | c int | d int
-- 1     | 1     | 2     | 1
SELECT p, q, c, d FROM t WHERE p = 1 AND q = 1 AND c IN (1, 2) AND b = 'x';
-- p int | q int | c int | d int
-- 1     | 1     | 1     | 1
-- 1     | 1     | 2     | 1
SELECT p, q, c, d FROM t WHERE p = 1 AND q = 1 AND c = 1 AND d = 2 AND a = 10;
-- p int | q int | c int | d int
-- 1     | 1     | 1     | 2
SELECT p, q, c, d FROM t WHERE p = 1 AND q = 1 AND (c, d) > (1, 1) AND a = 10;
-- p int | q int | c int | d int
-- 1     | 1     | 1     | 2
SELECT p, q, c, d FROM t WHERE p = 1 AND q = 1 AND c > 0 AND d = 1;
-- differs from Cassandra: Indexes accept more queries and values than in Cassandra.
-- p int | q int | c int | d int
-- 1     | 1     | 1     | 1
-- 1     | 1     | 2     | 1
SELECT p, q, c, d FROM t WHERE p = 1 AND q = 1 AND c = 2 AND s = 7;
-- differs from Cassandra: An index returns the rows that a filter returns.
-- p int | q int | c int | d int
-- 1     | 1     | 2     | 1
SELECT p, q, c, d FROM t WHERE p IN (1, 2) AND q = 1 AND a = 10;
-- differs from Cassandra: Indexes accept more queries and values than in Cassandra.
-- p int | q int | c int | d int
-- 1     | 1     | 1     | 2
-- 1     | 1     | 1     | 1
SELECT p, q, c, d FROM t WHERE p IN (1, 2) AND q = 1 AND a = 10 ALLOW FILTERING;
-- differs from Cassandra: Indexes accept more queries and values than in Cassandra.
-- p int | q int | c int | d int
-- 1     | 1     | 1     | 2
-- 1     | 1     | 1     | 1
SELECT p, q, c, d FROM t WHERE p > 1 AND q = 1;
-- error INVALID: Cannot execute this query as it might involve data filtering and thus may have unpredictable performance. If you want to execute this query despite the performance unpredictability, use ALLOW FILTERING (line 1:31 'p > 1'); or create an index with CREATE INDEX ON $KS.t (p) USING 'sai', or a materialized view or another table with PRIMARY KEY ((q), p, c, d) [errors#filtering]
SELECT p, q, c, d FROM t WHERE c = 1 AND a = 10;
-- differs from Cassandra: Indexes accept more queries and values than in Cassandra.
-- p int | q int | c int | d int
-- 1     | 2     | 1     | 1
-- 1     | 1     | 1     | 2
-- 1     | 1     | 1     | 1
SELECT p, q, c, d FROM t WHERE c = 1 AND a = 10 ALLOW FILTERING;
-- p int | q int | c int | d int
-- 1     | 2     | 1     | 1
-- 1     | 1     | 1     | 2
-- 1     | 1     | 1     | 1
SELECT p, q, c, d FROM t WHERE c > 1 AND a = 10;
-- differs from Cassandra: Indexes accept more queries and values than in Cassandra.
-- p int | q int | c int | d int
-- 2     | 2     | 2     | 2
SELECT p, q, c, d FROM t WHERE c = 1 AND q = 1;
-- differs from Cassandra: Indexes accept more queries and values than in Cassandra.
-- p int | q int | c int | d int
-- 1     | 1     | 1     | 2
-- 1     | 1     | 1     | 1
SELECT p, q, c, d FROM t WHERE token(p, q) > token(1, 1) AND a = 10;
-- p int | q int | c int | d int
-- (no rows)
SELECT p, q, c, d FROM t WHERE token(p, q) <= token(1, 1) AND s = 7;
-- p int | q int | c int | d int
-- 2     | 2     | 2     | 2
-- 1     | 1     | 1     | 2
-- 1     | 1     | 1     | 1
-- 1     | 1     | 2     | 1
SELECT p, q, c, d FROM t WHERE token(p, q) = token(1, 1) AND a = 10;
-- p int | q int | c int | d int
-- 1     | 1     | 1     | 2
-- 1     | 1     | 1     | 1
SELECT p, q, c, d FROM t WHERE token(p, q) >= token(1, 1) AND q = 1;
-- p int | q int | c int | d int
-- 1     | 1     | 1     | 2
-- 1     | 1     | 1     | 1
-- 1     | 1     | 2     | 1
-- 3     | 1     | null  | null

# Limits, order, groups.
SELECT p, q, c, d FROM t WHERE a = 10 LIMIT 2;
-- p int | q int | c int | d int
-- 2     | 2     | 2     | 2
-- 1     | 2     | 1     | 1
SELECT p, q, c, d FROM t WHERE a = 10 PER PARTITION LIMIT 1;
-- p int | q int | c int | d int
-- 2     | 2     | 2     | 2
-- 1     | 2     | 1     | 1
-- 1     | 1     | 1     | 2
SELECT p, q, c, d FROM t WHERE s = 7 LIMIT 3;
-- p int | q int | c int | d int
-- 2     | 2     | 2     | 2
-- 1     | 1     | 1     | 2
-- 1     | 1     | 1     | 1
SELECT p, q, c, d FROM t WHERE a = 10 ORDER BY c;
-- error INVALID: ORDER BY is only supported when the partition key is restricted by an EQ or an IN. (line 1:47 'c'); restrict it and order by clustering columns; for another order, create a materialized view [errors#order-by]
SELECT p, q, c, d FROM t WHERE p = 1 AND q = 1 AND b = 'x' ORDER BY c DESC;
-- differs from Cassandra: Indexes accept more queries and values than in Cassandra.
-- p int | q int | c int | d int
-- 1     | 1     | 2     | 1
-- 1     | 1     | 1     | 1
SELECT p, q, c, d FROM t WHERE p = 1 AND q = 1 AND b = 'x' ORDER BY c DESC ALLOW FILTERING;
-- differs from Cassandra: Indexes accept more queries and values than in Cassandra.
-- p int | q int | c int | d int
-- 1     | 1     | 2     | 1
-- 1     | 1     | 1     | 1
SELECT p, q, c, d FROM t WHERE a = 10 ORDER BY a;
-- error INVALID: ORDER BY is only supported when the partition key is restricted by an EQ or an IN. (line 1:47 'a'); restrict it and order by clustering columns; for another order, create a materialized view [errors#order-by]
SELECT DISTINCT p, q FROM t WHERE a = 10;
-- error INVALID: SELECT DISTINCT with WHERE clause only supports restriction by partition key and/or static columns. (line 1:26 't') [errors#distinct]
SELECT DISTINCT p, q, s FROM t WHERE s = 7;
-- p int | q int | s int
-- 2     | 2     | 7
-- 1     | 1     | 7
-- 3     | 1     | 7
SELECT DISTINCT p, q FROM t WHERE q = 1;
-- p int | q int
-- 2     | 1
-- 1     | 1
-- 3     | 1
SELECT s FROM t WHERE a = 10;
-- s int
-- 7
-- 8
-- 7
-- 7
SELECT s FROM t WHERE s = 7;
-- s int
-- 7
-- 7
-- 7
-- 7
-- 7
SELECT s FROM t WHERE d = 1;
-- error INVALID: Cannot restrict clustering columns when selecting only static columns (line 1:14 't') [errors#selection]
SELECT count(*), sum(n) FROM t WHERE a = 10;
-- count bigint | system.sum(n) int
-- 4            | 5
-- warning: Aggregation query used without partition key
SELECT count(*) FROM t WHERE p = 1 AND q = 1 AND a = 99;
-- count bigint
-- 0
SELECT p, q, count(*) FROM t WHERE a = 10 GROUP BY p, q;
-- p int | q int | count bigint
-- 2     | 2     | 1
-- 1     | 2     | 1
-- 1     | 1     | 2
-- warning: Aggregation query used without partition key
@page 2 SELECT p, q, c, d FROM t WHERE a = 10;
-- p int | q int | c int | d int
-- 2     | 2     | 2     | 2
-- 1     | 2     | 1     | 1
-- (more)
-- 1     | 1     | 1     | 2
-- 1     | 1     | 1     | 1
-- (more)
UPDATE t SET n = 1 WHERE a = 10;
-- error INVALID: Non PRIMARY KEY columns found in where clause: a (line 1:25 'a = 10'); SELECT the keys first, by an index or with ALLOW FILTERING, and write by those; to test a column of one row, use IF [errors#write]
DELETE FROM t WHERE p = 1 AND q = 1 AND d = 1;
-- error INVALID: PRIMARY KEY column "d" cannot be restricted as preceding column "c" is not restricted (line 1:40 'd = 1') [errors#where]

# Null, unset and long operands.
SELECT p FROM t WHERE a = null;
-- error INVALID: Invalid null value in condition for column a [errors#invalid]
PREPARE by_b AS SELECT p, q, c, d FROM t WHERE b = ?;
-- prepared (b text)
-- returns (p int, q int, c int, d int)
EXECUTE by_b ('y');
-- p int | q int | c int | d int
-- 1     | 1     | 1     | 2
EXECUTE by_b (null);
-- error INVALID: Invalid null value in condition for column b [errors#invalid]
EXECUTE by_b (unset);
-- error INVALID: Invalid unset value for column b [errors#invalid]
EXECUTE by_b (repeat('x', 70000));
-- differs from Cassandra: Indexes accept more queries and values than in Cassandra.
-- p int | q int | c int | d int
-- (no rows)
PREPARE put AS UPDATE t SET b = ? WHERE p = 9 AND q = 9 AND c = 9 AND d = 9;
-- prepared (b text)
EXECUTE put (repeat('z', 500));
-- ok
EXECUTE by_b (repeat('z', 500));
-- p int | q int | c int | d int
-- 9     | 9     | 9     | 9
EXECUTE by_b (repeat('z', 499));
-- p int | q int | c int | d int
-- (no rows)
EXECUTE put (repeat('z', 20000));
-- ok
EXECUTE by_b (repeat('z', 20000));
-- p int | q int | c int | d int
-- 9     | 9     | 9     | 9
EXECUTE put (repeat('z', 70000));
-- differs from Cassandra: Indexes accept more queries and values than in Cassandra.
-- ok
DELETE FROM t WHERE p = 9 AND q = 9;
-- ok

# Overwrites and deletions.
UPDATE t SET a = 20, s = 8 WHERE p = 1 AND q = 1 AND c = 1 AND d = 1;
-- ok
DELETE a FROM t WHERE p = 2 AND q = 2 AND c = 2 AND d = 2;
-- ok
SELECT p, q, c, d FROM t WHERE a = 10;
-- p int | q int | c int | d int
-- 1     | 2     | 1     | 1
-- 1     | 1     | 1     | 2
SELECT p, q, c, d FROM t WHERE a = 20;
-- p int | q int | c int | d int
-- 1     | 1     | 1     | 1
-- 1     | 1     | 2     | 1
SELECT p, q, c, d FROM t WHERE s = 7;
-- p int | q int | c int | d int
-- 2     | 2     | 2     | 2
-- 3     | 1     | null  | null
DELETE FROM t WHERE p = 1 AND q = 1 AND c = 1 AND d = 2;
-- ok
DELETE FROM t WHERE p = 1 AND q = 1 AND c > 1;
-- ok
DELETE FROM t WHERE p = 1 AND q = 2;
-- ok
DELETE FROM t WHERE p = 2 AND q = 2 AND c = 2;
-- ok
SELECT p, q, c, d FROM t WHERE a = 10;
-- p int | q int | c int | d int
-- (no rows)
SELECT p, q, c, d FROM t WHERE a = 20;
-- p int | q int | c int | d int
-- 1     | 1     | 1     | 1
SELECT p, q, c, d FROM t WHERE d = 1;
-- p int | q int | c int | d int
-- 1     | 1     | 1     | 1
SELECT p, q, c, d FROM t WHERE q = 2;
-- p int | q int | c int | d int
-- 2     | 2     | null  | null
SELECT p, q, c, d FROM t WHERE s = 7;
-- p int | q int | c int | d int
-- 2     | 2     | null  | null
-- 3     | 1     | null  | null
TRUNCATE t;
-- ok
SELECT p, q, c, d FROM t WHERE a = 20;
-- p int | q int | c int | d int
-- (no rows)

# Equal timestamps, late writes, rows without a marker.
UPDATE t USING TIMESTAMP 5 SET a = 2 WHERE p = 1 AND q = 1 AND c = 1 AND d = 1;
-- ok
UPDATE t USING TIMESTAMP 5 SET a = 1 WHERE p = 1 AND q = 1 AND c = 1 AND d = 1;
-- ok
UPDATE t USING TIMESTAMP 4 SET a = 3 WHERE p = 1 AND q = 1 AND c = 1 AND d = 1;
-- ok
SELECT a FROM t WHERE a = 1;
-- a int
-- (no rows)
SELECT a FROM t WHERE a = 2;
-- a int
-- 2
SELECT a FROM t WHERE a = 3;
-- a int
-- (no rows)
SELECT a FROM t WHERE d = 1;
-- a int
-- 2
DELETE a FROM t USING TIMESTAMP 5 WHERE p = 1 AND q = 1 AND c = 1 AND d = 1;
-- ok
SELECT a FROM t WHERE a = 2;
-- a int
-- (no rows)
SELECT a FROM t WHERE d = 1;
-- a int
-- (no rows)
UPDATE t USING TIMESTAMP 6 SET a = 2 WHERE p = 1 AND q = 1 AND c = 1 AND d = 1;
-- ok
SELECT a FROM t WHERE a = 2;
-- a int
-- 2
SELECT a FROM t WHERE d = 1;
-- a int
-- 2

# Collections, user types and tuples.
CREATE TYPE pair (x int, y text);
-- created type $KS.pair
CREATE TABLE k (p int PRIMARY KEY, l list<int>, e set<text>, m map<text, int>, o map<int, int>, f frozen<set<int>>, u frozen<pair>, t tuple<int, text>);
-- created table $KS.k
CREATE INDEX ON k (l);
-- updated table $KS.k
CREATE INDEX ON k (e);
-- updated table $KS.k
CREATE INDEX ON k (keys(m));
-- updated table $KS.k
CREATE INDEX ON k (m);
-- updated table $KS.k
CREATE INDEX ON k (entries(o));
-- updated table $KS.k
CREATE INDEX ON k (full(f));
-- updated table $KS.k
CREATE INDEX ON k (u);
-- updated table $KS.k
CREATE INDEX ON k (t);
-- updated table $KS.k
INSERT INTO k (p, l, e, m, o, f, u, t) VALUES (1, [1, 1, 2], {'a', ''}, {'a': 1, 'b': 1}, {1: 1}, {1, 2}, {x: 1}, (1, null));
-- ok
INSERT INTO k (p, l, e, m, o, f, u, t) VALUES (2, [2], {'b'}, {'b': 2}, {1: 2, 2: 1}, {}, {x: 1, y: 'y'}, (1, 'y'));
-- ok
SELECT p FROM k WHERE l CONTAINS 1;
-- p int
-- 1
SELECT p FROM k WHERE l CONTAINS 1 AND l CONTAINS 2;
-- error INVALID: Cannot execute this query as it might involve data filtering and thus may have unpredictable performance. If you want to execute this query despite the performance unpredictability, use ALLOW FILTERING (line 1:22 'l CONTAINS 1') [errors#filtering]
SELECT p FROM k WHERE l CONTAINS 1 AND l CONTAINS 2 ALLOW FILTERING;
-- p int
-- 1
SELECT p FROM k WHERE l = [2];
-- error INVALID: Collection column 'l' (list<int>) cannot be restricted by a '=' relation (line 1:22 'l = [2]') [errors#where]
SELECT p FROM k WHERE l CONTAINS null;
-- error INVALID: Invalid null value in condition for column l [errors#invalid]
SELECT p FROM k WHERE e CONTAINS '';
-- p int
-- 1
SELECT p FROM k WHERE e CONTAINS KEY 'a';
-- error INVALID: Cannot use CONTAINS KEY on non-map column e (line 1:22 'e CONTAINS KEY 'a'') [errors#where]
SELECT p FROM k WHERE m CONTAINS 1;
-- p int
-- 1
SELECT p FROM k WHERE m CONTAINS KEY 'b';
-- p int
-- 1
-- 2
SELECT p FROM k WHERE m CONTAINS KEY 'a' AND m CONTAINS 1;
-- error INVALID: Cannot execute this query as it might involve data filtering and thus may have unpredictable performance. If you want to execute this query despite the performance unpredictability, use ALLOW FILTERING (line 1:22 'm CONTAINS KEY 'a'') [errors#filtering]
SELECT p FROM k WHERE m['b'] = 2;
-- error INVALID: Cannot execute this query as it might involve data filtering and thus may have unpredictable performance. If you want to execute this query despite the performance unpredictability, use ALLOW FILTERING (line 1:22 'm['b'] = 2') [errors#filtering]
SELECT p FROM k WHERE m['b'] = 2 ALLOW FILTERING;
-- p int
-- 2
SELECT p FROM k WHERE o[1] = 1;
-- p int
-- 1
SELECT p FROM k WHERE o[1] = 2 AND o[2] = 1;
-- error INVALID: Cannot execute this query as it might involve data filtering and thus may have unpredictable performance. If you want to execute this query despite the performance unpredictability, use ALLOW FILTERING (line 1:22 'o[1] = 2') [errors#filtering]
SELECT p FROM k WHERE o[1] > 1;
-- error INVALID: Cannot execute this query as it might involve data filtering and thus may have unpredictable performance. If you want to execute this query despite the performance unpredictability, use ALLOW FILTERING (line 1:22 'o[1] > 1') [errors#filtering]
SELECT p FROM k WHERE o[null] = 1;
-- error INVALID: Invalid null value in condition for column o [errors#invalid]
SELECT p FROM k WHERE o CONTAINS 1;
-- error INVALID: Cannot execute this query as it might involve data filtering and thus may have unpredictable performance. If you want to execute this query despite the performance unpredictability, use ALLOW FILTERING (line 1:22 'o CONTAINS 1') [errors#filtering]
SELECT p FROM k WHERE o CONTAINS KEY 2;
-- error INVALID: Cannot execute this query as it might involve data filtering and thus may have unpredictable performance. If you want to execute this query despite the performance unpredictability, use ALLOW FILTERING (line 1:22 'o CONTAINS KEY 2') [errors#filtering]
SELECT p FROM k WHERE o[1] = 2 AND o CONTAINS KEY 2;
-- error INVALID: Cannot execute this query as it might involve data filtering and thus may have unpredictable performance. If you want to execute this query despite the performance unpredictability, use ALLOW FILTERING (line 1:22 'o[1] = 2') [errors#filtering]
SELECT p FROM k WHERE f = {2, 1};
-- p int
-- 1
SELECT p FROM k WHERE f = {};
-- p int
-- 2
SELECT p FROM k WHERE f CONTAINS 1;
-- error INVALID: Cannot execute this query as it might involve data filtering and thus may have unpredictable performance. If you want to execute this query despite the performance unpredictability, use ALLOW FILTERING (line 1:22 'f CONTAINS 1') [errors#filtering]
SELECT p FROM k WHERE f CONTAINS 1 ALLOW FILTERING;
-- p int
-- 1
SELECT p FROM k WHERE f > {1};
-- error INVALID: Cannot execute this query as it might involve data filtering and thus may have unpredictable performance. If you want to execute this query despite the performance unpredictability, use ALLOW FILTERING (line 1:22 'f > {1}') [errors#filtering]
SELECT p FROM k WHERE u = {x: 1};
-- p int
-- 1
SELECT p FROM k WHERE u = {x: 1, y: null};
-- p int
-- 1
SELECT p FROM k WHERE u > {x: 1};
-- error INVALID: Cannot execute this query as it might involve data filtering and thus may have unpredictable performance. If you want to execute this query despite the performance unpredictability, use ALLOW FILTERING (line 1:22 'u > {x: 1}') [errors#filtering]
SELECT p FROM k WHERE t = (1);
-- differs from Cassandra: An index returns the rows that a filter returns.
-- p int
-- 1
SELECT p FROM k WHERE t = (1, null);
-- p int
-- 1
SELECT p FROM k WHERE t > (1, 'a');
-- error INVALID: Cannot execute this query as it might involve data filtering and thus may have unpredictable performance. If you want to execute this query despite the performance unpredictability, use ALLOW FILTERING (line 1:22 't > (1, 'a')') [errors#filtering]

# One of two equal elements goes; the other is still found.
DELETE l[0], m['a'] FROM k WHERE p = 1;
-- ok
SELECT p FROM k WHERE l CONTAINS 1;
-- p int
-- 1
SELECT p FROM k WHERE m CONTAINS 1;
-- p int
-- 1
SELECT p FROM k WHERE m CONTAINS KEY 'a';
-- p int
-- (no rows)
UPDATE k SET l = [3], e = e - {''}, o[1] = 2 WHERE p = 1;
-- ok
SELECT p FROM k WHERE l CONTAINS 2;
-- p int
-- 2
SELECT p FROM k WHERE e CONTAINS '';
-- p int
-- (no rows)
SELECT p FROM k WHERE o[1] = 1;
-- p int
-- (no rows)
SELECT p FROM k WHERE o[1] = 2;
-- p int
-- 1
-- 2

# Scalar types.
CREATE TABLE v (p int PRIMARY KEY, de decimal, db double, ip inet, vi varint, i int, bo boolean, bl blob, id uuid, tu timeuuid, ts timestamp);
-- created table $KS.v
CREATE INDEX ON v (de);
-- updated table $KS.v
CREATE INDEX ON v (db);
-- updated table $KS.v
CREATE INDEX ON v (ip);
-- updated table $KS.v
CREATE INDEX ON v (vi);
-- updated table $KS.v
CREATE INDEX ON v (i);
-- updated table $KS.v
CREATE INDEX ON v (bo);
-- updated table $KS.v
CREATE INDEX ON v (bl);
-- updated table $KS.v
CREATE INDEX ON v (id);
-- updated table $KS.v
CREATE INDEX ON v (tu);
-- updated table $KS.v
CREATE INDEX ON v (ts);
-- updated table $KS.v
INSERT INTO v (p, de, db, ip, vi, i, bo, bl, id, tu, ts) VALUES (1, 1.0, 0.0, '10.0.0.1', 1, 0, true, 0x, 00000000-0000-4000-8000-000000000001, 00000000-0000-1000-8000-000000000001, -1);
-- ok
INSERT INTO v (p, de, db, ip, vi, i, bo, bl, id, tu, ts) VALUES (2, 1.00, -0.0, '::1', -100000000000000000000000000000000000000000000000000000000001, blob_as_int(0x), false, 0x00, ffffffff-0000-1000-8000-000000000001, 00000001-0000-1000-8000-000000000001, 0);
-- ok
INSERT INTO v (p, de, db, ip, vi, i, bo, bl, id, tu, ts) VALUES (3, 1.00000000000000000000000000000000000000000000000000000000001, NaN, 'ffff::1', -100000000000000000000000000000000000000000000000000000000002, -1, null, 0xff, null, null, 1);
-- ok
SELECT p FROM v WHERE de = 1.0;
-- differs from Cassandra: An index returns the rows that a filter returns.
-- p int
-- 1
-- 2
SELECT p FROM v WHERE de = 1;
-- differs from Cassandra: An index returns the rows that a filter returns.
-- p int
-- 1
-- 2
SELECT p FROM v WHERE db = 0.0;
-- p int
-- 1
SELECT p FROM v WHERE db = -0.0;
-- p int
-- 2
SELECT p FROM v WHERE db = NaN;
-- p int
-- 3
SELECT p FROM v WHERE ip = '::1';
-- p int
-- 2
SELECT p FROM v WHERE ip = '::ffff:10.0.0.1';
-- p int
-- 1
SELECT p FROM v WHERE vi = -100000000000000000000000000000000000000000000000000000000001;
-- p int
-- 2
SELECT p FROM v WHERE i = 0;
-- p int
-- 1
SELECT p FROM v WHERE i = blob_as_int(0x);
-- p int
-- 2
SELECT p FROM v WHERE bo = false;
-- p int
-- 2
SELECT p FROM v WHERE bl = 0x;
-- p int
-- 1
SELECT p FROM v WHERE bl = 0x00;
-- p int
-- 2
SELECT p FROM v WHERE id = 00000000-0000-4000-8000-000000000001;
-- p int
-- 1
SELECT p FROM v WHERE tu = 00000001-0000-1000-8000-000000000001;
-- p int
-- 2
SELECT p FROM v WHERE ts = -1;
-- p int
-- 1
