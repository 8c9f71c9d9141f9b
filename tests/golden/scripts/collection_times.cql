# Collections and user types: times of their parts, deletions, who wins.
CREATE TYPE pair (x int, y int);
-- created type $KS.pair
CREATE TABLE t (id int PRIMARY KEY, l list<int>, s set<int>, m map<text, int>, u pair);
-- created table $KS.t
UPDATE t USING TIMESTAMP 10 SET m = {'a': 1, 'b': 2}, s = {1, 2}, u = {x: 1, y: 2} WHERE id = 1;
-- ok
UPDATE t USING TIMESTAMP 9 SET m['a'] = 100, s = s + {3}, u.x = 100 WHERE id = 1;
-- ok
SELECT m, s, u FROM t WHERE id = 1;
-- m map<text, int> | s set<int> | u pair
-- {'a': 1, 'b': 2} | {1, 2}     | {x: 1, y: 2}
UPDATE t USING TIMESTAMP 8 SET m = {'old': 1} WHERE id = 1;
-- ok
SELECT m FROM t WHERE id = 1;
-- m map<text, int>
-- {'a': 1, 'b': 2}
UPDATE t USING TIMESTAMP 11 SET m = m + {'c': 3}, s = s - {1}, u.y = null WHERE id = 1;
-- ok
SELECT m, s, u FROM t WHERE id = 1;
-- m map<text, int>         | s set<int> | u pair
-- {'a': 1, 'b': 2, 'c': 3} | {2}        | {x: 1, y: null}
DELETE m['b'] FROM t USING TIMESTAMP 12 WHERE id = 1;
-- ok
UPDATE t USING TIMESTAMP 11 SET m['b'] = 5 WHERE id = 1;
-- ok
SELECT m FROM t WHERE id = 1;
-- m map<text, int>
-- {'a': 1, 'c': 3}
DELETE m, u FROM t USING TIMESTAMP 20 WHERE id = 1;
-- ok
UPDATE t USING TIMESTAMP 20 SET m['z'] = 1 WHERE id = 1;
-- ok
UPDATE t USING TIMESTAMP 21 SET m['y'] = 1 WHERE id = 1;
-- ok
SELECT m, u FROM t WHERE id = 1;
-- m map<text, int> | u pair
-- {'y': 1}         | null
UPDATE t SET l = [1, 2, 3] WHERE id = 2;
-- ok
UPDATE t SET l = l + [4, 5] WHERE id = 2;
-- ok
UPDATE t SET l = [-1, 0] + l WHERE id = 2;
-- ok
SELECT l FROM t WHERE id = 2;
-- l list<int>
-- [-1, 0, 1, 2, 3, 4, 5]
UPDATE t SET l[0] = 100 WHERE id = 2;
-- ok
UPDATE t SET l = l - [3, 4] WHERE id = 2;
-- ok
DELETE l[1] FROM t WHERE id = 2;
-- ok
SELECT l FROM t WHERE id = 2;
-- l list<int>
-- [100, 1, 2, 5]
UPDATE t SET l[50] = 1 WHERE id = 2;
-- error INVALID: List index 50 out of bound, list has size 4 (line 1:15 '50'); list indexes start at 0 [errors#invalid]
UPDATE t SET m[null] = 1 WHERE id = 2;
-- error INVALID: Invalid null map key [errors#invalid]
UPDATE t SET m['k'] = null WHERE id = 2;
-- ok
UPDATE t SET s = s + {null} WHERE id = 2;
-- error INVALID: null is not supported inside collections (line 1:22 'null') [errors#value]
SELECT m['y'], s FROM t WHERE id = 1;
-- m['y'] int | s set<int>
-- 1          | {2}
SELECT writetime(m) FROM t WHERE id = 1;
-- writetime(m) list<bigint>
-- [21]
SELECT id FROM t WHERE m CONTAINS 1 ALLOW FILTERING;
-- id int
-- 1
SELECT id FROM t WHERE m CONTAINS KEY 'y' ALLOW FILTERING;
-- id int
-- 1
SELECT id FROM t WHERE m['y'] = 1 ALLOW FILTERING;
-- id int
-- 1
SELECT id FROM t WHERE l CONTAINS 5 ALLOW FILTERING;
-- id int
-- 2
SELECT id FROM t WHERE s CONTAINS 99 ALLOW FILTERING;
-- id int
-- (no rows)
INSERT INTO t (id, s) VALUES (5, {});
-- ok
SELECT * FROM t WHERE id = 5;
-- id int | l list<int> | m map<text, int> | s set<int> | u pair
-- 5      | null        | null             | null       | null
UPDATE t SET s = s + {1} WHERE id = 6;
-- ok
UPDATE t SET s = s - {1} WHERE id = 6;
-- ok
SELECT * FROM t WHERE id = 6;
-- id int | l list<int> | m map<text, int> | s set<int> | u pair
-- (no rows)
