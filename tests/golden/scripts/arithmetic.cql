# Operators: types of results, division, dates and durations.
CREATE TABLE t (k int PRIMARY KEY, i int, b bigint, f float, d double, de decimal, v varint, ti tinyint, s smallint, x text, a ascii, ts timestamp, dt date);
-- created table $KS.t
INSERT INTO t (k, i, b, f, d, de, v, ti, s, x, a, ts, dt) VALUES (1, -7, 5000000000, 1.5, 2.5, 12.50, 300, 3, 4, 'x', 'a', '2020-02-03 04:05:06.789Z', '2020-02-03');
-- ok
SELECT ti + ti, ti + s, i + s, i + b, i + v, i + f, b + f, i + d, v + f, v + d, i + de, f + d FROM t;
-- each row:
--   ti + ti tinyint
--   ti + s smallint
--   i + s int
--   i + b bigint
--   i + v varint
--   i + f float
--   b + f double
--   i + d double
--   v + f decimal
--   v + d decimal
--   i + de decimal
--   f + d double
-- row 1:
--   6
--   7
--   -3
--   4999999993
--   293
--   -5.5
--   5.0000000015E9
--   -4.5
--   301.5
--   302.5
--   5.50
--   4.0
SELECT i + 5, 5 + 5, i + 5.5, i * 2147483647, i / 2, i % 2, d % 2, f / 3, v / 7, b * 2 - 1 FROM t;
-- each row:
--   i + 5 int
--   5 + 5 int
--   i + 5.5 double
--   i * 2147483647 int
--   i / 2 int
--   i % 2 int
--   d % 2 double
--   f / 3 float
--   v / 7 varint
--   b * 2 - 1 bigint
-- row 1:
--   -2
--   10
--   -1.5
--   -2147483641
--   -3
--   -1
--   0.5
--   0.5
--   42
--   9999999999
SELECT de / 3, de / 7, de * de, de + v, de % 5, de - 12.5, (decimal) 1e10 / (decimal) 3, (decimal) 1e-40 / (decimal) 3, (decimal) 1000 / (decimal) 10 FROM t;
-- each row:
--   de / 3 decimal
--   de / 7 decimal
--   de * de decimal
--   de + v decimal
--   de % 5 decimal
--   de - 12.5 decimal
--   (decimal)1e10 / (decimal)3 decimal
--   (decimal)1e-40 / (decimal)3 decimal
--   (decimal)1000 / (decimal)10 decimal
-- row 1:
--   4.16666666666666666666666666666667
--   1.78571428571428571428571428571429
--   156.2500
--   312.50
--   2.50
--   0.00
--   3333333333.33333333333333333333333333333333
--   3.3333333333333333333333333333333E-41
--   1E+2
SELECT - i, -(i), (i + 1) * 2, 2 * 3 + 4 * 5 - 6 / 2, (tinyint) 100 + (tinyint) 100, - (tinyint) -128 FROM t;
-- each row:
--   -i int
--   -(i) int
--   (i + 1) * 2 int
--   2 * 3 + 4 * 5 - 6 / 2 int
--   (tinyint)100 + (tinyint)100 tinyint
--   -(tinyint)-128 tinyint
-- row 1:
--   7
--   7
--   -12
--   23
--   -56
--   -128
SELECT x + x, a + a, a + x, 'a' + 'b' FROM t;
-- x + x text | a + a ascii | a + x text | 'a' + 'b' ascii
-- 'xx'       | 'aa'        | 'ax'       | 'ab'
SELECT ts + 1d, ts - 1h, dt + 1mo, (timestamp) '2020-01-31' + 1mo, (timestamp) '2020-01-31' - 1mo1d2h FROM t;
-- each row:
--   ts + 1d timestamp
--   ts - 1h timestamp
--   dt + 1mo date
--   (timestamp)'2020-01-31' + 1mo timestamp
--   (timestamp)'2020-01-31' - 1mo1d2h timestamp
-- row 1:
--   '2020-02-04T04:05:06.789Z'
--   '2020-02-03T03:05:06.789Z'
--   '2020-03-03'
--   '2020-02-29T00:00:00.000Z'
--   '2019-12-29T22:00:00.000Z'
SELECT count(*) + 1, sum(i) / count(*), max(i) - min(i), i + sum(i) FROM t WHERE k = 1;
-- count + 1 bigint | system.sum(i) / count bigint | system.max(i) - system.min(i) int | i + system.sum(i) int
-- 2                | -7                           | 0                                 | -14
SELECT abs(i + 1), CAST(i + 1 AS text), (double) 1 / 0, d / 0 FROM t;
-- system.abs(i + 1) int | cast(i + 1 as text) text | (double)1 / 0 double | d / 0 double
-- 6                     | '-6'                     | Infinity             | Infinity
SELECT i / 0 FROM t;
-- error FUNCTION_FAILURE: the operation 'int / int' failed: / by zero [errors#function]
SELECT de / 0 FROM t;
-- error FUNCTION_FAILURE: the operation 'decimal / int' failed: / by zero [errors#function]
SELECT v % 0 FROM t;
-- error FUNCTION_FAILURE: the operation 'varint % int' failed: / by zero [errors#function]
SELECT dt + 1h FROM t;
-- error FUNCTION_FAILURE: the operation 'date + duration' failed: The duration must have a day precision. Was: 1h [errors#function]
SELECT ts + 1ns FROM t;
-- error FUNCTION_FAILURE: the operation 'timestamp + duration' failed: The duration must have a millisecond precision. Was: 1ns [errors#function]
SELECT x + 1 FROM t;
-- error INVALID: the '+' operation is not supported between text and int (line 1:9 '+') [errors#selection]
SELECT ts + ts FROM t;
-- error INVALID: the '+' operation is not supported between timestamp and timestamp (line 1:10 '+') [errors#selection]
SELECT x - x FROM t;
-- error INVALID: the '-' operation is not supported between text and text (line 1:9 '-') [errors#selection]
SELECT i + (int) null FROM t;
-- i + (int)NULL int
-- null
SELECT i + null FROM t;
-- error INVALID: Ambiguous operation with NULL (line 1:11 'null'); add a type hint, such as (int) ? [errors#selection]
PREPARE marked AS SELECT i + ? FROM t;
-- error INVALID: Ambiguous operation with ? (line 1:11 '?'); add a type hint, such as (int) ? [errors#selection]
PREPARE hinted AS SELECT i + (int) ? FROM t;
-- prepared ([selection] int)
-- returns (i + (int)? int)
EXECUTE hinted (8);
-- i + (int)? int
-- 1
INSERT INTO t (k, i, d, de, ti) VALUES (2, 1 + 1, 1 / 2, 1 / 4, 100 + 100);
-- ok
INSERT INTO t (k, i, x, ts) VALUES (3, -(1 + 2) * 3, 'a' + 'b', '2020-01-01' + 1d);
-- ok
UPDATE t SET i = 2 * 3 WHERE k = 1 + 1;
-- ok
SELECT i, d, de, ti FROM t WHERE k = 2;
-- i int | d double | de decimal | ti tinyint
-- 6     | 0.5      | 0.25       | -56
SELECT i, x, ts FROM t WHERE k IN (1 + 2);
-- i int | x text | ts timestamp
-- -9    | 'ab'   | '2020-01-02T00:00:00.000Z'
INSERT INTO t (k, i) VALUES (2, 1 / 0);
-- error FUNCTION_FAILURE: the operation 'int / int' failed: / by zero [errors#function]
INSERT INTO t (k, i) VALUES (2, 1.5 + 1);
-- error INVALID: Type error: cannot assign 1.5 + 1 (type double) to i (type int) (line 1:32 '1.5 + 1') [errors#value]
INSERT INTO t (k, i) VALUES (2, 5000000000 + 1);
-- error INVALID: Unable to make int from '5000000000': expected an integer within the range of the type (line 1:32 '5000000000') [errors#value]
SELECT exp((decimal) 1), exp((decimal) 0), exp(de), log(de), log10(de), log((decimal) 2), log10((decimal) 1000), log((decimal) 1), exp(v), log(v), exp((decimal) -1), exp((decimal) 1000000) FROM t WHERE k = 1;
-- each row:
--   system.exp((decimal)1) decimal
--   system.exp((decimal)0) decimal
--   system.exp(de) decimal
--   system.log(de) decimal
--   system.log10(de) decimal
--   system.log((decimal)2) decimal
--   system.log10((decimal)1000) decimal
--   system.log((decimal)1) decimal
--   system.exp(v) varint
--   system.log(v) varint
--   system.exp((decimal)-1) decimal
--   system.exp((decimal)1000000) decimal
-- row 1:
--   2.7182818284590452353602874713527
--   1
--   268337.28652087445695647967378715
--   2.5257286443082554397842865449942
--   1.0969100130080564143587833158265
--   0.69314718055994530941723212145818
--   3.0000000000000000000000000000000
--   0
--   19424263952412559365842088360177000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000
--   5
--   0.36787944117144232159552377016146
--   3.0332153968020875450864021414181E+434294
