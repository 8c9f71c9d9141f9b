# coalesce in selectors, terms and transactions.
CREATE TABLE t (k int PRIMARY KEY, n int, b bigint, s text, a ascii, l list<int>, d decimal) WITH transactional_mode = 'full';
-- created table $KS.t
INSERT INTO t (k, n, s) VALUES (1, 5, '');
-- ok
INSERT INTO t (k, b, a, l) VALUES (2, 7, 'x', [1]);
-- ok
SELECT k, coalesce(n, 0), coalesce(n, b), coalesce(s, a, 'none'), coalesce(l, []), coalesce(d, n, -1) AS d FROM t WHERE k IN (1, 2);
-- each row:
--   k int
--   system.coalesce(n, 0) int
--   system.coalesce(n, b) bigint
--   system.coalesce(s, a, 'none') text
--   system.coalesce(l, []) list<int>
--   d decimal
-- row 1:
--   1
--   5
--   5
--   ''
--   []
--   5
-- row 2:
--   2
--   0
--   7
--   'x'
--   [1]
--   -1
SELECT sum(coalesce(n, 10)), coalesce(max(d), 0), COALESCE(null, null, 3) FROM t;
-- each row:
--   system.sum(system.coalesce(n, 10)) int
--   system.coalesce(system.max(d), 0) decimal
--   system.coalesce(NULL, NULL, 3) int
-- row 1:
--   15
--   0
--   3
-- warning: Aggregation query used without partition key
PREPARE pick AS SELECT coalesce(n, ?) + 1 FROM t WHERE k = coalesce(?, 2);
-- prepared ([selection] int, arg0(system.coalesce) int)
-- returns (system.coalesce(n, ?) + 1 int)
EXECUTE pick (10, null);
-- system.coalesce(n, ?) + 1 int
-- 11
EXECUTE pick (null, null);
-- system.coalesce(n, ?) + 1 int
-- null
EXECUTE pick (unset, null);
-- error INVALID: unset value is not supported inside the arguments of a function [errors#invalid]

# Arguments behind the result are not evaluated, and a number without bytes is null.
SELECT coalesce(n, 1 / (k - 1)) FROM t WHERE k = 1;
-- system.coalesce(n, 1 / (k - 1)) int
-- 5
SELECT coalesce(b, 1 / (k - 1)) FROM t WHERE k = 1;
-- error FUNCTION_FAILURE: the operation 'bigint / bigint' failed: / by zero [errors#function]
SELECT coalesce(blob_as_int(0x), n) FROM t WHERE k = 1;
-- system.coalesce(system.blob_as_int(0x), n) int
-- 5
SELECT coalesce(n, s) FROM t;
-- error INVALID: Type error: the arguments of coalesce have the types int and text (line 1:19 's'); convert one of them with CAST [errors#function]
SELECT coalesce(n, 'x') FROM t;
-- error INVALID: Invalid STRING constant (x) for "[selection]" of type int (line 1:19 ''x'') [errors#function]
SELECT coalesce() FROM t;
-- error INVALID: Invalid number of arguments in call to function coalesce: at least 1 required but 0 provided (line 1:7 'coalesce()') [errors#function]
SELECT coalesce(null) FROM t;
-- error INVALID: Cannot infer the type of the arguments of coalesce (line 1:7 'coalesce(null)'); add a type hint to one of them, such as (int) ? [errors#function]

# A total that may not exist yet.
PREPARE add AS BEGIN TRANSACTION LET x = (SELECT n FROM t WHERE k = 3); SELECT [applied], coalesce(x.n, 0) AS before; IF coalesce(x.n, 0) + ? <= 10 THEN UPDATE t SET n = coalesce(x.n, 0) + ? WHERE k = 3; END IF COMMIT TRANSACTION;
-- prepared (arg1(system._add) int, arg1(system._add) int)
-- returns ([applied] boolean, before int)
EXECUTE add (6, 6);
-- [applied] boolean | before int
-- true              | 0
EXECUTE add (6, 6);
-- [applied] boolean | before int
-- false             | 6
EXECUTE add (4, 4);
-- [applied] boolean | before int
-- true              | 6
UPDATE t SET n = coalesce(n, 100) + 1, b = coalesce(b, 100) - 1, d = coalesce(d, 0) + 0.5 WHERE k IN (3, 4);
-- ok
BEGIN TRANSACTION UPDATE t SET n = coalesce(n, 0) + 2, s = coalesce(s, '>') + 'a' WHERE k = 5; COMMIT TRANSACTION;
-- ok
BEGIN TRANSACTION UPDATE t SET n = coalesce(n, 0) + 2, b = coalesce(b, 1) + 2 WHERE k = 5; COMMIT TRANSACTION;
-- ok
BEGIN TRANSACTION LET x = (SELECT n FROM t WHERE k = 1); UPDATE t SET n = coalesce(n, x.n) + 1 WHERE k = 6; COMMIT TRANSACTION;
-- ok
BEGIN BATCH UPDATE t SET n = coalesce(n, 0) + 1 WHERE k = 6; UPDATE t SET n = coalesce(n, 0) + 1 WHERE k = 7; APPLY BATCH;
-- ok
PREPARE bump AS UPDATE t SET n = coalesce(n, ?) + ? WHERE k = 8;
-- prepared (n int, n int)
EXECUTE bump (null, 1);
-- ok
EXECUTE bump (unset, 1);
-- error INVALID: unset value is not supported inside the arguments of a function [errors#invalid]
SELECT k, n, b, s, d FROM t WHERE k IN (3, 4, 5, 6, 7, 8);
-- k int | n int | b bigint | s text | d decimal
-- 3     | 11    | 99       | null   | 0.5
-- 4     | 101   | 99       | null   | 0.5
-- 5     | 4     | 3        | '>a'   | null
-- 6     | 7     | null     | null   | null
-- 7     | 1     | null     | null   | null
UPDATE t SET n = coalesce(b, 0) + 1 WHERE k = 1;
-- error SYNTAX_ERROR: line 1:26 a write can use its own column only as c = coalesce(c, default) + value, or with -; for anything else, read the row with LET in a transaction (expected n itself but found 'b') [errors#syntax]
UPDATE t SET n = coalesce(n, 0) WHERE k = 1;
-- error SYNTAX_ERROR: line 1:32 a write can use its own column only as c = coalesce(c, default) + value, or with -; for anything else, read the row with LET in a transaction (expected '+' or '-' but found 'WHERE') [errors#syntax]
UPDATE t SET n = coalesce(n, 0) * 2 WHERE k = 1;
-- error SYNTAX_ERROR: line 1:32 a write can use its own column only as c = coalesce(c, default) + value, or with -; for anything else, read the row with LET in a transaction (expected '+' or '-' but found '*') [errors#syntax]
UPDATE t SET n = 1 + coalesce(n, 0) WHERE k = 1;
-- error SYNTAX_ERROR: line 1:30 a write can use its own column only as c = coalesce(c, default) + value, or with -; for anything else, read the row with LET in a transaction (expected ')' or a value but found 'n') [errors#syntax]
UPDATE t SET l = coalesce(l, []) + [1] WHERE k = 1;
-- error INVALID: Invalid operation (coalesce) for column l of type list<int> (line 1:29 '[]'); leave coalesce out; a counter starts at 0, and a collection without elements [errors#write]

# An eventually consistent table needs a condition, as for any calculation.
CREATE TABLE e (k int PRIMARY KEY, n int CHECK n < 3, v int);
-- created table $KS.e
UPDATE e SET n = coalesce(n, 0) + 1 WHERE k = 1;
-- error INVALID: Invalid operation (+) for column n of type int (line 1:13 'n'); add a condition such as IF EXISTS, or use a counter or a strongly consistent table [errors#write]
UPDATE e SET n = coalesce(n, 0) + 2 WHERE k = 1 IF v = null;
-- [applied] boolean
-- true
UPDATE e SET n = coalesce(n, 0) + 2 WHERE k = 1 IF v = null;
-- error INVALID: The result for column 'n' does not satisfy its constraint n < 3 [errors#constraint]
SELECT n FROM e;
-- n int
-- 2
UPDATE e SET v = coalesce(v, 0) + 1 WHERE k = 2 IF coalesce(v, 0) < 2;
-- [applied] boolean
-- true
UPDATE e SET v = coalesce(v, 0) + 1 WHERE k = 2 IF coalesce(v, 0) < 2;
-- [applied] boolean
-- true
UPDATE e SET v = coalesce(v, 0) + 1 WHERE k = 2 IF coalesce(v, 0) < 2;
-- [applied] boolean | v int
-- false             | 2
UPDATE t SET n = 1 WHERE k = 9 IF coalesce(n, 5) IN (1, 2);
-- [applied] boolean
-- false
UPDATE t SET n = 1 WHERE k = 9 IF coalesce(n, 2) IN (1, 2) AND coalesce(s, null) = null;
-- [applied] boolean
-- true
UPDATE t SET n = 1 WHERE k = 9 IF coalesce(l, [1]) CONTAINS 1;
-- error INVALID: A condition cannot coalesce l, which is not frozen (line 1:34 'coalesce(l, [1]) CONTAINS 1'); test the column itself; without elements it equals null [errors#condition]
SELECT k FROM t WHERE coalesce(n, 0) = 1 ALLOW FILTERING;
-- error SYNTAX_ERROR: line 1:30 compare a column itself; store a calculated value in a column of its own (expected a comparison, IN, CONTAINS, LIKE, BETWEEN, NOT or IS but found '(') [errors#syntax]

# A user's function hides the native one, also from a statement that was prepared before.
PREPARE either AS SELECT coalesce(n, 1) AS v FROM t WHERE k = 1;
-- prepared ()
-- returns (v int)
CREATE FUNCTION coalesce(a int, b int) CALLED ON NULL INPUT RETURNS int LANGUAGE java AS 'return 42;';
-- created function $KS.coalesce
EXECUTE either ();
-- error UNPREPARED: No prepared statement with ID 65c2add27f45f90e32b8f48f2a1272ff found. [errors#unprepared]
SELECT coalesce(n, 1 + 1) AS own, system.coalesce(n, 1) AS native FROM t WHERE k = 1;
-- own int | native int
-- 42      | 5
