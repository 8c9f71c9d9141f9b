# BEGIN TRANSACTION, as in Cassandra 6.0-alpha2.
CREATE TYPE point (a int, b text);
-- created type $KS.point
CREATE TABLE t (k int PRIMARY KEY, v int, w bigint, s text, d decimal) WITH transactional_mode = 'full';
-- created table $KS.t
CREATE TABLE r (k int, c int, st int STATIC, v int, w int, PRIMARY KEY (k, c)) WITH transactional_mode = 'full';
-- created table $KS.r
CREATE TABLE m (k int PRIMARY KEY, l list<int>, s set<text>, m map<text, int>, u point, fl frozen<list<int>>) WITH transactional_mode = 'full';
-- created table $KS.m
CREATE TABLE held (k int, test text, PRIMARY KEY (k, test)) WITH transactional_mode = 'full';
-- created table $KS.held
CREATE TABLE plain (k int PRIMARY KEY, v int);
-- created table $KS.plain
BEGIN TRANSACTION INSERT INTO t (k, v, w, s, d) VALUES (1, 10, 20, 'a', 1.50); INSERT INTO t (k, s, w) VALUES (2, '', blob_as_bigint(0x)); INSERT INTO r (k, c, st, v) VALUES (1, 1, 7, 1); INSERT INTO r (k, c, v) VALUES (1, 2, 2); INSERT INTO r (k, st) VALUES (2, 8); INSERT INTO held JSON '{"k": 0, "test": "no condition"}'; COMMIT TRANSACTION;
-- ok
BEGIN TRANSACTION INSERT INTO m (k, l, s, m, u, fl) VALUES (1, [1, 2, 3], {'a', 'b'}, {'a': 1, 'b': 2}, {a: 1, b: 'x'}, [4, 5]); COMMIT TRANSACTION;
-- ok

# References give one row, with nulls for a missing one.
BEGIN TRANSACTION LET x = (SELECT * FROM t WHERE k = 1); LET noRow = (SELECT * FROM t WHERE k = 9); SELECT x.k, x.v, x.v, x.s, noRow.k, noRow.v; COMMIT TRANSACTION;
-- x.k int | x.v int | x.v int | x.s text | noRow.k int | noRow.v int
-- 1       | 10      | 10      | 'a'      | null        | null
BEGIN TRANSACTION LET x = (SELECT v + 1 FROM t WHERE k IN (1) LIMIT 2); SELECT x.v; COMMIT TRANSACTION;
-- x.v int
-- 10
BEGIN TRANSACTION LET x = (SELECT * FROM r WHERE k = 1 AND c > 1 LIMIT 1); LET y = (SELECT * FROM r WHERE k = 1 AND c IN (2, 1)); SELECT x.c, x.st, x.v, y.v; COMMIT TRANSACTION;
-- x.c int | x.st int | x.v int | y.v int
-- 2       | 7        | 2       | 1
BEGIN TRANSACTION LET x = (SELECT * FROM r WHERE k = 2 LIMIT 1); LET y = (SELECT * FROM r WHERE k = 1 AND c = 9); SELECT x.k, x.c, x.st, y.st; COMMIT TRANSACTION;
-- x.k int | x.c int | x.st int | y.st int
-- 2       | null    | 8        | null
BEGIN TRANSACTION LET x = (SELECT * FROM m WHERE k = 1); SELECT x.l, x.s, x.m, x.u, x.fl; COMMIT TRANSACTION;
-- x.l list<int> | x.s set<text> | x.m map<text, int> | x.u point      | x.fl list<int>
-- [1, 2, 3]     | {'a', 'b'}    | {'a': 1, 'b': 2}   | {a: 1, b: 'x'} | [4, 5]
BEGIN TRANSACTION LET x = (SELECT * FROM m WHERE k = 1); SELECT x.l[0], x.l[7], x.s['a'], x.m['b'], x.m['z'], x.u.b; COMMIT TRANSACTION;
-- differs from Cassandra: A selected element or field is named as it was written, such as `x.m['a']`.
-- x.l[0] int | x.l[7] int | x.s['a'] text | x.m['b'] int | x.m['z'] int | x.u.b text
-- 1          | null       | 'a'           | 2            | null         | 'x'

