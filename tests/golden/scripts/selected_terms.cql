# Constants, markers, constructors and parts in a selection; what stands beside aggregates.
CREATE TYPE u (first text, last text);
-- created type $KS.u
CREATE TABLE t (k int PRIMARY KEY, i int, b bigint, x text, se set<int>, m map<text, int>, l list<int>, s set<frozen<u>>, mu map<int, frozen<u>>);
-- created table $KS.t
INSERT INTO t (k, i, b, x, se, m, l) VALUES (1, -7, 8, 'x', {5, 6, 7}, {'a': 1, 'b': 2, 'c': 3}, [1]);
-- ok
SELECT (int) 5, (text) 'it''s', (list<int>) [1, 2], (map<text, int>) {'a': 1}, (set<int>) {3, 1, 3}, (tuple<int, text>) (1, null), (int) null FROM t;
-- each row:
--   (int)5 int
--   (text)'it's' text
--   (list<int>)[1, 2] list<int>
--   (map<text, int>){'a': 1} map<text, int>
--   (set<int>){3, 1, 3} set<int>
--   (tuple<int, text>)(1, NULL) frozen<tuple<int, text>>
--   (int)NULL int
-- row 1:
--   5
--   'it''s'
--   [1, 2]
--   {'a': 1}
--   {1, 3}
--   (1, null)
--   null
SELECT 5 FROM t;
-- differs from Cassandra: `length`, `octet_length`, `dateOf`, `unixTimestampOf`, and untyped literals as selectors.
-- 5 int
-- 5
SELECT 'a' FROM t;
-- differs from Cassandra: `length`, `octet_length`, `dateOf`, `unixTimestampOf`, and untyped literals as selectors.
-- 'a' text
-- 'a'
SELECT null FROM t;
-- error INVALID: Cannot infer type for term NULL in selection clause (line 1:7 'null'); add a type hint, such as (int) 5 [errors#selection]
SELECT [1, 2] FROM t;
-- differs from Cassandra: `length`, `octet_length`, `dateOf`, `unixTimestampOf`, and untyped literals as selectors.
-- [1, 2] list<int>
-- [1, 2]
SELECT (text) 5 FROM t;
-- error INVALID: Invalid INTEGER constant (5) for "[selection]" of type text (line 1:14 '5'); put it in single quotes [errors#selection]
SELECT (int) b FROM t;
-- error INVALID: Type error: cannot assign b (type bigint) to [selection] (type int) (line 1:13 'b') [errors#selection]
SELECT [i, 2], {i, 2}, (i, b) FROM t;
-- [i, 2] list<int> | {i, 2} set<int> | (i, b) frozen<tuple<int, bigint>>
-- [-7, 2]          | {-7, 2}         | (-7, 8)
SELECT (map<text, bigint>) {'a': b} FROM t;
-- (map<text, bigint>){'a': b} map<text, bigint>
-- {'a': 8}
SELECT m['a'], m['z'], se[5], se[9] FROM t;
-- m['a'] int | m['z'] int | se[5] int | se[9] int
-- 1          | null       | 5         | null
SELECT se[5..6], se[..6], m['b'..], m['x'..'z'] FROM t;
-- se[5..6] set<int> | se[..6] set<int> | m['b'..] map<text, int> | m['x'..'z'] map<text, int>
-- {5, 6}            | {5, 6}           | {'b': 2, 'c': 3}        | null
SELECT l[0] FROM t;
-- differs from Cassandra: Any relation on a list element, map element or UDT field; list elements as selectors.
-- l[0] int
-- 1
SELECT count(2), count('a'), count(*) FROM t;
-- count bigint | count bigint | count bigint
-- 1            | 1            | 1
-- warning: Aggregation query used without partition key
SELECT count(null) FROM t;
-- system.count(NULL) bigint
-- 0
-- warning: Aggregation query used without partition key
SELECT count((int) 5), max(5), max([1, 2]) FROM t;
-- system.count((int)5) bigint | system.max(5) int | system.max([1, 2]) list<int>
-- 1                           | 5                 | [1, 2]
-- warning: Aggregation query used without partition key
PREPARE select AS SELECT m[?], (int) ?, (text) :x, abs((int) ?), mask_replace(i, ?), se[?..?] FROM t;
-- prepared (key(m) text, [selection] int, x text, [selection] int, [selection] int, value(se) int, value(se) int)
-- returns (m[?] int, (int)? int, (text)? text, system.abs((int)?) int, system.mask_replace(i, ?) int, se[?..?] set<int>)
EXECUTE select ('b', 5, 'y', -6, 9, 6, 9);
-- each row:
--   m[?] int
--   (int)? int
--   (text)? text
--   system.abs((int)?) int
--   system.mask_replace(i, ?) int
--   se[?..?] set<int>
-- row 1:
--   2
--   5
--   'y'
--   6
--   9
--   {6, 7}
EXECUTE select ('z', null, null, null, null, 5, 5);
-- each row:
--   m[?] int
--   (int)? int
--   (text)? text
--   system.abs((int)?) int
--   system.mask_replace(i, ?) int
--   se[?..?] set<int>
-- row 1:
--   null
--   null
--   null
--   null
--   null
--   {5}
UPDATE t SET s = {('a', 'b'), ('c', 'd')} WHERE k = 1;
-- ok
UPDATE t SET mu[1] = ('a', 'b') WHERE k = 1;
-- ok
SELECT s, mu, mu[1].last FROM t;
-- s set<frozen<u>>                                   | mu map<int, frozen<u>>       | mu[1].last text
-- {{first: 'a', last: 'b'}, {first: 'c', last: 'd'}} | {1: {first: 'a', last: 'b'}} | 'b'
CREATE TABLE n (k int PRIMARY KEY, i int, f float, d double, de decimal, v varint, ti tinyint);
-- created table $KS.n
INSERT INTO n (k, i, f, d, de, v, ti) VALUES (0, 1, 0.1, 0.1, 1, 1, 100);
-- ok
INSERT INTO n (k, i, f, d, de, v, ti) VALUES (1, 2, 0.1, 0.1, 2.50, 2, 100);
-- ok
INSERT INTO n (k, i, f, d, de, v, ti) VALUES (2, -7, 0.1, 0.1, 1E+3, 99999999999999999999, 100);
-- ok
INSERT INTO n (k) VALUES (3);
-- ok
SELECT sum(i), avg(i), sum(f), avg(f), sum(d), avg(d), sum(v), avg(v), sum(de), avg(de), sum(ti), avg(ti) FROM n;
-- each row:
--   system.sum(i) int
--   system.avg(i) int
--   system.sum(f) float
--   system.avg(f) float
--   system.sum(d) double
--   system.avg(d) double
--   system.sum(v) varint
--   system.avg(v) varint
--   system.sum(de) decimal
--   system.avg(de) decimal
--   system.sum(ti) tinyint
--   system.avg(ti) tinyint
-- row 1:
--   -4
--   -1
--   0.3
--   0.1
--   0.30000000000000004
--   0.10000000000000002
--   100000000000000000002
--   33333333333333333334
--   1003.50
--   334.50
--   44
--   100
-- warning: Aggregation query used without partition key
SELECT sum(de), avg(de), min(de), max(v), count(v) FROM n WHERE k IN (0, 1);
-- each row:
--   system.sum(de) decimal
--   system.avg(de) decimal
--   system.min(de) decimal
--   system.max(v) varint
--   system.count(v) bigint
-- row 1:
--   3.50
--   1.75
--   1
--   2
--   2
-- warning: Aggregation query used on multiple partition keys (IN restriction)
SELECT i, sum(i), abs(i), abs(sum(i)), CAST(avg(i) AS double), CAST(count(*) AS int) FROM n WHERE k = 1;
-- each row:
--   i int
--   system.sum(i) int
--   system.abs(i) int
--   system.abs(system.sum(i)) int
--   cast(system.avg(i) as double) double
--   cast(count as int) int
-- row 1:
--   2
--   2
--   2
--   2
--   2.0
--   1
SELECT sum(i), avg(de), min(i), count(*), i, abs(i), (int) 5 FROM n WHERE k = 99;
-- each row:
--   system.sum(i) int
--   system.avg(de) decimal
--   system.min(i) int
--   count bigint
--   i int
--   system.abs(i) int
--   (int)5 int
-- row 1:
--   0
--   0
--   null
--   0
--   null
--   null
--   5
SELECT sum(i), avg(de), min(i), count(*), i FROM n WHERE k = 3;
-- system.sum(i) int | system.avg(de) decimal | system.min(i) int | count bigint | i int
-- 0                 | 0                      | null              | 1            | null
SELECT sum(count(i)) FROM n;
-- error INVALID: aggregate functions cannot be used as arguments of aggregate functions (line 1:11 'count(i)') [errors#function]
SELECT sum(x) FROM t;
-- error INVALID: Invalid call to function sum, none of its signatures matches (known: numbers, not text) (line 1:7 'sum(x)') [errors#function]

CREATE TABLE more (k int, t timeuuid, v int, f frozen<set<int>>, a inet, PRIMARY KEY (k, t));
-- created table $KS.more
INSERT INTO more (k, t, v, f, a) VALUES (1, 5a1c395e-b41f-11e5-9f22-ba0be0483c18, 2, {1, 2}, blob_as_inet(0x00000000000000000000ffff01020304)) USING TIMESTAMP 7;
-- ok
INSERT INTO more (k, t, v) VALUES (1, 5a1c395f-b41f-11e5-9f22-ba0be0483c18, 3);
-- ok
SELECT sum(v) FROM more WHERE k = 1 GROUP BY k, floor(to_timestamp(t), 5m);
-- system.sum(v) int
-- 5
SELECT (map<int, int>){k: v}, writetime(f[..0]), writetime(f[..1]), cast(a AS text) FROM more LIMIT 1;
-- each row:
--   (map<int, int>){k: v} map<int, int>
--   writetime(f[..0]) bigint
--   writetime(f[..1]) bigint
--   cast(a as text) text
-- row 1:
--   {1: 2}
--   null
--   7
--   '1.2.3.4'
SELECT v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v + v AS hundredfold FROM more;
-- hundredfold int
-- 200
-- 300
