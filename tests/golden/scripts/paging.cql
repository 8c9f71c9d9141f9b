# Small pages: of a partition, of several, of statics, backwards, with limits.
CREATE TABLE t (pk int, ck int, s text static, v int, PRIMARY KEY (pk, ck));
-- created table $KS.t
INSERT INTO t (pk, ck, v, s) VALUES (1, 1, 11, 'one');
-- ok
INSERT INTO t (pk, ck, v) VALUES (1, 2, 12);
-- ok
INSERT INTO t (pk, ck, v) VALUES (1, 3, 13);
-- ok
INSERT INTO t (pk, ck, v) VALUES (1, 4, 14);
-- ok
INSERT INTO t (pk, ck, v) VALUES (1, 5, 15);
-- ok
INSERT INTO t (pk, s) VALUES (2, 'two alone');
-- ok
INSERT INTO t (pk, ck, v) VALUES (3, 1, 31);
-- ok
INSERT INTO t (pk, ck, v) VALUES (3, 2, 32);
-- ok
INSERT INTO t (pk, ck, v, s) VALUES (3, 3, 33, 'three');
-- ok
@page 2 SELECT * FROM t WHERE pk = 1;
-- pk int | ck int | s text | v int
-- 1      | 1      | 'one'  | 11
-- 1      | 2      | 'one'  | 12
-- (more)
-- 1      | 3      | 'one'  | 13
-- 1      | 4      | 'one'  | 14
-- (more)
-- 1      | 5      | 'one'  | 15
@page 1 SELECT ck FROM t WHERE pk = 1;
-- ck int
-- 1
-- (more)
-- 2
-- (more)
-- 3
-- (more)
-- 4
-- (more)
-- 5
-- (more)
@page 5 SELECT ck FROM t WHERE pk = 1;
-- ck int
-- 1
-- 2
-- 3
-- 4
-- 5
-- (more)
@page 100 SELECT ck FROM t WHERE pk = 1;
-- ck int
-- 1
-- 2
-- 3
-- 4
-- 5
@page 2 SELECT * FROM t;
-- pk int | ck int | s text      | v int
-- 1      | 1      | 'one'       | 11
-- 1      | 2      | 'one'       | 12
-- (more)
-- 1      | 3      | 'one'       | 13
-- 1      | 4      | 'one'       | 14
-- (more)
-- 1      | 5      | 'one'       | 15
-- 2      | null   | 'two alone' | null
-- (more)
-- 3      | 1      | 'three'     | 31
-- 3      | 2      | 'three'     | 32
-- (more)
-- 3      | 3      | 'three'     | 33
@page 1 SELECT * FROM t;
-- pk int | ck int | s text      | v int
-- 1      | 1      | 'one'       | 11
-- (more)
-- 1      | 2      | 'one'       | 12
-- (more)
-- 1      | 3      | 'one'       | 13
-- (more)
-- 1      | 4      | 'one'       | 14
-- (more)
-- 1      | 5      | 'one'       | 15
-- (more)
-- 2      | null   | 'two alone' | null
-- (more)
-- 3      | 1      | 'three'     | 31
-- (more)
-- 3      | 2      | 'three'     | 32
-- (more)
-- 3      | 3      | 'three'     | 33
-- (more)
@page 3 SELECT pk, ck FROM t;
-- pk int | ck int
-- 1      | 1
-- 1      | 2
-- 1      | 3
-- (more)
-- 1      | 4
-- 1      | 5
-- 2      | null
-- (more)
-- 3      | 1
-- 3      | 2
-- 3      | 3
-- (more)
@page 2 SELECT ck FROM t WHERE pk = 1 ORDER BY ck DESC;
-- ck int
-- 5
-- 4
-- (more)
-- 3
-- 2
-- (more)
-- 1
@page 2 SELECT pk, ck FROM t WHERE pk IN (1, 2, 3);
-- pk int | ck int
-- 1      | 1
-- 1      | 2
-- (more)
-- 1      | 3
-- 1      | 4
-- (more)
-- 1      | 5
-- 2      | null
-- (more)
-- 3      | 1
-- 3      | 2
-- (more)
-- 3      | 3
@page 2 SELECT ck FROM t WHERE pk = 1 AND ck > 1 AND ck < 5;
-- ck int
-- 2
-- 3
-- (more)
-- 4
@page 2 SELECT ck FROM t WHERE pk = 1 AND ck IN (1, 3, 5);
-- ck int
-- 1
-- 3
-- (more)
-- 5
@page 2 SELECT ck FROM t WHERE pk = 1 LIMIT 3;
-- ck int
-- 1
-- 2
-- (more)
-- 3
@page 3 SELECT ck FROM t WHERE pk = 1 LIMIT 3;
-- ck int
-- 1
-- 2
-- 3
@page 4 SELECT ck FROM t WHERE pk = 1 LIMIT 3;
-- ck int
-- 1
-- 2
-- 3
@page 2 SELECT pk, ck FROM t LIMIT 4;
-- pk int | ck int
-- 1      | 1
-- 1      | 2
-- (more)
-- 1      | 3
-- 1      | 4
@page 2 SELECT pk, ck FROM t PER PARTITION LIMIT 2;
-- pk int | ck int
-- 1      | 1
-- 1      | 2
-- (more)
-- 2      | null
-- 3      | 1
-- (more)
-- 3      | 2
@page 1 SELECT pk, ck FROM t PER PARTITION LIMIT 2;
-- pk int | ck int
-- 1      | 1
-- (more)
-- 1      | 2
-- (more)
-- 2      | null
-- (more)
-- 3      | 1
-- (more)
-- 3      | 2
-- (more)
@page 2 SELECT pk, ck FROM t PER PARTITION LIMIT 2 LIMIT 3;
-- pk int | ck int
-- 1      | 1
-- 1      | 2
-- (more)
-- 2      | null
@page 1 SELECT DISTINCT pk, s FROM t;
-- pk int | s text
-- 1      | 'one'
-- (more)
-- 2      | 'two alone'
-- (more)
-- 3      | 'three'
-- (more)
@page 2 SELECT DISTINCT pk FROM t;
-- pk int
-- 1
-- 2
-- (more)
-- 3
@page 2 SELECT count(*) FROM t;
-- count bigint
-- 9
-- warning: Aggregation query used without partition key
@page 2 SELECT count(*) FROM t WHERE pk = 1;
-- count bigint
-- 5
@page 2 SELECT pk, ck FROM t WHERE v > 12 ALLOW FILTERING;
-- pk int | ck int
-- 1      | 3
-- 1      | 4
-- (more)
-- 1      | 5
-- 3      | 1
-- (more)
-- 3      | 2
-- 3      | 3
-- (more)
@page 1 SELECT pk, ck FROM t WHERE v > 31 ALLOW FILTERING;
-- pk int | ck int
-- 3      | 2
-- (more)
-- 3      | 3
-- (more)
@page 2 SELECT ck FROM t WHERE pk = 9;
-- ck int
-- (no rows)
@page 2 SELECT s FROM t WHERE pk = 2;
-- s text
-- 'two alone'
@page 2 SELECT token(pk), ck FROM t WHERE token(pk) > -5000000000000000000;
-- system.token(pk) bigint | ck int
-- -4069959284402364209    | 1
-- -4069959284402364209    | 2
-- (more)
-- -4069959284402364209    | 3
-- -4069959284402364209    | 4
-- (more)
-- -4069959284402364209    | 5
-- -3248873570005575792    | null
-- (more)
-- 9010454139840013625     | 1
-- 9010454139840013625     | 2
-- (more)
-- 9010454139840013625     | 3
PREPARE page AS SELECT ck, v FROM t WHERE pk = ?;
-- prepared (pk int [key 0])
-- returns (ck int, v int)
@page 2 EXECUTE page (1);
-- ck int | v int
-- 1      | 11
-- 2      | 12
-- (more)
-- 3      | 13
-- 4      | 14
-- (more)
-- 5      | 15
DELETE FROM t WHERE pk = 1 AND ck > 1 AND ck < 5;
-- ok
@page 1 SELECT ck FROM t WHERE pk = 1;
-- ck int
-- 1
-- (more)
-- 5
-- (more)
@page 2 SELECT pk, ck FROM t;
-- pk int | ck int
-- 1      | 1
-- 1      | 5
-- (more)
-- 2      | null
-- 3      | 1
-- (more)
-- 3      | 2
-- 3      | 3
-- (more)
