# The feed has all streams in the order of time, and a page never divides a transaction.
CREATE TABLE t (p int PRIMARY KEY, v text MASKED WITH DEFAULT, s set<text> MASKED WITH DEFAULT, l list<int> MASKED WITH mask_replace([7])) WITH transactional_mode = 'full' AND cdc = {'enabled': true};
-- created table $KS.t
INSERT INTO t (p, v, s, l) VALUES (3, 'first', {'a'}, [1]);
-- ok
BEGIN TRANSACTION UPDATE t SET v = 'both' WHERE p = 1; UPDATE t SET v = 'both' WHERE p = 2; COMMIT TRANSACTION;
-- ok
UPDATE t SET s -= {'a'} WHERE p = 3;
-- ok
SELECT "cdc$batch_seq_no" AS n, "cdc$operation" AS op, v, "cdc$deleted_elements_s" AS es FROM CHANGES(t);
-- n int | op tinyint | v text  | es set<text>
-- 0     | 2          | 'first' | null
-- 0     | 1          | 'both'  | null
-- 0     | 1          | 'both'  | null
-- 0     | 1          | null    | {'a'}
SELECT JSON p, v FROM CHANGES($KS.t) LIMIT 1;
-- [json] text
-- '{"p": 3, "v": "first"}'
@page 2 SELECT v FROM CHANGES(t) WHERE position > 0x;
-- v text
-- 'first'
-- 'both'
-- 'both'
SELECT "cdc$batch_seq_no" AS n, "cdc$operation" AS op, p FROM CHANGES(t) WHERE position > now();
-- n int | op tinyint | p int
-- null  | null       | null
PREPARE part AS SELECT p, v FROM CHANGES(t) WHERE position > :after AND token >= ? AND token <= ?;
-- prepared (after blob, start_token bigint, end_token bigint)
-- returns (p int, v text)
EXECUTE part (0x, 0, 9223372036854775807);
-- p int | v text
-- 3     | 'first'
-- 3     | null
EXECUTE part {end_token: 9223372036854775807, start_token: 0, after: 0x};
-- p int | v text
-- 3     | 'first'
-- 3     | null
EXECUTE part (0x, 0, 5);
-- error INVALID: The token range of CHANGES must consist of whole streams, each 1/64 of the ring; use token >= 0 AND token <= 288230376151711743 [errors#where]
EXECUTE part (null, 0, 9223372036854775807);
-- error INVALID: The position is null or unset; pass that of the last row, or an empty blob to begin at the oldest change [errors#value]
EXECUTE part (0x0100, 0, 9223372036854775807);
-- error INVALID: The position is damaged; pass the bytes of the column position unchanged [errors#invalid]
EXPLAIN SELECT * FROM CHANGES(t) WHERE position > ?;
-- plan text
-- 'read the changes of $KS.t'
-- 'start: after a position'
-- 'streams: all, merged by time'
-- 'strongly consistent: each committed write once, in order'
-- 'path: depends on the values of the markers, which select the tablets, shards and rows'
ALTER TABLE t ADD position int;
-- updated table $KS.t
EXECUTE part (0x, 0, 9223372036854775807);
-- error UNPREPARED: No prepared statement with ID 61e7a0d4fd99f92c390785b3a9c6e995 found. [errors#unprepared]
PREPARE all AS SELECT * FROM CHANGES(t);
-- prepared ()
-- returns (cdc$position blob, cdc$batch_seq_no int, cdc$deleted_elements_l set<timeuuid>, cdc$deleted_elements_s set<text>, cdc$deleted_l boolean, cdc$deleted_position boolean, cdc$deleted_s boolean, cdc$deleted_v boolean, cdc$end_of_batch boolean, cdc$operation tinyint, cdc$stream_id blob, cdc$time timeuuid, cdc$ttl bigint, l map<timeuuid, int>, p int, position int, s set<text>, v text)
CREATE TABLE d (p int, c int, PRIMARY KEY (p, c)) WITH transactional_mode = 'full' AND cdc = {'enabled': true};
-- created table $KS.d
BEGIN TRANSACTION DELETE FROM d WHERE p = 1; INSERT INTO d (p, c) VALUES (1, 1); COMMIT TRANSACTION;
-- ok
SELECT "cdc$operation" AS op FROM CHANGES(d) LIMIT 1;
-- op tinyint
-- 4
-- 2

# Log and feed have the permissions and masks of their table.
CREATE ROLE ann WITH LOGIN = true AND PASSWORD = '$PASSWORD';
-- ok
@as ann SELECT v FROM CHANGES(t);
-- error UNAUTHORIZED: User ann has no SELECT permission on <table $KS.t> or any of its parents [errors#unauthorized]
@as ann SELECT v FROM t_scylla_cdc_log;
-- error UNAUTHORIZED: User ann has no SELECT permission on <table $KS.t> or any of its parents [errors#unauthorized]
GRANT SELECT ON t_scylla_cdc_log TO ann;
-- error INVALID: A CDC log has the permissions of its base table (line 1:16 't_scylla_cdc_log'); grant them on $KS.t [errors#definition]
GRANT SELECT ON t TO ann;
-- ok
@as ann SELECT v, s, "cdc$deleted_elements_s" AS es, map_values(l) AS l FROM CHANGES(t) WHERE token >= 0;
-- v text | s set<text> | es set<text> | l list<int>
-- '****' | {}          | null         | null
-- '****' | {}          | null         | null
@as ann SELECT v, s, "cdc$deleted_elements_s" AS es, map_values(l) AS l FROM t_scylla_cdc_log WHERE "cdc$stream_id" = 0x7fffffffffffffff00000000000003f1;
-- v text | s set<text> | es set<text> | l list<int>
-- '****' | {}          | null         | null
-- '****' | {}          | null         | null
@as ann SELECT v FROM t_scylla_cdc_log WHERE "cdc$deleted_elements_s" CONTAINS 'a' ALLOW FILTERING;
-- error UNAUTHORIZED: User ann has no UNMASK nor SELECT_MASKED permission on table $KS.t, cannot query masked columns [cdc$deleted_elements_s] [errors#unauthorized]
@as ann SELECT list_keys(l) AS k FROM t WHERE p = 3;
-- k list<timeuuid>
-- null
SELECT collection_count(list_keys(l)) AS n FROM t WHERE p = 3;
-- n int
-- 1
GRANT SELECT_MASKED ON t TO ann;
-- ok
@as ann SELECT p, v FROM t_scylla_cdc_log WHERE v = 'first' ALLOW FILTERING;
-- p int | v text
-- 3     | '****'
GRANT UNMASK ON t TO ann;
-- ok
@as ann SELECT v FROM CHANGES(t) LIMIT 1;
-- v text
-- 'first'
@as ann SELECT v FROM t_scylla_cdc_log LIMIT 1;
-- v text
-- 'both'
REVOKE SELECT ON t FROM ann;
-- ok
@as ann SELECT v FROM CHANGES(t) LIMIT 1;
-- error UNAUTHORIZED: User ann has no SELECT permission on <table $KS.t> or any of its parents [errors#unauthorized]

# Every role can find the streams.
@as ann SELECT count(*) FROM system.cdc_streams WHERE keyspace_name = '$KS' AND table_name = 't';
-- count bigint
-- 128
@as ann SELECT key FROM system_distributed.cdc_generation_timestamps;
-- key text
-- 'timestamps'

# Whoever may drop a table may drop its disabled log.
ALTER TABLE t WITH cdc = {'enabled': false};
-- updated table $KS.t
SELECT v FROM CHANGES(t);
-- error INVALID: CDC is not enabled for the table; use ALTER TABLE ... WITH cdc = {'enabled': true} (line 1:22 't') [errors#selection]
@as ann DROP TABLE t_scylla_cdc_log;
-- error UNAUTHORIZED: User ann has no DROP permission on <table $KS.t> or any of its parents [errors#unauthorized]
GRANT CREATE ON KEYSPACE $KS TO ann;
-- ok
@as ann CREATE TABLE own (p int PRIMARY KEY) WITH cdc = {'enabled': true};
-- created table $KS.own
LIST DROP OF ann;
-- role text | username text | resource text     | permission text
-- 'ann'     | 'ann'         | '<table $KS.own>' | 'DROP'
@as ann ALTER TABLE own WITH cdc = {'enabled': false};
-- updated table $KS.own
@as ann DROP TABLE own_scylla_cdc_log;
-- dropped table $KS.own_scylla_cdc_log
