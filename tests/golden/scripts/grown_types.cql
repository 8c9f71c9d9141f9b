# A value of a user type is the same element before and after the type has got more fields.
CREATE TYPE inner_part (a int, b int);
-- created type $KS.inner_part
CREATE TYPE outer_part (n int, part frozen<inner_part>);
-- created type $KS.outer_part
CREATE TABLE t (k int PRIMARY KEY, s set<frozen<inner_part>>, m map<frozen<outer_part>, int>);
-- created table $KS.t
INSERT INTO t (k, s, m) VALUES (1, {{a: 1}, {a: 2, b: 2}}, {{n: 1, part: {a: 1}}: 1, {n: 2}: 2});
-- ok
ALTER TYPE inner_part ADD c int;
-- updated type $KS.inner_part
UPDATE t SET s = s + {{a: 1}, {a: 3}, {a: 3, c: 3}}, m = m + {{n: 1, part: {a: 1}}: 10} WHERE k = 1;
-- ok
SELECT to_json(s) AS s, to_json(m) AS m FROM t;
-- each row:
--   s text
--   m text
-- row 1:
--   '[{"a": 1, "b": null, "c": null}, {"a": 2, "b": 2, "c": null}, {"a": 3, "b": null, "c": null}, {"a": 3, "b": null, "c": 3}]'
--   '{"{\"n\": 1, \"part\": {\"a\": 1, \"b\": null, \"c\": null}}": 10, "{\"n\": 2, \"part\": null}": 2}'
ALTER TYPE inner_part ADD d int;
-- updated type $KS.inner_part
ALTER TYPE outer_part ADD more text;
-- updated type $KS.outer_part
UPDATE t SET s = s - {{a: 1}, {a: 3}, {a: 3, c: 3}} WHERE k = 1;
-- ok
DELETE m[{n: 1, part: {a: 1}}] FROM t WHERE k = 1;
-- ok
UPDATE t SET m[{n: 2}] = 20 WHERE k = 1;
-- ok
SELECT to_json(s) AS s, to_json(m) AS m FROM t;
-- s text                                     | m text
-- '[{"a": 2, "b": 2, "c": null, "d": null}]' | '{"{\"n\": 2, \"part\": null, \"more\": null}": 20}'

# Fields get their new names all at once.
ALTER TYPE inner_part RENAME a TO b AND b TO a AND c TO c;
-- updated type $KS.inner_part
ALTER TYPE inner_part RENAME a TO x AND x TO a;
-- error INVALID: Unrecognized field x in user type inner_part (line 1:40 'x') [errors#definition]
ALTER TYPE inner_part RENAME a TO d;
-- error INVALID: Duplicate field name d in type inner_part (line 1:34 'd') [errors#definition]
SELECT field_names FROM system_schema.types WHERE keyspace_name = '$KS' AND type_name = 'inner_part';
-- field_names list<text>
-- ['b', 'a', 'c', 'd']

# A type that is made anew has no past.
CREATE TYPE brief (a int);
-- created type $KS.brief
ALTER TYPE brief ADD b int;
-- updated type $KS.brief
DROP TYPE brief;
-- dropped type $KS.brief
CREATE TYPE brief (a int);
-- created type $KS.brief

CREATE TABLE whole (k int PRIMARY KEY, v brief);
-- created table $KS.whole
ALTER TYPE brief ADD l list<int>;
-- differs from Cassandra: A non-frozen collection cannot be added to a UDT that is used non-frozen.
-- error INVALID: Non-frozen UDTs with nested non-frozen collections are not supported for column v; write frozen<brief> [errors#definition]

# Values in keys, lists and maps, and whole ones, also when the type lies deep.
CREATE TYPE part (a int);
-- created type $KS.part
CREATE TYPE holder (p frozen<part>, n int);
-- created type $KS.holder
CREATE TABLE kept (k int, c frozen<part>, f frozen<part>, l list<frozen<part>>, h list<frozen<holder>>, deep list<frozen<map<int, frozen<tuple<frozen<part>, int>>>>>, m map<int, frozen<part>>, d list<decimal>, PRIMARY KEY (k, c));
-- created table $KS.kept
INSERT INTO kept (k, c, f, l, h, deep, m, d) VALUES (1, {a: 1}, {a: 1}, [{a: 1}, {a: 2}], [{p: {a: 1}, n: 1}, {p: {a: 1}, n: 2}], [{1: ({a: 1}, 1)}, {1: ({a: 2}, 1)}], {1: {a: 1}}, [1.0, 1.00]);
-- ok
ALTER TYPE part ADD b int;
-- updated type $KS.part
SELECT k FROM kept WHERE k = 1 AND c IN ({a: 1}, {a: 3});
-- k int
-- 1
SELECT k FROM kept WHERE f = {a: 1} AND l CONTAINS {a: 1} AND h CONTAINS {p: {a: 1}, n: 1} AND m CONTAINS {a: 1} AND m[1] = {a: 1} ALLOW FILTERING;
-- k int
-- 1
SELECT k FROM kept WHERE f IN ({a: 1}, {a: 3}) ALLOW FILTERING;
-- k int
-- 1
UPDATE kept SET l = l + [{a: 1}, {a: 1, b: 1}] WHERE k = 1 AND c = {a: 1};
-- ok
UPDATE kept SET l = l - [{a: 1}], h = h - [{p: {a: 1}, n: 1}], deep = deep - [{1: ({a: 1}, 1)}], d = d - [1.0] WHERE k = 1 AND c = {a: 1};
-- ok
SELECT to_json(l) AS l, to_json(h) AS h, to_json(deep) AS deep FROM kept;
-- differs from Cassandra: `l = l - [...]` also removes elements written before their UDT gained a field.
-- each row:
--   l text
--   h text
--   deep text
-- row 1:
--   '[{"a": 2, "b": null}, {"a": 1, "b": 1}]'
--   '[{"p": {"a": 1, "b": null}, "n": 2}]'
--   '[{"1": [{"a": 2, "b": null}, 1]}]'
SELECT k, d FROM kept;
-- k int | d list<decimal>
-- 1     | [1.00]
