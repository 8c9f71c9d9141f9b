# Calls of user-defined functions: selectors, terms, conditions, overloads and failures.
CREATE TYPE point (x int, y int);
-- created type $KS.point
CREATE TABLE t (k int, c int, v int, b bigint, s text, l list<int>, f frozen<list<int>>, p point, PRIMARY KEY (k, c));
-- created table $KS.t
CREATE FUNCTION plus(a int, b int) RETURNS NULL ON NULL INPUT RETURNS int LANGUAGE java AS 'return a + b;';
-- created function $KS.plus
CREATE FUNCTION quotient(a int, b int) RETURNS NULL ON NULL INPUT RETURNS int LANGUAGE java AS 'return a / b;';
-- created function $KS.quotient
CREATE FUNCTION "OrZero"(a int) CALLED ON NULL INPUT RETURNS int LANGUAGE java AS 'return a == null ? 0 : a;';
-- created function $KS.OrZero
CREATE FUNCTION longer(l list<int>, n int) RETURNS NULL ON NULL INPUT RETURNS list<int> LANGUAGE java AS 'l.add(n); return l;';
-- created function $KS.longer
CREATE FUNCTION mirror(p point) RETURNS NULL ON NULL INPUT RETURNS point LANGUAGE java AS 'return p.setInt("x", -p.getInt("x"));';
-- created function $KS.mirror
CREATE FUNCTION six(a int, b int, c int, d int, e int, f int) RETURNS NULL ON NULL INPUT RETURNS int LANGUAGE java AS 'return a + b + c + d + e - f;';
-- created function $KS.six
INSERT INTO t (k, c, v, b, s, l, f, p) VALUES (1, 1, 10, 7, 'a', [1], [2], {x: 1, y: 2});
-- ok
INSERT INTO t (k, c) VALUES (1, 2);
-- ok

