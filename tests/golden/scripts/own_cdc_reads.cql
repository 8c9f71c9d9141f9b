# The queries of the CDC libraries.
CREATE TABLE t (p int, c int, v tuple<int, int>, PRIMARY KEY (p, c)) WITH cdc = {'enabled': true};
-- created table $KS.t
@timestamp 1000 UPDATE t SET v = (1, 1) WHERE p = 1 AND c IN (1, 2, 3);
-- ok
@timestamp 2000 UPDATE t SET v = (2, 2) WHERE p = 3 AND c IN (4, 5);
-- ok
@timestamp 3000 UPDATE t SET v = null WHERE p = 1 AND c = 6;
-- ok
@timestamp 4000 UPDATE t SET v = (4, 4) WHERE p = 2 AND c = 7;
-- ok
SELECT DISTINCT "cdc$stream_id", token("cdc$stream_id") FROM t_scylla_cdc_log;
-- cdc$stream_id blob                 | system.token(cdc$stream_id) bigint
-- 0xc7ffffffffffffff0000000000000111 | -4035225266123964417
-- 0xd3ffffffffffffff0000000000000141 | -3170534137668829185
-- 0x7fffffffffffffff00000000000003f1 | 9223372036854775807
PREPARE one AS SELECT c, writetime(v) FROM t_scylla_cdc_log WHERE "cdc$stream_id" = ? AND "cdc$time" > ? AND "cdc$time" <= ? BYPASS CACHE;
-- prepared (cdc$stream_id blob [key 0], cdc$time timeuuid, cdc$time timeuuid)
-- returns (c int, writetime(v) bigint)
EXECUTE one (0xc7ffffffffffffff0000000000000111, 00000001-0000-1000-8000-000000000000, 50554d6e-29bb-11e5-b345-feff819cdc9f);
-- c int | writetime(v) bigint
-- 1     | 1000
-- 2     | 1000
-- 3     | 1000
-- 6     | null
PREPARE many AS SELECT c, toUnixTimestamp("cdc$time") AS ms FROM t_scylla_cdc_log WHERE "cdc$stream_id" IN ? AND "cdc$time" >= minTimeuuid(?) AND "cdc$time" < minTimeuuid(?) BYPASS CACHE;
-- prepared (in(cdc$stream_id) list<blob>, arg0(system.mintimeuuid) timestamp, arg0(system.mintimeuuid) timestamp)
-- returns (c int, ms bigint)
EXECUTE many ([0xc7ffffffffffffff0000000000000111, 0x7fffffffffffffff00000000000003f1], 2, 4);
-- c int | ms bigint
-- 4     | 2
-- 5     | 2
-- 6     | 3
EXECUTE many ([0xc7ffffffffffffff0000000000000111, 0x7fffffffffffffff00000000000003f1], 2, 3);
-- c int | ms bigint
-- 4     | 2
-- 5     | 2
EXECUTE many ([], 0, 9);
-- c int | ms bigint
-- (no rows)

# An ID of another length, or with other bits, selects nothing.
SELECT c FROM t_scylla_cdc_log WHERE "cdc$stream_id" = 0x01;
-- c int
-- (no rows)
SELECT c FROM t_scylla_cdc_log WHERE "cdc$stream_id" IN (0x7fffffffffffffff, 0x7fffffffffffffff00000000000003f100, 0x7fffffffffffffff00000000040003f1);
-- c int
-- (no rows)
SELECT c FROM t_scylla_cdc_log WHERE "cdc$stream_id" IN (0x01, 0x7fffffffffffffff00000000000003f1, 0x7fffffffffffffff00000000000003f1, 0xff);
-- c int
-- 4
-- 5

