# Mistakes, and what the answer says.
CREATE TABLE t (id int PRIMARY KEY, v int);
-- created table $KS.t
SELEC * FROM t;
-- error SYNTAX_ERROR: line 1:0 did you mean SELECT? (expected SELECT, INSERT, UPDATE, DELETE, BEGIN, USE, TRUNCATE, CREATE, ALTER, DROP or 13 more but found 'SELEC') [errors#syntax]
SELECT * FORM t;
-- error SYNTAX_ERROR: line 1:9 did you mean FROM? (expected FROM but found 'FORM') [errors#syntax]
SELECT FROM t;
-- error SYNTAX_ERROR: line 1:7 expected '*' or a selector but found 'FROM' [errors#syntax]
SELECT * FROM t WHERE;
-- error SYNTAX_ERROR: line 1:21 expected a column but found ';' [errors#syntax]
SELECT * FROM t WHERE id = ;
-- error SYNTAX_ERROR: line 1:27 expected a value but found ';' [errors#syntax]
INSERT INTO t (id, v) VALUES (1);
-- error INVALID: Unmatched column names/values (line 1:29 '(1)'); got 2 columns and 1 values [errors#write]
INSERT INTO t (id) VALUES (1, 2);
-- error INVALID: Unmatched column names/values (line 1:26 '(1, 2)'); got 1 columns and 2 values [errors#write]
INSERT INTO t (v) VALUES (1);
-- error INVALID: Some partition key parts are missing: id (line 1:0 'INSERT INTO t (v) VALUES (1)') [errors#write]
UPDATE t SET v = 1;
-- error SYNTAX_ERROR: expected WHERE: a write must specify its partition key (line 1:7 't'); add WHERE id = ... [errors#write]
UPDATE t SET id = 1 WHERE id = 1;
-- error INVALID: PRIMARY KEY part id found in SET part (line 1:13 'id') [errors#write]
DELETE FROM t;
-- error SYNTAX_ERROR: expected WHERE: a write must specify its partition key (line 1:12 't'); add WHERE id = ..., or delete all rows with TRUNCATE [errors#write]
SELECT * FROM t WHERE id = 1 AND;
-- error SYNTAX_ERROR: line 1:32 expected a column but found ';' [errors#syntax]
SELECT 'unterminated FROM t;
-- error SYNTAX_ERROR: line 1:7 unterminated string; to include a quote, double it [errors#syntax]
INSERT INTO t (id, v) VALUES (1, 2) IF;
-- error SYNTAX_ERROR: line 1:38 expected NOT but found ';' [errors#syntax]
