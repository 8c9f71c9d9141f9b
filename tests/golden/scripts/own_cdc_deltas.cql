# The deltas of a CDC log. `at` is the time in cdc$time, `dX` is cdc$deleted_X, and `eX` is cdc$deleted_elements_X.
CREATE TABLE t (p int, c int, s int STATIC, v int, w int, PRIMARY KEY (p, c)) WITH cdc = {'enabled': true};
-- created table $KS.t
@timestamp 10 INSERT INTO t (p, c, v, w) VALUES (1, 1, 1, null);
-- ok
@timestamp 20 UPDATE t SET v = 2 WHERE p = 1 AND c = 1;
-- ok
@timestamp 30 DELETE w FROM t WHERE p = 1 AND c = 1;
-- ok
@timestamp 40 INSERT INTO t (p, c, s) VALUES (1, 2, 3);
-- ok
@timestamp 50 DELETE FROM t WHERE p = 1 AND c = 1;
-- ok
@timestamp 60 DELETE FROM t WHERE p = 1;
-- ok
@timestamp 70 UPDATE t SET v = 4 WHERE p = 1 AND c IN (1, 2);
-- ok
SELECT writetime("cdc$operation") AS at, "cdc$batch_seq_no" AS n, "cdc$operation" AS op, "cdc$end_of_batch" AS last, p, c, s, v, w, "cdc$deleted_w" AS dw FROM t_scylla_cdc_log;
-- at bigint | n int | op tinyint | last boolean | p int | c int | s int | v int | w int | dw boolean
-- 10        | 0     | 2          | true         | 1     | 1     | null  | 1     | null  | true
-- 20        | 0     | 1          | true         | 1     | 1     | null  | 2     | null  | null
-- 30        | 0     | 1          | true         | 1     | 1     | null  | null  | null  | true
-- 40        | 0     | 1          | null         | 1     | null  | 3     | null  | null  | null
-- 40        | 1     | 2          | true         | 1     | 2     | null  | null  | null  | null
-- 50        | 0     | 3          | true         | 1     | 1     | null  | null  | null  | null
-- 60        | 0     | 4          | true         | 1     | null  | null  | null  | null  | null
-- 70        | 0     | 1          | null         | 1     | 1     | null  | 4     | null  | null
-- 70        | 1     | 1          | true         | 1     | 2     | null  | 4     | null  | null

# TRUNCATE empties the log. Each write time is a group, and each TTL a row; deleted cells have none.
TRUNCATE t;
-- ok
@timestamp 10 INSERT INTO t (p, c, v, w) VALUES (1, 1, 1, null) USING TTL 1000;
-- ok
@timestamp 20 BEGIN BATCH UPDATE t USING TTL 2000 SET v = 2 WHERE p = 1 AND c = 1; UPDATE t USING TTL 1000 SET w = 2 WHERE p = 1 AND c = 1; APPLY BATCH;
-- ok
BEGIN UNLOGGED BATCH UPDATE t USING TIMESTAMP 40 SET v = 4 WHERE p = 1 AND c = 1; UPDATE t USING TIMESTAMP 30 SET w = 3 WHERE p = 1 AND c = 1; DELETE FROM t USING TIMESTAMP 30 WHERE p = 1 AND c = 2; APPLY BATCH;
-- ok
ALTER TABLE t WITH default_time_to_live = 5000;
-- updated table $KS.t
@timestamp 50 BEGIN BATCH UPDATE t SET v = 5 WHERE p = 1 AND c = 1; UPDATE t SET v = 6 WHERE p = 3 AND c = 1; APPLY BATCH;
-- ok
SELECT writetime("cdc$operation") AS at, "cdc$batch_seq_no" AS n, "cdc$operation" AS op, "cdc$end_of_batch" AS last, "cdc$ttl" AS t, p, c, v, w, "cdc$deleted_w" AS dw FROM t_scylla_cdc_log;
-- at bigint | n int | op tinyint | last boolean | t bigint | p int | c int | v int | w int | dw boolean
-- 10        | 0     | 1          | null         | null     | 1     | 1     | null  | null  | true
-- 10        | 1     | 2          | true         | 1000     | 1     | 1     | 1     | null  | null
-- 20        | 0     | 1          | null         | 1000     | 1     | 1     | null  | 2     | null
-- 20        | 1     | 1          | true         | 2000     | 1     | 1     | 2     | null  | null
-- 30        | 0     | 1          | null         | null     | 1     | 1     | null  | 3     | null
-- 30        | 1     | 3          | true         | null     | 1     | 2     | null  | null  | null
-- 40        | 0     | 1          | true         | null     | 1     | 1     | 4     | null  | null
-- 50        | 0     | 1          | true         | 5000     | 1     | 1     | 5     | null  | null
-- 50        | 0     | 1          | true         | 5000     | 3     | 1     | 6     | null  | null

