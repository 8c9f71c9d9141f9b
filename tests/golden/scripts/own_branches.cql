# ELSE IF and ELSE in transactions.
CREATE TABLE t (k int PRIMARY KEY, v int, s text) WITH transactional_mode = 'full';
-- created table $KS.t
PREPARE step AS BEGIN TRANSACTION LET x = (SELECT v FROM t WHERE k = ?); SELECT [applied], [branch], x.v; IF x IS NULL THEN INSERT INTO t (k, v, s) VALUES (?, 1, 'new'); ELSE IF x.v < 2 THEN UPDATE t SET v += 1, s = 'more' WHERE k = ?; ELSE DELETE FROM t WHERE k = ?; UPDATE t SET v = x.v WHERE k = 9; END IF COMMIT TRANSACTION;
-- prepared (k int, k int [key 0], k int, k int)
-- returns ([applied] boolean, [branch] int, x.v int)
EXECUTE step (1, 1, 1, 1);
-- [applied] boolean | [branch] int | x.v int
-- true              | 1            | null
EXECUTE step (1, 1, 1, 1);
-- [applied] boolean | [branch] int | x.v int
-- true              | 2            | 1
SELECT * FROM t;
-- k int | s text | v int
-- 1     | 'more' | 2
EXECUTE step (1, 1, 1, 1);
-- [applied] boolean | [branch] int | x.v int
-- true              | 3            | 2
SELECT * FROM t;
-- k int | s text | v int
-- 9     | null   | 2

# Only the first branch that holds is taken, and without ELSE there may be none.
BEGIN TRANSACTION LET x = (SELECT v FROM t WHERE k = 9); SELECT [applied], [branch]; IF x.v > 0 THEN UPDATE t SET s = 'first' WHERE k = 9; ELSE IF x.v > 1 THEN UPDATE t SET s = 'second' WHERE k = 9; END IF COMMIT TRANSACTION;
-- [applied] boolean | [branch] int
-- true              | 1
BEGIN TRANSACTION LET x = (SELECT v FROM t WHERE k = 9); SELECT [applied], [branch]; IF x.v > 5 THEN UPDATE t SET s = 'a' WHERE k = 9; ELSE IF x.v > 4 THEN UPDATE t SET s = 'b' WHERE k = 9; END IF COMMIT TRANSACTION;
-- [applied] boolean | [branch] int
-- false             | null
BEGIN TRANSACTION LET x = (SELECT v FROM t WHERE k = 9); SELECT [branch] AS b; IF x.v = 2 THEN UPDATE t SET v = 0 WHERE k = 9; END IF COMMIT TRANSACTION;
-- b int
-- 1
BEGIN TRANSACTION LET x = (SELECT v FROM t WHERE k = 9); IF x IS NULL THEN ELSE UPDATE t SET v = 7 WHERE k = 8; END IF COMMIT TRANSACTION;
-- ok
SELECT * FROM t WHERE k IN (8, 9);
-- k int | s text  | v int
-- 8     | null    | 7
-- 9     | 'first' | 0

# The calculations and functions of another branch do not run.
CREATE FUNCTION quotient(a int, b int) RETURNS NULL ON NULL INPUT RETURNS int LANGUAGE java AS 'return a / b;';
-- created function $KS.quotient
BEGIN TRANSACTION LET x = (SELECT v FROM t WHERE k = 9); SELECT [branch]; IF x.v != 0 AND quotient(1, x.v) > 0 THEN UPDATE t SET v = quotient(1, x.v) WHERE k = 8; ELSE IF quotient(x.v, 1) = 0 THEN UPDATE t SET v = quotient(6, x.v + 2) WHERE k = 8; ELSE UPDATE t SET v = 1 / x.v WHERE k = 8; END IF COMMIT TRANSACTION;
-- [branch] int
-- 2
SELECT v FROM t WHERE k = 8;
-- v int
-- 3
BEGIN TRANSACTION LET x = (SELECT v FROM t WHERE k = 9); IF x IS NULL THEN DELETE FROM t WHERE k = 1; ELSE UPDATE t SET v = 1 WHERE k = 1; UPDATE t SET v = 2 WHERE k = 1; END IF COMMIT TRANSACTION;
-- error INVALID: Transaction contains multiple updates to the same key and fields: v (line 1:139 'UPDATE t SET v = 2 WHERE k = 1'); change each column of a row in one statement [errors#transaction]

# Writes behind END IF are applied whether or not a branch is taken, and do not count as one.
PREPARE visit AS BEGIN TRANSACTION LET x = (SELECT v FROM t WHERE k = ?); SELECT [applied], [branch]; IF x IS NULL THEN UPDATE t SET s = ? WHERE k = ?; END IF UPDATE t SET v = coalesce(v, 0) + 1 WHERE k = ?; COMMIT TRANSACTION;
-- prepared (k int, s text, k int [key 0], k int)
-- returns ([applied] boolean, [branch] int)
EXECUTE visit (20, 'first', 20, 20);
-- [applied] boolean | [branch] int
-- true              | 1
EXECUTE visit (20, 'second', 20, 20);
-- [applied] boolean | [branch] int
-- false             | null
SELECT * FROM t WHERE k = 20;
-- k int | s text  | v int
-- 20    | 'first' | 2
BEGIN TRANSACTION LET x = (SELECT v FROM t WHERE k = 20); SELECT [branch]; IF x IS NULL THEN UPDATE t SET v = quotient(x.v, 0) WHERE k = 21; ELSE UPDATE t SET v = quotient(8, x.v) WHERE k = 21; END IF INSERT INTO t (k, v) VALUES (22, quotient(6, x.v)); DELETE FROM t WHERE k = 20; COMMIT TRANSACTION;
-- [branch] int
-- 2
SELECT k, v FROM t WHERE k IN (20, 21, 22);
-- k int | v int
-- 21    | 4
-- 22    | 3

# They cannot set a cell that any branch sets, even one that is not taken.
BEGIN TRANSACTION LET x = (SELECT v FROM t WHERE k = 9); IF x IS NULL THEN UPDATE t SET v = 1 WHERE k = 1; ELSE DELETE FROM t WHERE k = 2; END IF UPDATE t SET v = 2 WHERE k = 1; COMMIT TRANSACTION;
-- error INVALID: Transaction contains multiple updates to the same key and fields: v (line 1:146 'UPDATE t SET v = 2 WHERE k = 1'); change each column of a row in one statement [errors#transaction]
