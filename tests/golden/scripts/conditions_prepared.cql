# Markers in conditional statements.
CREATE TYPE pair (a int, b text);
-- created type $KS.pair
CREATE TABLE t (k int, c int, v int, l list<int>, s set<int>, m map<text, int>, u pair, PRIMARY KEY (k, c));
-- created table $KS.t
PREPARE create AS INSERT INTO t (k, c, v, l, s, m, u) VALUES (?, ?, ?, [1, 2], {1}, {'a': 1}, {a: 1}) IF NOT EXISTS USING TTL ?;
-- prepared (k int [key 0], c int, v int, [ttl] int)
EXECUTE create (1, 1, 1, unset);
-- [applied] boolean
-- true
EXECUTE create (1, 1, 2, 0);
-- [applied] boolean | k int | c int | l list<int> | m map<text, int> | s set<int> | u pair          | v int
-- false             | 1     | 1     | [1, 2]      | {'a': 1}         | {1}        | {a: 1, b: null} | 1
EXECUTE create (1, 2, unset, null);
-- [applied] boolean
-- true
EXECUTE create (null, 1, 2, 0);
-- error INVALID: Invalid null value in condition for column k [errors#invalid]
EXECUTE create (1, unset, 2, 0);
-- error INVALID: Invalid unset value for column c [errors#invalid]
PREPARE json AS INSERT INTO t JSON ? IF NOT EXISTS;
-- prepared ([json] text)
EXECUTE json ('{"k": 1, "c": 3}');
-- [applied] boolean
-- true
EXECUTE json ('{"k": 1, "c": 3}');
-- [applied] boolean | k int | c int | l list<int> | m map<text, int> | s set<int> | u pair | v int
-- false             | 1     | 3     | null        | null             | null       | null   | null
PREPARE exists AS DELETE FROM t WHERE k = ? AND c = ? IF EXISTS;
-- prepared (k int [key 0], c int)
EXECUTE exists (1, 3);
-- [applied] boolean
-- true
EXECUTE exists (1, 3);
-- [applied] boolean
-- false
PREPARE swap AS UPDATE t USING TTL ? SET v = ? WHERE k = ? AND c = ? IF v = ?;
-- prepared ([ttl] int, v int, k int [key 0], c int, v int)
EXECUTE swap (0, 2, 1, 1, 1);
-- [applied] boolean
-- true
EXECUTE swap (0, 2, 1, 1, 1);
-- [applied] boolean | v int
-- false             | 2
EXECUTE swap (0, unset, 1, 1, 2);
-- [applied] boolean
-- true
EXECUTE swap (0, 2, 1, 1, null);
-- [applied] boolean | v int
-- false             | 2
EXECUTE swap (0, 2, 1, 1, unset);
-- error INVALID: Invalid 'unset' value in condition (line 1:56 'v = ?') [errors#condition]
EXECUTE swap (0, 2, 1, 1, bytes(0x));
-- [applied] boolean | v int
-- false             | 2
EXECUTE swap (0, 2, 1, 1, bytes(0x01));
-- error INVALID: Invalid value for v: Expected 4 or 0 byte int (1) [errors#value]
PREPARE named AS UPDATE t SET v = :new WHERE k = :k AND c = 1 IF v >= :old AND v < :new;
-- prepared (new int, k int [key 0], old int, new int)
EXECUTE named {k: 1, old: 2, new: 3};
-- [applied] boolean
-- true
EXECUTE named {k: 1, old: null, new: 4};
-- error INVALID: Invalid comparison with null for operator ">=" (line 1:48 'v >= :old'); only =, != and IN take null or an empty non-frozen collection [errors#condition]
PREPARE among AS UPDATE t SET v = 3 WHERE k = 1 AND c = 1 IF v IN ?;
-- prepared (in(v) list<int>)
EXECUTE among ([1, 3]);
-- [applied] boolean
-- true
EXECUTE among ([1]);
-- [applied] boolean | v int
-- false             | 3
EXECUTE among ([]);
-- [applied] boolean | v int
-- false             | 3
EXECUTE among (null);
-- error INVALID: Invalid null list in IN condition (line 1:44 'v IN ?') [errors#condition]
EXECUTE among (unset);
-- error INVALID: Invalid 'unset' value in condition (line 1:44 'v IN ?') [errors#condition]
EXECUTE among (bytes(0x00000001ffffffff));
-- differs from Cassandra: A list bound to `IF v IN ?` cannot contain null; use `IN (?, ?)`.
-- error INVALID: Invalid value for in(v): Invalid list: null is not supported inside collections [errors#value]
PREPARE either AS UPDATE t SET v = 3 WHERE k = 1 AND c = 1 IF v IN (?, ?);
-- prepared (v int, v int)
EXECUTE either (null, 3);
-- [applied] boolean
-- true
EXECUTE either (unset, 3);
-- [applied] boolean
-- true
EXECUTE either (unset, 1);
-- [applied] boolean | v int
-- false             | 3
PREPARE single AS UPDATE t SET v = 3 WHERE k = 1 AND c = 1 IF v IN (?);
-- prepared (v int)
EXECUTE single (unset);
-- [applied] boolean | v int
-- false             | 3
PREPARE keys AS UPDATE t SET v = 3 WHERE k IN ? AND c = 1 IF v = 3;
-- prepared (in(k) list<int>)
EXECUTE keys ([1]);
-- error INVALID: IN on the partition key is not supported with conditional statements; use one statement for each partition [errors#condition]
PREPARE rows AS UPDATE t SET v = 3 WHERE k = 1 AND c IN ? IF v = 3;
-- prepared (in(c) list<int>)
EXECUTE rows ([1]);
-- error INVALID: IN on the clustering key columns is not supported with conditional statements; use a batch with one statement for each row [errors#condition]
EXECUTE rows ([1, 2]);
-- error INVALID: IN on the clustering key columns is not supported with conditional statements; use a batch with one statement for each row [errors#condition]
PREPARE whole AS UPDATE t SET v = 3 WHERE k = 1 AND c = 1 IF l = ? AND s = ? AND m = ? AND u = ?;
-- prepared (l list<int>, s set<int>, m map<text, int>, u pair)
EXECUTE whole ([1, 2], {1}, {'a': 1}, {a: 1, b: null});
-- [applied] boolean
-- true
EXECUTE whole ([1, 2], {1}, {'a': 1}, {a: 1});
-- [applied] boolean
-- true
EXECUTE whole ([], null, {}, null);
-- [applied] boolean | l list<int> | s set<int> | m map<text, int> | u pair
-- false             | [1, 2]      | {1}        | {'a': 1}         | {a: 1, b: null}
EXECUTE whole (unset, {1}, {'a': 1}, {a: 1});
-- differs from Cassandra: Where Cassandra fails with an internal error, Messina returns a result or INVALID.
-- error INVALID: Invalid 'unset' value in condition (line 1:44 'l = ?') [errors#condition]
EXECUTE whole ([1, 2], {1}, {'a': 1}, unset);
-- error INVALID: Invalid 'unset' value in condition (line 1:74 'u = ?') [errors#condition]
PREPARE parts AS UPDATE t SET v = 3 WHERE k = 1 AND c = 1 IF l[?] = ? AND m[?] = ? AND u.a = ?;
-- prepared (idx(l) int, value(l) int, key(m) text, value(m) int, u.a int)
EXECUTE parts (1, 2, 'a', 1, 1);
-- [applied] boolean
-- true
EXECUTE parts (5, null, 'z', null, null);
-- [applied] boolean | l list<int> | m map<text, int> | u pair
-- false             | [1, 2]      | {'a': 1}         | {a: 1, b: null}
EXECUTE parts (null, 2, 'a', 1, 1);
-- error INVALID: Invalid null value for element access (line 1:44 'l[?] = ?') [errors#condition]
EXECUTE parts (unset, 2, 'a', 1, 1);
-- differs from Cassandra: Where Cassandra fails with an internal error, Messina returns a result or INVALID.
-- error INVALID: Invalid 'unset' value in condition (line 1:44 'l[?] = ?') [errors#condition]
EXECUTE parts (-1, 2, 'a', 1, 1);
-- error INVALID: Invalid negative list index -1 (line 1:44 'l[?] = ?') [errors#condition]
EXECUTE parts (1, unset, 'a', 1, 1);
-- error INVALID: Invalid 'unset' value in condition (line 1:44 'l[?] = ?') [errors#condition]
EXECUTE parts (1, 2, null, 1, 1);
-- error INVALID: Invalid null value for element access (line 1:57 'm[?] = ?') [errors#condition]
EXECUTE parts (1, 2, unset, 1, 1);
-- differs from Cassandra: Invalid operands and list indexes (unset, null or negative) are rejected whatever the row contains.
-- error INVALID: Invalid 'unset' value in condition (line 1:57 'm[?] = ?') [errors#condition]
EXECUTE parts (1, 2, 'a', 1, unset);
-- error INVALID: Invalid 'unset' value in condition (line 1:70 'u.a = ?') [errors#condition]
PREPARE parts_in AS UPDATE t SET v = 3 WHERE k = 1 AND c = 1 IF l[0] IN ? AND m['a'] IN (?, ?) AND u.a IN ? AND l IN ? AND u IN (?);
-- prepared (in(value(l)) list<int>, value(m) int, value(m) int, in(u.a) list<int>, in(l) list<frozen<list<int>>>, u pair)
EXECUTE parts_in ([1], 0, 1, [1], [[1, 2]], {a: 1});
-- [applied] boolean
-- true
PREPARE contains AS UPDATE t SET v = 3 WHERE k = 1 AND c = 1 IF l CONTAINS ? AND s CONTAINS ? AND m CONTAINS ? AND m CONTAINS KEY ?;
-- prepared (value(l) int, value(s) int, value(m) int, key(m) text)
EXECUTE contains (2, 1, 1, 'a');
-- [applied] boolean
-- true
EXECUTE contains (2, 1, 1, 'b');
-- [applied] boolean | l list<int> | s set<int> | m map<text, int>
-- false             | [1, 2]      | {1}        | {'a': 1}
EXECUTE contains (null, 1, 1, 'a');
-- error INVALID: Invalid comparison with null for operator "CONTAINS" (line 1:44 'l CONTAINS ?'); only =, != and IN take null or an empty non-frozen collection [errors#condition]
EXECUTE contains (2, 1, 1, unset);
-- differs from Cassandra: Invalid operands and list indexes (unset, null or negative) are rejected whatever the row contains.
-- error INVALID: Invalid 'unset' value in condition (line 1:95 'm CONTAINS KEY ?') [errors#condition]
PREPARE index AS UPDATE t SET l[?] = ? WHERE k = 1 AND c = 1 IF v = ?;
-- prepared (idx(l) int, value(l) int, v int)
EXECUTE index (0, 5, 3);
-- [applied] boolean
-- true
EXECUTE index (0, unset, 3);
-- [applied] boolean
-- true
EXECUTE index (9, unset, 3);
-- differs from Cassandra: In a conditional statement, `l[i] = ?` with an unset value does not check the index.
-- [applied] boolean
-- true
EXECUTE index (null, 5, 3);
-- error INVALID: Invalid null value for list index (line 1:15 '?') [errors#invalid]
EXECUTE index (null, 5, 0);
-- differs from Cassandra: Invalid operands and list indexes (unset, null or negative) are rejected whatever the row contains.
-- error INVALID: Invalid null value for list index (line 1:15 '?') [errors#invalid]
PREPARE timestamp AS UPDATE t USING TIMESTAMP ? SET v = 1 WHERE k = 1 AND c = 1 IF EXISTS;
-- error INVALID: Cannot provide custom timestamp for conditional updates (line 1:7 't'); remove USING TIMESTAMP [errors#condition]
SELECT c, v, l FROM t;
-- c int | v int | l list<int>
-- 1     | 3     | [5, 2]
-- 2     | null  | [1, 2]

# The result follows the schema.
ALTER TABLE t ADD a int;
-- updated table $KS.t
PREPARE again AS INSERT INTO t (k, c) VALUES (?, ?) IF NOT EXISTS;
-- prepared (k int [key 0], c int)
EXECUTE again (1, 1);
-- each row:
--   [applied] boolean
--   k int
--   c int
--   a int
--   l list<int>
--   m map<text, int>
--   s set<int>
--   u pair
--   v int
-- row 1:
--   false
--   1
--   1
--   null
--   [5, 2]
--   {'a': 1}
--   {1}
--   {a: 1, b: null}
--   3
