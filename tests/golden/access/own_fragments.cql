# Every position among the rows has a weight, also the open ends of ranges.
CREATE TABLE t (p int, a int, b text, s int STATIC, v text, m map<text, int>, PRIMARY KEY (p, a, b)) WITH CLUSTERING ORDER BY (a ASC, b DESC);
-- created table $KS.t
UPDATE t USING TIMESTAMP 5 SET s = 1, v = 'x', m['k'] = 2 WHERE p = 1 AND a = 3 AND b = 'b';
-- ok
SELECT * FROM MUTATION_FRAGMENTS(t) WHERE partition_region = 2;
-- each row:
--   p int
--   mutation_source text
--   partition_region tinyint
--   a int
--   b text
--   position_weight tinyint
--   metadata text
--   mutation_fragment_kind text
--   value text
-- row 1:
--   1
--   'merged'
--   2
--   3
--   'b'
--   0
--   '{"columns":{"v":{"is_live":true,"timestamp":5},"m":{"tombstone":{},"cells":[{"key":"k","value":{"is_live":true,"timestamp":5}}]}}}'
--   'clustering row'
--   '{"v":"x","m":[{"key":"k","value":2}]}'
DELETE FROM t USING TIMESTAMP 1 WHERE p = 1 AND a < 0;
-- ok
DELETE FROM t USING TIMESTAMP 2 WHERE p = 1 AND a >= 0;
-- ok
DELETE FROM t USING TIMESTAMP 3 WHERE p = 1 AND a = 3 AND b >= 'b';
-- ok
DELETE FROM t USING TIMESTAMP 4 WHERE p = 1 AND a = 4 AND b = '';
-- ok
@page 3 SELECT partition_region, a, b, position_weight, mutation_fragment_kind FROM MUTATION_FRAGMENTS($KS.t) WHERE p = 1;
-- partition_region tinyint | a int | b text | position_weight tinyint | mutation_fragment_kind text
-- 0                        | null  | null   | null                    | 'partition start'
-- 1                        | null  | null   | null                    | 'static row'
-- 2                        | null  | null   | -1                      | 'range tombstone change'
-- (more)
-- 2                        | 0     | null   | -1                      | 'range tombstone change'
-- 2                        | 3     | null   | -1                      | 'range tombstone change'
-- 2                        | 3     | 'b'    | 0                       | 'clustering row'
-- (more)
-- 2                        | 3     | 'b'    | 1                       | 'range tombstone change'
-- 2                        | 4     | ''     | 0                       | 'clustering row'
-- 2                        | null  | null   | 1                       | 'range tombstone change'
-- (more)
-- 3                        | null  | null   | null                    | 'partition end'
PREPARE one AS SELECT value FROM MUTATION_FRAGMENTS(t) WHERE p = ? AND a = ? AND position_weight = 0;
-- prepared (p int [key 0], a int)
-- returns (value text)
EXECUTE one (1, 3);
-- value text
-- '{"v":"x","m":[{"key":"k","value":2}]}'
SELECT count(*) FROM MUTATION_FRAGMENTS(t) WHERE token(p) > token(1);
-- count bigint
-- 0
# Dropped values stay hidden.
ALTER TABLE t DROP v;
-- updated table $KS.t
ALTER TABLE t ADD v text;
-- updated table $KS.t
SELECT value FROM MUTATION_FRAGMENTS(t) WHERE a = 3 AND position_weight = 0;
-- value text
-- '{"m":[{"key":"k","value":2}]}'
# Key columns keep their names.
CREATE TYPE u (f int);
-- created type $KS.u
CREATE TABLE mutation_fragments (value int PRIMARY KEY, u u, e set<int>);
-- created table $KS.mutation_fragments
INSERT INTO mutation_fragments (value, u, e) VALUES (1, {f: 2}, {3});
-- ok
SELECT value FROM mutation_fragments;
-- value int
-- 1
@page 1 SELECT value, value_ FROM MUTATION_FRAGMENTS(mutation_fragments);
-- value int | value_ text
-- 1         | null
-- (more)
-- 1         | '{"u":[{"key":"f","value":2}],"e":[{"key":3,"value":true}]}'
-- (more)
-- 1         | null
-- (more)
SELECT DISTINCT p FROM MUTATION_FRAGMENTS(t);
-- error INVALID: DISTINCT cannot be used with MUTATION_FRAGMENTS (line 1:0 'SELECT DISTINCT p FROM MUTATION_FRAGMENT...'); select fragments with WHERE and LIMIT [errors#selection]
SELECT * FROM MUTATION_FRAGMENTS(t) WHERE p = 1 ORDER BY a DESC;
-- error INVALID: ORDER BY cannot be used with MUTATION_FRAGMENTS (line 1:0 'SELECT * FROM MUTATION_FRAGMENTS(t) WHER...'); select fragments with WHERE and LIMIT [errors#selection]
SELECT * FROM MUTATION_FRAGMENTS(system.roles);
-- error INVALID: this table is virtual or served from memory, so it has no mutation fragments; select from the table itself [errors#invalid]
SELECT * FROM MUTATION_FRAGMENTS(nowhere);
-- error INVALID: unconfigured table nowhere (line 1:33 'nowhere') [errors#unknown-table]
EXPLAIN SELECT * FROM MUTATION_FRAGMENTS(t);
-- error INVALID: MUTATION_FRAGMENTS has no plan to explain (line 1:0 'EXPLAIN SELECT * FROM MUTATION_FRAGMENTS...'); it always scans its partitions on the node that is asked [errors#invalid]
# They need SELECT, and with masks UNMASK.
CREATE ROLE ann WITH LOGIN = true AND PASSWORD = '$PASSWORD';
-- ok
@as ann SELECT value FROM MUTATION_FRAGMENTS(t) WHERE partition_region = 1;
-- error UNAUTHORIZED: User ann has no SELECT permission on <table $KS.t> or any of its parents [errors#unauthorized]
GRANT SELECT ON t TO ann;
-- ok
@as ann SELECT value FROM MUTATION_FRAGMENTS(t) WHERE partition_region = 1;
-- value text
-- '{"s":1}'
ALTER TABLE t ALTER s MASKED WITH DEFAULT;
-- updated table $KS.t
@as ann SELECT s FROM t;
-- s int
-- 0
@as ann SELECT value FROM MUTATION_FRAGMENTS(t) WHERE partition_region = 1;
-- error UNAUTHORIZED: User ann has no UNMASK permission on <table $KS.t> or any of its parents [errors#unauthorized]
GRANT UNMASK ON t TO ann;
-- ok
@as ann SELECT value FROM MUTATION_FRAGMENTS(t) WHERE partition_region = 1;
-- value text
-- '{"s":1}'
# The settings need a grant, and hide the superuser's password.
@as ann SELECT * FROM system_views.settings;
-- error UNAUTHORIZED: User ann has no SELECT permission on <table system_views.settings> or any of its parents [errors#unauthorized]
SELECT value FROM system_views.settings WHERE name = 'auth_superuser_salted_password';
-- value text
-- '***'
