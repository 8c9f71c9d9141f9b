# The codes of what is refused in statements that read and write.
CREATE TYPE u (a int);
-- created type $KS.u
CREATE TABLE s (p int, c int, st int static, v int, l list<int>, m map<int,int>, se set<int>, x u, fx frozen<u>, PRIMARY KEY (p, c));
-- created table $KS.s
INSERT INTO s (p) VALUES (1);
-- error INVALID: Some clustering keys are missing: c (line 1:12 's') [errors#write]
INSERT INTO s (c) VALUES (1);
-- error INVALID: Some partition key parts are missing: p (line 1:0 'INSERT INTO s (c) VALUES (1)') [errors#write]
INSERT INTO s (p, c) VALUES (1);
-- error INVALID: Unmatched column names/values (line 1:28 '(1)'); got 2 columns and 1 values [errors#write]
INSERT INTO s (p, c, c) VALUES (1, 1, 1);
-- error INVALID: The column names contains duplicates: c (line 1:21 'c') [errors#write]
INSERT INTO s (p, c, nope) VALUES (1, 1, 1);
-- error INVALID: Undefined column name nope in table $KS.s (line 1:21 'nope') [errors#unknown-column]
INSERT INTO s (p, st) VALUES (1, 1);
-- ok
INSERT INTO s (p, st, v) VALUES (1, 1, 1);
-- error INVALID: Some clustering keys are missing: c (line 1:12 's') [errors#write]
INSERT INTO s (p, c, v) VALUES (1, 1, 'a');
-- error INVALID: Invalid STRING constant (a) for "v" of type int (line 1:38 ''a'') [errors#value]
INSERT INTO s (p, c, v) VALUES (1, 1, 1) USING TTL -1;
-- error INVALID: A TTL must be greater or equal to 0, but was -1 [errors#invalid]
INSERT INTO s (p, c, v) VALUES (1, 1, 1) USING TTL 630720001;
-- error INVALID: ttl is too large. requested (630720001) maximum (630720000) [errors#invalid]
INSERT INTO s (p, c, v) VALUES (1, 1, 1) USING TTL 5 AND TTL 6;
-- ok
INSERT INTO s (p, c, v) VALUES (1, 1, 1) USING TIMESTAMP 5 AND TIMESTAMP 6;
-- ok
INSERT INTO s (p, c, v) VALUES (null, 1, 1);
-- error INVALID: Invalid null value in condition for column p [errors#invalid]
INSERT INTO s (p, c, v) VALUES (1, null, 1);
-- error INVALID: Invalid null value in condition for column c [errors#invalid]
UPDATE s SET v = 1 WHERE p = 1;
-- error INVALID: Some clustering keys are missing: c (line 1:7 's') [errors#write]
UPDATE s SET v = 1;
-- error SYNTAX_ERROR: expected WHERE: a write must specify its partition key (line 1:7 's'); add WHERE p = ... [errors#write]
UPDATE s SET v = 1 WHERE c = 1;
-- error INVALID: Some partition key parts are missing: p (line 1:0 'UPDATE s SET v = 1 WHERE c = 1') [errors#write]
UPDATE s SET v = 1 WHERE p = 1 AND c = 1 AND v = 2;
-- error INVALID: Non PRIMARY KEY columns found in where clause: v (line 1:45 'v = 2'); SELECT the keys first, by an index or with ALLOW FILTERING, and write by those; to test a column of one row, use IF [errors#write]
UPDATE s SET v = 1 WHERE p = 1 AND c > 1;
-- error INVALID: Slice restrictions are not supported on the clustering columns in UPDATE statements (line 1:7 's') [errors#write]
UPDATE s SET v = 1 WHERE p = 1 AND c IN (1, 2);
-- ok
UPDATE s SET v = 1 WHERE p IN (1, 2) AND c = 1;
-- ok
UPDATE s SET v = 1 WHERE token(p) = 1 AND c = 1;
-- error INVALID: The token function cannot be used in WHERE clauses for UPDATE and DELETE statements (line 1:0 'UPDATE s SET v = 1 WHERE token(p) = 1 AN...') [errors#write]
UPDATE s SET v = 1, v = 2 WHERE p = 1 AND c = 1;
-- error SYNTAX_ERROR: Multiple incompatible setting of column v (line 1:20 'v = 2') [errors#write]
UPDATE s SET p = 1 WHERE p = 1 AND c = 1;
-- error INVALID: PRIMARY KEY part p found in SET part (line 1:13 'p') [errors#write]
UPDATE s SET st = 1 WHERE p = 1;
-- ok
UPDATE s SET st = 1 WHERE p = 1 AND c = 1;
-- error INVALID: Invalid restrictions on clustering columns since the UPDATE statement modifies only static columns (c) (line 1:7 's') [errors#write]
UPDATE s SET st = 1, v = 1 WHERE p = 1;
-- error INVALID: Some clustering keys are missing: c (line 1:7 's') [errors#write]
UPDATE s SET v = v + 1 WHERE p = 1 AND c = 1;
-- error INVALID: Invalid operation (+) for column v of type int (line 1:13 'v'); add a condition such as IF EXISTS, or use a counter or a strongly consistent table [errors#write]
UPDATE s SET v += 1 WHERE p = 1 AND c = 1;
-- error INVALID: Invalid operation (+) for column v of type int (line 1:13 'v'); add a condition such as IF EXISTS, or use a counter or a strongly consistent table [errors#write]
UPDATE s SET l = l + [1], l = l + [2] WHERE p = 1 AND c = 1;
-- ok
SELECT l FROM s WHERE p = 1 AND c = 1;
-- l list<int>
-- [1, 2]
UPDATE s SET l = [3] + l, l = [4] + l WHERE p = 1 AND c = 1;
-- ok
SELECT l FROM s WHERE p = 1 AND c = 1;
-- l list<int>
-- [4, 3, 1, 2]
UPDATE s SET l = [5, 6] + l WHERE p = 1 AND c = 1;
-- ok
SELECT l FROM s WHERE p = 1 AND c = 1;
-- l list<int>
-- [5, 6, 4, 3, 1, 2]
UPDATE s SET l[9] = 1 WHERE p = 1 AND c = 1;
-- error INVALID: List index 9 out of bound, list has size 6 (line 1:15 '9'); list indexes start at 0 [errors#invalid]
UPDATE s SET m = [1] WHERE p = 1 AND c = 1;
-- error INVALID: Invalid list literal for m of type map<int, int> (line 1:17 '[1]') [errors#value]
UPDATE s SET m = m + 1 WHERE p = 1 AND c = 1;
-- error INVALID: Invalid INTEGER constant (1) for "m" of type map<int, int> (line 1:21 '1') [errors#value]
UPDATE s SET se[1] = 1 WHERE p = 1 AND c = 1;
-- error INVALID: Invalid operation ([]) for column se of type set<int> (line 1:13 'se'); only elements of non-frozen collections and fields of non-frozen user types can be updated individually [errors#write]
UPDATE s SET fx.a = 1 WHERE p = 1 AND c = 1;
-- error INVALID: Invalid operation (.) for column fx of type frozen<u> (line 1:13 'fx'); only elements of non-frozen collections and fields of non-frozen user types can be updated individually [errors#write]
UPDATE s SET x.nope = 1 WHERE p = 1 AND c = 1;
-- error INVALID: UDT column does not have a field named nope (line 1:15 'nope') [errors#write]
UPDATE s SET x.a = 1 WHERE p = 1 AND c = 1;
-- ok
UPDATE s SET v = c WHERE p = 1 AND c = 1;
-- error SYNTAX_ERROR: line 1:17 write a string as 'c' (expected a value but found 'c') [errors#syntax]
UPDATE s SET l = m + [1] WHERE p = 1 AND c = 1;
-- error SYNTAX_ERROR: line 1:17 expected l itself but found 'm' [errors#syntax]
UPDATE nope SET v = 1 WHERE p = 1;
-- error INVALID: unconfigured table nope (line 1:7 'nope') [errors#unknown-table]
DELETE FROM s;
-- error SYNTAX_ERROR: expected WHERE: a write must specify its partition key (line 1:12 's'); add WHERE p = ..., or delete all rows with TRUNCATE [errors#write]
DELETE FROM s WHERE p = 1 AND v = 1;
-- error INVALID: Non PRIMARY KEY columns found in where clause: v (line 1:30 'v = 1'); SELECT the keys first, by an index or with ALLOW FILTERING, and write by those; to test a column of one row, use IF [errors#write]
DELETE FROM s WHERE c = 1;
-- error INVALID: Some partition key parts are missing: p (line 1:0 'DELETE FROM s WHERE c = 1') [errors#write]
DELETE v FROM s WHERE p = 1;
-- error INVALID: Some clustering keys are missing: c (line 1:14 's') [errors#write]
DELETE v FROM s WHERE p = 1 AND c > 1;
-- error INVALID: Range deletions are not supported for specific columns (line 1:14 's') [errors#write]
DELETE st FROM s WHERE p = 1;
-- ok
DELETE st FROM s WHERE p = 1 AND c = 1;
-- error INVALID: Invalid restrictions on clustering columns since the DELETE statement modifies only static columns (line 1:15 's') [errors#write]
DELETE p FROM s WHERE p = 1;
-- error INVALID: PRIMARY KEY part p found in SET part (line 1:7 'p') [errors#write]
DELETE nope FROM s WHERE p = 1 AND c = 1;
-- error INVALID: Undefined column name nope in table $KS.s (line 1:7 'nope') [errors#unknown-column]
DELETE v, v FROM s WHERE p = 1 AND c = 1;
-- ok
DELETE FROM s USING TTL 5 WHERE p = 1;
-- error SYNTAX_ERROR: line 1:20 expected TIMESTAMP or TIMEOUT but found 'TTL' [errors#syntax]
DELETE m[1] FROM s WHERE p = 1 AND c = 1;
-- ok
DELETE v[1] FROM s WHERE p = 1 AND c = 1;
-- error INVALID: Invalid operation ([]) for column v of type int (line 1:7 'v'); only elements of non-frozen collections and fields of non-frozen user types can be updated individually [errors#write]
BEGIN BATCH APPLY BATCH;
-- ok
BEGIN BATCH USING TTL 5 INSERT INTO s (p, c) VALUES (1, 1); APPLY BATCH;
-- error INVALID: Global TTL on the BATCH statement is not supported. (line 1:22 '5') [errors#batch]
BEGIN BATCH USING TIMESTAMP 5 INSERT INTO s (p, c) VALUES (1, 1) USING TIMESTAMP 6; APPLY BATCH;
-- error INVALID: Timestamp must be set either on BATCH or individual statements (line 1:30 'INSERT INTO s (p, c) VALUES (1, 1) USING...') [errors#batch]
BEGIN COUNTER BATCH INSERT INTO s (p, c) VALUES (1, 1); APPLY BATCH;
-- error INVALID: Cannot include non-counter statement in a counter batch (line 1:20 'INSERT INTO s (p, c) VALUES (1, 1)'); use a batch of its own [errors#counter]
BEGIN BATCH SELECT * FROM s; APPLY BATCH;
-- error SYNTAX_ERROR: line 1:12 expected USING, INSERT, UPDATE, DELETE or APPLY but found 'SELECT' [errors#syntax]
SELECT nope FROM s;
-- error INVALID: Undefined column name nope in table $KS.s (line 1:7 'nope') [errors#unknown-column]
SELECT * FROM nope;
-- error INVALID: unconfigured table nope (line 1:14 'nope') [errors#unknown-table]
SELECT v.a FROM s;
-- error INVALID: Invalid field selection: v of type int is not a user type (line 1:7 'v.a') [errors#selection]
SELECT nosuch(v) FROM s;
-- error INVALID: Unknown function 'nosuch' (line 1:7 'nosuch') [errors#function]
SELECT p AS q, q FROM s;
-- error INVALID: Undefined column name q in table $KS.s (line 1:15 'q') [errors#unknown-column]
SELECT p, p FROM s;
-- p int | p int
-- 1     | 1
-- 1     | 1
-- 2     | 2
SELECT count(*), p FROM s;
-- count bigint | p int
-- 3            | 1
-- warning: Aggregation query used without partition key
SELECT writetime(p) FROM s;
-- error INVALID: Cannot use selection function writetime on PRIMARY KEY part p (line 1:7 'writetime(p)') [errors#selection]
SELECT writetime(c) FROM s;
-- error INVALID: Cannot use selection function writetime on PRIMARY KEY part c (line 1:7 'writetime(c)') [errors#selection]
SELECT p FROM s WHERE q = 1;
-- error INVALID: Undefined column name q in table $KS.s (line 1:22 'q') [errors#unknown-column]
SELECT p FROM s LIMIT 'a';
-- error SYNTAX_ERROR: line 1:22 expected an integer or a bind marker but found 'a' [errors#syntax]
SELECT p FROM s WHERE p = 'a';
-- error INVALID: Invalid STRING constant (a) for "p" of type int (line 1:26 ''a'') [errors#value]
SELECT p FROM s WHERE v = 1 ALLOW;
-- error SYNTAX_ERROR: line 1:33 expected FILTERING but found ';' [errors#syntax]
SELECT p FROM s ORDER BY;
-- error SYNTAX_ERROR: line 1:24 expected a column but found ';' [errors#syntax]
SELECT;
-- error SYNTAX_ERROR: line 1:6 expected '*' or a value but found ';' [errors#syntax]
