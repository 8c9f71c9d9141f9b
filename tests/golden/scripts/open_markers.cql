# Markers whose type follows from their place, and values that are unset or empty.
CREATE TABLE t (k int PRIMARY KEY, at timestamp, day date, s set<int>, m map<int, int>);
-- created table $KS.t
INSERT INTO t (k, at, day, s, m) VALUES (1, '2026-01-01 12:00+0000', '2026-01-01', {1, 2, 3}, {1: 1});
-- ok
PREPARE since AS SELECT k FROM t WHERE at > ? - 1h ALLOW FILTERING;
-- prepared (arg0(system._substract) timestamp)
-- returns (k int)
EXECUTE since ('2026-01-01 12:30+0000');
-- k int
-- 1
EXECUTE since ('2026-01-01 13:30+0000');
-- k int
-- (no rows)
PREPARE later AS UPDATE t SET day = ? + 2d WHERE k = -?;
-- prepared (arg0(system._add) date, arg0(system._negate) int)
EXECUTE later ('2026-01-01', -1);
-- ok
SELECT day FROM t;
-- day date
-- '2026-01-03'
PREPARE absolute AS SELECT k FROM t WHERE k = abs(?);
-- prepared (arg0(system.abs) int)
-- returns (k int)
EXECUTE absolute (-1);
-- k int
-- 1
PREPARE slice AS SELECT s[?..?] FROM t WHERE k = 1;
-- prepared (value(s) int, value(s) int)
-- returns (s[?..?] set<int>)
EXECUTE slice (2, unset);
-- s[?..?] set<int>
-- {2, 3}
EXECUTE slice (unset, 2);
-- s[?..?] set<int>
-- {1, 2}
PREPARE of_set AS DELETE s[?] FROM t WHERE k = 1;
-- prepared (value(s) int)
EXECUTE of_set (unset);
-- ok
PREPARE of_map AS DELETE m[?] FROM t WHERE k = 1;
-- prepared (key(m) int)
EXECUTE of_map (unset);
-- error INVALID: Invalid unset map key [errors#invalid]
SELECT s, m FROM t;
-- s set<int> | m map<int, int>
-- {1, 2, 3}  | {1: 1}

# What was prepared for a table that is gone does not count for the next one of its name.
PREPARE empty AS TRUNCATE t;
-- prepared ()
DROP TABLE t;
-- dropped table $KS.t
CREATE TABLE t (k int PRIMARY KEY, "as" int);
-- created table $KS.t
INSERT INTO t (k) VALUES (1);
-- ok
SELECT JSON as FROM t;
-- [json] text
-- '{"as": null}'
PREPARE empty AS TRUNCATE t;
-- prepared ()
EXECUTE empty ();
-- ok
SELECT * FROM t;
-- k int | as int
-- (no rows)
