# Composite partition keys, tokens, full scans, DISTINCT.
CREATE TABLE t (a int, b text, c int, v int, PRIMARY KEY ((a, b), c));
-- created table $KS.t
INSERT INTO t (a, b, c, v) VALUES (1, 'x', 1, 10);
-- ok
INSERT INTO t (a, b, c, v) VALUES (1, 'x', 2, 11);
-- ok
INSERT INTO t (a, b, c, v) VALUES (1, 'y', 1, 12);
-- ok
INSERT INTO t (a, b, c, v) VALUES (2, 'x', 1, 13);
-- ok
SELECT * FROM t WHERE a = 1 AND b = 'x';
-- a int | b text | c int | v int
-- 1     | 'x'    | 1     | 10
-- 1     | 'x'    | 2     | 11
SELECT * FROM t WHERE a = 1 AND b IN ('x', 'y');
-- a int | b text | c int | v int
-- 1     | 'x'    | 1     | 10
-- 1     | 'x'    | 2     | 11
-- 1     | 'y'    | 1     | 12
SELECT * FROM t WHERE a IN (2, 1) AND b = 'x';
-- a int | b text | c int | v int
-- 1     | 'x'    | 1     | 10
-- 1     | 'x'    | 2     | 11
-- 2     | 'x'    | 1     | 13
SELECT * FROM t WHERE a = 1;
-- error INVALID: Cannot execute this query as it might involve data filtering and thus may have unpredictable performance. If you want to execute this query despite the performance unpredictability, use ALLOW FILTERING (line 1:14 't'); or restrict b too, or create an index or a materialized view [errors#filtering]
SELECT a, b, token(a, b) FROM t;
-- a int | b text | system.token(a, b) bigint
-- 2     | 'x'    | -4208019290763983148
-- 1     | 'x'    | 746584927563629270
-- 1     | 'x'    | 746584927563629270
-- 1     | 'y'    | 1001999129483229833
SELECT DISTINCT a, b FROM t;
-- a int | b text
-- 2     | 'x'
-- 1     | 'x'
-- 1     | 'y'
SELECT v FROM t WHERE token(a, b) > token(1, 'y');
-- v int
-- (no rows)
SELECT v FROM t WHERE token(a, b) <= -1 AND token(a, b) >= -9223372036854775808;
-- v int
-- 13
SELECT count(*) FROM t;
-- count bigint
-- 4
-- warning: Aggregation query used without partition key
SELECT * FROM t LIMIT 2;
-- a int | b text | c int | v int
-- 2     | 'x'    | 1     | 13
-- 1     | 'x'    | 1     | 10
SELECT * FROM t PER PARTITION LIMIT 1;
-- a int | b text | c int | v int
-- 2     | 'x'    | 1     | 13
-- 1     | 'x'    | 1     | 10
-- 1     | 'y'    | 1     | 12
SELECT DISTINCT a FROM t;
-- error INVALID: SELECT DISTINCT queries must request all the partition key columns (missing b) (line 1:23 't') [errors#distinct]
SELECT DISTINCT a, b, c FROM t;
-- error INVALID: SELECT DISTINCT queries must only request partition key columns and/or static columns (not c) (line 1:29 't'); create a materialized view with that column as its partition key [errors#distinct]
CREATE TABLE k (id blob PRIMARY KEY, v int);
-- created table $KS.k
INSERT INTO k (id, v) VALUES (0x, 1);
-- error INVALID: Key may not be empty [errors#invalid]
INSERT INTO k (id, v) VALUES (0x00, 1);
-- ok
INSERT INTO k (id, v) VALUES (null, 1);
-- error INVALID: Invalid null value in condition for column id [errors#invalid]
SELECT v FROM k WHERE id = 0x00;
-- v int
-- 1
