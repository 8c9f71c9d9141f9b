# UNMASK shows clear values; SELECT_MASKED allows restrictions on masked columns.
CREATE USER 'ann' WITH PASSWORD '$PASSWORD';
-- ok
CREATE TYPE pair (x int, y text);
-- created type $KS.pair
CREATE TABLE t (p int MASKED WITH mask_replace(0), c int MASKED WITH mask_replace(-1), a text MASKED WITH mask_inner(1, 1), n int MASKED WITH mask_replace(7), z int MASKED WITH mask_null(), m map<int, int> MASKED WITH mask_replace({1: 0}), u pair MASKED WITH DEFAULT, open int, PRIMARY KEY (p, c));
-- created table $KS.t
CREATE TABLE k (p int, c int MASKED WITH DEFAULT, a text MASKED WITH DEFAULT, b int, PRIMARY KEY (p, c));
-- created table $KS.k
CREATE MATERIALIZED VIEW by_a AS SELECT * FROM k WHERE a IS NOT NULL AND p IS NOT NULL AND c IS NOT NULL PRIMARY KEY (a, p, c);
-- differs from Cassandra: Creating a view or a SASI index returns no warning that it is experimental.
-- created table $KS.by_a
CREATE INDEX k_a ON k (a) USING 'sai';
-- updated table $KS.k
INSERT INTO t (p, c, a, n, z, m, u, open) VALUES (1, 1, 'secret', 10, 1, {1: 5, 2: 6}, {x: 5, y: 'y'}, 1);
-- ok
INSERT INTO t (p, c, a, n, z, m, u, open) VALUES (1, 2, null, null, null, null, null, 2);
-- ok
INSERT INTO t (p, c, a, n, z, m, u, open) VALUES (2, 1, 'other', 30, 3, null, null, 3);
-- ok
UPDATE t USING TIMESTAMP 9000000000000000 AND TTL 150000 SET n = 10, z = 1 WHERE p = 1 AND c = 1;
-- ok
INSERT INTO k (p, c, a, b) VALUES (1, 1, 'x', 1);
-- ok
INSERT INTO k (p, c, a, b) VALUES (1, 4, 'y', 2);
-- ok
INSERT INTO k (p, c, a, b) VALUES (2, 2, 'z', 3);
-- ok
INSERT INTO k (p, c, a, b) VALUES (2, 3, 'x', 4);
-- ok
@as ann SELECT * FROM by_a;
-- error UNAUTHORIZED: User ann has no SELECT permission on <table $KS.k> or any of its parents [errors#unauthorized]
GRANT SELECT ON by_a TO ann;
-- ok
@as ann SELECT * FROM by_a;
-- error UNAUTHORIZED: User ann has no SELECT permission on <table $KS.k> or any of its parents [errors#unauthorized]
GRANT SELECT ON t TO ann;
-- ok
GRANT SELECT ON k TO ann;
-- ok

# Selections see masked values.
@as ann SELECT * FROM t;
-- p int | c int | a text   | m map<int, int> | n int | open int | u pair            | z int
-- 0     | -1    | 's****t' | {1: 0}          | 7     | 1        | {x: 0, y: '****'} | null
-- 0     | -1    | null     | {1: 0}          | 7     | 2        | {x: 0, y: '****'} | null
-- 0     | -1    | 'o***r'  | {1: 0}          | 7     | 3        | {x: 0, y: '****'} | null
@as ann SELECT JSON p, a, n, z FROM t;
-- [json] text
-- '{"p": 0, "a": "s****t", "n": 7, "z": null}'
-- '{"p": 0, "a": null, "n": 7, "z": null}'
-- '{"p": 0, "a": "o***r", "n": 7, "z": null}'
@as ann SELECT a AS x, n + 1, CAST(n AS text), text_as_blob(a) FROM t;
-- x text   | n + 1 int | cast(n as text) text | system.text_as_blob(a) blob
-- 's****t' | 8         | '7'                  | 0x732a2a2a2a74
-- null     | 8         | '7'                  | null
-- 'o***r'  | 8         | '7'                  | 0x6f2a2a2a72
@as ann SELECT to_json(a), mask_outer(a, 1, 0) FROM t;
-- system.to_json(a) text | system.mask_outer(a, 1, 0) text
-- '"s****t"'             | '*****t'
-- 'null'                 | null
-- '"o***r"'              | '****r'
@as ann SELECT m[1], m[2], m[1..2], map_values(m), u.x, u.y FROM t;
-- m[1] int | m[2] int | m[1..2] map<int, int> | system.map_values(m) list<int> | u.x int | u.y text
-- 0        | null     | {1: 0}                | [0]                            | 0       | '****'
-- 0        | null     | {1: 0}                | [0]                            | 0       | '****'
-- 0        | null     | {1: 0}                | [0]                            | 0       | '****'
@as ann SELECT (n, open), [n, c] FROM t;
-- (n, open) frozen<tuple<int, int>> | [n, c] list<int>
-- (7, 1)                            | [7, -1]
-- (7, 2)                            | [7, -1]
-- (7, 3)                            | [7, -1]
@as ann SELECT count(*), count(a), count(z), sum(n), max(a) FROM t;
-- count bigint | system.count(a) bigint | system.count(z) bigint | system.sum(n) int | system.max(a) text
-- 3            | 2                      | 0                      | 21                | 's****t'
-- warning: Aggregation query used without partition key
@as ann SELECT token(p) FROM t;
-- system.token(p) bigint
-- -3485513579396041028
-- -3485513579396041028
-- -3485513579396041028
@as ann SELECT writetime(n), writetime(z), ttl(n) / 100000 FROM t LIMIT 1;
-- writetime(n) bigint | writetime(z) bigint | ttl(n) / 100000 int
-- 9000000000000000    | 9000000000000000    | 1
@as ann SELECT DISTINCT p FROM t;
-- p int
-- 0
-- 0
@as ann SELECT p, count(*) FROM t GROUP BY p;
-- p int | count bigint
-- 0     | 2
-- 0     | 1
-- warning: Aggregation query used without partition key
@as ann SELECT c, count(*) FROM t GROUP BY p, c;
-- c int | count bigint
-- -1    | 1
-- -1    | 1
-- -1    | 1
-- warning: Aggregation query used without partition key
@as ann SELECT * FROM by_a;
-- a text | p int | c int | b int
-- '****' | 2     | 0     | 3
-- '****' | 1     | 0     | 2
-- '****' | 1     | 0     | 1
-- '****' | 2     | 0     | 4
@as ann SELECT * FROM k WHERE p = 1 ORDER BY c DESC;
-- p int | c int | a text | b int
-- 1     | 0     | '****' | 2
-- 1     | 0     | '****' | 1
@as ann SELECT c, b FROM k WHERE p IN (1, 2) ORDER BY c;
-- c int | b int
-- 0     | 1
-- 0     | 3
-- 0     | 4
-- 0     | 2
@as ann SELECT b FROM k WHERE p IN (1, 2) ORDER BY c DESC;
-- b int
-- 2
-- 4
-- 3
-- 1
@as ann @page 1 SELECT p, c, open FROM t;
-- p int | c int | open int
-- 0     | -1    | 1
-- (more)
-- 0     | -1    | 2
-- (more)
-- 0     | -1    | 3
-- (more)

# Restrictions.
@as ann SELECT open FROM t WHERE open = 1 ALLOW FILTERING;
-- open int
-- 1
@as ann SELECT open FROM t WHERE p = 1;
-- error UNAUTHORIZED: User ann has no UNMASK nor SELECT_MASKED permission on table $KS.t, cannot query masked columns [p] [errors#unauthorized]
@as ann SELECT open FROM t WHERE token(p) > token(1);
-- error UNAUTHORIZED: User ann has no UNMASK nor SELECT_MASKED permission on table $KS.t, cannot query masked columns [p] [errors#unauthorized]
@as ann SELECT open FROM t WHERE n > 10 ALLOW FILTERING;
-- error UNAUTHORIZED: User ann has no UNMASK nor SELECT_MASKED permission on table $KS.t, cannot query masked columns [n] [errors#unauthorized]
@as ann SELECT open FROM t WHERE m[1] = 5 ALLOW FILTERING;
-- error UNAUTHORIZED: User ann has no UNMASK nor SELECT_MASKED permission on table $KS.t, cannot query masked columns [m] [errors#unauthorized]
@as ann SELECT open FROM t WHERE m CONTAINS 5 ALLOW FILTERING;
-- error UNAUTHORIZED: User ann has no UNMASK nor SELECT_MASKED permission on table $KS.t, cannot query masked columns [m] [errors#unauthorized]
@as ann SELECT open FROM t WHERE n = 10;
-- error INVALID: Cannot execute this query as it might involve data filtering and thus may have unpredictable performance. If you want to execute this query despite the performance unpredictability, use ALLOW FILTERING (line 1:25 'n = 10'); or create an index with CREATE INDEX ON $KS.t (n) USING 'sai', or a materialized view or another table with PRIMARY KEY ((n), p, c) [errors#filtering]
@as ann SELECT b FROM k WHERE p = 1 AND (c) > (1);
-- error UNAUTHORIZED: User ann has no UNMASK nor SELECT_MASKED permission on table $KS.k, cannot query masked columns [c] [errors#unauthorized]
@as ann SELECT b FROM k WHERE a = 'x';
-- error UNAUTHORIZED: User ann has no UNMASK nor SELECT_MASKED permission on table $KS.k, cannot query masked columns [a] [errors#unauthorized]
@as ann SELECT b FROM by_a WHERE a = 'x';
-- error UNAUTHORIZED: User ann has no UNMASK nor SELECT_MASKED permission on table $KS.by_a, cannot query masked columns [a] [errors#unauthorized]
@as ann PREPARE find AS SELECT a, b FROM k WHERE a = ?;
-- prepared (a text)
-- returns (a text, b int)
@as ann EXECUTE find ('x');
-- error UNAUTHORIZED: User ann has no UNMASK nor SELECT_MASKED permission on table $KS.k, cannot query masked columns [a] [errors#unauthorized]
GRANT SELECT_MASKED ON k TO ann;
-- ok
@as ann EXECUTE find ('x');
-- a text | b int
-- '****' | 1
-- '****' | 4
@as ann SELECT a, b FROM by_a WHERE a = 'x';
-- error UNAUTHORIZED: User ann has no UNMASK nor SELECT_MASKED permission on table $KS.by_a, cannot query masked columns [a] [errors#unauthorized]
@as ann SELECT open FROM t WHERE p = 1;
-- error UNAUTHORIZED: User ann has no UNMASK nor SELECT_MASKED permission on table $KS.t, cannot query masked columns [p] [errors#unauthorized]
GRANT UNMASK ON k TO ann;
-- ok
@as ann EXECUTE find ('x');
-- a text | b int
-- 'x'    | 1
-- 'x'    | 4
@as ann SELECT a, b FROM by_a WHERE a = 'x';
-- error UNAUTHORIZED: User ann has no UNMASK nor SELECT_MASKED permission on table $KS.by_a, cannot query masked columns [a] [errors#unauthorized]
@as ann SELECT a, b FROM by_a;
-- a text | b int
-- '****' | 3
-- '****' | 2
-- '****' | 1
-- '****' | 4
REVOKE SELECT_MASKED ON k FROM ann;
-- ok
@as ann EXECUTE find ('x');
-- a text | b int
-- 'x'    | 1
-- 'x'    | 4
REVOKE UNMASK ON k FROM ann;
-- ok
@as ann EXECUTE find ('x');
-- error UNAUTHORIZED: User ann has no UNMASK nor SELECT_MASKED permission on table $KS.k, cannot query masked columns [a] [errors#unauthorized]
GRANT SELECT_MASKED ON by_a TO ann;
-- ok
@as ann SELECT a, b FROM by_a WHERE a = 'x';
-- a text | b int
-- '****' | 1
-- '****' | 4
REVOKE SELECT_MASKED ON by_a FROM ann;
-- ok
GRANT UNMASK ON by_a TO ann;
-- ok
@as ann SELECT a, b FROM by_a;
-- a text | b int
-- 'z'    | 3
-- 'y'    | 2
-- 'x'    | 1
-- 'x'    | 4
REVOKE UNMASK ON by_a FROM ann;
-- ok
GRANT UNMASK ON KEYSPACE $KS TO ann;
-- ok
@as ann SELECT a FROM t WHERE p = 1;
-- a text
-- 'secret'
-- null
LIST ALL PERMISSIONS OF ann;
-- role text | username text | resource text      | permission text
-- 'ann'     | 'ann'         | '<keyspace $KS>'   | 'UNMASK'
-- 'ann'     | 'ann'         | '<table $KS.by_a>' | 'SELECT'
-- 'ann'     | 'ann'         | '<table $KS.k>'    | 'SELECT'
-- 'ann'     | 'ann'         | '<table $KS.t>'    | 'SELECT'
REVOKE UNMASK ON KEYSPACE $KS FROM ann;
-- ok
GRANT UNMASK ON ROLE ann TO ann;
-- differs from Cassandra: A permission that does not apply to its resource returns INVALID, not SYNTAX_ERROR.
-- error INVALID: Resource <role ann> does not support any of the requested permissions; it supports ALTER, DROP, AUTHORIZE, DESCRIBE [errors#definition]

# A prepared statement follows a change of the mask.
@as ann PREPARE open AS SELECT b FROM k WHERE p = ?;
-- prepared (p int [key 0])
-- returns (b int)
@as ann EXECUTE open (1);
-- b int
-- 1
-- 2
ALTER TABLE k ALTER b MASKED WITH mask_replace(9);
-- updated table $KS.k
@as ann PREPARE open AS SELECT b FROM k WHERE p = ?;
-- prepared (p int [key 0])
-- returns (b int)
@as ann EXECUTE open (1);
-- b int
-- 9
-- 9
ALTER TABLE k ALTER b DROP MASKED;
-- updated table $KS.k

# Writes, and conditions.
GRANT MODIFY ON t TO ann;
-- ok
@as ann UPDATE t SET open = 4 WHERE p = 2 AND c = 1;
-- ok
@as ann UPDATE t SET open = 5 WHERE p = 2 AND c = 1 IF open = 0;
-- [applied] boolean | open int
-- false             | 4
@as ann UPDATE t SET open = 5 WHERE p = 2 AND c = 1 IF a = 'guess';
-- differs from Cassandra: Masks also hold in conditional writes.
-- error UNAUTHORIZED: User ann has no UNMASK nor SELECT_MASKED permission on table $KS.t, cannot query masked columns [a] [errors#unauthorized]
@as ann UPDATE t SET open = 5 WHERE p = 2 AND c = 1 IF a = 'other';
-- differs from Cassandra: Masks also hold in conditional writes.
-- error UNAUTHORIZED: User ann has no UNMASK nor SELECT_MASKED permission on table $KS.t, cannot query masked columns [a] [errors#unauthorized]
@as ann INSERT INTO t (p, c) VALUES (2, 1) IF NOT EXISTS;
-- differs from Cassandra: Masks also hold in conditional writes.
-- each row:
--   [applied] boolean
--   p int
--   c int
--   a text
--   m map<int, int>
--   n int
--   open int
--   u pair
--   z int
-- row 1:
--   false
--   0
--   -1
--   'o***r'
--   {1: 0}
--   7
--   4
--   {x: 0, y: '****'}
--   null
@as ann BEGIN BATCH DELETE FROM t WHERE p = 2 AND c = 1 IF n > 100 APPLY BATCH;
-- differs from Cassandra: Masks also hold in conditional writes.
-- error UNAUTHORIZED: User ann has no UNMASK nor SELECT_MASKED permission on table $KS.t, cannot query masked columns [n] [errors#unauthorized]
GRANT SELECT_MASKED ON t TO ann;
-- ok
@as ann UPDATE t SET open = 6 WHERE p = 2 AND c = 1 IF a = 'guess';
-- differs from Cassandra: Masks also hold in conditional writes.
-- [applied] boolean | a text
-- false             | 'o***r'

# What writes to a base, and the definitions of indexes, views and masks need.
REVOKE SELECT ON k FROM ann;
-- ok
REVOKE SELECT ON by_a FROM ann;
-- ok
GRANT MODIFY ON k TO ann;
-- ok
@as ann INSERT INTO k (p, c, a) VALUES (3, 3, 'w');
-- differs from Cassandra: Writing to a table needs no permission on its views.
-- ok
GRANT SELECT ON k TO ann;
-- ok
@as ann INSERT INTO k (p, c, a) VALUES (3, 3, 'w');
-- differs from Cassandra: Writing to a table needs no permission on its views.
-- ok
@as ann SELECT count(*) FROM by_a WHERE p = 3 ALLOW FILTERING;
-- differs from Cassandra: Writing to a table needs no permission on its views.
-- count bigint
-- 1
-- warning: Aggregation query used without partition key
GRANT MODIFY ON by_a TO ann;
-- ok
@as ann INSERT INTO k (p, c, a) VALUES (3, 3, 'w');
-- ok
GRANT CREATE ON KEYSPACE $KS TO ann;
-- ok
GRANT DROP ON KEYSPACE $KS TO ann;
-- ok
@as ann CREATE INDEX k_b ON k (b);
-- error UNAUTHORIZED: User ann has no ALTER permission on <table $KS.k> or any of its parents [errors#unauthorized]
@as ann DROP INDEX k_a;
-- error UNAUTHORIZED: User ann has no ALTER permission on <table $KS.k> or any of its parents [errors#unauthorized]
@as ann DROP INDEX IF EXISTS nosuch;
-- ok
@as ann CREATE MATERIALIZED VIEW by_b AS SELECT * FROM k WHERE b IS NOT NULL AND p IS NOT NULL AND c IS NOT NULL PRIMARY KEY (b, p, c);
-- error UNAUTHORIZED: User ann has no ALTER permission on <table $KS.k> or any of its parents [errors#unauthorized]
@as ann ALTER MATERIALIZED VIEW by_a WITH comment = 'x';
-- error UNAUTHORIZED: User ann has no ALTER permission on <table $KS.k> or any of its parents [errors#unauthorized]
@as ann DROP MATERIALIZED VIEW by_a;
-- error UNAUTHORIZED: User ann has no ALTER permission on <table $KS.k> or any of its parents [errors#unauthorized]
@as ann ALTER TABLE k ALTER a DROP MASKED;
-- error UNAUTHORIZED: User ann has no ALTER permission on <table $KS.k> or any of its parents [errors#unauthorized]
GRANT ALTER ON k TO ann;
-- ok
@as ann CREATE INDEX k_b ON k (b);
-- updated table $KS.k
@as ann DROP INDEX k_a;
-- updated table $KS.k
@as ann CREATE MATERIALIZED VIEW by_b AS SELECT * FROM k WHERE b IS NOT NULL AND p IS NOT NULL AND c IS NOT NULL PRIMARY KEY (b, p, c);
-- differs from Cassandra: Creating a view or a SASI index returns no warning that it is experimental.
-- created table $KS.by_b
@as ann ALTER MATERIALIZED VIEW by_a WITH comment = 'x';
-- updated table $KS.by_a
@as ann DROP MATERIALIZED VIEW by_a;
-- dropped table $KS.by_a
@as ann ALTER TABLE k ALTER a DROP MASKED;
-- updated table $KS.k
@as ann ALTER TABLE k ALTER b MASKED WITH DEFAULT;
-- updated table $KS.k
@as ann SELECT * FROM k WHERE p = 1;
-- p int | c int | a text | b int
-- 1     | 0     | 'x'    | 0
-- 1     | 0     | 'y'    | 0

# The creator of a table may unmask it.
@as ann CREATE TABLE own (p int PRIMARY KEY, a int MASKED WITH DEFAULT);
-- created table $KS.own
@as ann INSERT INTO own (p, a) VALUES (1, 1);
-- ok
@as ann SELECT * FROM own;
-- p int | a int
-- 1     | 1
LIST ALL PERMISSIONS OF ann;
-- role text | username text | resource text     | permission text
-- 'ann'     | 'ann'         | '<keyspace $KS>'  | 'CREATE'
-- 'ann'     | 'ann'         | '<keyspace $KS>'  | 'DROP'
-- 'ann'     | 'ann'         | '<table $KS.k>'   | 'ALTER'
-- 'ann'     | 'ann'         | '<table $KS.k>'   | 'SELECT'
-- 'ann'     | 'ann'         | '<table $KS.k>'   | 'MODIFY'
-- 'ann'     | 'ann'         | '<table $KS.own>' | 'ALTER'
-- 'ann'     | 'ann'         | '<table $KS.own>' | 'DROP'
-- 'ann'     | 'ann'         | '<table $KS.own>' | 'SELECT'
-- 'ann'     | 'ann'         | '<table $KS.own>' | 'MODIFY'
-- 'ann'     | 'ann'         | '<table $KS.own>' | 'AUTHORIZE'
-- 'ann'     | 'ann'         | '<table $KS.own>' | 'UNMASK'
-- 'ann'     | 'ann'         | '<table $KS.own>' | 'SELECT_MASKED'
-- 'ann'     | 'ann'         | '<table $KS.t>'   | 'SELECT'
-- 'ann'     | 'ann'         | '<table $KS.t>'   | 'MODIFY'
-- 'ann'     | 'ann'         | '<table $KS.t>'   | 'SELECT_MASKED'
