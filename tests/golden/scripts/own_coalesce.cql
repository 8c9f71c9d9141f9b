# coalesce in selectors, terms and transactions.
CREATE TABLE t (k int PRIMARY KEY, n int, b bigint, s text, a ascii, l list<int>, d decimal) WITH transactional_mode = 'full';
INSERT INTO t (k, n, s) VALUES (1, 5, '');
INSERT INTO t (k, b, a, l) VALUES (2, 7, 'x', [1]);
SELECT k, coalesce(n, 0), coalesce(n, b), coalesce(s, a, 'none'), coalesce(l, []), coalesce(d, n, -1) AS d FROM t WHERE k IN (1, 2);
SELECT sum(coalesce(n, 10)), coalesce(max(d), 0), COALESCE(null, null, 3) FROM t;
PREPARE pick AS SELECT coalesce(n, ?) + 1 FROM t WHERE k = coalesce(?, 2);
EXECUTE pick (10, null);
EXECUTE pick (null, null);
EXECUTE pick (unset, null);

# Arguments behind the result are not evaluated, and a number without bytes is null.
SELECT coalesce(n, 1 / (k - 1)) FROM t WHERE k = 1;
SELECT coalesce(b, 1 / (k - 1)) FROM t WHERE k = 1;
SELECT coalesce(blob_as_int(0x), n) FROM t WHERE k = 1;
SELECT coalesce(n, s) FROM t;
SELECT coalesce(n, 'x') FROM t;
SELECT coalesce() FROM t;
SELECT coalesce(null) FROM t;

# A total that may not exist yet.
PREPARE add AS BEGIN TRANSACTION LET x = (SELECT n FROM t WHERE k = 3); SELECT [applied], coalesce(x.n, 0) AS before; IF coalesce(x.n, 0) + ? <= 10 THEN UPDATE t SET n = coalesce(x.n, 0) + ? WHERE k = 3; END IF COMMIT TRANSACTION;
EXECUTE add (6, 6);
EXECUTE add (6, 6);
EXECUTE add (4, 4);
UPDATE t SET n = coalesce(n, 100) + 1, b = coalesce(b, 100) - 1, d = coalesce(d, 0) + 0.5 WHERE k IN (3, 4);
BEGIN TRANSACTION UPDATE t SET n = coalesce(n, 0) + 2, s = coalesce(s, '>') + 'a' WHERE k = 5; COMMIT TRANSACTION;
BEGIN TRANSACTION UPDATE t SET n = coalesce(n, 0) + 2, b = coalesce(b, 1) + 2 WHERE k = 5; COMMIT TRANSACTION;
BEGIN TRANSACTION LET x = (SELECT n FROM t WHERE k = 1); UPDATE t SET n = coalesce(n, x.n) + 1 WHERE k = 6; COMMIT TRANSACTION;
BEGIN BATCH UPDATE t SET n = coalesce(n, 0) + 1 WHERE k = 6; UPDATE t SET n = coalesce(n, 0) + 1 WHERE k = 7; APPLY BATCH;
PREPARE bump AS UPDATE t SET n = coalesce(n, ?) + ? WHERE k = 8;
EXECUTE bump (null, 1);
EXECUTE bump (unset, 1);
SELECT k, n, b, s, d FROM t WHERE k IN (3, 4, 5, 6, 7, 8);
UPDATE t SET n = coalesce(b, 0) + 1 WHERE k = 1;
UPDATE t SET n = coalesce(n, 0) WHERE k = 1;
UPDATE t SET n = coalesce(n, 0) * 2 WHERE k = 1;
UPDATE t SET n = 1 + coalesce(n, 0) WHERE k = 1;
UPDATE t SET l = coalesce(l, []) + [1] WHERE k = 1;

# An eventually consistent table needs a condition, as for any calculation.
CREATE TABLE e (k int PRIMARY KEY, n int CHECK n < 3, v int);
UPDATE e SET n = coalesce(n, 0) + 1 WHERE k = 1;
UPDATE e SET n = coalesce(n, 0) + 2 WHERE k = 1 IF v = null;
UPDATE e SET n = coalesce(n, 0) + 2 WHERE k = 1 IF v = null;
SELECT n FROM e;
UPDATE e SET v = coalesce(v, 0) + 1 WHERE k = 2 IF coalesce(v, 0) < 2;
UPDATE e SET v = coalesce(v, 0) + 1 WHERE k = 2 IF coalesce(v, 0) < 2;
UPDATE e SET v = coalesce(v, 0) + 1 WHERE k = 2 IF coalesce(v, 0) < 2;
UPDATE t SET n = 1 WHERE k = 9 IF coalesce(n, 5) IN (1, 2);
UPDATE t SET n = 1 WHERE k = 9 IF coalesce(n, 2) IN (1, 2) AND coalesce(s, null) = null;
UPDATE t SET n = 1 WHERE k = 9 IF coalesce(l, [1]) CONTAINS 1;
SELECT k FROM t WHERE coalesce(n, 0) = 1 ALLOW FILTERING;

# A user's function hides the native one, also from a statement that was prepared before.
PREPARE either AS SELECT coalesce(n, 1) AS v FROM t WHERE k = 1;
CREATE FUNCTION coalesce(a int, b int) CALLED ON NULL INPUT RETURNS int LANGUAGE java AS 'return 42;';
EXECUTE either ();
SELECT coalesce(n, 1 + 1) AS own, system.coalesce(n, 1) AS native FROM t WHERE k = 1;
