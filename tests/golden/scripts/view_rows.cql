# The rows of materialized views.
CREATE TABLE t (p int, c int, a int, b text, x int, PRIMARY KEY (p, c));
-- created table $KS.t
CREATE MATERIALIZED VIEW by_a AS SELECT a, p, c, b FROM t WHERE a IS NOT NULL AND p IS NOT NULL AND c IS NOT NULL PRIMARY KEY (a, p, c) WITH CLUSTERING ORDER BY (p DESC, c ASC);
-- differs from Cassandra: Creating a view or a SASI index returns no warning that it is experimental.
-- created table $KS.by_a
CREATE MATERIALIZED VIEW by_c AS SELECT c, p, b FROM t WHERE p IS NOT NULL AND c IS NOT NULL PRIMARY KEY (c, p);
-- differs from Cassandra: Creating a view or a SASI index returns no warning that it is experimental.
-- created table $KS.by_c

# Inserts, changes of the key, deletions.
INSERT INTO t (p, c, a, b) VALUES (1, 1, 1, 'one');
-- ok
INSERT INTO t (p, c, a, b) VALUES (1, 2, 1, 'two');
-- ok
INSERT INTO t (p, c, a, b) VALUES (1, 3, null, 'three');
-- ok
INSERT INTO t (p, c, a, b) VALUES (2, 1, 1, null);
-- ok
INSERT INTO t (p, c, a, b) VALUES (2, 2, 2, 'five');
-- ok
INSERT INTO t (p, c, a, b) VALUES (2, 3, 2, 'six');
-- ok
SELECT * FROM by_a;
-- a int | p int | c int | b text
-- 1     | 2     | 1     | null
-- 1     | 1     | 1     | 'one'
-- 1     | 1     | 2     | 'two'
-- 2     | 2     | 2     | 'five'
-- 2     | 2     | 3     | 'six'
SELECT * FROM by_c;
-- c int | p int | b text
-- 1     | 1     | 'one'
-- 1     | 2     | null
-- 2     | 1     | 'two'
-- 2     | 2     | 'five'
-- 3     | 1     | 'three'
-- 3     | 2     | 'six'
UPDATE t SET a = 2 WHERE p = 1 AND c IN (1, 3);
-- ok
DELETE a FROM t WHERE p = 1 AND c = 2;
-- ok
DELETE b FROM t WHERE p = 2 AND c = 2;
-- ok
SELECT * FROM by_a;
-- a int | p int | c int | b text
-- 1     | 2     | 1     | null
-- 2     | 2     | 2     | null
-- 2     | 2     | 3     | 'six'
-- 2     | 1     | 1     | 'one'
-- 2     | 1     | 3     | 'three'
SELECT * FROM by_c;
-- c int | p int | b text
-- 1     | 1     | 'one'
-- 1     | 2     | null
-- 2     | 1     | 'two'
-- 2     | 2     | null
-- 3     | 1     | 'three'
-- 3     | 2     | 'six'
SELECT * FROM by_a WHERE a = 2 ORDER BY p ASC;
-- a int | p int | c int | b text
-- 2     | 1     | 3     | 'three'
-- 2     | 1     | 1     | 'one'
-- 2     | 2     | 3     | 'six'
-- 2     | 2     | 2     | null
SELECT * FROM by_a WHERE a = 2 AND p < 2 LIMIT 1;
-- a int | p int | c int | b text
-- 2     | 1     | 1     | 'one'
SELECT * FROM by_a WHERE p = 1;
-- error INVALID: Cannot execute this query as it might involve data filtering and thus may have unpredictable performance. If you want to execute this query despite the performance unpredictability, use ALLOW FILTERING (line 1:14 'by_a'); or restrict a too [errors#filtering]
SELECT * FROM by_a WHERE b = 'six' ALLOW FILTERING;
-- a int | p int | c int | b text
-- 2     | 2     | 3     | 'six'
SELECT * FROM by_a WHERE x = 1 ALLOW FILTERING;
-- error INVALID: Undefined column name x in table $KS.by_a (line 1:25 'x') [errors#unknown-column]
SELECT a, count(*) FROM by_a GROUP BY a;
-- a int | count bigint
-- 1     | 1
-- 2     | 4
-- warning: Aggregation query used without partition key
SELECT DISTINCT a FROM by_a;
-- a int
-- 1
-- 2

# Deletions of rows, ranges and partitions.
DELETE FROM t WHERE p = 1 AND c = 1;
-- ok
DELETE FROM t WHERE p = 2 AND c > 1 AND c <= 3;
-- ok
SELECT * FROM by_a;
-- a int | p int | c int | b text
-- 1     | 2     | 1     | null
-- 2     | 1     | 3     | 'three'
SELECT * FROM by_c;
-- c int | p int | b text
-- 1     | 2     | null
-- 2     | 1     | 'two'
-- 3     | 1     | 'three'
DELETE FROM t WHERE p IN (1, 2);
-- ok
SELECT * FROM by_a;
-- a int | p int | c int | b text
-- (no rows)
SELECT * FROM by_c;
-- c int | p int | b text
-- (no rows)
TRUNCATE t;
-- ok

# The key changes and comes back; cells keep their own times.
UPDATE t USING TIMESTAMP 100 SET b = 'new' WHERE p = 1 AND c = 1;
-- ok
UPDATE t USING TIMESTAMP 10 SET a = 1 WHERE p = 1 AND c = 1;
-- ok
SELECT a, p, b, writetime(b) FROM by_a;
-- a int | p int | b text | writetime(b) bigint
-- 1     | 1     | 'new'  | 100
UPDATE t USING TIMESTAMP 20 SET a = 2 WHERE p = 1 AND c = 1;
-- ok
SELECT a, p, b, writetime(b) FROM by_a;
-- a int | p int | b text | writetime(b) bigint
-- 2     | 1     | 'new'  | 100
UPDATE t USING TIMESTAMP 30 SET a = 1 WHERE p = 1 AND c = 1;
-- ok
SELECT a, p, b, writetime(b) FROM by_a;
-- a int | p int | b text | writetime(b) bigint
-- 1     | 1     | 'new'  | 100
UPDATE t USING TIMESTAMP 25 SET a = 3 WHERE p = 1 AND c = 1;
-- ok
SELECT a, p, b, writetime(b) FROM by_a;
-- a int | p int | b text | writetime(b) bigint
-- 1     | 1     | 'new'  | 100

# Equal timestamps: the greater value wins, and a deletion wins over both.
UPDATE t USING TIMESTAMP 30 SET a = 2 WHERE p = 1 AND c = 1;
-- ok
SELECT a, p, b, writetime(b) FROM by_a;
-- a int | p int | b text | writetime(b) bigint
-- 2     | 1     | 'new'  | 100
UPDATE t USING TIMESTAMP 30 SET a = 1 WHERE p = 1 AND c = 1;
-- ok
SELECT a, p, b, writetime(b) FROM by_a;
-- a int | p int | b text | writetime(b) bigint
-- 2     | 1     | 'new'  | 100
DELETE a FROM t USING TIMESTAMP 30 WHERE p = 1 AND c = 1;
-- ok
SELECT a, p, b, writetime(b) FROM by_a;
-- a int | p int | b text | writetime(b) bigint
-- (no rows)
UPDATE t USING TIMESTAMP 30 SET a = 9 WHERE p = 1 AND c = 1;
-- ok
SELECT a, p, b, writetime(b) FROM by_a;
-- a int | p int | b text | writetime(b) bigint
-- (no rows)
UPDATE t USING TIMESTAMP 31 SET a = 2 WHERE p = 1 AND c = 1;
-- ok
SELECT a, p, b, writetime(b) FROM by_a;
-- a int | p int | b text | writetime(b) bigint
-- 2     | 1     | 'new'  | 100

# A deletion of the row takes the key and leaves a newer cell.
DELETE FROM t USING TIMESTAMP 50 WHERE p = 1 AND c = 1;
-- ok
SELECT a, p, b, writetime(b) FROM by_a;
-- a int | p int | b text | writetime(b) bigint
-- (no rows)
SELECT * FROM by_c;
-- c int | p int | b text
-- 1     | 1     | 'new'
UPDATE t USING TIMESTAMP 50 SET a = 1 WHERE p = 1 AND c = 1;
-- ok
SELECT a, p, b, writetime(b) FROM by_a;
-- a int | p int | b text | writetime(b) bigint
-- (no rows)
SELECT * FROM by_c;
-- c int | p int | b text
-- 1     | 1     | 'new'
UPDATE t USING TIMESTAMP 51 SET a = 1 WHERE p = 1 AND c = 1;
-- ok
SELECT a, p, b, writetime(b) FROM by_a;
-- a int | p int | b text | writetime(b) bigint
-- 1     | 1     | 'new'  | 100
SELECT * FROM by_c;
-- c int | p int | b text
-- 1     | 1     | 'new'

# A cell that was deleted while the row had another key stays deleted.
UPDATE t USING TIMESTAMP 60 SET a = 2 WHERE p = 1 AND c = 1;
-- ok
DELETE b FROM t USING TIMESTAMP 100 WHERE p = 1 AND c = 1;
-- ok
UPDATE t USING TIMESTAMP 70 SET a = 1 WHERE p = 1 AND c = 1;
-- ok
SELECT a, p, b, writetime(b) FROM by_a;
-- a int | p int | b text | writetime(b) bigint
-- 1     | 1     | null   | null
DELETE FROM t USING TIMESTAMP 200 WHERE p = 1 AND c = 1;
-- ok
SELECT a, p, b, writetime(b) FROM by_a;
-- a int | p int | b text | writetime(b) bigint
-- (no rows)

# Old writes under a deleted range and partition.
DELETE FROM t USING TIMESTAMP 50 WHERE p = 2 AND c >= 2;
-- ok
INSERT INTO t (p, c, a, b) VALUES (2, 2, 2, 'old') USING TIMESTAMP 40;
-- ok
DELETE FROM t USING TIMESTAMP 50 WHERE p = 3;
-- ok
INSERT INTO t (p, c, a, b) VALUES (3, 3, 3, 'old') USING TIMESTAMP 50;
-- ok
SELECT a, p, b, writetime(b) FROM by_a;
-- a int | p int | b text | writetime(b) bigint
-- (no rows)
SELECT * FROM by_c;
-- c int | p int | b text
-- (no rows)
UPDATE t USING TIMESTAMP 51 SET a = 2 WHERE p = 2 AND c = 2;
-- ok
UPDATE t USING TIMESTAMP 51 SET a = 3 WHERE p = 3 AND c = 3;
-- ok
SELECT a, p, b, writetime(b) FROM by_a;
-- a int | p int | b text | writetime(b) bigint
-- 2     | 2     | null   | null
-- 3     | 3     | null   | null
SELECT * FROM by_c;
-- c int | p int | b text
-- 2     | 2     | null
-- 3     | 3     | null
DELETE FROM t USING TIMESTAMP 60 WHERE p = 2 AND c = 2;
-- ok
DELETE FROM t USING TIMESTAMP 60 WHERE p = 3 AND c = 3;
-- ok
SELECT a, p, b, writetime(b) FROM by_a;
-- a int | p int | b text | writetime(b) bigint
-- (no rows)
SELECT * FROM by_c;
-- c int | p int | b text
-- (no rows)

# An unselected column keeps a row alive.
UPDATE t USING TIMESTAMP 10 SET x = 1 WHERE p = 4 AND c = 4;
-- ok
SELECT * FROM by_c;
-- c int | p int | b text
-- 4     | 4     | null
UPDATE t USING TIMESTAMP 10 SET a = 1 WHERE p = 4 AND c = 4;
-- ok
DELETE x FROM t USING TIMESTAMP 11 WHERE p = 4 AND c = 4;
-- ok
SELECT * FROM by_c;
-- c int | p int | b text
-- 4     | 4     | null
DELETE a FROM t USING TIMESTAMP 11 WHERE p = 4 AND c = 4;
-- ok
SELECT * FROM by_c;
-- c int | p int | b text
-- (no rows)
UPDATE t USING TIMESTAMP 12 SET x = 2 WHERE p = 4 AND c = 4;
-- ok
SELECT * FROM by_c;
-- c int | p int | b text
-- 4     | 4     | null
DELETE FROM t USING TIMESTAMP 5 WHERE p = 4 AND c = 4;
-- ok
SELECT * FROM by_c;
-- c int | p int | b text
-- 4     | 4     | null
INSERT INTO t (p, c) VALUES (4, 4) USING TIMESTAMP 6;
-- ok
DELETE x FROM t USING TIMESTAMP 13 WHERE p = 4 AND c = 4;
-- ok
SELECT * FROM by_c;
-- c int | p int | b text
-- 4     | 4     | null
DELETE FROM t USING TIMESTAMP 6 WHERE p = 4 AND c = 4;
-- ok
SELECT * FROM by_c;
-- c int | p int | b text
-- (no rows)

# A selected column outlives the marker.
INSERT INTO t (p, c) VALUES (5, 5) USING TIMESTAMP 10;
-- ok
UPDATE t USING TIMESTAMP 30 SET b = 'b' WHERE p = 5 AND c = 5;
-- ok
DELETE FROM t USING TIMESTAMP 20 WHERE p = 5 AND c = 5;
-- ok
SELECT * FROM by_c;
-- c int | p int | b text
-- 5     | 5     | 'b'
DELETE b FROM t USING TIMESTAMP 30 WHERE p = 5 AND c = 5;
-- ok
SELECT * FROM by_c;
-- c int | p int | b text
-- (no rows)

# Cells keep their TTLs.
INSERT INTO t (p, c, a, b) VALUES (6, 6, 6, 'ttl') USING TTL 150000;
-- ok
SELECT a, p, b, ttl(b) / 100000 FROM by_a;
-- a int | p int | b text | ttl(b) / 100000 int
-- 6     | 6     | 'ttl'  | 1
UPDATE t SET a = 7 WHERE p = 6 AND c = 6;
-- ok
SELECT a, p, b, ttl(b) / 100000 FROM by_a;
-- a int | p int | b text | ttl(b) / 100000 int
-- 7     | 6     | 'ttl'  | 1
UPDATE t USING TTL 250000 SET a = 8 WHERE p = 6 AND c = 6;
-- ok
UPDATE t SET b = 'lasts' WHERE p = 6 AND c = 6;
-- ok
SELECT a, p, b, ttl(b) / 100000 FROM by_a;
-- a int | p int | b text  | ttl(b) / 100000 int
-- 8     | 6     | 'lasts' | null
SELECT writetime(a) FROM by_a;
-- error INVALID: Cannot use selection function writetime on PRIMARY KEY part a (line 1:7 'writetime(a)') [errors#selection]
SELECT ttl(a) FROM by_a;
-- error INVALID: Cannot use selection function ttl on PRIMARY KEY part a (line 1:7 'ttl(a)') [errors#selection]
TRUNCATE t;
-- ok

# Batches.
BEGIN BATCH INSERT INTO t (p, c, a, b) VALUES (1, 1, 1, 'x'); INSERT INTO t (p, c, a, b) VALUES (1, 1, 2, 'a'); INSERT INTO t (p, c, a, b) VALUES (1, 2, 1, 'y'); INSERT INTO t (p, c, a, b) VALUES (2, 1, 1, 'z') APPLY BATCH;
-- ok
SELECT * FROM by_a;
-- a int | p int | c int | b text
-- 1     | 2     | 1     | 'z'
-- 1     | 1     | 2     | 'y'
-- 2     | 1     | 1     | 'x'
BEGIN UNLOGGED BATCH DELETE FROM t WHERE p = 1; INSERT INTO t (p, c, a, b) VALUES (1, 3, 1, 'same time') APPLY BATCH;
-- ok
SELECT * FROM by_a;
-- a int | p int | c int | b text
-- 1     | 2     | 1     | 'z'
BEGIN BATCH DELETE FROM t USING TIMESTAMP 10 WHERE p = 3; INSERT INTO t (p, c, a, b) VALUES (3, 1, 3, 'later') USING TIMESTAMP 11 APPLY BATCH;
-- ok
SELECT * FROM by_a;
-- a int | p int | c int | b text
-- 1     | 2     | 1     | 'z'
-- 3     | 3     | 1     | 'later'
TRUNCATE t;
-- ok

# Conditional writes.
INSERT INTO t (p, c, a, b) VALUES (4, 1, 4, 'x') IF NOT EXISTS;
-- [applied] boolean
-- true
SELECT * FROM by_a;
-- a int | p int | c int | b text
-- 4     | 4     | 1     | 'x'
UPDATE t SET a = 5 WHERE p = 4 AND c = 1 IF a = 0;
-- [applied] boolean | a int
-- false             | 4
UPDATE t SET a = 6 WHERE p = 4 AND c = 1 IF a = 4;
-- [applied] boolean
-- true
SELECT * FROM by_a;
-- a int | p int | c int | b text
-- 6     | 4     | 1     | 'x'
DELETE FROM t WHERE p = 4 AND c = 1 IF EXISTS;
-- [applied] boolean
-- true
SELECT * FROM by_a;
-- a int | p int | c int | b text
-- (no rows)

# Unset and null.
PREPARE put AS INSERT INTO t (p, c, a, b) VALUES (5, 5, ?, ?);
-- prepared (a int, b text)
EXECUTE put (1, 'x');
-- ok
EXECUTE put (unset, 'y');
-- ok
SELECT * FROM by_a;
-- a int | p int | c int | b text
-- 1     | 5     | 5     | 'y'
EXECUTE put (2, unset);
-- ok
SELECT * FROM by_a;
-- a int | p int | c int | b text
-- 2     | 5     | 5     | 'y'
EXECUTE put (null, 'z');
-- ok
SELECT * FROM by_a;
-- a int | p int | c int | b text
-- (no rows)

# Collections and user types.
CREATE TYPE pair (x int, y int);
-- created type $KS.pair
CREATE TABLE k (p int PRIMARY KEY, f frozen<list<int>>, l list<int>, e set<int>, m map<int, int>, u pair, t text);
-- created table $KS.k
CREATE MATERIALIZED VIEW by_f AS SELECT * FROM k WHERE f IS NOT NULL AND p IS NOT NULL PRIMARY KEY (f, p);
-- differs from Cassandra: Creating a view or a SASI index returns no warning that it is experimental.
-- created table $KS.by_f
CREATE MATERIALIZED VIEW keys_only AS SELECT p FROM k WHERE p IS NOT NULL PRIMARY KEY (p);
-- differs from Cassandra: Creating a view or a SASI index returns no warning that it is experimental.
-- created table $KS.keys_only
CREATE MATERIALIZED VIEW by_t AS SELECT p, t FROM k WHERE t IS NOT NULL AND p IS NOT NULL PRIMARY KEY (p, t);
-- differs from Cassandra: Creating a view or a SASI index returns no warning that it is experimental.
-- created table $KS.by_t

# Elements follow their row to a new key.
UPDATE k SET l = [1, 2], e = {1}, m = {1: 1}, u = {x: 1} WHERE p = 1;
-- ok
UPDATE k SET f = [1] WHERE p = 1;
-- ok
SELECT * FROM by_f;
-- f list<int> | p int | e set<int> | l list<int> | m map<int, int> | t text | u pair
-- [1]         | 1     | {1}        | [1, 2]      | {1: 1}          | null   | {x: 1, y: null}
UPDATE k SET l = l + [3], e = e + {2}, m[2] = 2, u.y = 2 WHERE p = 1;
-- ok
SELECT * FROM by_f;
-- f list<int> | p int | e set<int> | l list<int> | m map<int, int> | t text | u pair
-- [1]         | 1     | {1, 2}     | [1, 2, 3]   | {1: 1, 2: 2}    | null   | {x: 1, y: 2}
UPDATE k SET f = [], e = {3} WHERE p = 1;
-- ok
DELETE l[0], m[1], u.x FROM k WHERE p = 1;
-- ok
SELECT * FROM by_f;
-- f list<int> | p int | e set<int> | l list<int> | m map<int, int> | t text | u pair
-- []          | 1     | {3}        | [2, 3]      | {2: 2}          | null   | {x: null, y: 2}
UPDATE k SET f = [1], l = null WHERE p = 1;
-- ok
SELECT * FROM by_f;
-- f list<int> | p int | e set<int> | l list<int> | m map<int, int> | t text | u pair
-- [1]         | 1     | {3}        | null        | {2: 2}          | null   | {x: null, y: 2}

# The elements of an unselected collection keep a row alive.
UPDATE k SET e = e + {1, 2} WHERE p = 2;
-- ok
SELECT * FROM keys_only;
-- p int
-- 1
-- 2
UPDATE k SET e = e - {1} WHERE p = 2;
-- ok
SELECT * FROM keys_only;
-- p int
-- 1
-- 2
UPDATE k SET e = e - {2} WHERE p = 2;
-- ok
SELECT * FROM keys_only;
-- p int
-- 1

# Empty values in the key of a view.
UPDATE k SET t = '' WHERE p = 3;
-- ok
SELECT * FROM by_t;
-- p int | t text
-- 3     | ''
UPDATE k SET t = 'x' WHERE p = 3;
-- ok
SELECT * FROM by_t;
-- p int | t text
-- 3     | 'x'
CREATE TABLE e (p int PRIMARY KEY, t text);
-- created table $KS.e
CREATE MATERIALIZED VIEW by_text AS SELECT * FROM e WHERE t IS NOT NULL AND p IS NOT NULL PRIMARY KEY (t, p);
-- differs from Cassandra: Creating a view or a SASI index returns no warning that it is experimental.
-- created table $KS.by_text
INSERT INTO e (p, t) VALUES (1, '');
-- ok
SELECT * FROM e;
-- p int | t text
-- 1     | ''
SELECT * FROM by_text;
-- t text | p int
-- ''     | 1
SELECT * FROM by_text WHERE t = '';
-- error INVALID: Key may not be empty [errors#invalid]
UPDATE e SET t = 'x' WHERE p = 1;
-- ok
SELECT * FROM by_text;
-- t text | p int
-- 'x'    | 1

# Filters on key columns.
CREATE TABLE f (p int, q int, c int, d int, a int, PRIMARY KEY ((p, q), c, d)) WITH CLUSTERING ORDER BY (c DESC, d ASC);
-- created table $KS.f
CREATE MATERIALIZED VIEW equal AS SELECT * FROM f WHERE p = 1 AND q IS NOT NULL AND c IS NOT NULL AND d = 2 PRIMARY KEY (d, c, p, q);
-- differs from Cassandra: Creating a view or a SASI index returns no warning that it is experimental.
-- created table $KS.equal
CREATE MATERIALIZED VIEW listed AS SELECT * FROM f WHERE p IN (1, 3) AND q = 1 AND c IN (1, 3) AND d IS NOT NULL AND a IS NOT NULL PRIMARY KEY (a, p, q, c, d);
-- differs from Cassandra: Creating a view or a SASI index returns no warning that it is experimental.
-- created table $KS.listed
CREATE MATERIALIZED VIEW ranged AS SELECT * FROM f WHERE p > 1 AND q IS NOT NULL AND c >= 2 AND c < 3 AND d IS NOT NULL PRIMARY KEY (d, c, p, q);
-- differs from Cassandra: Creating a view or a SASI index returns no warning that it is experimental.
-- created table $KS.ranged
CREATE MATERIALIZED VIEW tupled AS SELECT * FROM f WHERE p IS NOT NULL AND q IS NOT NULL AND (c, d) > (1, 1) AND (c, d) <= (2, 1) AND a IS NOT NULL PRIMARY KEY (a, p, q, c, d);
-- differs from Cassandra: Creating a view or a SASI index returns no warning that it is experimental.
-- created table $KS.tupled

# Each view has the rows that its filter selects.
INSERT INTO f (p, q, c, d, a) VALUES (1, 1, 1, 1, 1);
-- ok
INSERT INTO f (p, q, c, d, a) VALUES (1, 1, 1, 2, 1);
-- ok
INSERT INTO f (p, q, c, d, a) VALUES (1, 2, 2, 2, 1);
-- ok
INSERT INTO f (p, q, c, d, a) VALUES (2, 1, 2, 1, 1);
-- ok
INSERT INTO f (p, q, c, d, a) VALUES (2, 1, 3, 2, 1);
-- ok
INSERT INTO f (p, q, c, d, a) VALUES (3, 1, 3, 1, 1);
-- ok
SELECT p, q, c, d, a FROM equal;
-- p int | q int | c int | d int | a int
-- 1     | 2     | 2     | 2     | 1
-- 1     | 1     | 1     | 2     | 1
SELECT p, q, c, d, a FROM listed;
-- p int | q int | c int | d int | a int
-- 1     | 1     | 1     | 1     | 1
-- 1     | 1     | 1     | 2     | 1
-- 3     | 1     | 3     | 1     | 1
SELECT p, q, c, d, a FROM ranged;
-- p int | q int | c int | d int | a int
-- 2     | 1     | 2     | 1     | 1
SELECT p, q, c, d, a FROM tupled;
-- p int | q int | c int | d int | a int
-- 1     | 1     | 1     | 2     | 1
-- 2     | 1     | 2     | 1     | 1
DELETE FROM f WHERE p = 1 AND q = 1 AND (c, d) >= (1, 2);
-- ok
UPDATE f SET a = 2 WHERE p = 2 AND q = 1 AND c = 2 AND d = 1;
-- ok
DELETE FROM f WHERE p = 3 AND q = 1;
-- ok
SELECT p, q, c, d, a FROM equal;
-- p int | q int | c int | d int | a int
-- 1     | 2     | 2     | 2     | 1
SELECT p, q, c, d, a FROM listed;
-- p int | q int | c int | d int | a int
-- 1     | 1     | 1     | 1     | 1
SELECT p, q, c, d, a FROM ranged;
-- p int | q int | c int | d int | a int
-- 2     | 1     | 2     | 1     | 2
SELECT p, q, c, d, a FROM tupled;
-- p int | q int | c int | d int | a int
-- 2     | 1     | 2     | 1     | 2
