# Lists, sets, maps; frozen and not.
CREATE TABLE t (id int PRIMARY KEY, l list<int>, s set<text>, m map<text, int>, fl frozen<list<int>>, fm frozen<map<int, text>>);
-- created table $KS.t
INSERT INTO t (id, l, s, m, fl, fm) VALUES (1, [3, 1, 2], {'b', 'a', 'b'}, {'y': 2, 'x': 1}, [1, 1], {2: 'b', 1: 'a'});
-- ok
SELECT * FROM t WHERE id = 1;
-- id int | fl list<int> | fm map<int, text> | l list<int> | m map<text, int> | s set<text>
-- 1      | [1, 1]       | {1: 'a', 2: 'b'}  | [3, 1, 2]   | {'x': 1, 'y': 2} | {'a', 'b'}
UPDATE t SET l = l + [4], s = s + {'c'}, m = m + {'z': 3} WHERE id = 1;
-- ok
SELECT l, s, m FROM t WHERE id = 1;
-- l list<int>  | s set<text>     | m map<text, int>
-- [3, 1, 2, 4] | {'a', 'b', 'c'} | {'x': 1, 'y': 2, 'z': 3}
UPDATE t SET l = [0] + l, s = s - {'a'}, m = m - {'x'} WHERE id = 1;
-- ok
SELECT l, s, m FROM t WHERE id = 1;
-- l list<int>     | s set<text> | m map<text, int>
-- [0, 3, 1, 2, 4] | {'b', 'c'}  | {'y': 2, 'z': 3}
UPDATE t SET m['y'] = 22, m['w'] = 4 WHERE id = 1;
-- ok
SELECT m FROM t WHERE id = 1;
-- m map<text, int>
-- {'w': 4, 'y': 22, 'z': 3}
DELETE m['w'] FROM t WHERE id = 1;
-- ok
SELECT m FROM t WHERE id = 1;
-- m map<text, int>
-- {'y': 22, 'z': 3}
DELETE l, s FROM t WHERE id = 1;
-- ok
SELECT l, s, m FROM t WHERE id = 1;
-- l list<int> | s set<text> | m map<text, int>
-- null        | null        | {'y': 22, 'z': 3}
UPDATE t SET m = {'only': 1} WHERE id = 1;
-- ok
SELECT m FROM t WHERE id = 1;
-- m map<text, int>
-- {'only': 1}
INSERT INTO t (id, l, s, m, fl) VALUES (2, [], {}, {}, []);
-- ok
SELECT * FROM t WHERE id = 2;
-- id int | fl list<int> | fm map<int, text> | l list<int> | m map<text, int> | s set<text>
-- 2      | []           | null              | null        | null             | null
INSERT INTO t (id, l) VALUES (3, [1, null]);
-- error INVALID: null is not supported inside collections (line 1:37 'null') [errors#value]
INSERT INTO t (id, s) VALUES (3, {null});
-- error INVALID: null is not supported inside collections (line 1:34 'null') [errors#value]
INSERT INTO t (id, l) VALUES (3, {1});
-- error INVALID: Invalid set literal for l of type list<int> (line 1:33 '{1}') [errors#value]
INSERT INTO t (id, s) VALUES (3, [1]);
-- error INVALID: Invalid list literal for s of type set<text> (line 1:33 '[1]') [errors#value]
UPDATE t SET fl = fl + [2] WHERE id = 1;
-- error INVALID: Invalid operation (+) for column fl of type frozen<list<int>> (line 1:13 'fl'); only elements of non-frozen collections and fields of non-frozen user types can be updated individually [errors#write]
UPDATE t SET l += [9] WHERE id = 4;
-- ok
UPDATE t SET s += {'q'} WHERE id = 4;
-- ok
SELECT l, s FROM t WHERE id = 4;
-- l list<int> | s set<text>
-- [9]         | {'q'}
CREATE TABLE bad (k set<int> PRIMARY KEY);
-- error INVALID: Invalid non-frozen collection type set<int> for PRIMARY KEY column 'k' (line 1:18 'k'); write frozen<set<int>> [errors#definition]
CREATE TABLE nested (id int PRIMARY KEY, l list<list<int>>);
-- error INVALID: Non-frozen collections and user types are not allowed inside collections: list<list<int>>; write frozen<list<int>> [errors#definition]
CREATE TABLE nested (id int PRIMARY KEY, l list<frozen<list<int>>>, m map<text, frozen<set<int>>>);
-- created table $KS.nested
INSERT INTO nested (id, l, m) VALUES (1, [[1, 2], []], {'a': {3, 1}});
-- ok
SELECT * FROM nested WHERE id = 1;
-- id int | l list<frozen<list<int>>> | m map<text, frozen<set<int>>>
-- 1      | [[1, 2], []]              | {'a': {1, 3}}
CREATE TABLE fk (k frozen<set<int>> PRIMARY KEY, v int);
-- created table $KS.fk
INSERT INTO fk (k, v) VALUES ({2, 1}, 1);
-- ok
SELECT * FROM fk WHERE k = {1, 2};
-- k set<int> | v int
-- {1, 2}     | 1
