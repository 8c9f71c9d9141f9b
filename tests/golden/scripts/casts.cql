# CAST: every conversion, and numbers as text.
CREATE TABLE t (k int PRIMARY KEY, i int, b bigint, f float, d double, de decimal, v varint, ti tinyint, s smallint, x text, a ascii, bl blob, ts timestamp, dt date, tm time, tu timeuuid, u uuid, ip inet, bo boolean, du duration);
-- created table $KS.t
INSERT INTO t (k, i, b, f, d, de, v, ti, s, x, a, bl, ts, dt, tm, tu, u, ip, bo, du) VALUES (1, -7, 5000000000, 1.5, 2.5, 12.50, 300, 3, 4, 'x', 'a', 0xca, '2020-02-03 04:05:06.789Z', '2020-02-03', '04:05:06.5', 50554d6e-29bb-11e5-b345-feff819cdc9f, 50554d6e-29bb-41e5-b345-feff819cdc9f, '::1', true, 1h);
-- ok
SELECT CAST(ts AS text), CAST(ts AS ascii), CAST(ts AS date), CAST(ts AS bigint), CAST(ts AS varint) FROM t;
-- each row:
--   cast(ts as text) text
--   cast(ts as ascii) ascii
--   cast(ts as date) date
--   cast(ts as bigint) bigint
--   cast(ts as varint) varint
-- row 1:
--   '2020-02-03T04:05:06.789Z'
--   '2020-02-03T04:05:06.789Z'
--   '2020-02-03'
--   1580702706789
--   1580702706789
SELECT CAST(dt AS text), CAST(dt AS timestamp), CAST(tm AS text), CAST(tu AS timestamp), CAST(tu AS date), CAST(tu AS text) FROM t;
-- each row:
--   cast(dt as text) text
--   cast(dt as timestamp) timestamp
--   cast(tm as text) text
--   cast(tu as timestamp) timestamp
--   cast(tu as date) date
--   cast(tu as text) text
-- row 1:
--   '2020-02-03'
--   '2020-02-03T00:00:00.000Z'
--   '04:05:06.500000000'
--   '2015-07-14T00:00:18.805Z'
--   '2015-07-14'
--   '50554d6e-29bb-11e5-b345-feff819cdc9f'
SELECT CAST(ip AS text), CAST(u AS ascii), CAST(bo AS text), CAST(a AS text), CAST(x AS text) FROM t;
-- each row:
--   cast(ip as text) text
--   cast(u as ascii) ascii
--   cast(bo as text) text
--   cast(a as text) text
--   x text
-- row 1:
--   '0:0:0:0:0:0:0:1'
--   '50554d6e-29bb-41e5-b345-feff819cdc9f'
--   'true'
--   'a'
--   'x'
SELECT CAST(i AS varint), CAST(i AS decimal), CAST(i AS tinyint), CAST(i AS double), CAST(i AS text) FROM t;
-- each row:
--   cast(i as varint) varint
--   cast(i as decimal) decimal
--   cast(i as tinyint) tinyint
--   cast(i as double) double
--   cast(i as text) text
-- row 1:
--   -7
--   -7
--   -7
--   -7.0
--   '-7'
SELECT CAST(b AS int), CAST(b AS smallint), CAST(b AS tinyint), CAST(b AS float), CAST(b AS decimal), CAST(b AS date) FROM t;
-- each row:
--   cast(b as int) int
--   cast(b as smallint) smallint
--   cast(b as tinyint) tinyint
--   cast(b as float) float
--   cast(b as decimal) decimal
--   cast(b as date) date
-- row 1:
--   705032704
--   -3584
--   0
--   5.0E9
--   5000000000
--   '1970-02-27'
SELECT CAST(d AS decimal), CAST(d AS int), CAST(f AS decimal), CAST(f AS varint), CAST(f AS double) FROM t;
-- each row:
--   cast(d as decimal) decimal
--   cast(d as int) int
--   cast(f as decimal) decimal
--   cast(f as varint) varint
--   cast(f as double) double
-- row 1:
--   2.5
--   2
--   1.5
--   1
--   1.5
SELECT CAST(de AS double), CAST(de AS int), CAST(de AS varint), CAST(de AS text), CAST(v AS tinyint), CAST(v AS decimal), CAST(v AS float) FROM t;
-- each row:
--   cast(de as double) double
--   cast(de as int) int
--   cast(de as varint) varint
--   cast(de as text) text
--   cast(v as tinyint) tinyint
--   cast(v as decimal) decimal
--   cast(v as float) float
-- row 1:
--   12.5
--   12
--   12
--   '12.50'
--   44
--   300
--   300.0
SELECT CAST(x AS int) FROM t;
-- error INVALID: x of type text cannot be cast to int (line 1:7 'CAST(x AS int)') [errors#selection]
SELECT CAST(du AS text) FROM t;
-- error INVALID: du of type duration cannot be cast to text (line 1:7 'CAST(du AS text)') [errors#selection]
SELECT CAST(bl AS text) FROM t;
-- error INVALID: bl of type blob cannot be cast to text (line 1:7 'CAST(bl AS text)') [errors#selection]
SELECT CAST(x AS ascii) FROM t;
-- error INVALID: x of type text cannot be cast to ascii (line 1:7 'CAST(x AS ascii)') [errors#selection]
SELECT CAST(dt AS int) FROM t;
-- error INVALID: dt of type date cannot be cast to int (line 1:7 'CAST(dt AS int)') [errors#selection]
SELECT CAST(5 AS text) FROM t;
-- differs from Cassandra: `length`, `octet_length`, `dateOf`, `unixTimestampOf`, and untyped literals as selectors.
-- cast(5 as text) text
-- '5'
SELECT CAST((double) 1e7 AS text), CAST((double) 1e-4 AS text), CAST((decimal) 1e7 AS text) FROM t;
-- cast((double)1e7 as text) text | cast((double)1e-4 as text) text | cast((decimal)1e7 as text) text
-- '1.0E7'                        | '1.0E-4'                        | '1E+7'
SELECT CAST((double) 1234567.0 AS text), CAST((double) 12345678.9 AS text), CAST((double) 0.001 AS text), CAST((double) 4.9e-324 AS text), CAST((double) NaN AS text), CAST((double) -Infinity AS text), CAST((double) -0.0 AS text) FROM t;
-- each row:
--   cast((double)1234567.0 as text) text
--   cast((double)12345678.9 as text) text
--   cast((double)0.001 as text) text
--   cast((double)4.9e-324 as text) text
--   cast((double)NaN as text) text
--   cast((double)-Infinity as text) text
--   cast((double)-0.0 as text) text
-- row 1:
--   '1234567.0'
--   '1.23456789E7'
--   '0.001'
--   '4.9E-324'
--   'NaN'
--   '-Infinity'
--   '-0.0'
SELECT CAST((float) 1e7 AS text), CAST((float) 1.1 AS text), CAST((float) 3.4028235e38 AS text), CAST((float) 1.4e-45 AS text) FROM t;
-- each row:
--   cast((float)1e7 as text) text
--   cast((float)1.1 as text) text
--   cast((float)3.4028235e38 as text) text
--   cast((float)1.4e-45 as text) text
-- row 1:
--   '1.0E7'
--   '1.1'
--   '3.4028235E38'
--   '1.4E-45'
SELECT CAST((decimal) 0.000001 AS text), CAST((decimal) 0.0000001 AS text), CAST((decimal) 0e5 AS text), CAST((decimal) 0.00 AS text), CAST((decimal) -1.50e10 AS text), CAST((decimal) 12e3 AS text) FROM t;
-- each row:
--   cast((decimal)0.000001 as text) text
--   cast((decimal)0.0000001 as text) text
--   cast((decimal)0e5 as text) text
--   cast((decimal)0.00 as text) text
--   cast((decimal)-1.50e10 as text) text
--   cast((decimal)12e3 as text) text
-- row 1:
--   '0.000001'
--   '1E-7'
--   '0E+5'
--   '0.00'
--   '-1.50E+10'
--   '1.2E+4'
SELECT CAST((double) 1e20 AS int), CAST((double) 1e20 AS bigint), CAST((double) -1e20 AS smallint), CAST((double) 300.7 AS tinyint), CAST((double) NaN AS int), CAST((double) 1e20 AS varint), CAST((double) 1.1 AS decimal) FROM t;
-- each row:
--   cast((double)1e20 as int) int
--   cast((double)1e20 as bigint) bigint
--   cast((double)-1e20 as smallint) smallint
--   cast((double)300.7 as tinyint) tinyint
--   cast((double)NaN as int) int
--   cast((double)1e20 as varint) varint
--   cast((double)1.1 as decimal) decimal
-- row 1:
--   2147483647
--   9223372036854775807
--   0
--   44
--   0
--   9223372036854775807
--   1.1
SELECT CAST((decimal) 1e30 AS int), CAST((decimal) -12.99 AS varint), CAST((decimal) 1e300 AS float), CAST((varint) 99999999999999999999 AS bigint), CAST((varint) 99999999999999999999 AS double) FROM t;
-- each row:
--   cast((decimal)1e30 as int) int
--   cast((decimal)-12.99 as varint) varint
--   cast((decimal)1e300 as float) float
--   cast((varint)99999999999999999999 as bigint) bigint
--   cast((varint)99999999999999999999 as double) double
-- row 1:
--   1073741824
--   -12
--   Infinity
--   7766279631452241919
--   1.0E20
SELECT CAST((timestamp) '0001-02-03' AS text), CAST((timestamp) '+12345-02-03' AS text), CAST((date) '-0044-03-15' AS text), CAST((inet) '2001:db8::1' AS text) FROM t;
-- each row:
--   cast((timestamp)'0001-02-03' as text) text
--   cast((timestamp)'+12345-02-03' as text) text
--   cast((date)'-0044-03-15' as text) text
--   cast((inet)'2001:db8::1' as text) text
-- row 1:
--   '0001-02-03T00:00:00.000Z'
--   '+12345-02-03T00:00:00.000Z'
--   '-0044-03-15'
--   '2001:db8:0:0:0:0:0:1'
