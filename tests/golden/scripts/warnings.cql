# Statements that are served with a warning.
CREATE TABLE t (pk int, ck int, v int, PRIMARY KEY (pk, ck));
-- created table $KS.t
INSERT INTO t (pk, ck, v) VALUES (1, 1, 1);
-- ok
SELECT count(*) FROM t;
-- count bigint
-- 1
-- warning: Aggregation query used without partition key
SELECT count(*) FROM t WHERE pk = 1;
-- count bigint
-- 1
SELECT count(*) FROM t WHERE pk IN (1, 2);
-- count bigint
-- 1
-- warning: Aggregation query used on multiple partition keys (IN restriction)
CREATE KEYSPACE $KS_many WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 5};
-- created keyspace $KS_many
-- warning: keyspace $KS_many has replication factor 5, but there is 1 node; its tables get the missing replicas when nodes join
DROP KEYSPACE $KS_many;
-- dropped keyspace $KS_many
BEGIN UNLOGGED BATCH INSERT INTO t (pk, ck, v) VALUES (1, 1, 1); INSERT INTO t (pk, ck, v) VALUES (2, 1, 1); INSERT INTO t (pk, ck, v) VALUES (3, 1, 1); APPLY BATCH;
-- ok
