# Conditional INSERT, UPDATE and DELETE of simple columns.
CREATE TABLE t (k int PRIMARY KEY, v int, w text, b blob, d duration, x decimal, f double);
-- created table $KS.t
INSERT INTO t (k, v) VALUES (1, 1) IF NOT EXISTS;
-- [applied] boolean
-- true
INSERT INTO t (k, w) VALUES (1, 'x') IF NOT EXISTS;
-- [applied] boolean | k int | b blob | d duration | f double | v int | w text | x decimal
-- false             | 1     | null   | null       | null     | 1     | null   | null
INSERT INTO t JSON '{"k": 2, "w": "two"}' IF NOT EXISTS;
-- [applied] boolean
-- true
INSERT INTO t JSON '{"k": 2, "v": 2}' DEFAULT UNSET IF NOT EXISTS;
-- [applied] boolean | k int | b blob | d duration | f double | v int | w text | x decimal
-- false             | 2     | null   | null       | null     | null  | 'two'  | null
INSERT INTO t (k) VALUES (3) IF NOT EXISTS;
-- [applied] boolean
-- true
INSERT INTO t (k) VALUES (3) IF NOT EXISTS;
-- [applied] boolean | k int | b blob | d duration | f double | v int | w text | x decimal
-- false             | 3     | null   | null       | null     | null  | null   | null
UPDATE t SET v = 4 WHERE k = 4 IF EXISTS;
-- [applied] boolean
-- false
UPDATE t SET v = 3 WHERE k = 3 IF EXISTS;
-- [applied] boolean
-- true
DELETE FROM t WHERE k = 4 IF EXISTS;
-- [applied] boolean
-- false
DELETE v FROM t WHERE k = 3 IF EXISTS;
-- [applied] boolean
-- true
DELETE FROM t WHERE k = 3 IF EXISTS;
-- [applied] boolean
-- true
DELETE FROM t WHERE k = 3 IF EXISTS;
-- [applied] boolean
-- false
SELECT k, v, w FROM t;
-- k int | v int | w text
-- 1     | 1     | null
-- 2     | null  | 'two'

# A row without a marker exists by any of its cells.
UPDATE t SET w = 'only' WHERE k = 5;
-- ok
UPDATE t SET v = 5 WHERE k = 5 IF v = 1;
-- [applied] boolean | v int
-- false             | null
INSERT INTO t (k) VALUES (5) IF NOT EXISTS;
-- [applied] boolean | k int | b blob | d duration | f double | v int | w text | x decimal
-- false             | 5     | null   | null       | null     | null  | 'only' | null
UPDATE t SET w = null WHERE k = 5 IF EXISTS;
-- [applied] boolean
-- true
UPDATE t SET v = 5 WHERE k = 5 IF EXISTS;
-- [applied] boolean
-- false
UPDATE t SET v = 5 WHERE k = 5 IF v = 1;
-- [applied] boolean
-- false