# Pages, limits and order.
@page 2 SELECT c FROM t_scylla_cdc_log;
-- c int
-- 1
-- 2
-- (more)
-- 3
-- 6
-- (more)
-- 7
-- 4
-- (more)
-- 5
@page 2 SELECT c FROM t_scylla_cdc_log LIMIT 5;
-- c int
-- 1
-- 2
-- (more)
-- 3
-- 6
-- (more)
-- 7
@page 3 SELECT c FROM t_scylla_cdc_log PER PARTITION LIMIT 2;
-- c int
-- 1
-- 2
-- 7
-- (more)
-- 4
-- 5
@page 2 SELECT c FROM t_scylla_cdc_log WHERE "cdc$stream_id" = 0xc7ffffffffffffff0000000000000111 ORDER BY "cdc$time" DESC;
-- c int
-- 6
-- 3
-- (more)
-- 2
-- 1
-- (more)
SELECT c FROM t_scylla_cdc_log WHERE "cdc$stream_id" IN (0xc7ffffffffffffff0000000000000111, 0x7fffffffffffffff00000000000003f1) ORDER BY "cdc$time" DESC LIMIT 4;
-- c int
-- 6
-- 5
-- 4
-- 3
SELECT c FROM t_scylla_cdc_log WHERE "cdc$stream_id" = 0xc7ffffffffffffff0000000000000111 AND ("cdc$time", "cdc$batch_seq_no") > (maxTimeuuid(1), 0);
-- c int
-- 6
SELECT c FROM t_scylla_cdc_log WHERE token("cdc$stream_id") > token(0xc7ffffffffffffff0000000000000111);
-- c int
-- 7
-- 4
-- 5
SELECT DISTINCT "cdc$stream_id" FROM t_scylla_cdc_log WHERE "cdc$stream_id" IN (0xc7ffffffffffffff0000000000000111, 0x7fffffffffffffff00000000000003f1) LIMIT 1;
-- cdc$stream_id blob
-- 0x7fffffffffffffff00000000000003f1

# Filters and aggregates.
SELECT JSON c, v FROM t_scylla_cdc_log WHERE p = 1 AND "cdc$batch_seq_no" > 0 ALLOW FILTERING;
-- [json] text
-- '{"c": 2, "v": [1, 1]}'
-- '{"c": 3, "v": [1, 1]}'
SELECT c FROM t_scylla_cdc_log WHERE "cdc$time" > maxTimeuuid(2) ALLOW FILTERING;
-- c int
-- 6
-- 7
SELECT c FROM t_scylla_cdc_log WHERE p = 1;
-- error INVALID: Cannot execute this query as it might involve data filtering and thus may have unpredictable performance. If you want to execute this query despite the performance unpredictability, use ALLOW FILTERING (line 1:37 'p = 1'); or store the rows in a table with PRIMARY KEY ((p), "cdc$stream_id", "cdc$time", "cdc$batch_seq_no") [errors#filtering]
SELECT count(*), max(c) FROM t_scylla_cdc_log;
-- count bigint | system.max(c) int
-- 7            | 7
-- warning: Aggregation query used without partition key
SELECT count(*) FROM t_scylla_cdc_log GROUP BY "cdc$stream_id";
-- count bigint
-- 4
-- 1
-- 2
-- warning: Aggregation query used without partition key
SELECT count(*) FROM t_scylla_cdc_log WHERE "cdc$stream_id" = 0xc7ffffffffffffff0000000000000111 GROUP BY "cdc$time";
-- count bigint
-- 3
-- 1
@consistency ALL SELECT count(*) FROM t_scylla_cdc_log WHERE "cdc$stream_id" = 0x7fffffffffffffff00000000000003f1;
-- count bigint
-- 2
@consistency ANY SELECT c FROM t_scylla_cdc_log WHERE "cdc$stream_id" = 0x7fffffffffffffff00000000000003f1;
-- error INVALID: ANY ConsistencyLevel is only supported for writes [errors#invalid]
@consistency SERIAL SELECT c FROM t_scylla_cdc_log WHERE "cdc$stream_id" = 0x7fffffffffffffff00000000000003f1;
-- c int
-- 4
-- 5

# Rows expire with the TTL that the log had when they were written.
ALTER TABLE t WITH cdc = {'enabled': true, 'ttl': 0};
-- updated table $KS.t
@timestamp 5000 UPDATE t SET v = (5, 5) WHERE p = 3 AND c = 8;
-- ok
SELECT c, (ttl(v) + 3599) / 3600 AS hours FROM t_scylla_cdc_log WHERE "cdc$stream_id" = 0x7fffffffffffffff00000000000003f1;
-- c int | hours int
-- 4     | 24
-- 5     | 24
-- 8     | null
