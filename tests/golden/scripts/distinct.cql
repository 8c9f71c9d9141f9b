# SELECT DISTINCT: what it may show, and of which partitions.
CREATE TABLE t (a int, b int, c int, s int static, v int, PRIMARY KEY ((a, b), c));
-- created table $KS.t
INSERT INTO t (a, b, c, s, v) VALUES (1, 1, 1, 7, 1);
-- ok
INSERT INTO t (a, b, c, s, v) VALUES (1, 1, 2, 7, 1);
-- ok
INSERT INTO t (a, b, c, s, v) VALUES (1, 2, 2, 8, 1);
-- ok
SELECT DISTINCT token(a, b) FROM t;
-- system.token(a, b) bigint
-- 4881097376275569167
-- 5765203080415074583
SELECT DISTINCT token(a, b), a FROM t;
-- system.token(a, b) bigint | a int
-- 4881097376275569167       | 1
-- 5765203080415074583       | 1
SELECT DISTINCT a, b FROM t;
-- a int | b int
-- 1     | 2
-- 1     | 1
SELECT DISTINCT a FROM t;
-- error INVALID: SELECT DISTINCT queries must request all the partition key columns (missing b) (line 1:23 't') [errors#distinct]
SELECT DISTINCT s FROM t;
-- error INVALID: SELECT DISTINCT queries must request all the partition key columns (missing a) (line 1:23 't') [errors#distinct]
SELECT DISTINCT s FROM t WHERE a = 1 AND b = 1;
-- s int
-- 7
SELECT DISTINCT s FROM t WHERE a = 1 AND b IN (2, 1);
-- s int
-- 7
-- 8
SELECT DISTINCT a FROM t WHERE a = 1 AND b IN (2, 1);
-- a int
-- 1
-- 1
SELECT DISTINCT a, b, c FROM t;
-- error INVALID: SELECT DISTINCT queries must only request partition key columns and/or static columns (not c) (line 1:29 't'); create a materialized view with that column as its partition key [errors#distinct]
SELECT DISTINCT a, b, v FROM t;
-- error INVALID: SELECT DISTINCT queries must only request partition key columns and/or static columns (not v) (line 1:29 't'); create a materialized view with that column as its partition key [errors#distinct]
SELECT DISTINCT a, b, s FROM t WHERE s = 7 ALLOW FILTERING;
-- a int | b int | s int
-- 1     | 1     | 7
SELECT DISTINCT a, b, s FROM t WHERE v = 1 ALLOW FILTERING;
-- error INVALID: SELECT DISTINCT with WHERE clause only supports restriction by partition key and/or static columns. (line 1:29 't') [errors#distinct]
SELECT DISTINCT a, b, s FROM t WHERE a = 1 ALLOW FILTERING;
-- a int | b int | s int
-- 1     | 2     | 8
-- 1     | 1     | 7
SELECT DISTINCT a FROM t WHERE a = 1 ALLOW FILTERING;
-- error INVALID: SELECT DISTINCT queries must request all the partition key columns (missing b) (line 1:23 't') [errors#distinct]
SELECT DISTINCT count(*) FROM t;
-- error INVALID: SELECT DISTINCT queries must request all the partition key columns (missing a) (line 1:30 't') [errors#distinct]
SELECT DISTINCT count(a) FROM t;
-- error INVALID: SELECT DISTINCT queries must request all the partition key columns (missing b) (line 1:30 't') [errors#distinct]
SELECT DISTINCT max(a), b FROM t;
-- system.max(a) int | b int
-- 1                 | 2
-- warning: Aggregation query used without partition key
SELECT DISTINCT CAST(a AS text), b FROM t;
-- cast(a as text) text | b int
-- '1'                  | 2
-- '1'                  | 1
SELECT DISTINCT a, b FROM t ORDER BY c;
-- error INVALID: SELECT DISTINCT queries must only request partition key columns and/or static columns (not c, by which the partitions would be ordered) (line 1:37 'c') [errors#distinct]
SELECT DISTINCT a, b FROM t WHERE token(a,b) > -9223372036854775808;
-- a int | b int
-- 1     | 2
-- 1     | 1
SELECT DISTINCT a, b FROM t LIMIT 1;
-- a int | b int
-- 1     | 2
SELECT DISTINCT * FROM t;
-- error INVALID: SELECT DISTINCT queries must only request partition key columns and/or static columns (not c) (line 1:23 't'); create a materialized view with that column as its partition key [errors#distinct]
