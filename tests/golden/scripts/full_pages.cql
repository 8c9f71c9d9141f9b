# A full page has a paging state, unless the statement can have no further row.
CREATE TABLE t (p int, c int, s int static, v int, PRIMARY KEY (p, c));
-- created table $KS.t
CREATE TABLE u (p int PRIMARY KEY, color text, size int);
-- created table $KS.u
CREATE INDEX ON u (color);
-- updated table $KS.u
CREATE INDEX ON u (size) USING 'sai';
-- updated table $KS.u
INSERT INTO t (p, c, v) VALUES (1, 1, 0);
-- ok
INSERT INTO t (p, c, v) VALUES (1, 2, 0);
-- ok
INSERT INTO t (p, c, v) VALUES (2, 1, 0);
-- ok
INSERT INTO t (p, c, v) VALUES (2, 2, 1);
-- ok
INSERT INTO t (p, s) VALUES (3, 0);
-- ok
INSERT INTO u (p, color, size) VALUES (1, 'red', 1);
-- ok
INSERT INTO u (p, color, size) VALUES (2, 'red', 1);
-- ok
@page 2 SELECT c FROM t WHERE p = 1;
-- c int
-- 1
-- 2
-- (more)
@page 2 SELECT c FROM t WHERE p = 1 ORDER BY c DESC;
-- c int
-- 2
-- 1
-- (more)
@page 1 SELECT c FROM t WHERE p = 1 AND c = 1;
-- c int
-- 1
-- (more)
@page 2 SELECT c FROM t WHERE p = 1 LIMIT 2;
-- c int
-- 1
-- 2
@page 1 SELECT c FROM t WHERE p = 1 LIMIT 2;
-- c int
-- 1
-- (more)
-- 2
@page 2 SELECT c FROM t WHERE p = 1 LIMIT 3;
-- c int
-- 1
-- 2
-- (more)
@page 2 SELECT c FROM t WHERE p = 1 PER PARTITION LIMIT 2;
-- c int
-- 1
-- 2
@page 1 SELECT c FROM t WHERE p = 1 PER PARTITION LIMIT 2;
-- c int
-- 1
-- (more)
-- 2
@page 1 SELECT c FROM t WHERE p = 1 PER PARTITION LIMIT 3;
-- c int
-- 1
-- (more)
-- 2
-- (more)
@page 1 SELECT c FROM t WHERE p = 2 AND v = 1 ALLOW FILTERING;
-- c int
-- 2
-- (more)
@page 1 SELECT s FROM t WHERE p = 3;
-- s int
-- 0
@page 1 SELECT DISTINCT p FROM t WHERE p = 1;
-- p int
-- 1
@page 2 SELECT DISTINCT p FROM t WHERE p IN (1, 2);
-- p int
-- 1
-- 2
@page 4 SELECT p, c FROM t WHERE p IN (1, 2);
-- p int | c int
-- 1     | 1
-- 1     | 2
-- 2     | 1
-- 2     | 2
-- (more)
@page 2 SELECT p, c FROM t WHERE p IN (1, 2) PER PARTITION LIMIT 1;
-- p int | c int
-- 1     | 1
-- 2     | 1
@page 5 SELECT p, c FROM t;
-- p int | c int
-- 1     | 1
-- 1     | 2
-- 2     | 1
-- 2     | 2
-- 3     | null
-- (more)
@page 3 SELECT p, c FROM t PER PARTITION LIMIT 1;
-- p int | c int
-- 1     | 1
-- 2     | 1
-- 3     | null
-- (more)
@page 3 SELECT DISTINCT p FROM t;
-- p int
-- 1
-- 2
-- 3
-- (more)
@page 1 SELECT p FROM u WHERE p = 1;
-- p int
-- 1
@page 2 SELECT p FROM u WHERE p IN (1, 2);
-- p int
-- 1
-- 2
@page 2 SELECT p FROM u WHERE p IN (1, 2, 7);
-- p int
-- 1
-- 2
-- (more)
@page 2 SELECT p FROM u WHERE color = 'red';
-- p int
-- 1
-- 2
-- (more)
@page 1 SELECT p FROM u WHERE color = 'red';
-- p int
-- 1
-- (more)
-- 2
-- (more)
@page 1 SELECT p FROM u WHERE p = 1 AND color = 'red';
-- p int
-- 1
@page 2 SELECT p FROM u WHERE size = 1;
-- p int
-- 1
-- 2
-- (more)
@page 1 SELECT p FROM u WHERE p = 1 AND size = 1;
-- p int
-- 1
@page 1 SELECT count(*) FROM t WHERE p = 1;
-- count bigint
-- 2
@page 1 SELECT p, count(*) FROM t WHERE p = 1 GROUP BY p;
-- p int | count bigint
-- 1     | 2
-- (more)
@page 2 SELECT c, count(*) FROM t WHERE p = 1 GROUP BY p, c;
-- c int | count bigint
-- 1     | 1
-- 2     | 1
-- (more)
@page 3 SELECT p, count(*) FROM t GROUP BY p;
-- p int | count bigint
-- 1     | 2
-- 2     | 2
-- 3     | 1
-- (more)
-- warning: Aggregation query used without partition key
-- warning: Aggregation query used without partition key
