# Functions and terms.
CREATE TABLE t (id int PRIMARY KEY, ts timestamp, u timeuuid, b blob, i int, d double);
-- created table $KS.t
INSERT INTO t (id, ts, u, b, i, d) VALUES (1, '2011-02-03 04:05:06.789+0000', 50554d6e-29bb-11e5-b345-feff819cdc9f, 0x00000007, 7, 1.5);
-- ok
SELECT cast(i AS text) FROM t WHERE id = 1;
-- cast(i as text) text
-- '7'
SELECT toTimestamp(u) FROM t WHERE id = 1;
-- system.totimestamp(u) timestamp
-- '2015-07-14T00:00:18.805Z'
SELECT blobAsInt(b), intAsBlob(i) FROM t WHERE id = 1;
-- system.blobasint(b) int | system.intasblob(i) blob
-- 7                       | 0x00000007
SELECT min(i), max(i), sum(i), avg(i) FROM t;
-- system.min(i) int | system.max(i) int | system.sum(i) int | system.avg(i) int
-- 7                 | 7                 | 7                 | 7
-- warning: Aggregation query used without partition key
INSERT INTO t (id, i) VALUES (2, -7);
-- ok
INSERT INTO t (id, i) VALUES (3, 1 + 1);
-- ok
INSERT INTO t (id, i) VALUES (4, (int) 5);
-- ok
INSERT INTO t (id, b) VALUES (5, intAsBlob(5));
-- ok
INSERT INTO t (id, u) VALUES (6, now());
-- ok
SELECT id, i, b FROM t WHERE id IN (2, 4);
-- id int | i int | b blob
-- 2      | -7    | null
-- 4      | 5     | null
SELECT nosuch(i) FROM t;
-- error INVALID: Unknown function 'nosuch' (line 1:7 'nosuch') [errors#function]
SELECT DISTINCT i FROM t;
-- error INVALID: SELECT DISTINCT queries must only request partition key columns and/or static columns (not i) (line 1:23 't'); create a materialized view with that column as its partition key [errors#distinct]
SELECT i FROM t GROUP BY id;
-- i int
-- null
-- 7
-- -7
-- 5
-- null
-- 2
-- warning: Aggregation query used without partition key
SELECT JSON id, i FROM t WHERE id = 1;
-- [json] text
-- '{"id": 1, "i": 7}'
