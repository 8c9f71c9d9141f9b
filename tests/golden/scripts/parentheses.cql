# One value in parentheses is a tuple or a user type where one is wanted, and else that value.
CREATE TYPE box (n int);
-- created type $KS.box
CREATE TYPE crate (b frozen<box>, x int);
-- created type $KS.crate
CREATE TABLE t (k int, b frozen<box>, c frozen<crate>, open crate, l list<frozen<box>>, m map<frozen<box>, frozen<box>>, s set<frozen<box>>, tu tuple<int>, PRIMARY KEY (k, b));
-- created table $KS.t
INSERT INTO t (k, b, c, l, m, s, tu) VALUES ((1), (7), {b: (2)}, [(3)], {(4): (5)}, {(6)}, ((8)));
-- ok
SELECT to_json(b) AS b, to_json(c) AS c, to_json(l) AS l, to_json(m) AS m, to_json(s) AS s, tu FROM t;
-- each row:
--   b text
--   c text
--   l text
--   m text
--   s text
--   tu frozen<tuple<int>>
-- row 1:
--   '{"n": 7}'
--   '{"b": {"n": 2}, "x": null}'
--   '[{"n": 3}]'
--   '{"{\"n\": 4}": {"n": 5}}'
--   '[{"n": 6}]'
--   (8)
SELECT k FROM t WHERE k = 1 AND b = (7);
-- k int
-- 1
SELECT k FROM t WHERE k = 1 AND b = ((7));
-- k int
-- 1
SELECT k FROM t WHERE k = 1 AND b IN ((7), (8));
-- k int
-- 1
SELECT k FROM t WHERE k = 1 AND b IN (7);
-- error INVALID: Invalid INTEGER constant (7) for "b" of type frozen<box> (line 1:38 '7') [errors#value]
SELECT k FROM t WHERE k = 1 AND (b) = ((7));
-- k int
-- 1
SELECT k FROM t WHERE k = 1 AND (b) = ({n: 7});
-- k int
-- 1
SELECT k FROM t WHERE k = 1 AND (b) = (7);
-- error INVALID: Invalid INTEGER constant (7) for "b" of type frozen<box> (line 1:39 '7') [errors#value]
SELECT k FROM t WHERE k = 1 AND (b) IN (((7)));
-- k int
-- 1
SELECT k FROM t WHERE k = 1 AND (b) > ((6));
-- k int
-- 1
SELECT k FROM t WHERE l CONTAINS (3) AND m CONTAINS KEY (4) AND m[(4)] = (5) ALLOW FILTERING;
-- k int
-- 1
SELECT k FROM t WHERE c = ((2)) ALLOW FILTERING;
-- k int
-- 1
SELECT k FROM t WHERE c = ({n: 2}) ALLOW FILTERING;
-- k int
-- 1
SELECT to_json(m[(4)]) AS v FROM t;
-- v text
-- '{"n": 5}'
PREPARE by_field AS SELECT m[(?)] AS v FROM t WHERE k = (?) AND b = (?);
-- prepared (key(m)[0] int, k int [key 0], b[0] int)
-- returns (v box)
UPDATE t SET open.b = (null) WHERE k = 1 AND b = (7);
-- ok
SELECT to_json(open) AS v FROM t;
-- v text
-- '{"b": {"n": null}, "x": null}'
UPDATE t SET open.b = (1 + 2) WHERE k = 1 AND b = (7);
-- ok
SELECT to_json(open) AS v FROM t;
-- v text
-- '{"b": {"n": 3}, "x": null}'
UPDATE t SET l = l - [(3)], s = s - {(6)}, m = m - {(4)} WHERE k = 1 AND b = (7);
-- ok
SELECT k, l, s, m FROM t;
-- k int | l list<frozen<box>> | s set<frozen<box>> | m map<frozen<box>, frozen<box>>
-- 1     | null                | null               | null
SELECT k FROM t WHERE k = 1 AND b = ({n: 7});
-- differs from Cassandra: A UDT literal may be parenthesized, as in `({n: 7})`, unless it matches the first field.
-- k int
-- 1
SELECT k FROM t WHERE k = 1 AND b = ((box){n: 7});
-- differs from Cassandra: A UDT literal may be parenthesized, as in `({n: 7})`, unless it matches the first field.
-- k int
-- 1

# In a selector parentheses make a tuple, but no user type.
SELECT (box)(7) FROM t;
-- error INVALID: Invalid INTEGER constant (7) for "[selection]" of type box (line 1:13 '7') [errors#selection]
SELECT to_json((box)({n: 7})) AS a, to_json((box)(b)) AS b, (tuple<int>)(k) AS c FROM t;
-- a text     | b text     | c frozen<tuple<int>>
-- '{"n": 7}' | '{"n": 7}' | (1)

# Arguments of functions.
SELECT abs((-7)) AS v FROM t;
-- v int
-- 7
SELECT k FROM t WHERE k = abs((-1));
-- k int
-- 1
SELECT k FROM t WHERE k = abs((2 - 3));
-- k int
-- 1
SELECT k FROM t WHERE k = cast((1.0) AS int);
-- k int
-- 1
CREATE TABLE keyed (b frozen<box> PRIMARY KEY);
-- created table $KS.keyed
INSERT INTO keyed (b) VALUES ((7));
-- ok
SELECT to_json(b) AS b FROM keyed WHERE token(b) = token((7));
-- b text
-- '{"n": 7}'
