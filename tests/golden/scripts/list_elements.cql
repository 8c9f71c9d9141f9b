# Lists changed by index or by value: what needs a read before the write.
CREATE TABLE t (id int PRIMARY KEY, l list<int>, v int, n list<text>);
-- created table $KS.t
INSERT INTO t (id, l, v) VALUES (1, [10, 20, 30, 20], 1);
-- ok

# By index: set, null, delete.
UPDATE t SET l[0] = 11 WHERE id = 1;
-- ok
UPDATE t SET l[3] = 21, v = 2 WHERE id = 1;
-- ok
SELECT l, v FROM t WHERE id = 1;
-- l list<int>      | v int
-- [11, 20, 30, 21] | 2
UPDATE t SET l[1] = null WHERE id = 1;
-- ok
SELECT l FROM t WHERE id = 1;
-- l list<int>
-- [11, 30, 21]
DELETE l[0] FROM t WHERE id = 1;
-- ok
SELECT l FROM t WHERE id = 1;
-- l list<int>
-- [30, 21]
DELETE l[1], v FROM t WHERE id = 1;
-- ok
SELECT l, v FROM t WHERE id = 1;
-- l list<int> | v int
-- [30]        | null
DELETE l[0] FROM t WHERE id = 1;
-- ok
SELECT l, v FROM t WHERE id = 1;
-- l list<int> | v int
-- null        | null