# A range is two rows, in clustering order.
CREATE TABLE r (p int, a int, b int, PRIMARY KEY (p, a, b)) WITH CLUSTERING ORDER BY (a ASC, b DESC) AND cdc = {'enabled': true};
-- created table $KS.r
@timestamp 10 DELETE FROM r WHERE p = 1 AND a >= 1 AND a < 5;
-- ok
@timestamp 20 DELETE FROM r WHERE p = 1 AND a > 1;
-- ok
@timestamp 30 DELETE FROM r WHERE p = 1 AND a <= 5;
-- ok
@timestamp 40 DELETE FROM r WHERE p = 1 AND a = 2;
-- ok
@timestamp 50 DELETE FROM r WHERE p = 1 AND a = 2 AND b > 3 AND b <= 7;
-- ok
SELECT writetime("cdc$operation") AS at, "cdc$batch_seq_no" AS n, "cdc$operation" AS op, a, b FROM r_scylla_cdc_log;
-- at bigint | n int | op tinyint | a int | b int
-- 10        | 0     | 5          | 1     | null
-- 10        | 1     | 8          | 5     | null
-- 20        | 0     | 6          | 1     | null
-- 20        | 1     | 7          | null  | null
-- 30        | 0     | 5          | null  | null
-- 30        | 1     | 7          | 5     | null
-- 40        | 0     | 5          | 2     | null
-- 40        | 1     | 7          | 2     | null
-- 50        | 0     | 5          | 2     | 7
-- 50        | 1     | 8          | 2     | 3

