# What the generated statements of `tests/oracle` have found.
CREATE TYPE pair (x int, y int);
-- created type $KS.pair
CREATE TABLE t (p int, c int, d int, s int STATIC, l list<int>, f frozen<set<int>>, u pair, PRIMARY KEY (p, c, d));
-- created table $KS.t
UPDATE t SET l = l + [1], f = {1} WHERE p = 1 AND c IN (1, 1) AND d = 1;
-- ok
UPDATE t SET s = 1, l = [2] WHERE p = 1 AND c IN () AND d = 1;
-- ok
UPDATE t USING TIMESTAMP 5 SET u = {x: 1} WHERE p = 1 AND c = 1 AND d = 1;
-- ok
UPDATE t USING TIMESTAMP 5 SET u = {y: 2} WHERE p = 1 AND c = 1 AND d = 1;
-- ok
SELECT l, s, u, f[2..], [s] FROM t;
-- l list<int> | s int | u pair       | f[2..] set<int> | [s] list<int>
-- [1]         | null  | {x: 1, y: 2} | {}              | 0x00000001ffffffff
SELECT count(*) FROM t WHERE p = 1 AND (c) IN ((1)) GROUP BY p, d;
-- count bigint
-- 1
SELECT (decimal) 1.5 % (decimal) 2.25 AS a, (decimal) 23 % (decimal) 2.25 AS b FROM t;
-- a decimal | b decimal
-- 1.5       | 0.5
SELECT (double) NaN - (decimal) 1 FROM t;
-- error FUNCTION_FAILURE: the operation 'double - decimal' failed: the number cannot be represented as decimal [errors#function]
SELECT similarity_dot_product((vector<float, 1>) [3e38], [1.5]) AS a FROM t;
-- a float
-- Infinity
SELECT to_json(blob_as_int(0x)) AS a FROM t;
-- a text
-- 'null'
CREATE TABLE days (day timestamp PRIMARY KEY);
-- created table $KS.days
SELECT count(*) FROM days GROUP BY floor(day, 1h);
-- error INVALID: Functions are not supported on the partition key columns in the GROUP BY clause (line 1:35 'floor(day, 1h)'); the key is day [errors#group-by]
# Durations have an order inside a vector, and an empty IN looks at no list.
CREATE TABLE spans (p int, c int, s list<int> STATIC, v vector<duration, 1>, PRIMARY KEY (p, c));
-- created table $KS.spans
INSERT INTO spans (p, c, v) VALUES (1, 1, [2h]);
-- ok
SELECT c FROM spans WHERE v > [1h] ALLOW FILTERING;
-- c int
-- 1
DELETE s[3], v FROM spans WHERE p = 1 AND c IN ();
-- ok
# Keys that differ only in zeros at their end are different groups, and have their order.
CREATE TABLE zeros (p int, c blob, PRIMARY KEY (p, c));
-- created table $KS.zeros
CREATE TABLE zeros_down (p int, c blob, PRIMARY KEY (p, c)) WITH CLUSTERING ORDER BY (c DESC);
-- created table $KS.zeros_down
BEGIN BATCH INSERT INTO zeros (p, c) VALUES (1, 0x); INSERT INTO zeros (p, c) VALUES (1, 0x00); INSERT INTO zeros_down (p, c) VALUES (1, 0x00); INSERT INTO zeros_down (p, c) VALUES (2, 0x000007); APPLY BATCH;
-- ok
SELECT c, count(*) FROM zeros GROUP BY p, c;
-- c blob | count bigint
-- 0x     | 1
-- 0x00   | 1
-- warning: Aggregation query used without partition key
SELECT c FROM zeros_down WHERE p IN (1, 2) ORDER BY c DESC;
-- c blob
-- 0x000007
-- 0x00
