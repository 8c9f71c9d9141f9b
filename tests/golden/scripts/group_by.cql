# GROUP BY: limits and pages count groups.
CREATE TABLE t (p int, a int, at timestamp, s int STATIC, v int, PRIMARY KEY (p, a, at));
-- created table $KS.t
UPDATE t SET v = 1 WHERE p IN (1, 2) AND a IN (1, 2, 3) AND at IN ('2020-01-01 10:00Z', '2020-01-01 10:30Z', '2020-01-01 11:00Z');
-- ok
UPDATE t SET v = 10 WHERE p = 2 AND a = 2 AND at = '2020-01-01 12:00Z';
-- ok
UPDATE t SET s = 5 WHERE p = 3;
-- ok
SELECT p, s, count(*), sum(v) FROM t GROUP BY p;
-- p int | s int | count bigint | system.sum(v) int
-- 1     | null  | 9            | 9
-- 2     | null  | 10           | 19
-- 3     | 5     | 1            | 0
-- warning: Aggregation query used without partition key
@page 2 SELECT p, a, max(v) FROM t GROUP BY p, a PER PARTITION LIMIT 2;
-- p int | a int | system.max(v) int
-- 1     | 1     | 1
-- 1     | 2     | 1
-- (more)
-- 2     | 1     | 1
-- 2     | 2     | 10
-- (more)
-- 3     | null  | null
-- warning: Aggregation query used without partition key
-- warning: Aggregation query used without partition key
-- warning: Aggregation query used without partition key
@page 2 SELECT p, a, count(v) FROM t GROUP BY p, a LIMIT 5;
-- p int | a int | system.count(v) bigint
-- 1     | 1     | 3
-- 1     | 2     | 3
-- (more)
-- 1     | 3     | 3
-- 2     | 1     | 3
-- (more)
-- 2     | 2     | 4
-- warning: Aggregation query used without partition key
-- warning: Aggregation query used without partition key
-- warning: Aggregation query used without partition key
SELECT * FROM t WHERE p = 2 GROUP BY a ORDER BY a DESC;
-- p int | a int | at timestamp               | s int | v int
-- 2     | 3     | '2020-01-01T11:00:00.000Z' | null  | 1
-- 2     | 2     | '2020-01-01T12:00:00.000Z' | null  | 10
-- 2     | 1     | '2020-01-01T11:00:00.000Z' | null  | 1
SELECT p, a, sum(v) FROM t WHERE p IN (1, 2) GROUP BY p, a ORDER BY a DESC LIMIT 4;
-- p int | a int | system.sum(v) int
-- 1     | 3     | 3
-- 2     | 3     | 3
-- 1     | 2     | 3
-- 2     | 2     | 13
-- warning: Aggregation query used on multiple partition keys (IN restriction)
SELECT DISTINCT p, count(s) FROM t GROUP BY p;
-- p int | system.count(s) bigint
-- 1     | 0
-- 2     | 0
-- 3     | 1
-- warning: Aggregation query used without partition key
SELECT count(*) FROM t WHERE p = 9 GROUP BY p;
-- count bigint
-- (no rows)
PREPARE hours AS SELECT min(at), count(*) FROM t WHERE p = 2 AND a = 2 GROUP BY floor(at, ?);
-- prepared ([selection] duration)
-- returns (system.min(at) timestamp, count bigint)
EXECUTE hours (1h);
-- system.min(at) timestamp   | count bigint
-- '2020-01-01T10:00:00.000Z' | 2
-- '2020-01-01T11:00:00.000Z' | 1
-- '2020-01-01T12:00:00.000Z' | 1

SELECT * FROM t GROUP BY a;
-- error INVALID: Group by currently only support groups of columns following their declared order in the PRIMARY KEY (line 1:25 'a'); the key is p, a, at [errors#group-by]
SELECT * FROM t GROUP BY p, at;
-- error INVALID: Group by currently only support groups of columns following their declared order in the PRIMARY KEY (line 1:28 'at'); the key is p, a, at [errors#group-by]
SELECT * FROM t GROUP BY p, p;
-- error INVALID: Group by currently only support groups of columns following their declared order in the PRIMARY KEY (line 1:28 'p'); the key is p, a, at [errors#group-by]
SELECT * FROM t GROUP BY p, v;
-- error INVALID: Group by is currently only supported on the columns of the PRIMARY KEY (line 1:28 'v'); create a materialized view whose key begins with that column; the key is p, a, at [errors#group-by]
SELECT * FROM t GROUP BY p, abs(a);
-- error INVALID: Only monotonic functions of one column, such as floor, are supported in the GROUP BY clause (line 1:28 'abs(a)'); the key is p, a, at [errors#group-by]
SELECT DISTINCT p FROM t GROUP BY p, a;
-- error INVALID: Grouping on clustering columns is not allowed for SELECT DISTINCT queries (line 1:37 'a'); the key is p, a, at [errors#group-by]
