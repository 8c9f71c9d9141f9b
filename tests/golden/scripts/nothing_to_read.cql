# Selections that can match nothing, ends of the ring, and what is computed only for rows that count.
CREATE TABLE t (p text, c int, v int, s int static, PRIMARY KEY (p, c));
-- created table $KS.t
INSERT INTO t (p, c, v, s) VALUES ('a', 0, 1, 5);
-- ok
INSERT INTO t (p, c, v) VALUES ('a', 1, 0);
-- ok
INSERT INTO t (p, c, v) VALUES ('b', 1, 1);
-- ok
SELECT v FROM t WHERE p = '';
-- error INVALID: Key may not be empty [errors#invalid]
SELECT v FROM t WHERE p = '' AND c IN ();
-- v int
-- (no rows)
SELECT v FROM t WHERE p = '' AND c > 5 AND c < 1;
-- v int
-- (no rows)
SELECT s FROM t WHERE p = 'a' AND c > 5 AND c < 1;
-- error INVALID: Cannot restrict clustering columns when selecting only static columns (line 1:14 't') [errors#selection]
SELECT p, c FROM t WHERE p = 'a' AND token(p) < -9223372036854775808;
-- p text | c int
-- (no rows)
SELECT p, c FROM t WHERE token(p) < -9223372036854775808;
-- p text | c int
-- 'a'    | 0
-- 'a'    | 1
-- 'b'    | 1
SELECT p, c FROM t WHERE token(p) = -9223372036854775808;
-- p text | c int
-- 'a'    | 0
-- 'a'    | 1
-- 'b'    | 1
SELECT p, c FROM t WHERE token(p) > 0 AND token(p) <= -9223372036854775808;
-- p text | c int
-- 'b'    | 1
SELECT count(*), v / c FROM t WHERE p = 'b';
-- count bigint | v / c int
-- 1            | 1
SELECT max(c), 10 / v FROM t WHERE p = 'a';
-- system.max(c) int | 10 / v int
-- 1                 | 10
SELECT DISTINCT s FROM t WHERE p IN ('a', 'b') ORDER BY c;
-- error INVALID: SELECT DISTINCT queries must only request partition key columns and/or static columns (not c, by which the partitions would be ordered) (line 1:56 'c') [errors#distinct]
SELECT DISTINCT [p] FROM t;
-- [p] list<text>
-- ['a']
-- ['b']
SELECT DISTINCT (p, s) FROM t WHERE p = 'a';
-- (p, s) frozen<tuple<text, int>>
-- ('a', 5)
@page 10 SELECT v FROM t WHERE p IN ('a', 'a') ORDER BY c;
-- error INVALID: Cannot page queries with both ORDER BY and a IN restriction on the partition key; disable paging for this query, or remove one of them and sort on the client [errors#paging]
PREPARE listed AS SELECT v FROM t WHERE p IN ? ORDER BY c;
-- prepared (in(p) list<text>)
-- returns (v int)
@page 10 EXECUTE listed (['a']);
-- error INVALID: Cannot page queries with both ORDER BY and a IN restriction on the partition key; disable paging for this query, or remove one of them and sort on the client [errors#paging]
@page 10 EXECUTE listed ([]);
-- v int
-- (no rows)
EXECUTE listed (['a', 'b']);
-- v int
-- 1
-- 0
-- 1
SELECT count(*) FROM t WHERE p IN ('a', 'b');
-- count bigint
-- 3
-- warning: Aggregation query used on multiple partition keys (IN restriction)
SELECT count(*) FROM t WHERE p IN ('a');
-- count bigint
-- 2
SELECT count(*) FROM t WHERE token(p) > 0;
-- count bigint
-- 1
SELECT count(*) FROM t WHERE p > 'a' ALLOW FILTERING;
-- count bigint
-- 1
