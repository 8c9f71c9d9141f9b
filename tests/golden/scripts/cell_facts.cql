# writetime, maxwritetime and ttl of columns, of collections and user types, and of their parts.
CREATE TYPE u (a int, b text);
-- created type $KS.u
CREATE TABLE t (k int, c int, m map<text, int>, s set<int>, l list<int>, u u, fm frozen<map<text, int>>, sl list<int> static, v int, dm map<decimal, int>, PRIMARY KEY (k, c));
-- created table $KS.t
INSERT INTO t (k, c, m, s, l, u, fm, sl, v, dm) VALUES (1, 1, {'a': 1, 'b': 2, 'c': 3}, {-1, 1, 2}, [1, 2, 3], {a: 1, b: 'x'}, {'a': 1}, [4, 5], 1, {1.0: 1, -2: 2}) USING TIMESTAMP 1000;
-- ok
UPDATE t USING TIMESTAMP 2000 SET m['b'] = 5, s = s + {1}, l = l + [4], u.b = 'y', dm[1.00] = 3 WHERE k = 1 AND c = 1;
-- ok
UPDATE t USING TIMESTAMP 2000 SET u.a = 2 WHERE k = 1 AND c = 2;
-- ok
INSERT INTO t (k, c, v) VALUES (1, 3, 1) USING TIMESTAMP 1000;
-- ok
SELECT writetime(m), writetime(s), writetime(l), writetime(u), writetime(fm), writetime(sl), writetime(v) FROM t;
-- each row:
--   writetime(m) list<bigint>
--   writetime(s) list<bigint>
--   writetime(l) list<bigint>
--   writetime(u) list<bigint>
--   writetime(fm) bigint
--   writetime(sl) list<bigint>
--   writetime(v) bigint
-- row 1:
--   [1000, 2000, 1000]
--   [1000, 2000, 1000]
--   [1000, 1000, 1000, 2000]
--   [1000, 2000]
--   1000
--   [1000, 1000]
--   1000
-- row 2:
--   null
--   null
--   null
--   0x000000020000000800000000000007d0ffffffff
--   null
--   [1000, 1000]
--   null
-- row 3:
--   null
--   null
--   null
--   null
--   null
--   [1000, 1000]
--   1000
SELECT maxwritetime(m), maxwritetime(s), maxwritetime(l), maxwritetime(u), maxwritetime(fm), maxwritetime(sl), maxwritetime(v) FROM t;
-- each row:
--   maxwritetime(m) bigint
--   maxwritetime(s) bigint
--   maxwritetime(l) bigint
--   maxwritetime(u) bigint
--   maxwritetime(fm) bigint
--   maxwritetime(sl) bigint
--   maxwritetime(v) bigint
-- row 1:
--   2000
--   2000
--   2000
--   2000
--   1000
--   1000
--   1000
-- row 2:
--   null
--   null
--   null
--   2000
--   null
--   1000
--   null
-- row 3:
--   null
--   null
--   null
--   null
--   null
--   1000
--   1000
SELECT ttl(m), ttl(s), ttl(l), ttl(u), ttl(fm), ttl(sl), ttl(v) FROM t;
-- each row:
--   ttl(m) list<int>
--   ttl(s) list<int>
--   ttl(l) list<int>
--   ttl(u) list<int>
--   ttl(fm) int
--   ttl(sl) list<int>
--   ttl(v) int
-- row 1:
--   0x00000003ffffffffffffffffffffffff
--   0x00000003ffffffffffffffffffffffff
--   0x00000004ffffffffffffffffffffffffffffffff
--   0x00000002ffffffffffffffff
--   null
--   0x00000002ffffffffffffffff
--   null
-- row 2:
--   null
--   null
--   null
--   0x00000002ffffffffffffffff
--   null
--   0x00000002ffffffffffffffff
--   null
-- row 3:
--   null
--   null
--   null
--   null
--   null
--   0x00000002ffffffffffffffff
--   null
SELECT dm, writetime(dm), writetime(dm[1]), writetime(dm[-2.0]) FROM t;
-- dm map<decimal, int> | writetime(dm) list<bigint> | writetime(dm[1]) bigint | writetime(dm[-2.0]) bigint
-- {-2: 2, 1.00: 3}     | [1000, 2000]               | 2000                    | 1000
-- null                 | null                       | null                    | null
-- null                 | null                       | null                    | null
SELECT writetime(m['b']), ttl(m['b']), maxwritetime(m['b']), writetime(m['z']) FROM t;
-- writetime(m['b']) bigint | ttl(m['b']) int | maxwritetime(m['b']) bigint | writetime(m['z']) bigint
-- 2000                     | null            | 2000                        | null
-- null                     | null            | null                        | null
-- null                     | null            | null                        | null
SELECT writetime(m['a'..'b']), ttl(m['a'..'b']), maxwritetime(m['a'..'b']) FROM t;
-- writetime(m['a'..'b']) list<bigint> | ttl(m['a'..'b']) list<int> | maxwritetime(m['a'..'b']) bigint
-- [1000, 2000]                        | 0x00000002ffffffffffffffff | 2000
-- null                                | null                       | null
-- null                                | null                       | null
SELECT writetime(m['b'..]), writetime(m[..'a']), writetime(m['x'..]) FROM t;
-- writetime(m['b'..]) list<bigint> | writetime(m[..'a']) list<bigint> | writetime(m['x'..]) list<bigint>
-- [2000, 1000]                     | [1000]                           | null
-- null                             | null                             | null
-- null                             | null                             | null
SELECT writetime(s[1]), writetime(s[0..]), maxwritetime(s[..0]) FROM t;
-- writetime(s[1]) bigint | writetime(s[0..]) list<bigint> | maxwritetime(s[..0]) bigint
-- 2000                   | [2000, 1000]                   | 1000
-- null                   | null                           | null
-- null                   | null                           | null
SELECT writetime(u.a), ttl(u.a), maxwritetime(u.b) FROM t;
-- writetime(u.a) bigint | ttl(u.a) int | maxwritetime(u.b) bigint
-- 1000                  | null         | 2000
-- 2000                  | null         | null
-- null                  | null         | null
SELECT writetime(fm['a']), ttl(fm['a']), writetime(fm['z']), writetime(fm['a'..'b']) FROM t;
-- writetime(fm['a']) bigint | ttl(fm['a']) int | writetime(fm['z']) bigint | writetime(fm['a'..'b']) bigint
-- 1000                      | null             | null                      | 1000
-- null                      | null             | null                      | null
-- null                      | null             | null                      | null
SELECT max(writetime(m)), min(writetime(v)) FROM t;
-- system.max(writetime(m)) list<bigint> | system.min(writetime(v)) bigint
-- [1000, 2000, 1000]                    | 1000
-- warning: Aggregation query used without partition key
SELECT collection_max(writetime(m)) FROM t;
-- system.collection_max(writetime(m)) bigint
-- 2000
-- null
-- null
SELECT writetime(l[0]) FROM t;
-- differs from Cassandra: Any relation on a list element, map element or UDT field; list elements as selectors.
-- writetime(l[0]) bigint
-- 1000
-- null
-- null
SELECT writetime(v.a) FROM t;
-- error INVALID: Invalid field selection: v of type int is not a user type (line 1:17 'v.a') [errors#selection]
SELECT writetime(u.c) FROM t;
-- error INVALID: u of type u has no field c (line 1:19 'c') [errors#selection]
SELECT writetime(k) FROM t;
-- error INVALID: Cannot use selection function writetime on PRIMARY KEY part k (line 1:7 'writetime(k)') [errors#selection]
SELECT writetime(now()) FROM t;
-- error SYNTAX_ERROR: line 1:20 expected ')' but found '(' [errors#syntax]
PREPARE times AS SELECT writetime(m), ttl(u), maxwritetime(l), writetime(s[1..]), ttl(m['a']) FROM t;
-- prepared ()
-- returns (writetime(m) list<bigint>, ttl(u) list<int>, maxwritetime(l) bigint, writetime(s[1..]) list<bigint>, ttl(m['a']) int)