# Indexes that do not exist, and lists that do not.
INSERT INTO t (id, l) VALUES (2, [1, 2, 3]);
-- ok
UPDATE t SET l[3] = 4 WHERE id = 2;
-- error INVALID: List index 3 out of bound, list has size 3 (line 1:15 '3'); list indexes start at 0 [errors#invalid]
UPDATE t SET l[-1] = 4 WHERE id = 2;
-- error INVALID: List index -1 out of bound, list has size 3 (line 1:15 '-1'); list indexes start at 0 [errors#invalid]
UPDATE t SET v = 5, l[9] = 4 WHERE id = 2;
-- error INVALID: List index 9 out of bound, list has size 3 (line 1:22 '9'); list indexes start at 0 [errors#invalid]
UPDATE t SET l[3] = null WHERE id = 2;
-- error INVALID: List index 3 out of bound, list has size 3 (line 1:15 '3'); list indexes start at 0 [errors#invalid]
DELETE l[3] FROM t WHERE id = 2;
-- error INVALID: List index 3 out of bound, list has size 3 (line 1:9 '3'); list indexes start at 0 [errors#invalid]
DELETE l[-1] FROM t WHERE id = 2;
-- error INVALID: List index -1 out of bound, list has size 3 (line 1:9 '-1'); list indexes start at 0 [errors#invalid]
UPDATE t SET l[null] = 4 WHERE id = 2;
-- error INVALID: Invalid null value for list index (line 1:15 'null') [errors#invalid]
DELETE l[null] FROM t WHERE id = 2;
-- error INVALID: Invalid null value for list index (line 1:9 'null') [errors#invalid]
UPDATE t SET l['a'] = 4 WHERE id = 2;
-- error INVALID: Invalid STRING constant (a) for "idx(l)" of type int (line 1:15 ''a'') [errors#value]
DELETE l[99999999999] FROM t WHERE id = 2;
-- error INVALID: Unable to make int from '99999999999': expected an integer within the range of the type (line 1:9 '99999999999') [errors#value]
UPDATE t SET l[0] = 'text' WHERE id = 2;
-- error INVALID: Invalid STRING constant (text) for "value(l)" of type int (line 1:20 ''text'') [errors#value]
SELECT l, v FROM t WHERE id = 2;
-- l list<int> | v int
-- [1, 2, 3]   | null
UPDATE t SET n[0] = 'a' WHERE id = 2;
-- error INVALID: Attempted to set an element on a list which is null (line 1:15 '0') [errors#invalid]
DELETE n[0] FROM t WHERE id = 2;
-- error INVALID: Attempted to delete an element from a list which is null (line 1:9 '0') [errors#invalid]
UPDATE t SET l[0] = 1 WHERE id = 404;
-- error INVALID: Attempted to set an element on a list which is null (line 1:15 '0') [errors#invalid]
DELETE l[0] FROM t WHERE id = 404;
-- error INVALID: Attempted to delete an element from a list which is null (line 1:9 '0') [errors#invalid]
UPDATE t SET l = l - [1] WHERE id = 404;
-- ok
SELECT * FROM t WHERE id = 404;
-- id int | l list<int> | n list<text> | v int
-- (no rows)

# By value.
INSERT INTO t (id, l, n) VALUES (3, [1, 2, 3, 2, 1, 4], ['a', '', 'b']);
-- ok
UPDATE t SET l = l - [2, 9] WHERE id = 3;
-- ok
SELECT l FROM t WHERE id = 3;
-- l list<int>
-- [1, 3, 1, 4]
UPDATE t SET l -= [1], n -= ['', 'a'] WHERE id = 3;
-- ok
SELECT l, n FROM t WHERE id = 3;
-- l list<int> | n list<text>
-- [3, 4]      | ['b']
UPDATE t SET l = l - [] WHERE id = 3;
-- ok
UPDATE t SET l = l - null WHERE id = 3;
-- ok
UPDATE t SET l = l - {3} WHERE id = 3;
-- error INVALID: Invalid set literal for l of type list<int> (line 1:21 '{3}') [errors#value]
UPDATE t SET l = l - 3 WHERE id = 3;
-- error INVALID: Invalid INTEGER constant (3) for "l" of type list<int> (line 1:21 '3') [errors#value]
UPDATE t SET l = l - [null] WHERE id = 3;
-- error INVALID: null is not supported inside collections (line 1:22 'null') [errors#value]
UPDATE t SET l = [3] - l WHERE id = 3;
-- error SYNTAX_ERROR: line 1:23 write a string as 'l' (expected a value but found 'l') [errors#syntax]
SELECT l FROM t WHERE id = 3;
-- l list<int>
-- [3, 4]
UPDATE t SET l = l - [3, 4] WHERE id = 3;
-- ok
SELECT l, n FROM t WHERE id = 3;
-- l list<int> | n list<text>
-- null        | ['b']

# Several changes in one statement see each other.
INSERT INTO t (id, l) VALUES (4, [1, 2, 3]);
-- ok
UPDATE t SET l = l + [4], l[3] = 44 WHERE id = 4;
-- ok
SELECT l FROM t WHERE id = 4;
-- l list<int>
-- [1, 2, 3, 44]
UPDATE t SET l = [0] + l, l[0] = 9 WHERE id = 4;
-- ok
SELECT l FROM t WHERE id = 4;
-- l list<int>
-- [9, 1, 2, 3, 44]
UPDATE t SET l[0] = 7, l = [0] + l WHERE id = 4;
-- ok
SELECT l FROM t WHERE id = 4;
-- l list<int>
-- [0, 7, 1, 2, 3, 44]
UPDATE t SET l[0] = 5, l[0] = 3 WHERE id = 4;
-- ok
SELECT l FROM t WHERE id = 4;
-- l list<int>
-- [5, 7, 1, 2, 3, 44]
UPDATE t SET l = l - [5], l[0] = 8, l = l + [8] WHERE id = 4;
-- ok
SELECT l FROM t WHERE id = 4;
-- l list<int>
-- [8, 1, 2, 3, 44, 8]
UPDATE t SET l = l + [8], l = l - [8] WHERE id = 4;
-- ok
SELECT l FROM t WHERE id = 4;
-- l list<int>
-- [1, 2, 3, 44]
DELETE l[0], l[0] FROM t WHERE id = 4;
-- ok
SELECT l FROM t WHERE id = 4;
-- l list<int>
-- [3, 44]
DELETE l, l[0] FROM t WHERE id = 4;
-- error INVALID: Attempted to delete an element from a list which is null (line 1:12 '0') [errors#invalid]
SELECT l FROM t WHERE id = 4;
-- l list<int>
-- [3, 44]
UPDATE t SET l = [1], l[0] = 2 WHERE id = 4;
-- error SYNTAX_ERROR: Multiple incompatible setting of column l (line 1:22 'l[0] = 2') [errors#write]
UPDATE t SET l[0] = 2, l = [1] WHERE id = 4;
-- error SYNTAX_ERROR: Multiple incompatible setting of column l (line 1:23 'l = [1]') [errors#write]
UPDATE t SET l = l + [1], l[0] = 2 WHERE id = 405;
-- ok
SELECT id, l, v FROM t WHERE id = 405;
-- id int | l list<int> | v int
-- 405    | [2]         | null

# Write times and TTL belong to the cells written.
UPDATE t USING TIMESTAMP 1000 SET l = [1, 2, 3] WHERE id = 5;
-- ok
UPDATE t USING TIMESTAMP 900 SET l[0] = 0 WHERE id = 5;
-- ok
DELETE l[1] FROM t USING TIMESTAMP 900 WHERE id = 5;
-- ok
UPDATE t USING TIMESTAMP 900 SET l = l - [3] WHERE id = 5;
-- ok
SELECT l FROM t WHERE id = 5;
-- l list<int>
-- [1, 2, 3]
UPDATE t USING TIMESTAMP 1001 SET l[0] = 0 WHERE id = 5;
-- ok
DELETE l[1] FROM t USING TIMESTAMP 1001 WHERE id = 5;
-- ok
SELECT l FROM t WHERE id = 5;
-- l list<int>
-- [0, 3]
@timestamp 1002 UPDATE t SET l[0] = 100 WHERE id = 5;
-- ok
UPDATE t USING TIMESTAMP 1001 SET l[0] = 200 WHERE id = 5;
-- ok
SELECT l FROM t WHERE id = 5;
-- l list<int>
-- [100, 3]
UPDATE t USING TTL 100000 AND TIMESTAMP 1003 SET l[0] = 7 WHERE id = 5;
-- ok
SELECT l FROM t WHERE id = 5;
-- l list<int>
-- [7, 3]
UPDATE t USING TTL 100000 SET l[0] = 8, l[9] = 9 WHERE id = 5;
-- error INVALID: List index 9 out of bound, list has size 2 (line 1:42 '9'); list indexes start at 0 [errors#invalid]

# Clustering columns, statics, IN.
CREATE TABLE c (p int, c int, s list<int> static, l list<int>, v int, PRIMARY KEY (p, c));
-- created table $KS.c
INSERT INTO c (p, c, s, l) VALUES (1, 1, [1, 2], [1, 2, 3]);
-- ok
INSERT INTO c (p, c, l) VALUES (1, 2, [4, 5, 6]);
-- ok
INSERT INTO c (p, c, l) VALUES (2, 1, [7, 8, 9]);
-- ok
UPDATE c SET l[1] = 0 WHERE p IN (1, 2) AND c = 1;
-- ok
SELECT p, c, l, s FROM c;
-- p int | c int | l list<int> | s list<int>
-- 1     | 1     | [1, 0, 3]   | [1, 2]
-- 1     | 2     | [4, 5, 6]   | [1, 2]
-- 2     | 1     | [7, 0, 9]   | null
UPDATE c SET l = l - [3, 4, 9] WHERE p = 1 AND c IN (1, 2, 3);
-- ok
SELECT p, c, l, s FROM c;
-- p int | c int | l list<int> | s list<int>
-- 1     | 1     | [1, 0]      | [1, 2]
-- 1     | 2     | [5, 6]      | [1, 2]
-- 2     | 1     | [7, 0, 9]   | null
UPDATE c SET l = l - [7] WHERE p IN (1, 2) AND c IN (1, 2);
-- ok
SELECT p, c, l, s FROM c;
-- p int | c int | l list<int> | s list<int>
-- 1     | 1     | [1, 0]      | [1, 2]
-- 1     | 2     | [5, 6]      | [1, 2]
-- 2     | 1     | [0, 9]      | null
UPDATE c SET l[0] = 9 WHERE p = 1 AND c IN (1, 2, 3);
-- error INVALID: Attempted to set an element on a list which is null (line 1:15 '0') [errors#invalid]
DELETE l[0] FROM c WHERE p = 1 AND (c) IN ((1), (2));
-- ok
SELECT p, c, l, s FROM c;
-- p int | c int | l list<int> | s list<int>
-- 1     | 1     | [0]         | [1, 2]
-- 1     | 2     | [6]         | [1, 2]
-- 2     | 1     | [0, 9]      | null
UPDATE c SET s[1] = 22 WHERE p = 1;
-- ok
UPDATE c SET s[0] = 11, l[0] = 12 WHERE p = 1 AND c = 1;
-- ok
SELECT p, c, l, s FROM c;
-- p int | c int | l list<int> | s list<int>
-- 1     | 1     | [12]        | [11, 22]
-- 1     | 2     | [6]         | [11, 22]
-- 2     | 1     | [0, 9]      | null
UPDATE c SET s = s - [11], v = 3 WHERE p = 1 AND c = 3;
-- ok
DELETE s[0] FROM c WHERE p = 1;
-- ok
DELETE s[0] FROM c WHERE p = 1;
-- error INVALID: Attempted to delete an element from a list which is null (line 1:9 '0') [errors#invalid]
SELECT p, c, l, s, v FROM c;
-- p int | c int | l list<int> | s list<int> | v int
-- 1     | 1     | [12]        | null        | null
-- 1     | 2     | [6]         | null        | null
-- 1     | 3     | null        | null        | 3
-- 2     | 1     | [0, 9]      | null        | null
UPDATE c SET s = [1, 2] WHERE p = 3;
-- ok
UPDATE c SET s[0] = 3 WHERE p = 3;
-- ok
UPDATE c SET s[1] = 4, v = 1 WHERE p = 3 AND c = 1;
-- ok
UPDATE c SET s[1] = 5, l[0] = 1 WHERE p = 3 AND c = 1;
-- error INVALID: Attempted to set an element on a list which is null (line 1:25 '0') [errors#invalid]
SELECT p, c, l, s, v FROM c WHERE p = 3;
-- p int | c int | l list<int> | s list<int> | v int
-- 3     | 1     | null        | [3, 4]      | 1
UPDATE c SET l[0] = 1 WHERE p = 1 AND c > 0;
-- error INVALID: Slice restrictions are not supported on the clustering columns in UPDATE statements (line 1:7 'c') [errors#write]
UPDATE c SET l[0] = 1 WHERE p = 1;
-- error INVALID: Some clustering keys are missing: c (line 1:7 'c') [errors#write]
DELETE l[0] FROM c WHERE p = 1;
-- error INVALID: Some clustering keys are missing: c (line 1:17 'c') [errors#write]
DELETE FROM c WHERE p = 1 AND c > 1;
-- ok
UPDATE c SET l[0] = 1 WHERE p = 1 AND c = 2;
-- error INVALID: Attempted to set an element on a list which is null (line 1:15 '0') [errors#invalid]

# Prepared.
INSERT INTO t (id, l, v) VALUES (6, [1, 2, 3, 4, 5], 0);
-- ok
PREPARE set_one AS UPDATE t SET l[?] = ? WHERE id = ?;
-- prepared (idx(l) int, value(l) int, id int [key 0])
PREPARE set_named AS UPDATE t SET l[:i] = :x, v = :x WHERE id = :id;
-- prepared (i int, x int, x int, id int [key 0])
PREPARE delete_one AS DELETE l[?] FROM t WHERE id = ?;
-- prepared (idx(l) int, id int [key 0])
PREPARE remove AS UPDATE t SET l = l - ? WHERE id = ?;
-- prepared (l list<int>, id int [key 0])
EXECUTE set_one (0, 11, 6);
-- ok
EXECUTE set_one (1, null, 6);
-- ok
EXECUTE set_named {i: 1, x: 33, id: 6};
-- ok
SELECT l, v FROM t WHERE id = 6;
-- l list<int>    | v int
-- [11, 33, 4, 5] | 33
EXECUTE set_one (0, unset, 6);
-- ok
EXECUTE set_one (9, unset, 6);
-- error INVALID: List index 9 out of bound, list has size 4 (line 1:15 '?'); list indexes start at 0 [errors#invalid]
EXECUTE set_one (unset, 1, 6);
-- error INVALID: Invalid unset value for list index (line 1:15 '?') [errors#invalid]
EXECUTE set_one (null, 1, 6);
-- error INVALID: Invalid null value for list index (line 1:15 '?') [errors#invalid]
EXECUTE set_one (9, 1, 6);
-- error INVALID: List index 9 out of bound, list has size 4 (line 1:15 '?'); list indexes start at 0 [errors#invalid]
EXECUTE delete_one (unset, 6);
-- ok
EXECUTE delete_one (null, 6);
-- error INVALID: Invalid null value for list index (line 1:9 '?') [errors#invalid]
EXECUTE delete_one (9, 6);
-- error INVALID: List index 9 out of bound, list has size 4 (line 1:9 '?'); list indexes start at 0 [errors#invalid]
EXECUTE delete_one (3, 6);
-- ok
SELECT l, v FROM t WHERE id = 6;
-- l list<int> | v int
-- [11, 33, 4] | 33
EXECUTE remove (null, 6);
-- ok
EXECUTE remove (unset, 6);
-- ok
EXECUTE remove ([], 6);
-- ok
EXECUTE remove ([4, 7], 6);
-- ok
SELECT l, v FROM t WHERE id = 6;
-- l list<int> | v int
-- [11, 33]    | 33

# In a batch each statement sees what was there before the batch.
INSERT INTO t (id, l) VALUES (7, [1, 2, 3]);
-- ok
BEGIN BATCH UPDATE t SET l = l + [4] WHERE id = 7; DELETE l[0] FROM t WHERE id = 7; DELETE l[1] FROM t WHERE id = 7; UPDATE t SET l[2] = 33 WHERE id = 7; APPLY BATCH;
-- ok
SELECT l FROM t WHERE id = 7;
-- l list<int>
-- [33, 4]
BEGIN BATCH UPDATE t SET l = l + [5] WHERE id = 7; UPDATE t SET l[2] = 6 WHERE id = 7; APPLY BATCH;
-- error INVALID: List index 2 out of bound, list has size 2 (line 1:66 '2'); list indexes start at 0 [errors#invalid]
BEGIN BATCH INSERT INTO t (id, l) VALUES (8, [1]); UPDATE t SET l[0] = 2 WHERE id = 8; APPLY BATCH;
-- error INVALID: Attempted to set an element on a list which is null (line 1:66 '0') [errors#invalid]
BEGIN BATCH UPDATE t SET l = l + [5] WHERE id = 7; UPDATE t SET l[3] = 6 WHERE id = 7; APPLY BATCH;
-- error INVALID: List index 3 out of bound, list has size 2 (line 1:66 '3'); list indexes start at 0 [errors#invalid]
SELECT l FROM t WHERE id = 7;
-- l list<int>
-- [33, 4]
SELECT l FROM t WHERE id = 8;
-- l list<int>
-- (no rows)
BEGIN UNLOGGED BATCH UPDATE t SET l = l - [33] WHERE id = 7; UPDATE t SET v = 1 WHERE id = 8; APPLY BATCH;
-- ok
SELECT id, l, v FROM t WHERE id = 7;
-- id int | l list<int> | v int
-- 7      | [4]         | null
SELECT id, l, v FROM t WHERE id = 8;
-- id int | l list<int> | v int
-- 8      | null        | 1
INSERT INTO t (id, l) VALUES (7, [1, 2, 3]);
-- ok
BATCH UNLOGGED set_one (0, 9, 7), delete_one (1, 7), remove ([3], 7), set_named (0, 8, 8, 7);
-- ok
SELECT l, v FROM t WHERE id = 7;
-- l list<int> | v int
-- [9]         | 8
BATCH LOGGED set_one (0, 5, 7), delete_one (7, 7);
-- error INVALID: List index 7 out of bound, list has size 1 (line 1:9 '?'); list indexes start at 0 [errors#invalid]
SELECT l FROM t WHERE id = 7;
-- l list<int>
-- [9]
BEGIN BATCH USING TIMESTAMP 5 UPDATE t SET l[0] = 0 WHERE id = 7; APPLY BATCH;
-- ok
SELECT l FROM t WHERE id = 7;
-- l list<int>
-- [9]

# Levels: one that cannot be read at is refused.
@consistency ONE UPDATE t SET l[0] = 91 WHERE id = 7;
-- ok
@consistency LOCAL_ONE UPDATE t SET l = l - [92] WHERE id = 7;
-- ok
@consistency QUORUM DELETE l[0] FROM t WHERE id = 404;
-- error INVALID: Attempted to delete an element from a list which is null (line 1:9 '0') [errors#invalid]
@consistency ALL UPDATE t SET l[0] = 93 WHERE id = 7;
-- ok
@consistency ANY UPDATE t SET l[0] = 94 WHERE id = 7;
-- error INVALID: read before write of a list failed: ANY ConsistencyLevel is only supported for writes [errors#invalid]
@consistency ANY UPDATE t SET l = l - [93] WHERE id = 7;
-- error INVALID: read before write of a list failed: ANY ConsistencyLevel is only supported for writes [errors#invalid]
@consistency ANY UPDATE t SET l = l + [95] WHERE id = 7;
-- ok
@consistency SERIAL UPDATE t SET l[0] = 96 WHERE id = 7;
-- error INVALID: You must use conditional updates for serializable writes [errors#invalid]
@consistency THREE UPDATE t SET l[0] = 97 WHERE id = 7;
-- error UNAVAILABLE (THREE, 3 required, 1 alive): Cannot achieve consistency level for cl THREE. Requires 3, alive 1 [errors#unavailable]
SELECT l FROM t WHERE id = 7;
-- l list<int>
-- [93, 95]

# Elements with parts, and frozen lists.
CREATE TYPE pair (x int, y text);
-- created type $KS.pair
CREATE TABLE f (id int PRIMARY KEY, fl frozen<list<int>>, lp list<frozen<pair>>, ll list<frozen<list<int>>>, d list<decimal>);
-- created table $KS.f
INSERT INTO f (id, fl, lp, ll, d) VALUES (1, [1], [{x: 1, y: 'a'}, {x: 2}], [[1], [2, 3]], [1.0, 2]);
-- ok
UPDATE f SET fl[0] = 2 WHERE id = 1;
-- error INVALID: Invalid operation ([]) for column fl of type frozen<list<int>> (line 1:13 'fl'); only elements of non-frozen collections and fields of non-frozen user types can be updated individually [errors#write]
UPDATE f SET fl = fl - [1] WHERE id = 1;
-- error INVALID: Invalid operation (-) for column fl of type frozen<list<int>> (line 1:13 'fl'); only elements of non-frozen collections and fields of non-frozen user types can be updated individually [errors#write]
DELETE fl[0] FROM f WHERE id = 1;
-- error INVALID: Invalid operation ([]) for column fl of type frozen<list<int>> (line 1:7 'fl'); only elements of non-frozen collections and fields of non-frozen user types can be updated individually [errors#write]
UPDATE f SET lp[1] = {x: 3, y: 'b'}, ll = ll - [[1]] WHERE id = 1;
-- ok
UPDATE f SET lp = lp - [{x: 1, y: 'a'}], ll[0] = [9] WHERE id = 1;
-- ok
UPDATE f SET d = d - [1.00, 2] WHERE id = 1;
-- ok
SELECT * FROM f WHERE id = 1;
-- id int | d list<decimal> | fl list<int> | ll list<frozen<list<int>>> | lp list<frozen<pair>>
-- 1      | [1.0]           | [1]          | [[9]]                      | [{x: 3, y: 'b'}]
UPDATE f SET lp[0].x = 1 WHERE id = 1;
-- error SYNTAX_ERROR: line 1:18 expected '=' but found '.' [errors#syntax]
PREPARE parts AS UPDATE f SET lp[?] = ?, ll[?] = ?, d = d - ? WHERE id = ?;
-- prepared (idx(lp) int, value(lp) pair, idx(ll) int, value(ll) list<int>, d list<decimal>, id int [key 0])
EXECUTE parts (0, {x: 5, y: 'e'}, 0, [6, 6], [1.0], 1);
-- ok
SELECT * FROM f WHERE id = 1;
-- id int | d list<decimal> | fl list<int> | ll list<frozen<list<int>>> | lp list<frozen<pair>>
-- 1      | null            | [1]          | [[6, 6]]                   | [{x: 5, y: 'e'}]

# What the markers for parts are called.
CREATE TABLE m (id int PRIMARY KEY, s set<int>, m map<text, bigint>, u pair);
-- created table $KS.m
PREPARE parts_of AS UPDATE m SET m[?] = ?, s = s - ?, m = m - ?, u.x = ? WHERE id = ?;
-- prepared (key(m) text, value(m) bigint, s set<int>, m set<text>, u.x int, id int [key 0])
PREPARE delete_parts AS DELETE m[?], s[?] FROM m WHERE id = ?;
-- prepared (key(m) text, value(s) int, id int [key 0])
