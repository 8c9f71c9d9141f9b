# Comments, blanks, cases, quotes, semicolons.
CREATE TABLE t (id int PRIMARY KEY, "Case" text, "sel""ect" int);
-- created table $KS.t
INSERT INTO t (ID, "Case", "sel""ect") VALUES (1, 'semi;colon', 2);
-- ok
select  *   from T where Id=1;
-- id int | Case text    | sel"ect int
-- 1      | 'semi;colon' | 2
SELECT * FROM t WHERE id = 1
-- id int | Case text    | sel"ect int
-- 1      | 'semi;colon' | 2
SELECT * FROM t /* between */ WHERE id = 1; -- after
-- differs from Cassandra: A comment may follow the semicolon.
-- id int | Case text    | sel"ect int
-- 1      | 'semi;colon' | 2
SELECT * FROM t WHERE id = 1; // after
-- differs from Cassandra: A comment may follow the semicolon.
-- id int | Case text    | sel"ect int
-- 1      | 'semi;colon' | 2
SELECT Case FROM t WHERE id = 1;
-- error INVALID: Undefined column name case in table $KS.t (line 1:7 'Case'); write "Case", in double quotes, to match its case [errors#unknown-column]
INSERT INTO t (id, "Case") VALUES (2, $$it's dollars$$);
-- ok
INSERT INTO t (id, "Case") VALUES (3, '');
-- ok
SELECT id, "Case" FROM t WHERE id IN (2, 3);
-- id int | Case text
-- 2      | 'it''s dollars'
-- 3      | ''
CREATE TABLE key (key int PRIMARY KEY, type text, ttl int, count int, static int, filtering int);
-- created table $KS.key
INSERT INTO key (key, type, ttl, count, static, filtering) VALUES (1, 'a', 1, 1, 1, 1);
-- ok
SELECT key, type, ttl, count, static, filtering FROM key;
-- key int | type text | ttl int | count int | static int | filtering int
-- 1       | 'a'       | 1       | 1         | 1          | 1
CREATE TABLE select (id int PRIMARY KEY);
-- error SYNTAX_ERROR: line 1:13 SELECT is a reserved word; to use it as a name, write "select" (expected IF or a table but found 'select') [errors#syntax]
;
-- error SYNTAX_ERROR: line 1:0 expected SELECT, INSERT, UPDATE, DELETE, BEGIN, USE, TRUNCATE, CREATE, ALTER, DROP or 13 more but found ';' [errors#syntax]
SELECT * FROM t;;
-- id int | Case text       | sel"ect int
-- 1      | 'semi;colon'    | 2
-- 2      | 'it''s dollars' | null
-- 3      | ''              | null
SELECT * FROM t; SELECT * FROM t;
-- error SYNTAX_ERROR: line 1:17 expected ';' or the end of the statement but found 'SELECT' [errors#syntax]
INSERT INTO t JSON '{"id": 1}';
-- ok