# SELECT ... FROM has no pages, and sees the rows before the writes.
@page 1 BEGIN TRANSACTION SELECT k, v FROM t WHERE k IN (2, 1, 9); COMMIT TRANSACTION;
-- k int | v int
-- 1     | 10
-- 2     | null
BEGIN TRANSACTION SELECT * FROM r WHERE k IN (1, 2) PER PARTITION LIMIT 1; COMMIT TRANSACTION;
-- k int | c int | st int | v int | w int
-- 1     | 1     | 7      | 1     | null
-- 2     | null  | 8      | null  | null
BEGIN TRANSACTION SELECT DISTINCT k, st FROM r WHERE k = 1; COMMIT TRANSACTION;
-- k int | st int
-- 1     | 7
BEGIN TRANSACTION LET x = (SELECT v FROM r WHERE k = 1 LIMIT 1); SELECT JSON c, v + 1 AS n FROM r WHERE k = 1; COMMIT TRANSACTION;
-- [json] text
-- '{"c": 1, "n": 2}'
-- '{"c": 2, "n": 3}'
BEGIN TRANSACTION SELECT * FROM r WHERE k = 1 AND c = 1 AND v = 2 ALLOW FILTERING; UPDATE r SET v += 1 WHERE k = 1 AND c = 1; COMMIT TRANSACTION;
-- k int | c int | st int | v int | w int
-- (no rows)
BEGIN TRANSACTION SELECT c, v FROM r WHERE k = 1 AND v = 2 ALLOW FILTERING; COMMIT TRANSACTION;
-- c int | v int
-- 1     | 2
-- 2     | 2
BEGIN TRANSACTION SELECT k FROM t WHERE k IN (); COMMIT TRANSACTION;
-- differs from Cassandra: Where Cassandra fails with an internal error, Messina returns a result or INVALID.
-- k int
-- (no rows)

