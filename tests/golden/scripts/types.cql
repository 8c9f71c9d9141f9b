# Every native type: extremes, nulls, empties, and how they come back.
CREATE TABLE t (id int PRIMARY KEY, a ascii, b bigint, bl blob, bo boolean, da date, de decimal, d double, du duration, f float, i inet, si smallint, te text, ti time, ts timestamp, tu timeuuid, ty tinyint, u uuid, v varint, n int);
-- created table $KS.t
INSERT INTO t (id, a, b, bl, bo, da, de, d, du, f, i, si, te, ti, ts, tu, ty, u, v, n) VALUES (1, 'ascii', 9223372036854775807, 0xcafebabe, true, '2015-05-03', 1234.5678, 3.141592653589793, 1y2mo3d4h5m6s, 1.5, '127.0.0.1', 32767, 'text', '13:30:54.234', '2011-02-03 04:05:00+0000', 50554d6e-29bb-11e5-b345-feff819cdc9f, 127, 123e4567-e89b-12d3-a456-426614174000, 123456789012345678901234567890, 2147483647);
-- ok
SELECT * FROM t WHERE id = 1;
-- each row:
--   id int
--   a ascii
--   b bigint
--   bl blob
--   bo boolean
--   d double
--   da date
--   de decimal
--   du duration
--   f float
--   i inet
--   n int
--   si smallint
--   te text
--   ti time
--   ts timestamp
--   tu timeuuid
--   ty tinyint
--   u uuid
--   v varint
-- row 1:
--   1
--   'ascii'
--   9223372036854775807
--   0xcafebabe
--   true
--   3.141592653589793
--   '2015-05-03'
--   1234.5678
--   1y2mo3d4h5m6s
--   1.5
--   '127.0.0.1'
--   2147483647
--   32767
--   'text'
--   '13:30:54.234000000'
--   '2011-02-03T04:05:00.000Z'
--   50554d6e-29bb-11e5-b345-feff819cdc9f
--   127
--   123e4567-e89b-12d3-a456-426614174000
--   123456789012345678901234567890
INSERT INTO t (id, a, b, bl, bo, da, de, d, du, f, i, si, te, ti, ts, ty, v, n) VALUES (2, '', -9223372036854775808, 0x, false, '-5877641-06-23', -1E-40, -Infinity, -178956970y7mo2147483647d9223372036854775807ns, NaN, '::1', -32768, '', '00:00:00', 0, -128, -1, -2147483648);
-- ok
SELECT * FROM t WHERE id = 2;
-- each row:
--   id int
--   a ascii
--   b bigint
--   bl blob
--   bo boolean
--   d double
--   da date
--   de decimal
--   du duration
--   f float
--   i inet
--   n int
--   si smallint
--   te text
--   ti time
--   ts timestamp
--   tu timeuuid
--   ty tinyint
--   u uuid
--   v varint
-- row 1:
--   2
--   ''
--   -9223372036854775808
--   0x
--   false
--   -Infinity
--   '-5877641-06-23'
--   -1E-40
--   -178956970y7mo2147483647d2562047h47m16s854ms775us807ns
--   NaN
--   '::1'
--   -2147483648
--   -32768
--   ''
--   '00:00:00.000000000'
--   '1970-01-01T00:00:00.000Z'
--   null
--   -128
--   null
--   -1
INSERT INTO t (id) VALUES (3);
-- ok
SELECT * FROM t WHERE id = 3;
-- each row:
--   id int
--   a ascii
--   b bigint
--   bl blob
--   bo boolean
--   d double
--   da date
--   de decimal
--   du duration
--   f float
--   i inet
--   n int
--   si smallint
--   te text
--   ti time
--   ts timestamp
--   tu timeuuid
--   ty tinyint
--   u uuid
--   v varint
-- row 1:
--   3
--   null
--   null
--   null
--   null
--   null
--   null
--   null
--   null
--   null
--   null
--   null
--   null
--   null
--   null
--   null
--   null
--   null
--   null
--   null
INSERT INTO t (id, da) VALUES (4, '+5881580-07-11');
-- differs from Cassandra: Dates cover the type's full range
-- ok
INSERT INTO t (id, da) VALUES (4, 4294967295);
-- ok
INSERT INTO t (id, ti, ts, d, f) VALUES (4, '23:59:59.999999999', '1969-12-31T23:59:59.999Z', 1e308, -0.0);
-- ok
SELECT da, ti, ts, d, f FROM t WHERE id = 4;
-- da date          | ti time              | ts timestamp               | d double | f float
-- '+5881580-07-11' | '23:59:59.999999999' | '1969-12-31T23:59:59.999Z' | 1.0E308  | -0.0
INSERT INTO t (id, b) VALUES (5, 9223372036854775808);
-- error INVALID: Unable to make bigint from '9223372036854775808': expected an integer within the range of the type (line 1:33 '9223372036854775808') [errors#value]
INSERT INTO t (id, n) VALUES (5, 'text');
-- error INVALID: Invalid STRING constant (text) for "n" of type int (line 1:33 ''text'') [errors#value]
INSERT INTO t (id, te) VALUES (5, 5);
-- error INVALID: Invalid INTEGER constant (5) for "te" of type text (line 1:34 '5'); put it in single quotes [errors#value]
INSERT INTO t (id, a) VALUES (5, 'é');
-- error INVALID: Unable to make ascii from 'é': non-ASCII character (line 1:33 ''é'') [errors#value]
INSERT INTO t (id, te) VALUES (5, 'é ü ''quoted'' 漢字');
-- ok
INSERT INTO t (id, bo) VALUES (5, 1);
-- error INVALID: Invalid INTEGER constant (1) for "bo" of type boolean (line 1:34 '1') [errors#value]
INSERT INTO t (id, bl) VALUES (5, 'cafe');
-- error INVALID: Invalid STRING constant (cafe) for "bl" of type blob (line 1:34 ''cafe''); write hexadecimal digits after 0x without quotes, or use text_as_blob() [errors#value]
INSERT INTO t (id, bl) VALUES (5, 0xabc);
-- error INVALID: Unable to make blob from 'abc': expected an even number of hex digits (line 1:34 '0xabc') [errors#value]
INSERT INTO t (id, i) VALUES (5, '300.0.0.1');
-- error INVALID: Unable to make inet from '300.0.0.1': expected an IPv4 or IPv6 address (line 1:33 ''300.0.0.1'') [errors#value]
INSERT INTO t (id, u) VALUES (5, 'not a uuid');
-- error INVALID: Invalid STRING constant (not a uuid) for "u" of type uuid (line 1:33 ''not a uuid'') [errors#value]
INSERT INTO t (id, tu) VALUES (5, 123e4567-e89b-42d3-a456-426614174000);
-- error INVALID: Unable to make timeuuid from '123e4567-e89b-42d3-a456-426614174000': TimeUUID supports only version 1 UUIDs (line 1:34 '123e4567-e89b-42d3-a456-426614174000') [errors#value]
INSERT INTO t (id, ts) VALUES (5, 'yesterday');
-- error INVALID: Unable to make timestamp from 'yesterday': expected yyyy-mm-dd[(T| )hh:mm[:ss[.fff]]][+hhmm| region] or milliseconds (line 1:34 ''yesterday'') [errors#value]
INSERT INTO t (id, da) VALUES (5, '2015-13-01');
-- error INVALID: Unable to make date from '2015-13-01': expected yyyy-mm-dd or days (line 1:34 ''2015-13-01'') [errors#value]
INSERT INTO t (id, ti) VALUES (5, '25:00:00');
-- error INVALID: Unable to make time from '25:00:00': expected hh:mm:ss[.fffffffff] or nanoseconds within 0..86399999999999 (line 1:34 ''25:00:00'') [errors#value]
INSERT INTO t (id, si) VALUES (5, 32768);
-- error INVALID: Unable to make smallint from '32768': expected an integer within the range of the type (line 1:34 '32768') [errors#value]
INSERT INTO t (id, du) VALUES (5, P1Y2M3DT4H5M6S);
-- ok
INSERT INTO t (id, de, v) VALUES (5, 10, 10);
-- ok
SELECT te, du, de, v FROM t WHERE id = 5;
-- te text             | du duration   | de decimal | v varint
-- 'é ü ''quoted'' 漢字' | 1y2mo3d4h5m6s | 10         | 10
INSERT INTO t (id, de, v) VALUES (6, 1e3, 1e3);
-- error INVALID: Invalid FLOAT constant (1e3) for "v" of type varint (line 1:42 '1e3') [errors#value]