# Operators.
UPDATE t SET w = 'a' WHERE k = 1 IF v = 1;
-- [applied] boolean
-- true
UPDATE t SET w = 'a' WHERE k = 1 IF v = 2;
-- [applied] boolean | v int
-- false             | 1
UPDATE t SET w = 'a' WHERE k = 1 IF v != 1;
-- [applied] boolean | v int
-- false             | 1
UPDATE t SET w = 'a' WHERE k = 1 IF v != 2;
-- [applied] boolean
-- true
UPDATE t SET w = 'a' WHERE k = 1 IF v < 1;
-- [applied] boolean | v int
-- false             | 1
UPDATE t SET w = 'a' WHERE k = 1 IF v <= 1;
-- [applied] boolean
-- true
UPDATE t SET w = 'a' WHERE k = 1 IF v > 1;
-- [applied] boolean | v int
-- false             | 1
UPDATE t SET w = 'a' WHERE k = 1 IF v >= 1;
-- [applied] boolean
-- true
UPDATE t SET w = 'a' WHERE k = 1 IF v > -1 AND v < 2;
-- [applied] boolean
-- true
UPDATE t SET w = 'a' WHERE k = 1 IF v = 1 AND v = 2;
-- [applied] boolean | v int
-- false             | 1
UPDATE t SET w = 'a' WHERE k = 1 IF w = 'a' AND b = 0x01 AND v = 1;
-- [applied] boolean | w text | b blob | v int
-- false             | 'a'    | null   | 1
UPDATE t SET w = 'a' WHERE k = 1 IF v IN (0, 1);
-- [applied] boolean
-- true
UPDATE t SET w = 'a' WHERE k = 1 IF v IN (0, 2, null);
-- [applied] boolean | v int
-- false             | 1
UPDATE t SET w = 'a' WHERE k = 1 IF v IN ();
-- [applied] boolean | v int
-- false             | 1
UPDATE t SET w = 'a' WHERE k = 1 IF v = 3 - 2;
-- [applied] boolean
-- true
UPDATE t SET w = 'a' WHERE k = 1 IF v = (int) 1;
-- [applied] boolean
-- true
UPDATE t SET w = 'a' WHERE k = 1 IF v = blob_as_int(0x00000001);
-- [applied] boolean
-- true
DELETE w FROM t WHERE k = 1 IF w = 'b';
-- [applied] boolean | w text
-- false             | 'a'
DELETE w FROM t WHERE k = 1 IF w > 'A';
-- [applied] boolean
-- true
DELETE FROM t WHERE k = 1 IF v = 2;
-- [applied] boolean | v int
-- false             | 1

