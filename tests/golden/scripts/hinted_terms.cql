# CAST and type hints where values stand, and what drivers know their markers by.
CREATE TABLE t (p int, c int, v int, b bigint, m map<text, int>, PRIMARY KEY (p, c));
-- created table $KS.t
INSERT INTO t (p, c, v) VALUES (1, CAST(2.5 AS int), CAST((bigint) 3 AS int));
-- ok
INSERT INTO t (p, c, b) VALUES (1, 1, CAST(3 AS bigint));
-- ok
INSERT INTO t (p, c, v) VALUES (1, 1, CAST('3' AS int));
-- error INVALID: '3' of type ascii cannot be cast to int (line 1:38 'CAST('3' AS int)') [errors#value]
INSERT INTO t (p, c, v) VALUES (1, 1, CAST(? AS int));
-- error INVALID: Ambiguous operation with ? (line 1:43 '?'); add a type hint, such as (int) ? [errors#value]
INSERT INTO t (p, c, v) VALUES (1, 1, CAST(null AS int));
-- error INVALID: Ambiguous operation with NULL (line 1:43 'null'); add a type hint, such as (int) ? [errors#value]
UPDATE t SET v = CAST(7.9 AS int) WHERE p = 1 AND c = 3;
-- ok
SELECT c, v, b FROM t WHERE p = CAST(1.5 AS int);
-- c int | v int | b bigint
-- 1     | null  | 3
-- 2     | 3     | null
-- 3     | 7     | null
DELETE FROM t WHERE p = 1 AND c = CAST(3.0 AS int);
-- ok
SELECT c, abs(CAST(v AS int)), CAST(v AS int) + 1, CAST(v AS text) FROM t;
-- c int | system.abs(v) int | v + 1 int | cast(v as text) text
-- 1     | null              | null      | null
-- 2     | 3                 | 4         | '3'
PREPARE by_key AS SELECT v FROM t WHERE p = (int) ? AND c IN ((int) ?, 5);
-- prepared (p int [key 0], c int)
-- returns (v int)
EXECUTE by_key (1, 2);
-- v int
-- 3
PREPARE calls AS INSERT INTO t (p, c, v) VALUES (?, abs((int) ?), blob_as_int(?));
-- prepared (p int [key 0], arg0(system.abs) int, arg0(system.blob_as_int) blob)
PREPARE sums AS INSERT INTO t (p, c, v) VALUES ((int) ? + (int) ?, (int) ? - (int) ?, -(int) ?);
-- prepared (arg0(system._add) int, arg1(system._add) int, arg0(system._substract) int, arg1(system._substract) int, arg0(system._negate) int)
PREPARE products AS INSERT INTO t (p, c, v) VALUES ((int) ? * (int) ?, (int) ? / (int) ?, (int) ? % (int) ?);
-- prepared (arg0(system._multiply) int, arg1(system._multiply) int, arg0(system._divide) int, arg1(system._divide) int, arg0(system._modulo) int, arg1(system._modulo) int)
PREPARE casts AS INSERT INTO t (p, c, v) VALUES (1, 1, CAST((double) ? AS int));
-- prepared (arg0(system.cast_as_int) double)
PREPARE entry AS UPDATE t SET m['a'] = (int) ? WHERE p = 1 AND c = 1;
-- prepared (value(m) int)
SELECT v, mask_hash(v), mask_hash(v, 'MD5'), mask_hash(v, 'SHA-1'), mask_hash(v, null) FROM t WHERE p = 1 AND c = 2;
-- each row:
--   v int
--   system.mask_hash(v) blob
--   system.mask_hash(v, 'MD5') blob
--   system.mask_hash(v, 'SHA-1') blob
--   system.mask_hash(v, NULL) blob
-- row 1:
--   3
--   0x88185d128d9922e0e6bcd32b07b6c7f20f27968eab447a1d8d1cdf250f79f7d3
--   0x584a15a90f2f959d0703594ad447ae93
--   0xa40dc8ca42102b7db12aeeae5f5d91a964a588a0
--   0x88185d128d9922e0e6bcd32b07b6c7f20f27968eab447a1d8d1cdf250f79f7d3
SELECT mask_hash(v, 'nosuch') FROM t WHERE p = 1 AND c = 2;
-- error INVALID: Hash algorithm not found: nosuch; use MD5, SHA-1, SHA-256 or another SHA-2 or SHA-3 algorithm [errors#function]
SELECT to_date((timestamp) '1969-12-31 23:59Z'), to_date((timestamp) '1969-12-31'), CAST((timestamp) '1969-12-30 12:00Z' AS date) FROM t LIMIT 1;
-- each row:
--   system.to_date((timestamp)'1969-12-31 23:59Z') date
--   system.to_date((timestamp)'1969-12-31') date
--   cast((timestamp)'1969-12-30 12:00Z' as date) date
-- row 1:
--   '1970-01-01'
--   '1969-12-31'
--   '1969-12-31'