# A collection's tombstone is logged at its time plus 1.
CREATE TYPE pair (x int, y int);
-- created type $KS.pair
CREATE TABLE m (p int PRIMARY KEY, m map<int, int>, s set<int>, l list<int>, u pair, f frozen<list<int>>) WITH cdc = {'enabled': true};
-- created table $KS.m
PREPARE all AS SELECT * FROM m_scylla_cdc_log;
-- prepared ()
-- returns (cdc$stream_id blob, cdc$time timeuuid, cdc$batch_seq_no int, cdc$deleted_elements_l set<timeuuid>, cdc$deleted_elements_m set<int>, cdc$deleted_elements_s set<int>, cdc$deleted_elements_u set<smallint>, cdc$deleted_f boolean, cdc$deleted_l boolean, cdc$deleted_m boolean, cdc$deleted_s boolean, cdc$deleted_u boolean, cdc$end_of_batch boolean, cdc$operation tinyint, cdc$ttl bigint, f list<int>, l map<timeuuid, int>, m map<int, int>, p int, s set<int>, u pair)
@timestamp 10 UPDATE m SET m = {1: 1}, s = {1}, u = {x: 1}, f = [1] WHERE p = 1;
-- ok
@timestamp 20 UPDATE m SET m[2] = 2, m[1] = null, s += {2}, s -= {1}, u.y = 2, u.x = null, f = [] WHERE p = 1;
-- ok
@timestamp 30 UPDATE m SET m = {}, s = null, u = null, f = null WHERE p = 1;
-- ok
@timestamp 40 DELETE m, s, u, f FROM m WHERE p = 1;
-- ok
@timestamp 50 UPDATE m USING TTL 1000 SET m = {5: 5} WHERE p = 1;
-- ok
SELECT writetime("cdc$operation") AS at, "cdc$batch_seq_no" AS n, "cdc$operation" AS op, "cdc$ttl" AS t, m, "cdc$deleted_m" AS dm, "cdc$deleted_elements_m" AS em FROM m_scylla_cdc_log;
-- at bigint | n int | op tinyint | t bigint | m map<int, int> | dm boolean | em set<int>
-- 10        | 0     | 1          | null     | {1: 1}          | true       | null
-- 20        | 0     | 1          | null     | {2: 2}          | null       | {1}
-- 30        | 0     | 1          | null     | null            | true       | null
-- 40        | 0     | 1          | null     | null            | null       | null
-- 41        | 0     | 1          | null     | null            | true       | null
-- 50        | 0     | 1          | null     | null            | true       | null
-- 50        | 1     | 1          | 1000     | {5: 5}          | null       | null
SELECT writetime("cdc$operation") AS at, s, "cdc$deleted_s" AS ds, "cdc$deleted_elements_s" AS es, f, "cdc$deleted_f" AS df FROM m_scylla_cdc_log LIMIT 5;
-- at bigint | s set<int> | ds boolean | es set<int> | f list<int> | df boolean
-- 10        | {1}        | true       | null        | [1]         | null
-- 20        | {2}        | null       | {1}         | []          | null
-- 30        | null       | true       | null        | null        | true
-- 40        | null       | null       | null        | null        | true
-- 41        | null       | true       | null        | null        | null
SELECT writetime("cdc$operation") AS at, u, "cdc$deleted_u" AS du, "cdc$deleted_elements_u" AS eu FROM m_scylla_cdc_log LIMIT 5;
-- at bigint | u pair          | du boolean | eu set<smallint>
-- 10        | {x: 1, y: null} | true       | null
-- 20        | {x: null, y: 2} | null       | {0}
-- 30        | null            | true       | null
-- 40        | null            | null       | null
-- 41        | null            | true       | null

# The keys of a list have the order of its elements.
TRUNCATE m;
-- ok
@timestamp 10 UPDATE m SET l = [1, 2] WHERE p = 1;
-- ok
@timestamp 20 UPDATE m SET l = l + [3, 4], l = [-1, 0] + l WHERE p = 1;
-- ok
@timestamp 30 UPDATE m SET l[0] = 9 WHERE p = 1;
-- ok
@timestamp 40 UPDATE m SET l -= [2, 3] WHERE p = 1;
-- ok
SELECT writetime("cdc$operation") AS at, "cdc$batch_seq_no" AS n, "cdc$operation" AS op, map_values(l) AS l, "cdc$deleted_l" AS dl, collection_count("cdc$deleted_elements_l") AS el FROM m_scylla_cdc_log;
-- at bigint | n int | op tinyint | l list<int>   | dl boolean | el int
-- 10        | 0     | 1          | [1, 2]        | true       | null
-- 20        | 0     | 1          | [-1, 0, 3, 4] | null       | null
-- 30        | 0     | 1          | [9]           | null       | null
-- 40        | 0     | 1          | null          | null       | 2
TRUNCATE m;
-- ok
@timestamp 10 UPDATE m SET l[SCYLLA_TIMEUUID_LIST_INDEX(00000002-0000-1000-8000-000000000000)] = 2 WHERE p = 1;
-- ok
@timestamp 20 UPDATE m SET l[SCYLLA_TIMEUUID_LIST_INDEX(00000001-0000-1000-8000-000000000000)] = 1 WHERE p = 1;
-- ok
UPDATE m SET l[SCYLLA_TIMEUUID_LIST_INDEX(00000003-0000-1000-8000-000000000000)] = 3 WHERE p = 1 IF EXISTS;
-- [applied] boolean
-- true
SELECT l FROM m;
-- l list<int>
-- [1, 2, 3]
@timestamp 30 UPDATE m SET l[SCYLLA_TIMEUUID_LIST_INDEX(00000001-0000-1000-8000-000000000000)] = null WHERE p = 1;
-- ok
@timestamp 40 DELETE l[SCYLLA_TIMEUUID_LIST_INDEX(00000002-0000-1000-8000-000000000000)] FROM m WHERE p = 1;
-- ok
SELECT l FROM m;
-- l list<int>
-- [3]
SELECT l, "cdc$deleted_elements_l" AS el FROM m_scylla_cdc_log;
-- l map<timeuuid, int>                      | el set<timeuuid>
-- {00000002-0000-1000-8000-000000000000: 2} | null
-- {00000001-0000-1000-8000-000000000000: 1} | null
-- null                                      | {00000001-0000-1000-8000-000000000000}
-- null                                      | {00000002-0000-1000-8000-000000000000}
-- {00000003-0000-1000-8000-000000000000: 3} | null

