# Several clustering columns that must be filtered, and durations, which have no order.
CREATE TYPE ud (a duration, b int);
-- created type $KS.ud
CREATE TABLE t (p int, c int, d int, e int, v int, dd duration, td frozen<tuple<int, duration>>, ld frozen<list<duration>>, fud frozen<ud>, PRIMARY KEY (p, c, d, e));
-- created table $KS.t
INSERT INTO t (p, c, d, e, v, dd, td) VALUES (1, 1, 1, 1, 1, 1h, (1, 1h));
-- ok
INSERT INTO t (p, c, d, e, v) VALUES (1, 1, 2, 2, 2);
-- ok
INSERT INTO t (p, c, d, e, v) VALUES (1, 2, 1, 2, 3);
-- ok
SELECT v FROM t WHERE p = 1 AND (d, e) IN ((1, 1)) ALLOW FILTERING;
-- v int
-- 1
SELECT v FROM t WHERE p = 1 AND (d, e) IN ((1, 1), (2, 2)) ALLOW FILTERING;
-- error INVALID: Multicolumn IN filters are not supported (line 1:32 '(d, e) IN ((1, 1), (2, 2))') [errors#where]
SELECT v FROM t WHERE p = 1 AND (d) IN ((1), (2)) ALLOW FILTERING;
-- v int
-- 1
-- 2
-- 3
SELECT v FROM t WHERE p = 1 AND (d, e) = (1, 2) ALLOW FILTERING;
-- v int
-- 3
SELECT v FROM t WHERE p = 1 AND (e) = (2) ALLOW FILTERING;
-- v int
-- 2
-- 3
PREPARE both AS SELECT v FROM t WHERE p = 1 AND (d, e) = ? ALLOW FILTERING;
-- prepared ((d,e) frozen<tuple<int, int>>)
-- returns (v int)
EXECUTE both ((1, 2));
-- v int
-- 3
EXECUTE both ((1, null));
-- error INVALID: Invalid null value in condition for column e [errors#invalid]
PREPARE one_of AS SELECT v FROM t WHERE p = 1 AND (d, e) IN (?) ALLOW FILTERING;
-- prepared ((d,e) frozen<tuple<int, int>>)
-- returns (v int)
EXECUTE one_of ((2, 2));
-- v int
-- 2
PREPARE single AS SELECT v FROM t WHERE p = 1 AND (e) IN ? ALLOW FILTERING;
-- prepared (in(e) list<frozen<tuple<int>>>)
-- returns (v int)
EXECUTE single ([(2), (3)]);
-- v int
-- 2
-- 3
EXECUTE single ([]);
-- v int
-- (no rows)
SELECT v FROM t WHERE dd > 1m ALLOW FILTERING;
-- error INVALID: Slice restrictions are not supported on dd: durations are not ordered (line 1:22 'dd > 1m') [errors#where]
SELECT v FROM t WHERE td <= (1, 1h) ALLOW FILTERING;
-- error INVALID: Slice restrictions are not supported on td: durations are not ordered (line 1:22 'td <= (1, 1h)') [errors#where]
SELECT v FROM t WHERE ld < [1m] ALLOW FILTERING;
-- error INVALID: Slice restrictions are not supported on ld: durations are not ordered (line 1:22 'ld < [1m]') [errors#where]
SELECT v FROM t WHERE fud >= {a: 1m} ALLOW FILTERING;
-- error INVALID: Slice restrictions are not supported on fud: durations are not ordered (line 1:22 'fud >= {a: 1m}') [errors#where]
SELECT v FROM t WHERE dd = 1h ALLOW FILTERING;
-- v int
-- 1
SELECT v FROM t WHERE dd IN (1m, 1h) ALLOW FILTERING;
-- v int
-- 1
SELECT v FROM t WHERE td = (1, 1h) ALLOW FILTERING;
-- v int
-- 1
