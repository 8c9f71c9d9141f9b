# USING TIMESTAMP, TTL, writetime(), ttl(); who wins.
CREATE TABLE t (pk int, ck int, v int, w text, PRIMARY KEY (pk, ck));
-- created table $KS.t
INSERT INTO t (pk, ck, v, w) VALUES (1, 1, 10, 'a') USING TIMESTAMP 1000;
-- ok
SELECT v, writetime(v), writetime(w), ttl(v) FROM t WHERE pk = 1;
-- v int | writetime(v) bigint | writetime(w) bigint | ttl(v) int
-- 10    | 1000                | 1000                | null
UPDATE t USING TIMESTAMP 999 SET v = 9 WHERE pk = 1 AND ck = 1;
-- ok
SELECT v FROM t WHERE pk = 1;
-- v int
-- 10
UPDATE t USING TIMESTAMP 1000 SET v = 11 WHERE pk = 1 AND ck = 1;
-- ok
SELECT v FROM t WHERE pk = 1;
-- v int
-- 11
UPDATE t USING TIMESTAMP 1000 SET v = 5 WHERE pk = 1 AND ck = 1;
-- ok
SELECT v FROM t WHERE pk = 1;
-- v int
-- 11
DELETE v FROM t USING TIMESTAMP 1000 WHERE pk = 1 AND ck = 1;
-- ok
SELECT v, w FROM t WHERE pk = 1;
-- v int | w text
-- null  | 'a'
DELETE FROM t USING TIMESTAMP 500 WHERE pk = 1;
-- ok
SELECT v, w FROM t WHERE pk = 1;
-- v int | w text
-- null  | 'a'
DELETE FROM t USING TIMESTAMP 2000 WHERE pk = 1 AND ck = 1;
-- ok
INSERT INTO t (pk, ck, v) VALUES (1, 1, 12) USING TIMESTAMP 1500;
-- ok
SELECT * FROM t WHERE pk = 1;
-- pk int | ck int | v int | w text
-- (no rows)
INSERT INTO t (pk, ck, v) VALUES (1, 1, 13) USING TIMESTAMP 2001 AND TTL 100000;
-- ok
SELECT v, writetime(v) FROM t WHERE pk = 1;
-- v int | writetime(v) bigint
-- 13    | 2001
INSERT INTO t (pk, ck, v) VALUES (1, 2, 1) USING TTL 0;
-- ok
SELECT ttl(v) FROM t WHERE pk = 1 AND ck = 2;
-- ttl(v) int
-- null
INSERT INTO t (pk, ck, v) VALUES (1, 2, 1) USING TTL -1;
-- error INVALID: A TTL must be greater or equal to 0, but was -1 [errors#invalid]
INSERT INTO t (pk, ck, v) VALUES (1, 2, 1) USING TTL 630720001;
-- error INVALID: ttl is too large. requested (630720001) maximum (630720000) [errors#invalid]
SELECT writetime(ck) FROM t WHERE pk = 1;
-- error INVALID: Cannot use selection function writetime on PRIMARY KEY part ck (line 1:7 'writetime(ck)') [errors#selection]
SELECT ttl(pk) FROM t WHERE pk = 1;
-- error INVALID: Cannot use selection function ttl on PRIMARY KEY part pk (line 1:7 'ttl(pk)') [errors#selection]
CREATE TABLE lww (id int PRIMARY KEY, v text);
-- created table $KS.lww
INSERT INTO lww (id, v) VALUES (1, 'b') USING TIMESTAMP 7;
-- ok
INSERT INTO lww (id, v) VALUES (1, 'a') USING TIMESTAMP 7;
-- ok
INSERT INTO lww (id, v) VALUES (1, 'ab') USING TIMESTAMP 7;
-- ok
SELECT v FROM lww WHERE id = 1;
-- v text
-- 'b'
BEGIN UNLOGGED BATCH USING TIMESTAMP 20 INSERT INTO lww (id, v) VALUES (2, 'x'); UPDATE lww SET v = 'y' WHERE id = 3; APPLY BATCH;
-- ok
SELECT id, v, writetime(v) FROM lww WHERE id IN (2, 3);
-- id int | v text | writetime(v) bigint
-- 2      | 'x'    | 20
-- 3      | 'y'    | 20
BEGIN UNLOGGED BATCH INSERT INTO lww (id, v) VALUES (4, 'x') USING TIMESTAMP 30; DELETE FROM lww USING TIMESTAMP 31 WHERE id = 4; APPLY BATCH;
-- ok
SELECT * FROM lww WHERE id = 4;
-- id int | v text
-- (no rows)
BEGIN BATCH USING TIMESTAMP 20 INSERT INTO lww (id, v) VALUES (2, 'x') USING TIMESTAMP 21; APPLY BATCH;
-- error INVALID: Timestamp must be set either on BATCH or individual statements (line 1:31 'INSERT INTO lww (id, v) VALUES (2, 'x') ...') [errors#batch]