# Each condition that holds leaves a row.
BEGIN TRANSACTION LET x = (SELECT * FROM t WHERE k = 1); IF x IS NULL THEN INSERT INTO held (k, test) VALUES (0, $$x IS NULL$$); END IF COMMIT TRANSACTION;
-- ok
BEGIN TRANSACTION LET x = (SELECT * FROM t WHERE k = 1); IF x IS NOT NULL AND x.k = 1 THEN INSERT INTO held (k, test) VALUES (0, $$x IS NOT NULL AND x.k = 1$$); END IF COMMIT TRANSACTION;
-- ok
BEGIN TRANSACTION LET x = (SELECT * FROM t WHERE k = 1); IF 11 > x.v THEN INSERT INTO held (k, test) VALUES (0, $$11 > x.v$$); END IF COMMIT TRANSACTION;
-- ok
BEGIN TRANSACTION LET x = (SELECT * FROM t WHERE k = 1); IF 11 <= x.v THEN INSERT INTO held (k, test) VALUES (0, $$11 <= x.v$$); END IF COMMIT TRANSACTION;
-- ok
BEGIN TRANSACTION LET x = (SELECT * FROM t WHERE k = 1); IF x.v >= 5 + 5 AND x.d = 1.5 THEN INSERT INTO held (k, test) VALUES (0, $$x.v >= 5 + 5 AND x.d = 1.5$$); END IF COMMIT TRANSACTION;
-- ok
BEGIN TRANSACTION LET x = (SELECT * FROM t WHERE k = 1); IF x.v = 10 AND x.s != 'a' THEN INSERT INTO held (k, test) VALUES (0, $$x.v = 10 AND x.s != 'a'$$); END IF COMMIT TRANSACTION;
-- ok
BEGIN TRANSACTION LET x = (SELECT * FROM t WHERE k = 2); IF x.v != 1 THEN INSERT INTO held (k, test) VALUES (0, $$x.v != 1$$); END IF COMMIT TRANSACTION;
-- ok
BEGIN TRANSACTION LET x = (SELECT * FROM t WHERE k = 2); IF x.v IS NULL AND x.w IS NULL AND x.s = '' THEN INSERT INTO held (k, test) VALUES (0, $$x.v IS NULL AND x.w IS NULL AND x.s = ''$$); END IF COMMIT TRANSACTION;
-- ok
BEGIN TRANSACTION LET x = (SELECT * FROM r WHERE k = 2 LIMIT 1); IF x IS NOT NULL THEN INSERT INTO held (k, test) VALUES (0, $$only static cells$$); END IF COMMIT TRANSACTION;
-- ok
BEGIN TRANSACTION LET x = (SELECT * FROM r WHERE k = 1 AND c = 9); IF x IS NULL THEN INSERT INTO held (k, test) VALUES (0, $$no such row$$); END IF COMMIT TRANSACTION;
-- ok
BEGIN TRANSACTION LET x = (SELECT * FROM m WHERE k = 1); IF x.l = [1, 2, 3] AND x.s > {'a'} THEN INSERT INTO held (k, test) VALUES (0, $$x.l = [1, 2, 3] AND x.s > {'a'}$$); END IF COMMIT TRANSACTION;
-- ok
BEGIN TRANSACTION LET x = (SELECT * FROM m WHERE k = 1); IF x.l[1] = 2 AND x.m['a'] = 1 AND x.u.a = 1 AND x.m['z'] IS NULL THEN INSERT INTO held (k, test) VALUES (0, $$x.l[1] = 2 AND x.m['a'] = 1 AND x.u.a = 1 AND x.m['z'] IS NULL$$); END IF COMMIT TRANSACTION;
-- ok
SELECT test FROM held WHERE k = 0;
-- test text
-- '11 > x.v'
-- 'no condition'
-- 'no such row'
-- 'only static cells'
-- 'x IS NOT NULL AND x.k = 1'
-- 'x.l = [1, 2, 3] AND x.s > {''a''}'
-- 'x.l[1] = 2 AND x.m[''a''] = 1 AND x.u.a = 1 AND x.m[''z''] IS NULL'
-- 'x.v >= 5 + 5 AND x.d = 1.5'
-- 'x.v IS NULL AND x.w IS NULL AND x.s = '''''

# Integers wrap, and a null operand changes nothing.
BEGIN TRANSACTION LET x = (SELECT * FROM t WHERE k = 1); UPDATE t SET v += 2147483647, w = w - 1, s += 'b', d -= x.d WHERE k = 1; INSERT INTO t (k, v, w, s) VALUES (3, x.v, x.w, x.s); COMMIT TRANSACTION;
-- ok
BEGIN TRANSACTION LET x = (SELECT * FROM t WHERE k = 9); UPDATE t SET v += x.v, w -= 1 + 2, s = x.s, d += 1 WHERE k = 3; UPDATE t SET v += 1 WHERE k = 4; COMMIT TRANSACTION;
-- ok
SELECT * FROM t WHERE k IN (1, 3, 4);
-- k int | d decimal | s text | v int       | w bigint
-- 1     | 0.00      | 'ab'   | -2147483639 | 19
-- 3     | null      | null   | 10          | 17
BEGIN TRANSACTION UPDATE r SET st += 1, v += 1 WHERE k = 1 AND c = 1; UPDATE r SET w = 5 WHERE k = 1 AND c = 1; COMMIT TRANSACTION;
-- ok
SELECT * FROM r WHERE k = 1;
-- k int | c int | st int | v int | w int
-- 1     | 1     | 8      | 3     | 5
-- 1     | 2     | 8      | 2     | null

# What is written survives the deletions, and what was there does not.
BEGIN TRANSACTION UPDATE r SET v = 4 WHERE k = 1 AND c = 1; DELETE FROM r WHERE k = 1 AND c = 1; DELETE FROM r WHERE k = 2; INSERT INTO r (k, c) VALUES (2, 1); DELETE FROM r WHERE k = 1 AND c > 1; UPDATE r SET w = 6 WHERE k = 1 AND c = 3; COMMIT TRANSACTION;
-- ok
SELECT * FROM r WHERE k IN (1, 2);
-- k int | c int | st int | v int | w int
-- 1     | 1     | 8      | 4     | null
-- 1     | 3     | 8      | null  | 6
-- 2     | 1     | null   | null  | null

# Collections.
BEGIN TRANSACTION LET x = (SELECT * FROM m WHERE k = 1); UPDATE m SET l = x.l, s += x.s, m['q'] = x.u.a, u.a = x.m['b'] WHERE k = 2; UPDATE m SET l[1] = 9, m -= x.s, s += {'c'}, s -= {'c'} WHERE k = 1; COMMIT TRANSACTION;
-- ok
BEGIN TRANSACTION UPDATE m SET l += [4] WHERE k = 1; UPDATE m SET l -= [2] WHERE k = 2; COMMIT TRANSACTION;
-- ok
BEGIN TRANSACTION DELETE l[0], l[1] FROM m WHERE k = 1; COMMIT TRANSACTION;
-- ok
BEGIN TRANSACTION LET x = (SELECT * FROM m WHERE k = 1); IF x IS NULL THEN UPDATE m SET l[7] = 9 WHERE k = 1; END IF COMMIT TRANSACTION;
-- ok
BEGIN TRANSACTION DELETE FROM m WHERE k = 2; UPDATE m SET l[7] = 9 WHERE k = 1; COMMIT TRANSACTION;
-- error INVALID: List index 7 out of bound, list has size 2; list indexes start at 0 [errors#invalid]
SELECT * FROM m WHERE k IN (1, 2);
-- k int | fl list<int> | l list<int> | m map<text, int> | s set<text> | u point
-- 1     | [4, 5]       | [9, 4]      | null             | {'a', 'b'}  | {a: 1, b: 'x'}
-- 2     | null         | [1, 3]      | {'q': 1}         | {'a', 'b'}  | {a: 2, b: null}

# Markers have their own table and column.
PREPARE move AS BEGIN TRANSACTION LET x = (SELECT v FROM t WHERE k = ?); SELECT x.v; IF ? <= x.v THEN UPDATE t SET v -= ? WHERE k = ?; UPDATE t SET v += ? WHERE k = ?; END IF COMMIT TRANSACTION;
-- prepared (k int, v int, v int, k int [key 0], v int, k int)
-- returns (x.v int)
EXECUTE move (3, 7, 7, 3, 7, 1);
-- x.v int
-- 10
EXECUTE move (3, 7, 7, 3, 7, 1);
-- x.v int
-- 3
EXECUTE move (null, 1, 1, 3, 1, 1);
-- error INVALID: Invalid null value in condition for column k [errors#invalid]
EXECUTE move (3, 1, 1, 3, 1, unset);
-- error INVALID: Invalid unset value for column k [errors#invalid]
EXECUTE move (3, null, 1, 3, 1, 1);
-- differs from Cassandra: Where Cassandra fails with an internal error, Messina returns a result or INVALID.
-- x.v int
-- 3
EXECUTE move (3, unset, 1, 3, 1, 1);
-- differs from Cassandra: An unset operand of a condition or of `+=` on a number or text is refused.
-- error INVALID: Invalid unset value for v; bind each operand of a condition or calculation [errors#value]
EXECUTE move (3, 1, unset, 3, 1, 1);
-- differs from Cassandra: An unset operand of a condition or of `+=` on a number or text is refused.
-- error INVALID: Invalid unset value for v; bind each operand of a condition or calculation [errors#value]
EXECUTE move (3, 1, 1, 3, 1, 3);
-- differs from Cassandra: Two statements cannot both change one column of a row, except for the elements of a list.
-- error INVALID: Transaction contains multiple updates to the same key and fields: v (line 1:119 'UPDATE t SET v += ? WHERE k = ?'); change each column of a row in one statement [errors#transaction]
SELECT k, v FROM t WHERE k IN (1, 3);
-- k int | v int
-- 1     | -2147483632
-- 3     | 3
PREPARE parts AS BEGIN TRANSACTION LET x = (SELECT * FROM r WHERE k = ? LIMIT ?); LET y = (SELECT * FROM m WHERE k = :key); SELECT x.c, y.k; IF y.m[?] = ? AND y.u.a = ? THEN UPDATE t SET v = y.k, s = ? WHERE k = 1; END IF COMMIT TRANSACTION;
-- prepared (k int, [limit] int, key int, key(m) text, value(m) int, u.a int, s text)
-- returns (x.c int, y.k int)
EXECUTE parts (1, 1, 2, 'q', 1, 2, unset);
-- x.c int | y.k int
-- 1       | 2
EXECUTE parts (1, 2, 2, 'q', 1, 2, 'z');
-- error INVALID: A LET must select one row; restrict the whole primary key with =, or the partition key and add LIMIT 1 [errors#transaction]
SELECT v, s FROM t WHERE k = 1;
-- v int | s text
-- 2     | 'ab'

# None of these has an effect.
BEGIN TRANSACTION LET x = (SELECT * FROM t WHERE k = 1); COMMIT TRANSACTION;
-- error INVALID: Transaction contains no reads or writes (line 1:0 'BEGIN TRANSACTION LET x = (SELECT * FROM...'); add a SELECT, INSERT, UPDATE or DELETE [errors#transaction]
BEGIN TRANSACTION LET x = (SELECT * FROM t WHERE k = 1); LET x = (SELECT * FROM t WHERE k = 1); SELECT x.v; COMMIT TRANSACTION;
-- error INVALID: The name x is already used by a LET (line 1:61 'x'); choose another name [errors#transaction]
BEGIN TRANSACTION LET x = (SELECT * FROM t WHERE k = 1); SELECT y.v; COMMIT TRANSACTION;
-- error INVALID: Cannot resolve reference to tuple 'y' (line 1:64 'y'); name a row with LET row = (SELECT ...), and refer to its columns as row.column [errors#transaction]
BEGIN TRANSACTION LET x = (SELECT * FROM t WHERE k = 1); SELECT x; COMMIT TRANSACTION;
-- error INVALID: the row x cannot be used as a value (line 1:64 'x'); name one of its columns, as x.column [errors#transaction]
BEGIN TRANSACTION LET x = (SELECT * FROM t WHERE k = 1); SELECT 1; COMMIT TRANSACTION;
-- error SYNTAX_ERROR: expected a reference (line 1:64 '1'); name a column of the row of a LET, such as x.a [errors#transaction]
BEGIN TRANSACTION LET x = (SELECT v FROM t WHERE k = 1); SELECT x.k; COMMIT TRANSACTION;
-- error INVALID: LET x does not select a column k (line 1:66 'k') [errors#unknown-column]
BEGIN TRANSACTION LET x = (SELECT v AS a FROM t WHERE k = 1); SELECT x.a; COMMIT TRANSACTION;
-- error SYNTAX_ERROR: expected LET name = (SELECT columns FROM table WHERE ... [LIMIT 1]) (line 1:22 'x') [errors#transaction]
BEGIN TRANSACTION LET x = (SELECT * FROM r WHERE k = 1); SELECT x.v; COMMIT TRANSACTION;
-- error INVALID: A LET must select one row (line 1:22 'x'); restrict the whole primary key with =, or the partition key and add LIMIT 1 [errors#transaction]
BEGIN TRANSACTION LET x = (SELECT * FROM t WHERE k IN (1, 2)); SELECT x.v; COMMIT TRANSACTION;
-- error INVALID: A LET must select one row; restrict the whole primary key with =, or the partition key and add LIMIT 1 [errors#transaction]
BEGIN TRANSACTION SELECT * FROM r; COMMIT TRANSACTION;
-- error INVALID: A SELECT in a transaction cannot scan a table or use an index (line 1:32 'r'); restrict the whole partition key, or each column of a unique index to one value [errors#transaction]
BEGIN TRANSACTION SELECT count(*) FROM r WHERE k = 1; COMMIT TRANSACTION;
-- error INVALID: A SELECT in a transaction cannot have aggregates or GROUP BY (line 1:39 'r'); run this SELECT by itself [errors#transaction]
BEGIN TRANSACTION SELECT * FROM r WHERE k = 1 ORDER BY c DESC; COMMIT TRANSACTION;
-- error INVALID: A SELECT in a transaction cannot have ORDER BY (line 1:32 'r'); its rows come in the clustering order of the table [errors#transaction]
BEGIN TRANSACTION SELECT * FROM r WHERE k = 1 GROUP BY k; COMMIT TRANSACTION;
-- error INVALID: A SELECT in a transaction cannot have aggregates or GROUP BY (line 1:32 'r'); run this SELECT by itself [errors#transaction]
BEGIN TRANSACTION SELECT * FROM r WHERE k IN (1, 2) LIMIT 1; COMMIT TRANSACTION;
-- error INVALID: A SELECT in a transaction cannot have both IN on the partition key and LIMIT (line 1:32 'r'); use PER PARTITION LIMIT [errors#transaction]
BEGIN TRANSACTION SELECT v / 0 FROM t WHERE k = 1; DELETE FROM t WHERE k = 1; COMMIT TRANSACTION;
-- differs from Cassandra: A transaction whose `SELECT` fails, as by a division by zero, writes nothing.
-- error FUNCTION_FAILURE: the operation 'int / int' failed: / by zero [errors#function]
BEGIN TRANSACTION LET x = (SELECT * FROM t WHERE k = 1); IF 1 = 1 THEN DELETE FROM t WHERE k = 1; END IF COMMIT TRANSACTION;
-- error SYNTAX_ERROR: expected a reference (line 1:64 '1'); name a column of the row of a LET, such as x.a [errors#transaction]
BEGIN TRANSACTION LET x = (SELECT * FROM t WHERE k = 1); IF x.v = 'a' THEN DELETE FROM t WHERE k = 1; END IF COMMIT TRANSACTION;
-- error INVALID: Invalid STRING constant (a) for "v" of type int (line 1:66 ''a'') [errors#value]
BEGIN TRANSACTION LET x = (SELECT * FROM t WHERE k = 1); IF x.v = null THEN DELETE FROM t WHERE k = 1; END IF COMMIT TRANSACTION;
-- differs from Cassandra: Where Cassandra fails with an internal error, Messina returns a result or INVALID.
-- error INVALID: A comparison with null never holds (line 1:60 'x.v = null'); use IS NULL or IS NOT NULL [errors#transaction]
BEGIN TRANSACTION LET x = (SELECT * FROM t WHERE k = 1); UPDATE t SET w = x.v WHERE k = 1; COMMIT TRANSACTION;
-- error INVALID: Type error: cannot assign x.v (type int) to w (type bigint) (line 1:74 'x.v') [errors#value]
BEGIN TRANSACTION LET x = (SELECT * FROM t WHERE k = 1); INSERT INTO t (k, v) VALUES (x.v, 1); COMMIT TRANSACTION;
-- error INVALID: A reference cannot be inserted into PRIMARY KEY column k (line 1:86 'x.v'); read the value first, bind it, and test in IF that it has not changed [errors#transaction]
BEGIN TRANSACTION UPDATE t SET s -= 'b' WHERE k = 1; COMMIT TRANSACTION;
-- error INVALID: Invalid operation (-) for column s of type text (line 1:31 's'); only elements of non-frozen collections and fields of non-frozen user types can be updated individually [errors#transaction]
BEGIN TRANSACTION UPDATE t SET v = 1 WHERE k = 1 IF EXISTS; COMMIT TRANSACTION;
-- error INVALID: A write in a transaction cannot have its own condition (line 1:18 'UPDATE t SET v = 1 WHERE k = 1 IF EXISTS'); read the row with LET, and put the writes between IF ... THEN and END IF [errors#transaction]
BEGIN TRANSACTION UPDATE t USING TIMESTAMP 5 SET v = 1 WHERE k = 1; COMMIT TRANSACTION;
-- error INVALID: USING TIMESTAMP is not supported on a strongly consistent table: its writes are ordered by their Raft log (line 1:25 't'); remove USING TIMESTAMP [errors#transaction]
BEGIN TRANSACTION UPDATE t SET v = 1 WHERE k = 1; DELETE v FROM t WHERE k IN (1, 2); COMMIT TRANSACTION;
-- error INVALID: Transaction contains multiple updates to the same key and fields: v (line 1:50 'DELETE v FROM t WHERE k IN (1, 2)'); change each column of a row in one statement [errors#transaction]
BEGIN TRANSACTION UPDATE r SET st = 1, v = 1 WHERE k = 1 AND c = 1; UPDATE r SET st = 2, v = 1 WHERE k = 1 AND c = 2; COMMIT TRANSACTION;
-- error INVALID: Transaction contains multiple updates to the same key and fields: st (line 1:68 'UPDATE r SET st = 2, v = 1 WHERE k = 1 A...'); change each column of a row in one statement [errors#transaction]
BEGIN TRANSACTION DELETE FROM t WHERE k = 1; DELETE FROM plain WHERE k = 1; COMMIT TRANSACTION;
-- error INVALID: A transaction cannot use $KS.plain, which is not strongly consistent (line 1:57 'plain'); convert it with ALTER TABLE ... WITH transactional_mode = 'full' [errors#transaction]
BEGIN TRANSACTION UPDATE t SET v += 1, v += 2 WHERE k = 1; COMMIT TRANSACTION;
-- differs from Cassandra: One statement cannot add to a number or text twice.
-- error SYNTAX_ERROR: Multiple incompatible setting of column v (line 1:39 'v += 2') [errors#transaction]
BEGIN TRANSACTION UPDATE t SET v = v - 1 - 2 WHERE k = 1; COMMIT TRANSACTION;
-- differs from Cassandra: `v = v - a - b` is refused, because Cassandra computes `v - (a - b)`.
-- error INVALID: Ambiguous subtraction from v (line 1:39 '1 - 2'); put all that is subtracted in parentheses, as in v = v - (a + b) [errors#transaction]
SELECT * FROM t WHERE k = 1;
-- k int | d decimal | s text | v int | w bigint
-- 1     | 0.00      | 'ab'   | 2     | 19

# A logged batch keeps its own rule for a tie: the deletion wins.
PREPARE put AS UPDATE t SET v = ? WHERE k = ?;
-- prepared (v int, k int [key 0])
BATCH LOGGED put (1, 5), put (2, 6), put (1, 6);
-- ok
BEGIN BATCH INSERT INTO t (k, v) VALUES (7, 1); DELETE FROM t WHERE k = 7; UPDATE m SET l[0] = 6 WHERE k = 2; APPLY BATCH;
-- ok
BEGIN BATCH DELETE FROM t WHERE k = 5; DELETE l[7] FROM m WHERE k = 2; APPLY BATCH;
-- error INVALID: List index 7 out of bound, list has size 2 [errors#invalid]
SELECT k, v FROM t WHERE k IN (5, 6, 7);
-- k int | v int
-- 5     | 1
-- 6     | 2
SELECT l FROM m WHERE k = 2;
-- l list<int>
-- [6, 3]
BEGIN UNLOGGED BATCH DELETE FROM t WHERE k = 5 IF v = 1; DELETE FROM t WHERE k = 6; APPLY BATCH;
-- error INVALID: Batch with conditions cannot span multiple partitions; use one batch for each partition [errors#condition]

# Extensions.
BEGIN TRANSACTION LET x = (SELECT * FROM t WHERE k = 1); LET y = (SELECT * FROM t WHERE k = 3); SELECT [applied], x.v + y.v AS total; IF x.v < y.w AND y.v * 2 - 4 = x.v THEN INSERT INTO m (k, l) VALUES (3, [x.v, y.v + 1, length(x.s)]); END IF COMMIT TRANSACTION;
-- differs from Cassandra: A transaction can select `[applied]`, compare two references, and use references in calculations, functions and collection literals.
-- [applied] boolean | total int
-- true              | 5
BEGIN TRANSACTION LET x = (SELECT * FROM t WHERE k = 1); SELECT [applied]; IF x.v > x.w THEN DELETE FROM m WHERE k = 3; END IF COMMIT TRANSACTION;
-- differs from Cassandra: A transaction can select `[applied]`, compare two references, and use references in calculations, functions and collection literals.
-- [applied] boolean
-- false
BEGIN TRANSACTION LET x = (SELECT * FROM t WHERE k = 1); IF x.v > x.s THEN DELETE FROM m WHERE k = 3; END IF COMMIT TRANSACTION;
-- differs from Cassandra: A transaction can select `[applied]`, compare two references, and use references in calculations, functions and collection literals.
-- error INVALID: Type error: cannot compare int with text (line 1:60 'x.v > x.s'); convert one side with CAST [errors#transaction]
PREPARE sum AS BEGIN TRANSACTION LET x = (SELECT * FROM t WHERE k = 1); IF x.w - ? > ? THEN UPDATE t SET w = x.w - ? WHERE k = 1; END IF COMMIT TRANSACTION;
-- differs from Cassandra: A transaction can select `[applied]`, compare two references, and use references in calculations, functions and collection literals.
-- prepared (arg1(system._substract) bigint, x.w - ? bigint, arg1(system._substract) bigint)
BEGIN TRANSACTION UPDATE m SET l += [7], l[0] = 0 WHERE k = 3; UPDATE m SET l += [6] WHERE k = 3; COMMIT TRANSACTION;
-- differs from Cassandra: Several statements can append to one list, and all their elements are kept.
-- ok
BEGIN TRANSACTION LET x = (SELECT l FROM m WHERE k = 3); SELECT x.l; UPDATE m SET fl = x.l WHERE k = 3; COMMIT TRANSACTION;
-- differs from Cassandra: A reference can be assigned between the frozen and the non-frozen form of its type.
-- x.l list<int>
-- [0, 4, 2, 7, 6]
BEGIN TRANSACTION LET x = (SELECT l FROM m WHERE k = 3); SELECT [applied]; IF x.l >= [] THEN DELETE FROM m WHERE k = 99; END IF COMMIT TRANSACTION;
-- differs from Cassandra: A condition can compare a non-frozen collection with an empty one by `<`, `<=`, `>` or `>=`.
-- [applied] boolean
-- true
BEGIN TRANSACTION LET x = (SELECT l FROM m WHERE k = 99); SELECT [applied]; IF x.l >= [] THEN DELETE FROM m WHERE k = 99; END IF COMMIT TRANSACTION;
-- differs from Cassandra: A condition can compare a non-frozen collection with an empty one by `<`, `<=`, `>` or `>=`.
-- [applied] boolean
-- false
BEGIN TRANSACTION UPDATE t SET v += 10 WHERE k IN (5, 6); UPDATE r SET st += 10 WHERE k = 1; COMMIT TRANSACTION;
-- differs from Cassandra: `+=` changes every row that `IN` names, and a static column by itself.
-- ok
BEGIN TRANSACTION LET x = (SELECT v FROM t WHERE k = 5); LET y = (SELECT v FROM t WHERE k = 6); LET z = (SELECT st FROM r WHERE k = 1 LIMIT 1); SELECT x.v, y.v, z.st; COMMIT TRANSACTION;
-- differs from Cassandra: `+=` changes every row that `IN` names, and a static column by itself.
-- x.v int | y.v int | z.st int
-- 11      | 12      | 18
BEGIN TRANSACTION UPDATE t USING TTL 150000 SET v += 1 WHERE k = 5; COMMIT TRANSACTION;
-- differs from Cassandra: A write of a transaction can have `USING TTL`.
-- ok
BEGIN TRANSACTION SELECT v, ttl(v) / 100000 FROM t WHERE k = 5; END TRANSACTION;
-- differs from Cassandra: `END TRANSACTION` can stand for `COMMIT TRANSACTION`, as in YugabyteDB.
-- v int | ttl(v) / 100000 int
-- 12    | 1
@consistency LOCAL_QUORUM BEGIN TRANSACTION DELETE FROM t WHERE k = 7; COMMIT TRANSACTION;
-- differs from Cassandra: Transactions run at every consistency level.
-- ok
BEGIN BATCH DELETE l[7] FROM m WHERE k = 3; DELETE FROM t WHERE k = 5 IF v = 12; UPDATE r SET v = 0 WHERE k = 1 AND c = 1 IF v = 9; APPLY BATCH;
-- differs from Cassandra: A logged batch of strongly consistent tables can have conditions in several partitions and tables.
-- [applied] boolean | k int | c int | v int
-- false             | 1     | 1     | 4
BEGIN BATCH DELETE FROM t WHERE k = 5 IF v = 12; DELETE l[7] FROM m WHERE k = 3; APPLY BATCH;
-- differs from Cassandra: A logged batch of strongly consistent tables can have conditions in several partitions and tables.
-- error INVALID: List index 7 out of bound, list has size 5 [errors#invalid]
BEGIN BATCH DELETE FROM t WHERE k = 5 IF v = 12; DELETE l[0], l[1] FROM m WHERE k = 3; UPDATE t SET v = 0 WHERE k IN (6, 7); APPLY BATCH;
-- differs from Cassandra: A logged batch of strongly consistent tables can have conditions in several partitions and tables.
-- [applied] boolean
-- true
PREPARE claim AS INSERT INTO t (k) VALUES (?) IF NOT EXISTS;
-- prepared (k int [key 0])
BATCH LOGGED put (1, 6), claim (8), claim (7);
-- differs from Cassandra: A logged batch of strongly consistent tables can have conditions in several partitions and tables.
-- [applied] boolean | k int | d decimal | s text | v int | w bigint
-- false             | 7     | null      | null   | 0     | null
BATCH LOGGED put (2, 7), claim (8), claim (9);
-- differs from Cassandra: A logged batch of strongly consistent tables can have conditions in several partitions and tables.
-- [applied] boolean
-- true
SELECT k, v FROM t WHERE k IN (5, 6, 7, 8, 9);
-- differs from Cassandra: A logged batch of strongly consistent tables can have conditions in several partitions and tables.
-- k int | v int
-- 6     | 0
-- 7     | 2
-- 8     | null
-- 9     | null
SELECT l FROM m WHERE k = 3;
-- differs from Cassandra: A logged batch of strongly consistent tables can have conditions in several partitions and tables.
-- l list<int>
-- [4, 7, 6]

# Cassandra drops no keyspace that has such tables.
DROP TABLE t;
-- dropped table $KS.t
DROP TABLE r;
-- dropped table $KS.r
DROP TABLE m;
-- dropped table $KS.m
DROP TABLE held;
-- dropped table $KS.held
