# The order of partitions and rows: IN, ORDER BY, tokens.
CREATE TABLE t (p int, c int, d int, v text, PRIMARY KEY (p, c, d));
-- created table $KS.t
CREATE TABLE r (p int, c int, d int, v text, PRIMARY KEY (p, c, d)) WITH CLUSTERING ORDER BY (c DESC, d ASC);
-- created table $KS.r
CREATE TABLE tt (k text PRIMARY KEY, v int);
-- created table $KS.tt
CREATE TABLE nn (k varint PRIMARY KEY, v int);
-- created table $KS.nn
CREATE TABLE dd (k decimal PRIMARY KEY, v int);
-- created table $KS.dd
CREATE TABLE cc (a int, b text, c int, PRIMARY KEY ((a, b), c));
-- created table $KS.cc
INSERT INTO t (p,c,d,v) VALUES (1,1,1,'a');
-- ok
INSERT INTO t (p,c,d,v) VALUES (1,3,1,'b');
-- ok
INSERT INTO t (p,c,d,v) VALUES (2,2,1,'c');
-- ok
INSERT INTO t (p,c,d,v) VALUES (2,1,2,'d');
-- ok
INSERT INTO t (p,c,d,v) VALUES (-3,4,1,'e');
-- ok
INSERT INTO r (p,c,d,v) VALUES (1,1,1,'a');
-- ok
INSERT INTO r (p,c,d,v) VALUES (1,3,1,'b');
-- ok
INSERT INTO r (p,c,d,v) VALUES (2,2,1,'c');
-- ok
INSERT INTO r (p,c,d,v) VALUES (2,1,2,'d');
-- ok
INSERT INTO tt (k, v) VALUES ('b', 1);
-- ok
INSERT INTO tt (k, v) VALUES ('a', 1);
-- ok
INSERT INTO tt (k, v) VALUES ('Z', 1);
-- ok
INSERT INTO dd (k, v) VALUES (1.0, 1);
-- ok
INSERT INTO dd (k, v) VALUES (1.00, 2);
-- ok
INSERT INTO cc (a, b, c) VALUES (1, 'b', 1);
-- ok
INSERT INTO cc (a, b, c) VALUES (1, 'a', 1);
-- ok
INSERT INTO cc (a, b, c) VALUES (0, 'c', 1);
-- ok
SELECT p, c FROM t WHERE p IN (2, 1, -3);
-- p int | c int
-- -3    | 4
-- 1     | 1
-- 1     | 3
-- 2     | 1
-- 2     | 2
SELECT p, c FROM t WHERE p IN (2, 1, -3, 2);
-- p int | c int
-- -3    | 4
-- 1     | 1
-- 1     | 3
-- 2     | 1
-- 2     | 2
SELECT p, c FROM t WHERE p IN (2, 1, -3) LIMIT 3;
-- p int | c int
-- -3    | 4
-- 1     | 1
-- 1     | 3
SELECT k FROM tt WHERE k IN ('b', 'Z', 'a');
-- k text
-- 'Z'
-- 'a'
-- 'b'
SELECT k, v FROM dd WHERE k IN (1.00, 1.0);
-- k decimal | v int
-- 1.00      | 2
SELECT k, v FROM dd WHERE k IN (1.0, 1.00);
-- k decimal | v int
-- 1.0       | 1
SELECT a, b FROM cc WHERE a IN (1, 0) AND b IN ('c', 'b', 'a');
-- a int | b text
-- 0     | 'c'
-- 1     | 'a'
-- 1     | 'b'
@page 100 SELECT p, c FROM t WHERE p IN (2, 1, -3) ORDER BY c;
-- error INVALID: Cannot page queries with both ORDER BY and a IN restriction on the partition key; disable paging for this query, or remove one of them and sort on the client [errors#paging]
SELECT p, c FROM t WHERE p IN (2, 1, -3) ORDER BY c;
-- p int | c int
-- 1     | 1
-- 2     | 1
-- 2     | 2
-- 1     | 3
-- -3    | 4
SELECT p, c FROM t WHERE p IN (2, 1, -3) ORDER BY c DESC;
-- p int | c int
-- -3    | 4
-- 1     | 3
-- 2     | 2
-- 1     | 1
-- 2     | 1
SELECT p, c, d FROM t WHERE p IN (2, 1, -3) ORDER BY c DESC, d DESC;
-- p int | c int | d int
-- -3    | 4     | 1
-- 1     | 3     | 1
-- 2     | 2     | 1
-- 2     | 1     | 2
-- 1     | 1     | 1
SELECT p, c, d FROM t WHERE p IN (2, 1, -3) ORDER BY c DESC, d ASC;
-- error INVALID: Unsupported order by relation: it must be the clustering order or its exact reverse (line 1:61 'd') [errors#order-by]
SELECT p, v FROM t WHERE p IN (2, 1, -3) ORDER BY c LIMIT 3;
-- p int | v text
-- 1     | 'a'
-- 2     | 'd'
-- 2     | 'c'
@page 100 SELECT p, v FROM t WHERE p IN (2, 1, -3) ORDER BY c LIMIT 3;
-- error INVALID: Cannot page queries with both ORDER BY and a IN restriction on the partition key; disable paging for this query, or remove one of them and sort on the client [errors#paging]
SELECT v FROM t WHERE p IN (2, 1, -3) ORDER BY c PER PARTITION LIMIT 1;
-- v text
-- 'a'
-- 'd'
-- 'e'
SELECT p, c, d FROM r WHERE p IN (2, 1) ORDER BY c;
-- p int | c int | d int
-- 1     | 1     | 1
-- 2     | 1     | 2
-- 2     | 2     | 1
-- 1     | 3     | 1
SELECT p, c, d FROM r WHERE p IN (2, 1) ORDER BY c DESC, d ASC;
-- p int | c int | d int
-- 1     | 3     | 1
-- 2     | 2     | 1
-- 1     | 1     | 1
-- 2     | 1     | 2
SELECT p, c, d FROM t WHERE p IN (2) ORDER BY c DESC;
-- p int | c int | d int
-- 2     | 2     | 1
-- 2     | 1     | 2
SELECT p, c, d FROM t WHERE p IN (2) ORDER BY c DESC;
-- p int | c int | d int
-- 2     | 2     | 1
-- 2     | 1     | 2
SELECT count(*) FROM t WHERE p IN (2, 1) ORDER BY c DESC;
-- count bigint
-- 4
-- warning: Aggregation query used on multiple partition keys (IN restriction)
SELECT p, c FROM t WHERE p = 1 ORDER BY c, c;
-- p int | c int
-- 1     | 1
-- 1     | 3
SELECT p, c FROM t WHERE p = 1 ORDER BY c DESC, c ASC;
-- p int | c int
-- 1     | 1
-- 1     | 3
SELECT p, c FROM t WHERE p = 1 ORDER BY c ASC, c DESC;
-- p int | c int
-- 1     | 3
-- 1     | 1
SELECT p, c FROM t WHERE p = 1 ORDER BY c DESC, d ASC;
-- error INVALID: Unsupported order by relation: it must be the clustering order or its exact reverse (line 1:48 'd') [errors#order-by]
SELECT p, c FROM t WHERE p = 1 ORDER BY d;
-- error INVALID: Order by is currently only supported on the clustered columns of the PRIMARY KEY, in the order of their declaration (line 1:40 'd'); for another order, create a materialized view with those clustering columns [errors#order-by]
SELECT p, c FROM t WHERE p = 1 AND c = 1 ORDER BY d;
-- p int | c int
-- 1     | 1
SELECT p, c FROM t WHERE p = 1 AND c IN (1,3) ORDER BY d;
-- error INVALID: Order by is currently only supported on the clustered columns of the PRIMARY KEY, in the order of their declaration (line 1:55 'd'); for another order, create a materialized view with those clustering columns [errors#order-by]
SELECT p, c FROM t WHERE p = 1 AND c = 1 ORDER BY c ASC, d DESC;
-- error INVALID: Unsupported order by relation: it must be the clustering order or its exact reverse (line 1:57 'd') [errors#order-by]
SELECT p, c FROM t WHERE p = 1 ORDER BY v;
-- error INVALID: Order by is currently only supported on the clustered columns of the PRIMARY KEY, in the order of their declaration (line 1:40 'v'); for another order, create a materialized view with those clustering columns [errors#order-by]
SELECT p, c FROM t WHERE p = 1 ORDER BY p;
-- error INVALID: Order by is currently only supported on the clustered columns of the PRIMARY KEY, in the order of their declaration (line 1:40 'p'); for another order, create a materialized view with those clustering columns [errors#order-by]
SELECT p, c FROM t ORDER BY c;
-- error INVALID: ORDER BY is only supported when the partition key is restricted by an EQ or an IN. (line 1:28 'c'); restrict it and order by clustering columns; for another order, create a materialized view [errors#order-by]
SELECT p, c FROM t WHERE p = 1 AND c IN (3, 1);
-- p int | c int
-- 1     | 1
-- 1     | 3
SELECT p, c FROM t WHERE p = 1 AND c IN (3, 1) ORDER BY c DESC;
-- p int | c int
-- 1     | 3
-- 1     | 1
SELECT p, c FROM t WHERE p > 0 ORDER BY c ALLOW FILTERING;
-- error INVALID: ORDER BY is only supported when the partition key is restricted by an EQ or an IN. (line 1:40 'c'); restrict it and order by clustering columns; for another order, create a materialized view [errors#order-by]
SELECT p, c FROM t WHERE token(p) > 0 ORDER BY c;
-- error INVALID: ORDER BY is only supported when the partition key is restricted by an EQ or an IN. (line 1:47 'c'); restrict it and order by clustering columns; for another order, create a materialized view [errors#order-by]
# tokens
SELECT p, c FROM t WHERE token(p) > 0 AND p = 1;
-- p int | c int
-- (no rows)
SELECT p, c FROM t WHERE token(p) < 0 AND p = 1;
-- p int | c int
-- 1     | 1
-- 1     | 3
SELECT p, c FROM t WHERE p = 1 AND token(p) = token(1);
-- p int | c int
-- 1     | 1
-- 1     | 3
SELECT p, c FROM t WHERE p IN (1, 2, -3) AND token(p) < 0;
-- p int | c int
-- -3    | 4
-- 1     | 1
-- 1     | 3
-- 2     | 1
-- 2     | 2
SELECT a, b FROM cc WHERE token(a, b) > 0 AND a = 1;
-- error INVALID: Cannot execute this query as it might involve data filtering and thus may have unpredictable performance. If you want to execute this query despite the performance unpredictability, use ALLOW FILTERING (line 1:17 'cc'); or restrict b too, or create an index or a materialized view [errors#filtering]
SELECT a, b FROM cc WHERE token(a, b) > 0 AND a = 1 AND b = 'b';
-- a int | b text
-- (no rows)
SELECT a, b FROM cc WHERE token(b, a) > 0;
-- error INVALID: The token function arguments must be in the partition key order: a, b (line 1:26 'token(b, a) > 0') [errors#where]
SELECT a, b FROM cc WHERE token(a) > 0;
-- error INVALID: The token function arguments must be in the partition key order: a, b (line 1:26 'token(a) > 0') [errors#where]
SELECT p, c FROM t WHERE token(p) > token(1, 2);
-- error INVALID: Invalid number of arguments in call to function token: 1 required but 2 provided (line 1:36 'token(1, 2)'); known type signatures: system.token : (int) -> bigint [errors#where]
SELECT p, c FROM t WHERE token(p) IN (1);
-- error SYNTAX_ERROR: this operator on token() is not supported yet (line 1:25 'token(p) IN (1)'); SELECT * FROM system.unsupported_features lists what is missing [errors#unsupported]
SELECT p, c FROM t WHERE token(p) = 1 AND token(p) = 1;
-- error INVALID: p cannot be restricted by more than one relation if it includes an Equal (line 1:42 'token(p) = 1') [errors#where]
SELECT p, c FROM t WHERE token(p) > 1 AND token(p) > 2;
-- error INVALID: More than one restriction was found for the start bound on p (line 1:42 'token(p) > 2') [errors#where]
SELECT p, c FROM t WHERE token(c) > 1;
-- error INVALID: The token function arguments must be in the partition key order: p (line 1:25 'token(c) > 1') [errors#where]
SELECT p, c FROM t WHERE token(p) > 'a';
-- error INVALID: Invalid STRING constant (a) for "partition key token" of type bigint (line 1:36 ''a'') [errors#value]
SELECT k, token(k) FROM tt;
-- k text | system.token(k) bigint
-- 'a'    | -8839064797231613815
-- 'Z'    | 8086064298967168788
-- 'b'    | 8833996863197925870
SELECT p, c FROM t WHERE token(p) <= -9223372036854775808;
-- p int | c int
-- 1     | 1
-- 1     | 3
-- -3    | 4
-- 2     | 1
-- 2     | 2
