# Conditions on columns that are named like keywords.
CREATE TABLE words (k int PRIMARY KEY, exists int, contains set<int>, key map<int, int>, "[applied]" int);
-- created table $KS.words
UPDATE words SET exists = 1, contains = {1}, key = {1: 1} WHERE k = 1 IF exists = null;
-- [applied] boolean
-- true
UPDATE words SET exists = 2 WHERE k = 1 IF exists IN (1) AND contains CONTAINS 1 AND key CONTAINS KEY 1;
-- [applied] boolean
-- true
UPDATE words SET exists = 2 WHERE k = 1 IF "[applied]" = 1;
-- [applied] boolean | [applied] int
-- false             | null
UPDATE words SET exists = 2 WHERE k = 1 IF (exists = 2);
-- error SYNTAX_ERROR: line 1:43 expected EXISTS or a column but found '(' [errors#syntax]

# Bound sets and maps need not be sorted.
CREATE TABLE t (a int, b text, c int, v int, w text, s set<int>, f frozen<map<int, int>>, id timeuuid, at timestamp, PRIMARY KEY ((a, b), c));
-- created table $KS.t
INSERT INTO t (a, b, c, s, f, id, at) VALUES (1, '', 1, {1, 2}, {1: 1, 2: 2}, 50554d6e-29bb-11e5-b345-feff819cdc9f, '2020-01-01 00:00Z') IF NOT EXISTS;
-- [applied] boolean
-- true
PREPARE sorted AS UPDATE t SET v = 1 WHERE a = ? AND b = ? AND c = 1 IF s = ? AND f = ?;
-- prepared (a int [key 0], b text [key 1], s set<int>, f map<int, int>)
EXECUTE sorted (1, '', {2, 1, 2}, {1: 1, 2: 2});
-- [applied] boolean
-- true
PREPARE listed AS UPDATE t SET v = 1 WHERE a = 1 AND b = '' AND c = 1 IF s IN ?;
-- prepared (in(s) list<frozen<set<int>>>)
EXECUTE listed ([{3}, {2, 1}]);
-- [applied] boolean
-- true

# Functions.
UPDATE t SET v = 2 WHERE a = 1 AND b = '' AND c = 1 IF id < now() AND at < current_timestamp() - 1d;
-- [applied] boolean
-- true
UPDATE t SET v = 2 WHERE a = 1 AND b = '' AND c = 1 IF id > max_timeuuid('2020-01-01');
-- [applied] boolean | id timeuuid
-- false             | 50554d6e-29bb-11e5-b345-feff819cdc9f
UPDATE t SET v = 2 WHERE a = 1 AND b = '' AND c = 1 IF v = from_json('2');
-- [applied] boolean
-- true
UPDATE t SET v = 2 WHERE a = 1 AND b = '' AND c = 1 IF v = 1 / 0;
-- error FUNCTION_FAILURE: the operation 'int / int' failed: / by zero [errors#function]
UPDATE t SET v = 2 WHERE a = 1 AND b = '' AND c = 1 IF writetime(v) = 1;
-- error SYNTAX_ERROR: line 1:64 expected a comparison, IN, CONTAINS, LIKE, BETWEEN, NOT or IS but found '(' [errors#syntax]
UPDATE t SET v = 2 WHERE a = 1 AND b IN ('', 'x') AND c = 1 IF v = 2;
-- error INVALID: IN on the partition key is not supported with conditional statements; use one statement for each partition [errors#condition]
UPDATE t SET v = 2 WHERE a = 1 AND c = 1 IF v = 2;
-- error INVALID: Some partition key parts are missing: b (line 1:0 'UPDATE t SET v = 2 WHERE a = 1 AND c = 1...') [errors#write]
UPDATE t SET v = 2 WHERE a = 1 AND b = '' AND c = 1 AND v = 2 IF v = 2;
-- error INVALID: Non PRIMARY KEY columns found in where clause: v (line 1:56 'v = 2'); SELECT the keys first, by an index or with ALLOW FILTERING, and write by those; to test a column of one row, use IF [errors#write]

INSERT INTO t (a, b, c, id, at) VALUES (4, '', 1, now(), current_timestamp()) IF NOT EXISTS;
-- [applied] boolean
-- true
SELECT c FROM t WHERE a = 4 AND b = '' AND id > max_timeuuid('2020-01-01') AND at > '2020-01-01' ALLOW FILTERING;
-- c int
-- 1
DELETE FROM t WHERE a = 4 AND b = '' AND c = 1 IF EXISTS;
-- [applied] boolean
-- true

# Rows and operands that are larger than a short read.
PREPARE large AS UPDATE t SET w = ? WHERE a = 1 AND b = '' AND c = 1 IF w = ?;
-- prepared (w text, w text)
EXECUTE large (repeat('x', 100000), null);
-- [applied] boolean
-- true
EXECUTE large (repeat('y', 300000), repeat('x', 100000));
-- [applied] boolean
-- true
UPDATE t SET v = 3 WHERE a = 1 AND b = '' AND c = 1 IF w > 'y' AND v = 2;
-- [applied] boolean
-- true
UPDATE t SET v = 4 WHERE a = 1 AND b = '' AND c = 1 IF v = 2;
-- [applied] boolean | v int
-- false             | 3
EXECUTE large ('small', repeat('y', 300000));
-- [applied] boolean
-- true
SELECT v, w FROM t;
-- v int | w text
-- 3     | 'small'

# Deleted rows do not exist.
INSERT INTO t (a, b, c) VALUES (2, '', 1);
-- ok
INSERT INTO t (a, b, c) VALUES (2, '', 2);
-- ok
DELETE FROM t WHERE a = 2 AND b = '' AND c > 1;
-- ok
UPDATE t SET v = 1 WHERE a = 2 AND b = '' AND c = 2 IF EXISTS;
-- [applied] boolean
-- false
DELETE FROM t WHERE a = 2 AND b = '';
-- ok
INSERT INTO t (a, b, c) VALUES (2, '', 1) IF NOT EXISTS;
-- [applied] boolean
-- true
SELECT c FROM t WHERE a = 2 AND b = '';
-- c int
-- 1

# A cell from the future is tested, but not overwritten.
UPDATE t USING TIMESTAMP 9000000000000000 SET v = 9 WHERE a = 3 AND b = '' AND c = 1;
-- ok
UPDATE t SET v = 1 WHERE a = 3 AND b = '' AND c = 1 IF v = 9;
-- differs from Cassandra: A conditional write returns a warning if it finds a cell with a later write time.
-- [applied] boolean
-- true
-- warning: The row has cells with a later write time than this conditional write, which does not change those; do not mix conditional and plain writes, or USING TIMESTAMP, on one row
SELECT v FROM t WHERE a = 3 AND b = '';
-- v int
-- 9

# Static lists in batches.
CREATE TABLE lists (k int, c int, s int static, l list<int> static, v int, PRIMARY KEY (k, c));
-- created table $KS.lists
INSERT INTO lists (k, c, l, v) VALUES (1, 1, [1, 2], 1);
-- ok
BEGIN BATCH UPDATE lists SET l[0] = 5 WHERE k = 1 IF s = null; UPDATE lists SET v = 2 WHERE k = 1 AND c = 1 IF v = 1; APPLY BATCH;
-- [applied] boolean
-- true
UPDATE lists SET v = 3, l = l - [2] WHERE k = 1 AND c = 1 IF v = 2;
-- [applied] boolean
-- true
UPDATE lists SET v = 3, l = l - [5] WHERE k = 1 AND c = 2 IF v = 2;
-- [applied] boolean | v int
-- false             | null
SELECT * FROM lists;
-- k int | c int | l list<int> | s int | v int
-- 1     | 1     | [5]         | null  | 3

# The order of a map's values is not that of its keys.
CREATE TABLE maps (k int PRIMARY KEY, v int, m map<text, int>);
-- created table $KS.maps
INSERT INTO maps (k, m) VALUES (1, {'a': -1});
-- ok
UPDATE maps SET v = 1 WHERE k = 1 IF m['a'] < 1;
-- differs from Cassandra: `IF m[k] < v` compares by the map's value type; Cassandra uses its key type.
-- [applied] boolean
-- true
