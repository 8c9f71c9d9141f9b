# Consistency levels of conditional statements, and SERIAL reads.
CREATE TABLE t (k int, c int, s int static, v int, PRIMARY KEY (k, c));
-- created table $KS.t
@consistency ANY INSERT INTO t (k, c, v) VALUES (1, 1, 1) IF NOT EXISTS;
-- [applied] boolean
-- true
@consistency QUORUM @serial SERIAL INSERT INTO t (k, c, v) VALUES (1, 2, 2) IF NOT EXISTS;
-- [applied] boolean
-- true
@consistency LOCAL_QUORUM @serial LOCAL_SERIAL INSERT INTO t (k, c, v) VALUES (1, 3, 3) IF NOT EXISTS;
-- [applied] boolean
-- true
@serial LOCAL_SERIAL INSERT INTO t (k, c, v) VALUES (2, 1, 4) IF NOT EXISTS;
-- [applied] boolean
-- true
@consistency EACH_QUORUM INSERT INTO t (k, c, v) VALUES (2, 1, 4) IF NOT EXISTS;
-- differs from Cassandra: A conditional statement may commit at EACH_QUORUM with `SimpleStrategy`.
-- [applied] boolean | k int | c int | s int | v int
-- false             | 2     | 1     | null  | 4
@consistency ALL INSERT INTO t (k, s) VALUES (3, 5) IF NOT EXISTS;
-- [applied] boolean
-- true
@consistency LOCAL_ONE INSERT INTO t (k, s) VALUES (3, 5) IF NOT EXISTS;
-- [applied] boolean | k int | c int | s int | v int
-- false             | 3     | null  | 5     | null
@consistency SERIAL INSERT INTO t (k, c) VALUES (4, 1) IF NOT EXISTS;
-- error INVALID: SERIAL is not supported as conditional update commit consistency; set it as the serial consistency, and use another level such as QUORUM [errors#invalid]
@consistency LOCAL_SERIAL INSERT INTO t (k, c) VALUES (1, 1) IF NOT EXISTS;
-- error INVALID: SERIAL is not supported as conditional update commit consistency; set it as the serial consistency, and use another level such as QUORUM [errors#invalid]
@serial QUORUM INSERT INTO t (k, c) VALUES (4, 1) IF NOT EXISTS;
-- error INVALID: Invalid consistency for conditional update. Must be one of SERIAL or LOCAL_SERIAL [errors#invalid]
@serial ANY UPDATE t SET v = 1 WHERE k = 4 AND c = 1 IF EXISTS;
-- error INVALID: Invalid consistency for conditional update. Must be one of SERIAL or LOCAL_SERIAL [errors#invalid]
@serial QUORUM UPDATE t SET v = 1 WHERE k = 1 AND c = 1;
-- ok
@consistency SERIAL SELECT * FROM t WHERE k = 1 AND c = 2;
-- k int | c int | s int | v int
-- 1     | 2     | null  | 2
@consistency LOCAL_SERIAL SELECT * FROM t WHERE k = 1;
-- k int | c int | s int | v int
-- 1     | 1     | null  | 1
-- 1     | 2     | null  | 2
-- 1     | 3     | null  | 3
@consistency SERIAL SELECT * FROM t WHERE k = 3;
-- k int | c int | s int | v int
-- 3     | null  | 5     | null
@consistency SERIAL SELECT * FROM t WHERE k = 4;
-- k int | c int | s int | v int
-- (no rows)
@consistency SERIAL SELECT c FROM t WHERE k = 1 AND c IN (1, 3);
-- c int
-- 1
-- 3
@consistency SERIAL SELECT c FROM t WHERE k = 1 AND c > 1 ORDER BY c DESC LIMIT 1;
-- c int
-- 3
@consistency SERIAL SELECT c FROM t WHERE k = 1 AND v = 2 ALLOW FILTERING;
-- c int
-- 2
@consistency SERIAL @page 2 SELECT c FROM t WHERE k = 1;
-- c int
-- 1
-- 2
-- (more)
-- 3
@consistency SERIAL SELECT count(*), sum(v) FROM t WHERE k = 1;
-- count bigint | system.sum(v) int
-- 3            | 6
@consistency SERIAL @page 2 SELECT c, max(v) FROM t WHERE k = 1 GROUP BY c;
-- c int | system.max(v) int
-- 1     | 1
-- 2     | 2
-- (more)
-- 3     | 3
@consistency SERIAL SELECT DISTINCT k, s FROM t WHERE k = 3;
-- k int | s int
-- 3     | 5
@consistency SERIAL SELECT JSON * FROM t WHERE k = 2;
-- [json] text
-- '{"k": 2, "c": 1, "s": null, "v": 4}'
@consistency SERIAL SELECT k, c FROM t WHERE k IN (2);
-- k int | c int
-- 2     | 1
@consistency SERIAL SELECT k, c FROM t WHERE k IN ();
-- k int | c int
-- (no rows)
@consistency SERIAL SELECT k, c FROM t WHERE k IN (1, 2);
-- differs from Cassandra: A SERIAL read of several partitions is accepted even without paging.
-- k int | c int
-- 1     | 1
-- 1     | 2
-- 1     | 3
-- 2     | 1
@consistency SERIAL @page 2 SELECT k, c FROM t WHERE k IN (1, 2);
-- k int | c int
-- 1     | 1
-- 1     | 2
-- (more)
-- 1     | 3
-- 2     | 1
-- (more)
@consistency SERIAL SELECT k, c FROM t;
-- k int | c int
-- 1     | 1
-- 1     | 2
-- 1     | 3
-- 2     | 1
-- 3     | null
@consistency LOCAL_SERIAL SELECT k, c FROM t WHERE token(k) >= token(2);
-- k int | c int
-- 2     | 1
-- 3     | null
@consistency SERIAL SELECT key FROM system.local WHERE key = 'local';
-- key text
-- 'local'
@consistency TWO UPDATE t SET v = 7 WHERE k = 2 AND c = 1 IF v = 0;
-- differs from Cassandra: A conditional statement whose commit level is unavailable fails before it tests or writes anything.
-- error UNAVAILABLE (TWO, 2 required, 1 alive): Cannot achieve consistency level for cl TWO. Requires 2, alive 1 [errors#unavailable]
@consistency TWO UPDATE t SET v = 7 WHERE k = 2 AND c = 1 IF v = 4;
-- differs from Cassandra: A conditional statement whose commit level is unavailable fails before it tests or writes anything.
-- error UNAVAILABLE (TWO, 2 required, 1 alive): Cannot achieve consistency level for cl TWO. Requires 2, alive 1 [errors#unavailable]
SELECT v FROM t WHERE k = 2;
-- v int
-- 4
