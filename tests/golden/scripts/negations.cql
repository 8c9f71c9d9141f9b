# Relations of Cassandra 6 and ScyllaDB. A null satisfies none of them.
CREATE TYPE place (city text, zip int);
-- created type $KS.place
CREATE TABLE t (p int, a int, b int, name text, l list<int>, m map<text, int>, u place, PRIMARY KEY (p, a, b)) WITH CLUSTERING ORDER BY (a DESC, b ASC);
-- created table $KS.t
INSERT INTO t (p, a, b, name, l, m, u) VALUES (1, 1, 1, 'Città', [1, 2], {'x': 1}, {city: 'Roma', zip: 1});
-- ok
INSERT INTO t (p, a, b, name, l, m, u) VALUES (1, 2, 1, '50%', [2], {'x': 2, 'y': 3}, {zip: 2});
-- ok
INSERT INTO t (p, a, b) VALUES (1, 2, 2);
-- ok
INSERT INTO t (p, a, b, name) VALUES (1, 3, 1, 'abcabd');
-- ok
SELECT a, b FROM t WHERE p = 1 AND a != 2;
-- differs from Cassandra: `!=`, `NOT IN`, `NOT CONTAINS` and `BETWEEN`, as in Cassandra 6.
-- a int | b int
-- 3     | 1
-- 1     | 1
SELECT a, b FROM t WHERE p = 1 AND a > 1 AND (a, b) NOT IN ((2, 1), (7, 7));
-- differs from Cassandra: `!=`, `NOT IN`, `NOT CONTAINS` and `BETWEEN`, as in Cassandra 6.
-- a int | b int
-- 3     | 1
-- 2     | 2
SELECT a, b FROM t WHERE p = 1 AND a NOT IN () AND (a, b) BETWEEN (1, 2) AND (2, 1);
-- differs from Cassandra: `!=`, `NOT IN`, `NOT CONTAINS` and `BETWEEN`, as in Cassandra 6.
-- a int | b int
-- 2     | 1
SELECT a, b FROM t WHERE p = 1 AND b != 1;
-- error INVALID: PRIMARY KEY column "b" cannot be restricted as preceding column "a" is not restricted (line 1:35 'b != 1') [errors#where]
SELECT a, b FROM t WHERE b != 1 AND p != 2 ALLOW FILTERING;
-- differs from Cassandra: `!=`, `NOT IN`, `NOT CONTAINS` and `BETWEEN`, as in Cassandra 6.
-- a int | b int
-- 2     | 2
SELECT name FROM t WHERE name NOT IN ('50%') ALLOW FILTERING;
-- differs from Cassandra: `!=`, `NOT IN`, `NOT CONTAINS` and `BETWEEN`, as in Cassandra 6.
-- name text
-- 'abcabd'
-- 'Città'
SELECT l FROM t WHERE l NOT CONTAINS 1 ALLOW FILTERING;
-- differs from Cassandra: `!=`, `NOT IN`, `NOT CONTAINS` and `BETWEEN`, as in Cassandra 6.
-- l list<int>
-- [2]
SELECT m FROM t WHERE m NOT CONTAINS KEY 'y' ALLOW FILTERING;
-- differs from Cassandra: `!=`, `NOT IN`, `NOT CONTAINS` and `BETWEEN`, as in Cassandra 6.
-- m map<text, int>
-- {'x': 1}
SELECT l[1], m FROM t WHERE m['x'] <= 2 AND l[0] != 2 ALLOW FILTERING;
-- differs from Cassandra: Any relation on a list element, map element or UDT field; list elements as selectors.
-- l[1] int | m map<text, int>
-- 2        | {'x': 1}
SELECT u FROM t WHERE u.zip IN (2, 3) ALLOW FILTERING;
-- differs from Cassandra: Any relation on a list element, map element or UDT field; list elements as selectors.
-- u place
-- {city: null, zip: 2}
SELECT name FROM t WHERE name LIKE 'Citt_' ALLOW FILTERING;
-- differs from Cassandra: `LIKE` as a filter, as in ScyllaDB.
-- name text
-- 'Città'
SELECT name FROM t WHERE name LIKE '%\%' ALLOW FILTERING;
-- differs from Cassandra: `LIKE` as a filter, as in ScyllaDB.
-- name text
-- '50%'
SELECT name FROM t WHERE name LIKE '%ab_' AND name LIKE 'a%' ALLOW FILTERING;
-- differs from Cassandra: `LIKE` as a filter, as in ScyllaDB.
-- name text
-- 'abcabd'
SELECT name FROM t WHERE name LIKE 'abc' ALLOW FILTERING;
-- differs from Cassandra: `LIKE` as a filter, as in ScyllaDB.
-- name text
-- (no rows)
SELECT name FROM t WHERE name LIKE 'a%';
-- error INVALID: Cannot execute this query as it might involve data filtering and thus may have unpredictable performance. If you want to execute this query despite the performance unpredictability, use ALLOW FILTERING (line 1:25 'name LIKE 'a%''); or create an index with CREATE INDEX ON $KS.t (name) USING 'sai' [errors#filtering]
SELECT name FROM t WHERE name = 'a' AND a > 1;
-- error INVALID: Cannot execute this query as it might involve data filtering and thus may have unpredictable performance. If you want to execute this query despite the performance unpredictability, use ALLOW FILTERING (line 1:25 'name = 'a''); or create an index with CREATE INDEX ON $KS.t (name) USING 'sai', or a materialized view or another table with PRIMARY KEY ((name), a, p, b) [errors#filtering]
SELECT length(name), octet_length(name), 1, 'a' FROM t WHERE p = 1 AND a = 1;
-- differs from Cassandra: `length`, `octet_length`, `dateOf`, `unixTimestampOf`, and untyped literals as selectors.
-- system.length(name) int | system.octet_length(name) int | 1 int | 'a' text
-- 5                       | 6                             | 1     | 'a'
SELECT dateOf(min_timeuuid(0)), unixTimestampOf(min_timeuuid(5)) FROM t LIMIT 1;
-- differs from Cassandra: `length`, `octet_length`, `dateOf`, `unixTimestampOf`, and untyped literals as selectors.
-- system.dateof(system.min_timeuuid(0)) timestamp | system.unixtimestampof(system.min_timeuuid(5)) bigint
-- '1970-01-01T00:00:00.000Z'                      | 5
UPDATE t SET name = 'x' WHERE p = 1 AND a = 1 AND b != 1;
-- error INVALID: Slice restrictions are not supported on the clustering columns in UPDATE statements (line 1:7 't') [errors#write]
DELETE FROM t WHERE p = 1 AND a NOT IN (2);
-- differs from Cassandra: `!=`, `NOT IN`, `NOT CONTAINS` and `BETWEEN`, as in Cassandra 6.
-- ok
SELECT a, b FROM t;
-- differs from Cassandra: `!=`, `NOT IN`, `NOT CONTAINS` and `BETWEEN`, as in Cassandra 6.
-- a int | b int
-- 2     | 1
-- 2     | 2
