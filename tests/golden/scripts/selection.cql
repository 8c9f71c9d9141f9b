# What SELECT can return: aliases, functions, counts.
CREATE TABLE t (pk int, ck int, v int, w text, PRIMARY KEY (pk, ck));
-- created table $KS.t
INSERT INTO t (pk, ck, v, w) VALUES (1, 1, 10, 'a');
-- ok
INSERT INTO t (pk, ck, v) VALUES (1, 2, 20);
-- ok
INSERT INTO t (pk, ck, w) VALUES (1, 3, 'c');
-- ok
SELECT v AS value, w AS "Word" FROM t WHERE pk = 1;
-- value int | Word text
-- 10        | 'a'
-- 20        | null
-- null      | 'c'
SELECT count(*) FROM t WHERE pk = 1;
-- count bigint
-- 3
SELECT count(1) FROM t WHERE pk = 1;
-- count bigint
-- 3
SELECT count(*) AS n FROM t WHERE pk = 99;
-- n bigint
-- 0
SELECT token(pk) FROM t WHERE pk = 1 LIMIT 1;
-- system.token(pk) bigint
-- -4069959284402364209
SELECT pk, pk FROM t WHERE pk = 1 LIMIT 1;
-- pk int | pk int
-- 1      | 1
SELECT nope FROM t WHERE pk = 1;
-- error INVALID: Undefined column name nope in table $KS.t (line 1:7 'nope') [errors#unknown-column]
SELECT * FROM t WHERE nope = 1;
-- error INVALID: Undefined column name nope in table $KS.t (line 1:22 'nope') [errors#unknown-column]
SELECT v FROM nosuchtable;
-- error INVALID: unconfigured table nosuchtable (line 1:14 'nosuchtable') [errors#unknown-table]
SELECT v FROM t WHERE pk = 'x';
-- error INVALID: Invalid STRING constant (x) for "pk" of type int (line 1:27 ''x'') [errors#value]
SELECT v FROM t WHERE pk = 1 AND pk = 2;
-- error INVALID: pk cannot be restricted by more than one relation if it includes an Equal (line 1:33 'pk = 2') [errors#where]
SELECT v FROM t WHERE pk > 1;
-- error INVALID: Only EQ and IN relation are supported on the partition key (unless you use the token() function or ALLOW FILTERING) (line 1:22 'pk > 1'); list the keys with IN; for ranges, make the column a clustering column of a table or materialized view [errors#where]
SELECT v FROM t WHERE pk = 1 LIMIT 0;
-- error INVALID: LIMIT must be strictly positive [errors#invalid]
SELECT v FROM t WHERE pk = 1 LIMIT -1;
-- error INVALID: LIMIT must be strictly positive [errors#invalid]
SELECT v FROM t WHERE pk IN ();
-- v int
-- (no rows)
SELECT v FROM t WHERE pk = 1 AND ck IN ();
-- v int
-- (no rows)
SELECT v FROM t WHERE pk = 1 AND ck = 1 AND v = 10 ALLOW FILTERING;
-- v int
-- 10
SELECT v FROM t WHERE v > 5 ALLOW FILTERING;
-- v int
-- 10
-- 20
SELECT v FROM t WHERE w = 'a' ALLOW FILTERING;
-- v int
-- 10
