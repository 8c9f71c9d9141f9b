# Elements and keys that are equal are one, however they are written; the last writing is shown.
CREATE TABLE t (k int PRIMARY KEY, s set<decimal>, m map<decimal, text>, v set<varint>, d set<double>, ts set<frozen<tuple<int, decimal>>>, fs frozen<set<decimal>>);
-- created table $KS.t
UPDATE t SET s = s + {5.0} WHERE k = 1;
-- ok
UPDATE t SET s = s + {5.00} WHERE k = 1;
-- ok
SELECT s FROM t WHERE k = 1;
-- s set<decimal>
-- {5.00}
UPDATE t SET s = s - {5} WHERE k = 1;
-- ok
SELECT s FROM t WHERE k = 1;
-- s set<decimal>
-- (no rows)
UPDATE t SET m[1.0] = 'a' WHERE k = 2;
-- ok
UPDATE t SET m[1.000] = 'c' WHERE k = 2;
-- ok
SELECT m FROM t WHERE k = 2;
-- m map<decimal, text>
-- {1.000: 'c'}
UPDATE t SET m[1] = 'd', m[2.50] = 'e', m[10] = 'f', m[-0.10] = 'g' WHERE k = 2;
-- ok
SELECT m, m[2.5], m[10.0] FROM t WHERE k = 2;
-- m map<decimal, text>                     | m[2.5] text | m[10.0] text
-- {-0.10: 'g', 1: 'd', 2.50: 'e', 10: 'f'} | 'e'         | 'f'
SELECT k FROM t WHERE m CONTAINS KEY 2.500 ALLOW FILTERING;
-- k int
-- 2
DELETE m[1.00] FROM t WHERE k = 2;
-- ok
UPDATE t SET m = m - {10.00} WHERE k = 2;
-- ok
SELECT m FROM t WHERE k = 2;
-- m map<decimal, text>
-- {-0.10: 'g', 2.50: 'e'}
DELETE m[2.5], m[-0.1] FROM t WHERE k = 2;
-- ok
SELECT m FROM t WHERE k = 2;
-- m map<decimal, text>
-- (no rows)
INSERT INTO t (k, s, m) VALUES (3, {1.0, 1.00, 2}, {1.0: 'a', 3.10: 'b'});
-- ok
SELECT s, m FROM t WHERE k = 3;
-- differs from Cassandra: A set literal keeps the first of equal elements, as in `{1.0, 1.00}`.
-- s set<decimal> | m map<decimal, text>
-- {1.0, 2}       | {1.0: 'a', 3.10: 'b'}
UPDATE t SET d = {NaN, 1.5, -0.0, 0.0} WHERE k = 4;
-- ok
UPDATE t SET d = d - {NaN} WHERE k = 4;
-- ok
SELECT d FROM t WHERE k = 4;
-- d set<double>
-- {-0.0, 0.0, 1.5}
UPDATE t SET ts = ts + {(1, 1.0)} WHERE k = 5;
-- ok
UPDATE t SET ts = ts + {(1, 1.00)} WHERE k = 5;
-- ok
SELECT ts FROM t WHERE k = 5;
-- ts set<frozen<tuple<int, decimal>>>
-- {(1, 1.00)}