# Only keys.
CREATE TABLE k (p int, c int, v int, s set<int>, PRIMARY KEY (p, c)) WITH cdc = {'enabled': true, 'delta': 'keys'};
-- created table $KS.k
@timestamp 10 INSERT INTO k (p, c, v, s) VALUES (1, 1, 1, {1}) USING TTL 1000;
-- ok
@timestamp 20 UPDATE k SET v = null, s -= {1} WHERE p = 1 AND c = 1;
-- ok
@timestamp 30 DELETE FROM k WHERE p = 1 AND c = 1;
-- ok
SELECT writetime("cdc$operation") AS at, "cdc$batch_seq_no" AS n, "cdc$operation" AS op, "cdc$ttl" AS t, p, c, v, "cdc$deleted_v" AS dv, s, "cdc$deleted_s" AS ds FROM k_scylla_cdc_log;
-- at bigint | n int | op tinyint | t bigint | p int | c int | v int | dv boolean | s set<int> | ds boolean
-- 10        | 0     | 2          | null     | 1     | 1     | null  | null       | null       | null
-- 20        | 0     | 1          | null     | 1     | 1     | null  | null       | null       | null
-- 30        | 0     | 3          | null     | 1     | 1     | null  | null       | null       | null

# The log follows its table, and stays readable while CDC is disabled.
CREATE TABLE a (p int PRIMARY KEY, old int, u pair);
-- created table $KS.a
@timestamp 10 UPDATE a SET old = 1 WHERE p = 1;
-- ok
ALTER TABLE a WITH cdc = {'enabled': true};
-- updated table $KS.a
@timestamp 20 UPDATE a SET old = 2, u.x = 2 WHERE p = 1;
-- ok
ALTER TABLE a ADD added int;
-- updated table $KS.a
ALTER TYPE pair ADD z int;
-- updated type $KS.pair
ALTER TABLE a DROP old;
-- updated table $KS.a
@timestamp 30 UPDATE a SET added = 3, u.z = 3 WHERE p = 1;
-- ok
SELECT old FROM a_scylla_cdc_log;
-- error INVALID: Undefined column name old in table $KS.a_scylla_cdc_log (line 1:7 'old') [errors#unknown-column]
ALTER TABLE a WITH cdc = {'enabled': false};
-- updated table $KS.a
@timestamp 40 UPDATE a SET added = 4 WHERE p = 1;
-- ok
SELECT writetime("cdc$operation") AS at, "cdc$batch_seq_no" AS n, "cdc$operation" AS op, added, u FROM a_scylla_cdc_log;
-- at bigint | n int | op tinyint | added int | u pair
-- 20        | 0     | 1          | null      | {x: 2, y: null, z: null}
-- 30        | 0     | 1          | 3         | {x: null, y: null, z: 3}
ALTER TABLE a ADD old int;
-- updated table $KS.a
ALTER TABLE a WITH cdc = {'enabled': true};
-- updated table $KS.a
@timestamp 50 UPDATE a SET added = 5 WHERE p = 1;
-- ok
SELECT writetime("cdc$operation") AS at, "cdc$batch_seq_no" AS n, "cdc$operation" AS op, added, old FROM a_scylla_cdc_log;
-- at bigint | n int | op tinyint | added int | old int
-- 20        | 0     | 1          | null      | null
-- 30        | 0     | 1          | 3         | null
-- 50        | 0     | 1          | 5         | null

# Bad input has no effect.
UPDATE a USING TIMESTAMP 1700000000000000000 SET added = 6 WHERE p = 1;
-- error INVALID: the timestamp 1700000000000000000 is outside of the years 1582 to 5236, which a CDC log can hold; give timestamps in microseconds [errors#invalid]
SELECT added FROM a;
-- added int
-- 5
DELETE FROM a_scylla_cdc_log WHERE "cdc$stream_id" = 0xc7ffffffffffffff0000000000000111;
-- error INVALID: Cannot directly modify a CDC log (line 1:12 'a_scylla_cdc_log'); modify its base table a [errors#write]
TRUNCATE a_scylla_cdc_log;
-- error INVALID: Cannot directly modify a CDC log (line 1:9 'a_scylla_cdc_log'); modify its base table a [errors#invalid]
DROP TABLE a_scylla_cdc_log;
-- error INVALID: Cannot drop the CDC log $KS.a_scylla_cdc_log while CDC is enabled (line 1:11 'a_scylla_cdc_log'); first alter table a with cdc = {'enabled': false} [errors#definition]
ALTER TABLE a_scylla_cdc_log ADD x int;
-- error INVALID: Cannot alter the CDC log $KS.a_scylla_cdc_log (line 1:12 'a_scylla_cdc_log'); name its base table a, which the log follows [errors#definition]
CREATE INDEX ON a_scylla_cdc_log (added);
-- error INVALID: Cannot create an index on the CDC log $KS.a_scylla_cdc_log (line 1:16 'a_scylla_cdc_log'); name its base table a, which the log follows [errors#definition]
CREATE MATERIALIZED VIEW v AS SELECT * FROM a_scylla_cdc_log WHERE "cdc$stream_id" IS NOT NULL AND "cdc$time" IS NOT NULL AND "cdc$batch_seq_no" IS NOT NULL PRIMARY KEY ("cdc$time", "cdc$stream_id", "cdc$batch_seq_no");
-- error INVALID: Cannot create a materialized view of the CDC log $KS.a_scylla_cdc_log (line 1:44 'a_scylla_cdc_log'); name its base table a, which the log follows [errors#definition]
ALTER TABLE a ADD "cdc$x" int;
-- error INVALID: Table $KS.a cannot have a CDC log, because its column cdc$x begins with cdc$ (line 1:18 '"cdc$x"'); give the column another name [errors#definition]
ALTER TABLE a WITH cdc = {'enabled': true, 'ttl': -1};
-- error INVALID: Invalid value '-1' for cdc sub-option 'ttl' (line 1:19 'cdc'); write a number of seconds up to 20 years, or 0 to keep all changes [errors#definition]
ALTER TABLE a WITH cdc = {'enabled': true, 'preimages': true};
-- error INVALID: Unknown cdc sub-option 'preimages' (line 1:19 'cdc'); did you mean 'preimage'? [errors#definition]
CREATE TABLE n (p int PRIMARY KEY, n counter) WITH cdc = {'enabled': true};
-- error INVALID: Table $KS.n cannot have a CDC log, because it has counters (line 1:51 'cdc'); remove the option [errors#definition]
SELECT writetime("cdc$operation") AS at FROM a_scylla_cdc_log;
-- at bigint
-- 20
-- 30
-- 50
