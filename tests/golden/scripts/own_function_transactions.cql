# User-defined functions in transactions.
CREATE TABLE t (k int PRIMARY KEY, v int) WITH transactional_mode = 'full';
-- created table $KS.t
CREATE FUNCTION quotient(a int, b int) RETURNS NULL ON NULL INPUT RETURNS int LANGUAGE java AS 'return a / b;';
-- created function $KS.quotient
CREATE FUNCTION slow(a int) RETURNS NULL ON NULL INPUT RETURNS int LANGUAGE java AS 'for (int i = 0; i < 15000; i++) {} return a;';
-- created function $KS.slow
BEGIN TRANSACTION INSERT INTO t (k, v) VALUES (quotient(2, 2), 5); INSERT INTO t (k, v) VALUES (2, quotient(0, 1)); COMMIT TRANSACTION;
-- ok

# A condition guards the calls of later conditions, and those of the writes.
PREPARE divide AS BEGIN TRANSACTION LET x = (SELECT * FROM t WHERE k = quotient(?, 1)); SELECT quotient(x.v, 2); IF x.v != 0 AND quotient(10, x.v) > quotient(1, 1) THEN UPDATE t SET v = quotient(quotient(?, x.v), 2) WHERE k = 3; END IF COMMIT TRANSACTION;
-- prepared (arg0($KS.quotient) int, arg0($KS.quotient) int)
-- returns ($KS.quotient(x.v, 2) int)
EXECUTE divide (1, 100);
-- golden_own_function_transactions.quotient(x.v, 2) int
-- 2
EXECUTE divide (2, 100);
-- golden_own_function_transactions.quotient(x.v, 2) int
-- 0
EXECUTE divide (1, unset);
-- error INVALID: unset value is not supported inside the arguments of a function [errors#invalid]

# A transaction writes nothing if a call fails, or if all together take too many steps.
BEGIN TRANSACTION SELECT quotient(1, v) FROM t WHERE k = 2; DELETE FROM t WHERE k = 3; COMMIT TRANSACTION;
-- error FUNCTION_FAILURE: execution of '$KS.quotient[int, int]' failed: java.lang.ArithmeticException: / by zero [errors#function]
BEGIN TRANSACTION LET x = (SELECT * FROM t WHERE k = 1); UPDATE t SET v = slow(slow(slow(slow(slow(slow(slow(slow(slow(slow(x.v)))))))))) WHERE k = 3; COMMIT TRANSACTION;
-- error INVALID: the functions on the rows of a transaction may take at most 400000 steps in all; call them in a SELECT outside of the transaction [errors#limit]
BEGIN TRANSACTION SELECT v, quotient(v, k) FROM t WHERE k = 3; COMMIT TRANSACTION;
-- v int | golden_own_function_transactions.quotient(v, k) int
-- 10    | 3

# Calls that need no row run before the transaction, within its timeout.
BEGIN TRANSACTION UPDATE t USING TIMEOUT 1ms SET v = 0 WHERE k IN (slow(3), slow(3), slow(3), slow(3), slow(3), slow(3), slow(3), slow(3), slow(3), slow(3), slow(3), slow(3), slow(3), slow(3), slow(3), slow(3), slow(3), slow(3), slow(3), slow(3), slow(3), slow(3), slow(3), slow(3), slow(3), slow(3), slow(3), slow(3), slow(3), slow(3), slow(3), slow(3), slow(3), slow(3), slow(3), slow(3), slow(3), slow(3), slow(3), slow(3), slow(3), slow(3), slow(3), slow(3), slow(3), slow(3), slow(3), slow(3), slow(3), slow(3), slow(3), slow(3), slow(3), slow(3), slow(3), slow(3), slow(3), slow(3), slow(3), slow(3)); COMMIT TRANSACTION;
-- error WRITE_TIMEOUT (ONE, Simple): the user-defined functions did not finish within 1ms, and nothing was written; call fewer at a time, or add USING TIMEOUT [errors#write-timeout]
SELECT v FROM t WHERE k = 3;
-- v int
-- 10

# Such a call has no limit on its steps. An endless loop fails at the timeout, or at the limit of a call that cannot pause.
CREATE FUNCTION count_to(n int) RETURNS NULL ON NULL INPUT RETURNS int LANGUAGE java AS 'int i = 0; while (i != n) i += 2; return i;';
-- created function $KS.count_to
BEGIN TRANSACTION UPDATE t SET v = count_to(1000000) WHERE k = 3; COMMIT TRANSACTION;
-- ok
BEGIN TRANSACTION UPDATE t USING TIMEOUT 1s SET v = count_to(1) WHERE k = 3; COMMIT TRANSACTION;
-- error FUNCTION_FAILURE: execution of '$KS.count_to[int]' failed: the call did not finish within the timeout of its request; look for an endless loop, or add USING TIMEOUT [errors#function]
BEGIN TRANSACTION SELECT count_to(k) FROM t WHERE k = 3; COMMIT TRANSACTION;
-- error FUNCTION_FAILURE: execution of '$KS.count_to[int]' failed: the call needs more than 200000 steps; look for an endless loop, or pass smaller values [errors#function]
