# Static columns.
CREATE TABLE t (pk int, ck int, s text static, v int, PRIMARY KEY (pk, ck));
-- created table $KS.t
INSERT INTO t (pk, s) VALUES (1, 'only static');
-- ok
SELECT * FROM t WHERE pk = 1;
-- pk int | ck int | s text        | v int
-- 1      | null   | 'only static' | null
SELECT s FROM t WHERE pk = 1;
-- s text
-- 'only static'
SELECT * FROM t WHERE pk = 1 AND ck = 1;
-- pk int | ck int | s text | v int
-- (no rows)
INSERT INTO t (pk, ck, v) VALUES (1, 1, 10);
-- ok
INSERT INTO t (pk, ck, v, s) VALUES (1, 2, 20, 'both');
-- ok
SELECT * FROM t WHERE pk = 1;
-- pk int | ck int | s text | v int
-- 1      | 1      | 'both' | 10
-- 1      | 2      | 'both' | 20
UPDATE t SET s = 'updated' WHERE pk = 1;
-- ok
SELECT * FROM t WHERE pk = 1;
-- pk int | ck int | s text    | v int
-- 1      | 1      | 'updated' | 10
-- 1      | 2      | 'updated' | 20
SELECT DISTINCT pk, s FROM t;
-- pk int | s text
-- 1      | 'updated'
SELECT count(*) FROM t;
-- count bigint
-- 2
-- warning: Aggregation query used without partition key
DELETE s FROM t WHERE pk = 1;
-- ok
SELECT * FROM t WHERE pk = 1;
-- pk int | ck int | s text | v int
-- 1      | 1      | null   | 10
-- 1      | 2      | null   | 20
DELETE FROM t WHERE pk = 1 AND ck = 1;
-- ok
SELECT * FROM t WHERE pk = 1;
-- pk int | ck int | s text | v int
-- 1      | 2      | null   | 20
UPDATE t SET s = 'x' WHERE pk = 2;
-- ok
DELETE FROM t WHERE pk = 2 AND ck = 7;
-- ok
SELECT * FROM t WHERE pk = 2;
-- pk int | ck int | s text | v int
-- 2      | null   | 'x'    | null
DELETE FROM t WHERE pk = 2;
-- ok
SELECT * FROM t WHERE pk = 2;
-- pk int | ck int | s text | v int
-- (no rows)
UPDATE t SET s = 'x', v = 3 WHERE pk = 1;
-- error INVALID: Some clustering keys are missing: ck (line 1:7 't') [errors#write]
UPDATE t SET s = 'x' WHERE pk = 1 AND ck = 1;
-- error INVALID: Invalid restrictions on clustering columns since the UPDATE statement modifies only static columns (ck) (line 1:7 't') [errors#write]
CREATE TABLE bad (pk int PRIMARY KEY, s text static);
-- error INVALID: Static columns are only useful (and thus allowed) if the table has at least one clustering column (line 1:38 's') [errors#definition]
