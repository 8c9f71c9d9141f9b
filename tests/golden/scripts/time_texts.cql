# Texts of timestamps, dates and times: widths, zones, summer time.
CREATE TABLE t (p int, k int, ts timestamp, d date, ti time, PRIMARY KEY (p, k));
-- created table $KS.t
INSERT INTO t (p, k, ts) VALUES (1, 1, '2011-02-03 04:05:00.000 +0000');
-- ok
INSERT INTO t (p, k, ts) VALUES (1, 2, '2013-9-22 12:01');
-- ok
INSERT INTO t (p, k, ts) VALUES (1, 3, '2011-02-03T24:00:00Z');
-- ok
INSERT INTO t (p, k, ts) VALUES (1, 4, '2011-02-30');
-- ok
INSERT INTO t (p, k, ts) VALUES (1, 5, '2011-02-03 04:05:00 America/New_York');
-- ok
INSERT INTO t (p, k, ts) VALUES (1, 6, '2011-07-03 04:05:00 PST');
-- ok
INSERT INTO t (p, k, ts) VALUES (1, 7, '2011-07-03 04:05:00 CET');
-- ok
INSERT INTO t (p, k, ts) VALUES (1, 8, '2011-07-03 04:05:00 EST');
-- ok
INSERT INTO t (p, k, ts) VALUES (1, 9, '2011-01-03 04:05:00 PDT');
-- ok
INSERT INTO t (p, k, ts) VALUES (1, 10, '2011-07-03 04:05 Pacific Standard Time');
-- ok
INSERT INTO t (p, k, ts) VALUES (1, 11, '2011-03-13 02:30 PST');
-- ok
INSERT INTO t (p, k, ts) VALUES (1, 12, '2011-11-06 01:30 PST');
-- ok
INSERT INTO t (p, k, ts) VALUES (1, 13, '2011-02-03 04:05:06.+01');
-- ok
INSERT INTO t (p, k, ts) VALUES (1, 14, '2011-02-03 GMT+01:30');
-- ok
INSERT INTO t (p, k, ts) VALUES (1, 15, '+12345-01-01');
-- ok
INSERT INTO t (p, k, ts) VALUES (1, 16, '2500-07-01 12:00 America/New_York');
-- ok
SELECT k, ts FROM t WHERE p = 1;
-- k int | ts timestamp
-- 1     | '2011-02-03T04:05:00.000Z'
-- 2     | '2013-09-22T12:01:00.000Z'
-- 3     | '2011-02-04T00:00:00.000Z'
-- 4     | '2011-02-28T00:00:00.000Z'
-- 5     | '2011-02-03T09:05:00.000Z'
-- 6     | '2011-07-03T11:05:00.000Z'
-- 7     | '2011-07-03T02:05:00.000Z'
-- 8     | '2011-07-03T08:05:00.000Z'
-- 9     | '2011-01-03T12:05:00.000Z'
-- 10    | '2011-07-03T11:05:00.000Z'
-- 11    | '2011-03-13T10:30:00.000Z'
-- 12    | '2011-11-06T08:30:00.000Z'
-- 13    | '2011-02-03T03:05:06.000Z'
-- 14    | '2011-02-02T22:30:00.000Z'
-- 15    | 327403382400000
-- 16    | '2500-07-01T16:00:00.000Z'
INSERT INTO t (p, k, ts) VALUES (1, 20, 'now');
-- ok
SELECT k FROM t WHERE p = 1 AND k = 20 AND ts > '2020-01-01' ALLOW FILTERING;
-- k int
-- 20
INSERT INTO t (p, k, ts) VALUES (1, 21, '2011-2-3');
-- error INVALID: Unable to make timestamp from '2011-2-3': expected yyyy-mm-dd[(T| )hh:mm[:ss[.fff]]][+hhmm| region] or milliseconds (line 1:40 ''2011-2-3'') [errors#value]
INSERT INTO t (p, k, ts) VALUES (1, 21, '2011-02-32');
-- error INVALID: Unable to make timestamp from '2011-02-32': expected yyyy-mm-dd[(T| )hh:mm[:ss[.fff]]][+hhmm| region] or milliseconds (line 1:40 ''2011-02-32'') [errors#value]
INSERT INTO t (p, k, ts) VALUES (1, 21, '2011-02-03 04:05 utc');
-- error INVALID: Unable to make timestamp from '2011-02-03 04:05 utc': expected yyyy-mm-dd[(T| )hh:mm[:ss[.fff]]][+hhmm| region] or milliseconds (line 1:40 ''2011-02-03 04:05 utc'') [errors#value]
INSERT INTO t (p, k, ts) VALUES (1, 21, '2011-02-03 04:05 +1');
-- error INVALID: Unable to make timestamp from '2011-02-03 04:05 +1': expected yyyy-mm-dd[(T| )hh:mm[:ss[.fff]]][+hhmm| region] or milliseconds (line 1:40 ''2011-02-03 04:05 +1'') [errors#value]
INSERT INTO t (p, k, ts) VALUES (1, 21, '2011-02-03 24:01');
-- error INVALID: Unable to make timestamp from '2011-02-03 24:01': expected yyyy-mm-dd[(T| )hh:mm[:ss[.fff]]][+hhmm| region] or milliseconds (line 1:40 ''2011-02-03 24:01'') [errors#value]
INSERT INTO t (p, k, ts) VALUES (1, 21, ' 2011-02-03');
-- error INVALID: Unable to make timestamp from ' 2011-02-03': expected yyyy-mm-dd[(T| )hh:mm[:ss[.fff]]][+hhmm| region] or milliseconds (line 1:40 '' 2011-02-03'') [errors#value]
INSERT INTO t (p, k, ti) VALUES (1, 30, '8:12:54');
-- ok
INSERT INTO t (p, k, ti) VALUES (1, 31, '1:2:3');
-- ok
INSERT INTO t (p, k, ti) VALUES (1, 32, ' 08:12:54 ');
-- ok
INSERT INTO t (p, k, ti) VALUES (1, 33, '08: 12:54');
-- error INVALID: Unable to make time from '08: 12:54': expected hh:mm:ss[.fffffffff] or nanoseconds within 0..86399999999999 (line 1:40 ''08: 12:54'') [errors#value]
INSERT INTO t (p, k, ti) VALUES (1, 33, '08:12');
-- error INVALID: Unable to make time from '08:12': expected hh:mm:ss[.fffffffff] or nanoseconds within 0..86399999999999 (line 1:40 ''08:12'') [errors#value]
SELECT k, ti FROM t WHERE p = 1 AND k >= 30;
-- k int | ti time
-- 30    | '08:12:54.000000000'
-- 31    | '01:02:03.000000000'
-- 32    | '08:12:54.000000000'
INSERT INTO t (p, k, d) VALUES (1, 40, '+12345-02-03');
-- ok
INSERT INTO t (p, k, d) VALUES (1, 41, '-0044-03-15');
-- ok
INSERT INTO t (p, k, d) VALUES (1, 42, '2011-02-30');
-- error INVALID: Unable to make date from '2011-02-30': expected yyyy-mm-dd or days (line 1:39 ''2011-02-30'') [errors#value]
INSERT INTO t (p, k, d) VALUES (1, 42, '12345-02-03');
-- error INVALID: Unable to make date from '12345-02-03': expected yyyy-mm-dd or days (line 1:39 ''12345-02-03'') [errors#value]
SELECT k, d FROM t WHERE p = 1 AND k >= 40;
-- k int | d date
-- 40    | '+12345-02-03'
-- 41    | '-0044-03-15'