# Selectors.
SELECT plus(c, v), $KS.plus(c, 1), "OrZero"(v), plus(plus(c, c), abs(-2)) * 2, six(k, c, 3, 4, 5, 6) FROM t;
-- each row:
--   golden_user_function_calls.plus(c, v) int
--   golden_user_function_calls.plus(c, 1) int
--   golden_user_function_calls.OrZero(v) int
--   golden_user_function_calls.plus(golden_user_function_calls.plus(c, c), system.abs(-2)) * 2 int
--   golden_user_function_calls.six(k, c, 3, 4, 5, 6) int
-- row 1:
--   11
--   2
--   10
--   8
--   8
-- row 2:
--   null
--   3
--   0
--   12
--   9
SELECT longer(l, c), longer(f, c), longer([c, k], 3), l FROM t;
-- each row:
--   golden_user_function_calls.longer(l, c) list<int>
--   golden_user_function_calls.longer(f, c) list<int>
--   golden_user_function_calls.longer([c, k], 3) list<int>
--   l list<int>
-- row 1:
--   [1, 1]
--   [2, 1]
--   [1, 1, 3]
--   [1]
-- row 2:
--   null
--   null
--   [2, 1, 3]
--   null
SELECT mirror(p), mirror(p).x, mirror({x: c, y: k}) FROM t;
-- each row:
--   golden_user_function_calls.mirror(p) point
--   golden_user_function_calls.mirror(p).x int
--   golden_user_function_calls.mirror({x: c, y: k}) point
-- row 1:
--   {x: -1, y: 2}
--   -1
--   {x: -1, y: 1}
-- row 2:
--   null
--   null
--   {x: -2, y: 1}
SELECT JSON plus(c, v), "OrZero"(v) AS z FROM t;
-- [json] text
-- '{"$KS.plus(c, v)": 11, "z": 10}'
-- '{"$KS.plus(c, v)": null, "z": 0}'
SELECT DISTINCT k, plus(k, 1) FROM t;
-- k int | golden_user_function_calls.plus(k, 1) int
-- 1     | 2
SELECT DISTINCT k, plus(k, v) FROM t;
-- error INVALID: SELECT DISTINCT queries must only request partition key columns and/or static columns (not v) (line 1:35 't'); create a materialized view with that column as its partition key [errors#distinct]
SELECT plus(c, null), "OrZero"(ttl(v)), CAST(plus(c, 1) AS text), [plus(c, 1), 2], plus(c + 1, 2 * 3) FROM t;
-- each row:
--   golden_user_function_calls.plus(c, NULL) int
--   golden_user_function_calls.OrZero(ttl(v)) int
--   cast(golden_user_function_calls.plus(c, 1) as text) text
--   [golden_user_function_calls.plus(c, 1), 2] list<int>
--   golden_user_function_calls.plus(c + 1, 2 * 3) int
-- row 1:
--   null
--   0
--   '2'
--   [2, 2]
--   8
-- row 2:
--   null
--   0
--   '3'
--   [3, 2]
--   9
SELECT $KS.plus(1, 2) FROM system.local;
-- golden_user_function_calls.plus(1, 2) int
-- 3
SELECT plus(1, 2) FROM system.local;
-- error INVALID: Unknown function 'plus' (line 1:7 'plus'); it is not in the keyspace of the table; write KEYSPACE.plus [errors#function]
SELECT system.plus(c, 2) FROM t;
-- error INVALID: Unknown function 'plus' (line 1:7 'system.plus') [errors#function]
SELECT pluss(1, 2) FROM t;
-- error INVALID: Unknown function 'pluss' (line 1:7 'pluss'); did you mean 'plus'? [errors#function]
SELECT plus(c) FROM t;
-- error INVALID: Invalid number of arguments in call to function plus: 1 provided (line 1:7 'plus'); known type signatures: plus(int, int) -> int [errors#function]
SELECT plus(c, s) FROM t;
-- error INVALID: Type error: cannot assign s (type text) to [selection] (type int) (line 1:15 's') [errors#function]
SELECT plus(c, b) FROM t;
-- error INVALID: Type error: cannot assign b (type bigint) to [selection] (type int) (line 1:15 'b') [errors#function]
SELECT plus(c, 'a') FROM t;
-- error INVALID: Invalid STRING constant (a) for "[selection]" of type int (line 1:15 ''a'') [errors#function]
SELECT quotient(k, c - 2) FROM t;
-- error FUNCTION_FAILURE: execution of '$KS.quotient[int, int]' failed: java.lang.ArithmeticException: / by zero [errors#function]
SELECT c FROM t GROUP BY k, plus(c, 1);
-- error INVALID: User-defined functions are not monotonic, so the GROUP BY clause cannot have them (line 1:28 'plus(c, 1)'); the key is k, c [errors#group-by]
PREPARE shift AS SELECT plus(c, ?) FROM t WHERE k = plus(?, 0) AND c >= "OrZero"(?);
-- prepared ([selection] int, arg0($KS.plus) int, arg0($KS.orzero) int)
-- returns ($KS.plus(c, ?) int)
EXECUTE shift (5, 1, null);
-- golden_user_function_calls.plus(c, ?) int
-- 6
-- 7
EXECUTE shift (5, null, 1);
-- error INVALID: Invalid null value in condition for column k [errors#invalid]
EXECUTE shift (5, unset, 1);
-- error INVALID: unset value is not supported inside the arguments of a function [errors#invalid]

# Terms.
INSERT INTO t (k, c, v, l, f, p) VALUES (plus(1, 1), "OrZero"(null), plus(plus(1, 2), 3) + 1, longer([plus(1, 1)], 3), longer([], 1), mirror({x: 1}));
-- ok
UPDATE t SET l = l + longer([7], 8) WHERE k = 2 AND c IN (plus(0, 0), plus(0, 1));
-- ok
UPDATE t SET l[plus(0, 1)] = plus(20, 1) WHERE k = 2 AND c = 0;
-- ok
UPDATE t SET s = plus(1, 1) WHERE k = 2 AND c = 0;
-- error INVALID: Type error: cannot assign $KS.plus(1, 1) (type int) to s (type text) (line 1:17 'plus(1, 1)') [errors#value]
UPDATE t SET v = quotient(1, 0) WHERE k = 2 AND c = 0;
-- error FUNCTION_FAILURE: execution of '$KS.quotient[int, int]' failed: java.lang.ArithmeticException: / by zero [errors#function]
SELECT * FROM t WHERE token(k) = token(plus(1, 1));
-- k int | c int | b bigint | f list<int> | l list<int>   | p point          | s text | v int
-- 2     | 0     | null     | [1]         | [2, 21, 7, 8] | {x: -1, y: null} | null   | 7
-- 2     | 1     | null     | null        | [7, 8]        | null             | null   | null
SELECT k, c FROM t WHERE v = plus(5, 5) ALLOW FILTERING;
-- k int | c int
-- 1     | 1
DELETE FROM t WHERE k = plus(1, 1);
-- ok
INSERT INTO t (k, c, v) VALUES (3, 0, plus(1, 1)) IF NOT EXISTS;
-- [applied] boolean
-- true
UPDATE t SET v = plus(2, 2) WHERE k = 3 AND c = 0 IF v = plus(1, 1);
-- [applied] boolean
-- true
UPDATE t SET v = 0 WHERE k = 3 AND c = 0 IF v IN (plus(1, 1), plus(1, 2));
-- [applied] boolean | v int
-- false             | 4
BEGIN BATCH INSERT INTO t (k, c, v) VALUES (4, 0, plus(1, 1)); INSERT INTO t (k, c, v) VALUES (4, 1, plus(2, 2)); APPLY BATCH;
-- ok
PREPARE plain AS INSERT INTO t (k, c) VALUES (?, ?);
-- prepared (k int [key 0], c int)
PREPARE put AS INSERT INTO t (k, c, v) VALUES (?, ?, quotient(100, ?));
-- prepared (k int [key 0], c int, arg1($KS.quotient) int)
PREPARE once AS INSERT INTO t (k, c, v) VALUES (?, ?, quotient(100, ?)) IF NOT EXISTS;
-- prepared (k int [key 0], c int, arg1($KS.quotient) int)
BATCH LOGGED plain (4, 2), put (4, 3, 5), put (4, 4, 10);
-- ok
BATCH UNLOGGED put (4, 5, 5), put (4, 6, 0);
-- error FUNCTION_FAILURE: execution of '$KS.quotient[int, int]' failed: java.lang.ArithmeticException: / by zero [errors#function]
BATCH LOGGED put (4, 7, 25), once (4, 8, 50);
-- [applied] boolean
-- true
SELECT c, v FROM t WHERE k = 4;
-- c int | v int
-- 0     | 2
-- 1     | 4
-- 2     | null
-- 3     | 20
-- 4     | 10
-- 7     | 4
-- 8     | 2

# Overloads.
CREATE FUNCTION kind(a int) CALLED ON NULL INPUT RETURNS text LANGUAGE java AS 'return "int";';
-- created function $KS.kind
CREATE FUNCTION kind(a bigint) CALLED ON NULL INPUT RETURNS text LANGUAGE java AS 'return "bigint";';
-- created function $KS.kind
CREATE FUNCTION kind(a text) CALLED ON NULL INPUT RETURNS text LANGUAGE java AS 'return "text";';
-- created function $KS.kind
CREATE FUNCTION kind(a double) CALLED ON NULL INPUT RETURNS text LANGUAGE java AS 'return "double";';
-- created function $KS.kind
CREATE FUNCTION kind(a list<int>) CALLED ON NULL INPUT RETURNS text LANGUAGE java AS 'return "ints";';
-- created function $KS.kind
CREATE FUNCTION kind(a list<text>) CALLED ON NULL INPUT RETURNS text LANGUAGE java AS 'return "texts";';
-- created function $KS.kind
CREATE FUNCTION kind(a int, b text) CALLED ON NULL INPUT RETURNS text LANGUAGE java AS 'return "int, text";';
-- created function $KS.kind
CREATE FUNCTION kind(a bigint, b text) CALLED ON NULL INPUT RETURNS text LANGUAGE java AS 'return "bigint, text";';
-- created function $KS.kind
SELECT kind(v), kind(b), kind(s), kind(l), kind(f), kind(v, s), kind(b, 'x') FROM t WHERE k = 3;
-- each row:
--   golden_user_function_calls.kind(v) text
--   golden_user_function_calls.kind(b) text
--   golden_user_function_calls.kind(s) text
--   golden_user_function_calls.kind(l) text
--   golden_user_function_calls.kind(f) text
--   golden_user_function_calls.kind(v, s) text
--   golden_user_function_calls.kind(b, 'x') text
-- row 1:
--   'int'
--   'bigint'
--   'text'
--   'ints'
--   'ints'
--   'int, text'
--   'bigint, text'
SELECT kind(1), kind(5000000000), kind('a'), kind(1.5), kind((bigint) 1) FROM t WHERE k = 3;
-- each row:
--   golden_user_function_calls.kind(1) text
--   golden_user_function_calls.kind(5000000000) text
--   golden_user_function_calls.kind('a') text
--   golden_user_function_calls.kind(1.5) text
--   golden_user_function_calls.kind((bigint)1) text
-- row 1:
--   'int'
--   'bigint'
--   'text'
--   'double'
--   'bigint'
SELECT kind(plus(v, 1)), kind(v + 1), kind(kind(v)) FROM t WHERE k = 3;
-- each row:
--   golden_user_function_calls.kind(golden_user_function_calls.plus(v, 1)) text
--   golden_user_function_calls.kind(v + 1) text
--   golden_user_function_calls.kind(golden_user_function_calls.kind(v)) text
-- row 1:
--   'int'
--   'int'
--   'text'
SELECT kind(1, 'a') FROM t WHERE k = 3;
-- error INVALID: Ambiguous call to function kind (known type signatures: kind(bigint, text) -> text, kind(int, text) -> text) (line 1:7 'kind(1, 'a')'); add a type hint to each argument, such as (int) ? [errors#function]
SELECT kind(null) FROM t WHERE k = 3;
-- error INVALID: Ambiguous call to function kind (known type signatures: kind(bigint) -> text, kind(double) -> text, kind(int) -> text, kind(list<int>) -> text, kind(list<text>) -> text, kind(text) -> text) (line 1:7 'kind(null)'); add a type hint to each argument, such as (int) ? [errors#function]
UPDATE t SET s = kind([]) WHERE k = 5 AND c = 1;
-- error INVALID: Ambiguous call to function kind (known type signatures: kind(bigint) -> text, kind(double) -> text, kind(int) -> text, kind(list<int>) -> text, kind(list<text>) -> text, kind(text) -> text) (line 1:17 'kind([])'); add a type hint to each argument, such as (int) ? [errors#function]
SELECT kind(true) FROM t WHERE k = 3;
-- error INVALID: Invalid call to function kind: no overload accepts true (line 1:7 'kind(true)'); known type signatures: kind(bigint) -> text, kind(double) -> text, kind(int) -> text, kind(list<int>) -> text, kind(list<text>) -> text, kind(text) -> text [errors#function]
PREPARE open AS UPDATE t SET s = kind(?) WHERE k = 5 AND c = 0;
-- error INVALID: Ambiguous call to function kind (known type signatures: kind(bigint) -> text, kind(double) -> text, kind(int) -> text, kind(list<int>) -> text, kind(list<text>) -> text, kind(text) -> text) (line 1:17 'kind(?)'); add a type hint to each argument, such as (int) ? [errors#function]
PREPARE hinted AS UPDATE t SET s = kind((bigint) ?) WHERE k = 5 AND c = 0;
-- prepared (arg0($KS.kind) bigint)
CREATE FUNCTION same(a int) CALLED ON NULL INPUT RETURNS int LANGUAGE java AS 'return a;';
-- created function $KS.same
CREATE FUNCTION same(a bigint) CALLED ON NULL INPUT RETURNS bigint LANGUAGE java AS 'return a;';
-- created function $KS.same
CREATE FUNCTION wide(a bigint) CALLED ON NULL INPUT RETURNS bigint LANGUAGE java AS 'return a;';
-- created function $KS.wide
PREPARE by_result AS UPDATE t SET v = same(?), b = same(?) WHERE k = 5 AND c = 0;
-- prepared (arg0($KS.same) int, arg0($KS.same) bigint)
PREPARE nested AS UPDATE t SET v = plus(same(?), (int) ? + 1), b = wide(1 + 2), l = longer(?, 1) WHERE k = 5 AND c = 0;
-- prepared (arg0($KS.same) int, arg0(system._add) int, arg0($KS.longer) list<int>)
EXECUTE nested (1, 2, [5]);
-- ok
UPDATE t SET b = wide(same(1)) WHERE k = 5 AND c = 1;
-- ok
SELECT v, b, l, s FROM t WHERE k = 5;
-- v int | b bigint | l list<int> | s text
-- 4     | 3        | [5, 1]      | null
-- null  | 1        | null        | null

# A function of the table's keyspace competes with the native one of its name.
CREATE FUNCTION abs(a int) CALLED ON NULL INPUT RETURNS int LANGUAGE java AS 'return 42;';
-- created function $KS.abs
CREATE FUNCTION max(a int, b int) RETURNS NULL ON NULL INPUT RETURNS int LANGUAGE java AS 'return Math.max(a, b);';
-- created function $KS.max
CREATE FUNCTION sum(a text) CALLED ON NULL INPUT RETURNS text LANGUAGE java AS 'return "mine";';
-- created function $KS.sum
SELECT abs(v), abs(b), system.abs(v), $KS.max(v, 11) FROM t WHERE k = 1 AND c = 1;
-- each row:
--   golden_user_function_calls.abs(v) int
--   system.abs(b) bigint
--   system.abs(v) int
--   golden_user_function_calls.max(v, 11) int
-- row 1:
--   42
--   7
--   10
--   11
SELECT max(v), sum(v), sum(s) FROM t WHERE k = 1;
-- system.max(v) int | system.sum(v) int | golden_user_function_calls.sum(s) text
-- 10                | 10                | 'mine'

# A prepared statement follows its functions.
CREATE OR REPLACE FUNCTION plus(a int, b int) RETURNS NULL ON NULL INPUT RETURNS int LANGUAGE java AS 'return a + b * 100;';
-- updated function $KS.plus
EXECUTE shift (5, 1, 2);
-- error UNPREPARED: No prepared statement with ID f68dfd7889c393bf3224770f1c240884 found. [errors#unprepared]
SELECT plus(c, 5) FROM t WHERE k = 1;
-- golden_user_function_calls.plus(c, 5) int
-- 501
-- 502
DROP FUNCTION "OrZero";
-- dropped function $KS.OrZero
SELECT "OrZero"(v) FROM t;
-- error INVALID: Unknown function 'OrZero' (line 1:7 '"OrZero"') [errors#function]

# Definitions that are refused.
CREATE FUNCTION bad(a int) RETURNS NULL ON NULL INPUT RETURNS int LANGUAGE java AS 'return "a";';
-- error INVALID: Java source compilation failed: line 1, column 8: cannot convert from String to int (line 1:83 ''return "a";'') [errors#function]
CREATE FUNCTION bad(a int) RETURNS NULL ON NULL INPUT RETURNS int LANGUAGE java AS 'if (a > 0) return a;';
-- error INVALID: Java source compilation failed: line 1, column 21: the body must return a value of the type int on every path (line 1:83 ''if (a > 0) return a;'') [errors#function]
CREATE FUNCTION bad(a int, a int) RETURNS NULL ON NULL INPUT RETURNS int LANGUAGE java AS 'return a;';
-- error INVALID: Java source compilation failed: line 1, column 1: the variable a is already defined (line 1:90 ''return a;'') [errors#function]
CREATE FUNCTION bad(a nothing) RETURNS NULL ON NULL INPUT RETURNS int LANGUAGE java AS 'return 1;';
-- error INVALID: unknown type 'nothing' (line 1:22 'nothing') [errors#definition]
CREATE FUNCTION bad(a frozen<list<int>>) RETURNS NULL ON NULL INPUT RETURNS int LANGUAGE java AS 'return 1;';
-- error INVALID: The type 'frozen<list<int>>' of a function cannot be frozen (write list<int>) (line 1:22 'frozen<list<int>>') [errors#definition]
CREATE FUNCTION bad(a list<int>) RETURNS NULL ON NULL INPUT RETURNS frozen<list<int>> LANGUAGE java AS 'return a;';
-- error INVALID: The type 'frozen<list<int>>' of a function cannot be frozen (write list<int>) (line 1:68 'frozen<list<int>>') [errors#definition]
CREATE FUNCTION bad(a int) CALLED ON NULL INPUT RETURNS int LANGUAGE lua AS 'return a';
-- error INVALID: Unsupported language lua (line 1:69 'lua'); the only supported language is java [errors#definition]
CREATE FUNCTION nowhere.bad(a int) RETURNS NULL ON NULL INPUT RETURNS int LANGUAGE java AS 'return a;';
-- error INVALID: Keyspace nowhere does not exist (line 1:16 'nowhere.bad') [errors#unknown-keyspace]
CREATE FUNCTION "a/b"(a int) RETURNS NULL ON NULL INPUT RETURNS int LANGUAGE java AS 'return a;';
-- error INVALID: a function name must have 1 to 222 bytes, and no '/', '[' or ']' (line 1:16 '"a/b"') [errors#definition]
CREATE FUNCTION plus(a int, b int) RETURNS NULL ON NULL INPUT RETURNS int LANGUAGE java AS 'return a;';
-- error INVALID: Function 'plus(int, int)' already exists (line 1:16 'plus'); write CREATE OR REPLACE [errors#definition]
CREATE OR REPLACE FUNCTION IF NOT EXISTS bad(a int) RETURNS NULL ON NULL INPUT RETURNS int LANGUAGE java AS 'return a;';
-- error INVALID: Cannot use both OR REPLACE and IF NOT EXISTS; remove one of them [errors#definition]
CREATE OR REPLACE FUNCTION plus(a int, b int) RETURNS NULL ON NULL INPUT RETURNS text LANGUAGE java AS 'return "";';
-- error INVALID: Function 'plus(int, int)' must keep its return type int, and cannot return text (line 1:27 'plus'); drop it first [errors#definition]
CREATE OR REPLACE FUNCTION plus(a int, b int) CALLED ON NULL INPUT RETURNS int LANGUAGE java AS 'return a;';
-- error INVALID: Function 'plus(int, int)' must keep its ON NULL INPUT clause (line 1:27 'plus'); drop it first [errors#definition]
DROP FUNCTION kind;
-- error INVALID: Function '$KS.kind' matches multiple function definitions, so its argument types are required (line 1:14 'kind'); did you mean kind(bigint) or kind(bigint, text) or kind(double) or kind(int) or kind(int, text) or kind(list<int>) or kind(list<text>) or kind(text)? [errors#definition]
DROP FUNCTION kind(boolean);
-- error INVALID: Function '$KS.kind(boolean)' doesn't exist (line 1:14 'kind'); did you mean kind(bigint) or kind(bigint, text) or kind(double) or kind(int) or kind(int, text) or kind(list<int>) or kind(list<text>) or kind(text)? [errors#definition]
DROP FUNCTION kind(frozen<list<int>>);
-- error INVALID: The type 'frozen<list<int>>' of a function cannot be frozen; write list<int> [errors#definition]
DROP FUNCTION IF EXISTS nowhere.kind(int);
-- ok
DROP FUNCTION IF EXISTS kind(nothing);
-- error INVALID: unknown type 'nothing' (line 1:29 'nothing') [errors#definition]
DROP FUNCTION kind(list<int>);
-- dropped function $KS.kind