# Null, in a row and without one.
UPDATE t SET v = 1 WHERE k = 1 IF w = null;
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF w != null;
-- [applied] boolean | w text
-- false             | null
UPDATE t SET v = 1 WHERE k = 1 IF w != 'a';
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF w < 'a';
-- [applied] boolean | w text
-- false             | null
UPDATE t SET v = 1 WHERE k = 1 IF w >= '';
-- [applied] boolean | w text
-- false             | null
UPDATE t SET v = 1 WHERE k = 1 IF w IN ('a', null);
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF v = null;
-- [applied] boolean | v int
-- false             | 1
UPDATE t SET v = 1 WHERE k = 1 IF v != null;
-- [applied] boolean
-- true
UPDATE t SET v = 1 WHERE k = 1 IF v < null;
-- error INVALID: Invalid comparison with null for operator "<" (line 1:34 'v < null'); only =, != and IN take null or an empty non-frozen collection [errors#condition]
UPDATE t SET v = 1 WHERE k = 1 IF w >= null;
-- error INVALID: Invalid comparison with null for operator ">=" (line 1:34 'w >= null'); only =, != and IN take null or an empty non-frozen collection [errors#condition]
UPDATE t SET v = 1 WHERE k = 1 IF v = 7 AND w > null;
-- error INVALID: Invalid comparison with null for operator ">" (line 1:44 'w > null'); only =, != and IN take null or an empty non-frozen collection [errors#condition]
UPDATE t SET v = 6 WHERE k = 6 IF v = 1;
-- [applied] boolean
-- false
UPDATE t SET v = 6 WHERE k = 6 IF v < 1;
-- [applied] boolean
-- false
UPDATE t SET v = 6 WHERE k = 6 IF v != null;
-- [applied] boolean
-- false
UPDATE t SET v = 6 WHERE k = 6 IF v > null;
-- error INVALID: Invalid comparison with null for operator ">" (line 1:34 'v > null'); only =, != and IN take null or an empty non-frozen collection [errors#condition]
UPDATE t SET v = 6 WHERE k = 6 IF v = null;
-- [applied] boolean
-- true
UPDATE t SET v = 7 WHERE k = 7 IF v != 1;
-- [applied] boolean
-- true
DELETE FROM t WHERE k = 8 IF v = null;
-- [applied] boolean
-- true

# Empty values are not null.
INSERT INTO t (k, v, w, b) VALUES (9, blob_as_int(0x), '', 0x);
-- ok
UPDATE t SET f = 1 WHERE k = 9 IF w = null;
-- [applied] boolean | w text
-- false             | ''
UPDATE t SET f = 1 WHERE k = 9 IF w = '' AND b = 0x;
-- [applied] boolean
-- true
UPDATE t SET f = 1 WHERE k = 9 IF v = null;
-- [applied] boolean | v int
-- false             | blob_as_int(0x)
UPDATE t SET f = 1 WHERE k = 9 IF v = blob_as_int(0x);
-- [applied] boolean
-- true
UPDATE t SET f = 1 WHERE k = 9 IF v < -5;
-- [applied] boolean
-- true
UPDATE t SET f = 1 WHERE k = 1 IF w = '';
-- [applied] boolean | w text
-- false             | null
UPDATE t SET f = 1 WHERE k = 2 IF v = blob_as_int(0x);
-- [applied] boolean | v int
-- false             | null

# Values are compared by their type.
UPDATE t SET x = 1.0, f = NaN, d = 1h WHERE k = 9;
-- ok
UPDATE t SET v = 9 WHERE k = 9 IF x = 1.00;
-- [applied] boolean
-- true
UPDATE t SET f = 0.0 WHERE k = 9 IF f = NaN;
-- [applied] boolean
-- true
UPDATE t SET v = 9 WHERE k = 9 IF f = -0.0;
-- [applied] boolean | f double
-- false             | 0.0
UPDATE t SET v = 9 WHERE k = 9 IF d = 60m;
-- [applied] boolean
-- true
UPDATE t SET v = 9 WHERE k = 9 IF d != 1h;
-- [applied] boolean | d duration
-- false             | 1h
UPDATE t SET v = 9 WHERE k = 9 IF d IN (1d, 1h);
-- [applied] boolean
-- true
UPDATE t SET v = 9 WHERE k = 9 IF d > 1m;
-- error INVALID: Slice conditions are not supported on d: durations are not ordered (line 1:34 'd > 1m') [errors#condition]

# TTL and write times.
INSERT INTO t (k, v) VALUES (10, 1) IF NOT EXISTS USING TTL 150000;
-- [applied] boolean
-- true
UPDATE t USING TTL 250000 SET w = 'a' WHERE k = 10 IF v = 1;
-- [applied] boolean
-- true
SELECT ttl(v) / 100000 AS v, ttl(w) / 100000 AS w FROM t WHERE k = 10;
-- v int | w int
-- 1     | 2
@timestamp 5 UPDATE t SET v = 2 WHERE k = 10 IF v = 1;
-- [applied] boolean
-- true
UPDATE t USING TIMESTAMP 6 SET v = 3 WHERE k = 10;
-- ok
SELECT v, ttl(v) FROM t WHERE k = 10;
-- v int | ttl(v) int
-- 2     | null
UPDATE t USING TTL -1 SET v = 3 WHERE k = 10 IF v = 2;
-- error INVALID: A TTL must be greater or equal to 0, but was -1 [errors#invalid]
CREATE TABLE expiring (k int PRIMARY KEY, v int) WITH default_time_to_live = 150000;
-- created table $KS.expiring
INSERT INTO expiring (k, v) VALUES (1, 1) IF NOT EXISTS;
-- [applied] boolean
-- true
INSERT INTO expiring (k, v) VALUES (2, 2) IF NOT EXISTS USING TTL 0;
-- [applied] boolean
-- true
SELECT k, ttl(v) / 100000 AS v FROM expiring;
-- k int | v int
-- 1     | 1
-- 2     | null

# Clustering keys.
CREATE TABLE c (k int, a decimal, b int, v int, PRIMARY KEY (k, a, b)) WITH CLUSTERING ORDER BY (a DESC, b ASC);
-- created table $KS.c
INSERT INTO c (k, a, b, v) VALUES (1, 1.0, 1, 1) IF NOT EXISTS;
-- [applied] boolean
-- true
INSERT INTO c (k, a, b, v) VALUES (1, 1.00, 1, 2) IF NOT EXISTS;
-- [applied] boolean | k int | a decimal | b int | v int
-- false             | 1     | 1.0       | 1     | 1
INSERT INTO c (k, a, b, v) VALUES (1, 2.50, 1, 2) IF NOT EXISTS;
-- [applied] boolean
-- true
UPDATE c SET v = 3 WHERE k = 1 AND a = 1.0 AND b = 2 IF v = 1;
-- [applied] boolean
-- false
UPDATE c SET v = 3 WHERE k = 1 AND (a, b) = (1.0, 1) IF v = 1;
-- [applied] boolean
-- true
UPDATE c SET v = 4 WHERE k IN (1) AND a = 1.0 AND b = 1 IF v = 3;
-- [applied] boolean
-- true
UPDATE c SET v = 4 WHERE k = 1 AND a = 1.0 AND b IN (1) IF v = 9;
-- [applied] boolean | v int
-- false             | 4
UPDATE c SET v = 4 WHERE k = 1 AND (a, b) IN ((1.0, 1)) IF v = 9;
-- [applied] boolean | v int
-- false             | 4
SELECT * FROM c;
-- k int | a decimal | b int | v int
-- 1     | 2.50      | 1     | 2
-- 1     | 1.0       | 1     | 4
DELETE FROM c WHERE k = 1 AND a = 2.5 AND b = 1 IF v = 2;
-- [applied] boolean
-- true
SELECT * FROM c;
-- k int | a decimal | b int | v int
-- 1     | 1.0       | 1     | 4

# Refusals.
UPDATE c SET v = 4 WHERE k IN (1, 2) AND a = 1 AND b = 1 IF v = 3;
-- error INVALID: IN on the partition key is not supported with conditional statements; use one statement for each partition [errors#condition]
UPDATE c SET v = 4 WHERE k IN (1, 1) AND a = 1 AND b = 1 IF v = 3;
-- error INVALID: IN on the partition key is not supported with conditional statements; use one statement for each partition [errors#condition]
UPDATE c SET v = 4 WHERE k IN () AND a = 1 AND b = 1 IF v = 3;
-- error INVALID: IN on the partition key is not supported with conditional statements; use one statement for each partition [errors#condition]
UPDATE c SET v = 4 WHERE k = 1 AND a = 1 AND b IN (1, 2) IF v = 3;
-- error INVALID: IN on the clustering key columns is not supported with conditional statements; use a batch with one statement for each row [errors#condition]
UPDATE c SET v = 4 WHERE k = 1 AND a = 1 AND b IN () IF EXISTS;
-- error INVALID: IN on the clustering key columns is not supported with conditional statements; use a batch with one statement for each row [errors#condition]
UPDATE c SET v = 4 WHERE k = 1 AND (a, b) IN ((1, 1), (1, 2)) IF v = 3;
-- error INVALID: IN on the clustering key columns is not supported with conditional statements; use a batch with one statement for each row [errors#condition]
UPDATE c SET v = 4 WHERE k = 1 AND a = 1 IF v = 3;
-- error INVALID: Some clustering keys are missing: b (line 1:7 'c') [errors#write]
UPDATE c SET v = 4 WHERE k = 1 AND a = 1 AND b > 0 IF v = 3;
-- error INVALID: Slice restrictions are not supported on the clustering columns in UPDATE statements (line 1:7 'c') [errors#write]
UPDATE c SET v = 4 WHERE k = null AND a = 1 AND b = 1 IF v = 3;
-- error INVALID: Invalid null value in condition for column k [errors#invalid]
UPDATE c SET v = 4 WHERE k = 1 AND a = 1 AND b = null IF v = 3;
-- error INVALID: Invalid null value in condition for column b [errors#invalid]
DELETE FROM c WHERE k = 1 IF EXISTS;
-- error INVALID: DELETE statements must restrict all PRIMARY KEY columns with equality relations in order to use IF (line 1:12 'c'); to delete several rows, put this DELETE without IF into a batch with a conditional statement [errors#condition]
DELETE FROM c WHERE k = 1 AND a = 1 IF v = 1;
-- error INVALID: DELETE statements must restrict all PRIMARY KEY columns with equality relations in order to use IF (line 1:12 'c'); to delete several rows, put this DELETE without IF into a batch with a conditional statement [errors#condition]
DELETE FROM c WHERE k = 1 AND a = 1 AND b > 0 IF EXISTS;
-- error INVALID: DELETE statements must restrict all PRIMARY KEY columns with equality relations in order to use IF (line 1:12 'c'); to delete several rows, put this DELETE without IF into a batch with a conditional statement [errors#condition]
DELETE v FROM c WHERE k = 1 IF EXISTS;
-- error INVALID: Some clustering keys are missing: a, b (line 1:14 'c') [errors#write]
DELETE FROM c WHERE k = 1 AND a = 1 AND b IN (1, 2) IF EXISTS;
-- error INVALID: IN on the clustering key columns is not supported with conditional statements; use a batch with one statement for each row [errors#condition]
DELETE FROM t WHERE k IN (1, 2) IF EXISTS;
-- error INVALID: IN on the partition key is not supported with conditional statements; use one statement for each partition [errors#condition]
UPDATE c SET v = 4 WHERE k = 1 AND a = 1 AND b = 1 IF b = 1;
-- error INVALID: PRIMARY KEY column 'b' cannot have IF conditions (line 1:54 'b'); use IF EXISTS [errors#condition]
UPDATE t SET v = 1 WHERE k = 1 IF k = 1;
-- error INVALID: PRIMARY KEY column 'k' cannot have IF conditions (line 1:34 'k'); use IF EXISTS [errors#condition]
UPDATE t SET v = 1 WHERE k = 1 IF nope = 1;
-- error INVALID: Undefined column name nope in table $KS.t (line 1:34 'nope') [errors#unknown-column]
UPDATE t SET v = 1 WHERE k = 1 IF v = 'a';
-- error INVALID: Invalid STRING constant (a) for "v" of type int (line 1:38 ''a'') [errors#value]
UPDATE t SET v = 1 WHERE k = 1 IF v = v;
-- error SYNTAX_ERROR: line 1:38 write a string as 'v' (expected a value but found 'v') [errors#syntax]
UPDATE t SET v = 1 WHERE k = 1 IF v[0] = 1;
-- error INVALID: Invalid element access syntax for non-collection column v (line 1:34 'v[0] = 1') [errors#condition]
UPDATE t SET v = 1 WHERE k = 1 IF v.a = 1;
-- differs from Cassandra: Where Cassandra fails with an internal error, Messina returns a result or INVALID.
-- error INVALID: Column v of type int has no fields (line 1:34 'v.a = 1') [errors#condition]
UPDATE t SET v = 1 WHERE k = 1 IF v CONTAINS 1;
-- error INVALID: Cannot use CONTAINS on non-collection column v (line 1:34 'v CONTAINS 1') [errors#condition]
UPDATE t SET v = 1 WHERE k = 1 IF v CONTAINS KEY 1;
-- error INVALID: Cannot use CONTAINS KEY on non-map column v (line 1:34 'v CONTAINS KEY 1') [errors#condition]
UPDATE t SET v = 1 WHERE k = 1 IF w LIKE 'a%';
-- error SYNTAX_ERROR: this operator is not supported in a condition (line 1:34 'w LIKE 'a%''); use =, !=, <, <=, >, >= or IN; on a whole collection also CONTAINS or CONTAINS KEY [errors#condition]
UPDATE t SET v = 1 WHERE k = 1 IF v IS NOT NULL;
-- error SYNTAX_ERROR: this operator is not supported in a condition (line 1:34 'v IS NOT NULL'); write = null or != null [errors#condition]
UPDATE t SET v = 1 WHERE k = 1 IF v NOT IN (1);
-- error SYNTAX_ERROR: this operator is not supported in a condition (line 1:34 'v NOT IN (1)'); use =, !=, <, <=, >, >= or IN; on a whole collection also CONTAINS or CONTAINS KEY [errors#condition]
UPDATE t SET v = 1 WHERE k = 1 IF v BETWEEN 1 AND 2;
-- error SYNTAX_ERROR: this operator is not supported in a condition (line 1:34 'v BETWEEN 1 AND 2'); use =, !=, <, <=, >, >= or IN; on a whole collection also CONTAINS or CONTAINS KEY [errors#condition]
UPDATE t SET v = 1 WHERE k = 1 IF (v, w) = (1, 'a');
-- error SYNTAX_ERROR: line 1:34 expected EXISTS or a column but found '(' [errors#syntax]
UPDATE t SET v = 1 WHERE k = 1 IF token(k) = 1;
-- error SYNTAX_ERROR: line 1:34 TOKEN is a reserved word; to use it as a name, write "token" (expected EXISTS or a column but found 'token') [errors#syntax]
UPDATE t SET v = 1 WHERE k = 1 IF v = 1 OR v = 2;
-- error SYNTAX_ERROR: line 1:40 use IN for several values of one column, or separate statements; CQL has no OR (expected AND, ';' or the end of the statement but found 'OR') [errors#syntax]
UPDATE t SET v = 1 WHERE k = 1 IF EXISTS AND v = 1;
-- error SYNTAX_ERROR: line 1:41 expected ';' or the end of the statement but found 'AND' [errors#syntax]
UPDATE t SET v = 1 WHERE k = 1 IF NOT EXISTS;
-- error SYNTAX_ERROR: line 1:34 expected EXISTS or a column but found 'NOT' [errors#syntax]
DELETE FROM t WHERE k = 1 IF NOT EXISTS;
-- error SYNTAX_ERROR: line 1:29 expected EXISTS or a column but found 'NOT' [errors#syntax]
INSERT INTO t (k) VALUES (1) IF EXISTS;
-- error SYNTAX_ERROR: line 1:32 expected NOT but found 'EXISTS' [errors#syntax]
INSERT INTO t (k) VALUES (1) IF v = 1;
-- error SYNTAX_ERROR: line 1:32 expected NOT but found 'v' [errors#syntax]
INSERT INTO t (k) VALUES (1) IF NOT EXISTS USING TIMESTAMP 1;
-- error INVALID: Cannot provide custom timestamp for conditional updates (line 1:12 't'); remove USING TIMESTAMP [errors#condition]
UPDATE t USING TIMESTAMP 1 SET v = 1 WHERE k = 1 IF v = 1;
-- error INVALID: Cannot provide custom timestamp for conditional updates (line 1:7 't'); remove USING TIMESTAMP [errors#condition]
DELETE FROM t USING TIMESTAMP 1 WHERE k = 1 IF EXISTS;
-- error INVALID: Cannot provide custom timestamp for conditional updates (line 1:12 't'); remove USING TIMESTAMP [errors#condition]
SELECT k, v, w FROM t;
-- k int | v int | w text
-- 10    | 2     | 'a'
-- 1     | 1     | null
-- 2     | null  | 'two'
-- 7     | 7     | null
-- 6     | 6     | null
-- 9     | 9     | ''

# A column that is dropped and added again is null.
ALTER TABLE c DROP v;
-- updated table $KS.c
ALTER TABLE c ADD v int;
-- updated table $KS.c
UPDATE c SET v = 5 WHERE k = 1 AND a = 1.0 AND b = 1 IF v != null;
-- [applied] boolean | v int
-- false             | null
TRUNCATE c;
-- ok
INSERT INTO c (k, a, b) VALUES (1, 1.0, 1) IF NOT EXISTS;
-- [applied] boolean
-- true
