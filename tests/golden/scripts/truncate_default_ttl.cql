# TRUNCATE, a table created again, and the default TTL.
CREATE TABLE t (pk int, ck int, v int, PRIMARY KEY (pk, ck));
-- created table $KS.t
INSERT INTO t (pk, ck, v) VALUES (1, 1, 1);
-- ok
INSERT INTO t (pk, ck, v) VALUES (2, 1, 1);
-- ok
TRUNCATE t;
-- ok
SELECT * FROM t;
-- pk int | ck int | v int
-- (no rows)
INSERT INTO t (pk, ck, v) VALUES (3, 1, 1);
-- ok
SELECT * FROM t;
-- pk int | ck int | v int
-- 3      | 1      | 1
TRUNCATE TABLE t;
-- ok
SELECT count(*) FROM t;
-- count bigint
-- 0
-- warning: Aggregation query used without partition key
DROP TABLE t;
-- dropped table $KS.t
CREATE TABLE t (pk int, ck int, v int, PRIMARY KEY (pk, ck)) WITH default_time_to_live = 100000;
-- created table $KS.t
SELECT * FROM t;
-- pk int | ck int | v int
-- (no rows)
INSERT INTO t (pk, ck, v) VALUES (1, 1, 1);
-- ok
INSERT INTO t (pk, ck, v) VALUES (1, 2, 1) USING TTL 0;
-- ok
SELECT pk, ck, v FROM t WHERE pk = 1;
-- pk int | ck int | v int
-- 1      | 1      | 1
-- 1      | 2      | 1
SELECT ttl(v) FROM t WHERE pk = 1 AND ck = 2;
-- ttl(v) int
-- null
TRUNCATE nosuchtable;
-- error INVALID: unconfigured table nosuchtable (line 1:9 'nosuchtable') [errors#unknown-table]
TRUNCATE t USING TIMEOUT 30s;
-- differs from Cassandra: [`EXPLAIN`, `BYPASS CACHE`, `USING TIMEOUT`](cql.md) and [service levels](../operations/service-levels.md).
-- ok
SELECT pk FROM t;
-- differs from Cassandra: [`EXPLAIN`, `BYPASS CACHE`, `USING TIMEOUT`](cql.md) and [service levels](../operations/service-levels.md).
-- pk int
-- (no rows)
