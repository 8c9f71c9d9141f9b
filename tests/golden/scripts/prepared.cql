# Prepared statements: positions, names, unset, null, and values that do not fit.
CREATE TABLE t (a int, b text, c int, v int, w text, s set<int> , PRIMARY KEY ((a, b), c));
-- created table $KS.t
PREPARE insert AS INSERT INTO t (a, b, c, v, w, s) VALUES (?, ?, ?, ?, ?, ?);
-- prepared (a int [key 0], b text [key 1], c int, v int, w text, s set<int>)
EXECUTE insert (1, 'x', 1, 10, 'w', {2, 1});
-- ok
EXECUTE insert (1, 'x', 2, null, '', {});
-- ok
EXECUTE insert (1, 'x', 3, unset, unset, unset);
-- ok
SELECT c, v, w, s FROM t WHERE a = 1 AND b = 'x';
-- c int | v int | w text | s set<int>
-- 1     | 10    | 'w'    | {1, 2}
-- 2     | null  | ''     | null
-- 3     | null  | null   | null
EXECUTE insert (1, 'x', 1, unset, null, unset);
-- ok
SELECT c, v, w, s FROM t WHERE a = 1 AND b = 'x' AND c = 1;
-- c int | v int | w text | s set<int>
-- 1     | 10    | null   | {1, 2}
EXECUTE insert (1, 'x', 1);
-- error INVALID: Invalid amount of bind variables: expected 6 but 3 were bound [errors#markers]
EXECUTE insert (1, 'x', 1, 1, 'w', {}, 7);
-- error INVALID: Invalid amount of bind variables: expected 6 but 7 were bound [errors#markers]
EXECUTE insert (null, 'x', 1, 1, 'w', {});
-- error INVALID: Invalid null value in condition for column a [errors#invalid]
EXECUTE insert (1, 'x', null, 1, 'w', {});
-- error INVALID: Invalid null value in condition for column c [errors#invalid]
EXECUTE insert (unset, 'x', 1, 1, 'w', {});
-- error INVALID: Invalid unset value for column a [errors#invalid]
EXECUTE insert (1, 'x', unset, 1, 'w', {});
-- error INVALID: Invalid unset value for column c [errors#invalid]
EXECUTE insert (bytes(0x01), 'x', 1, 1, 'w', {});
-- error INVALID: Invalid value for a: Expected 4 or 0 byte int (1) [errors#value]
EXECUTE insert (1, bytes(0xff), 1, 1, 'w', {});
-- error INVALID: Invalid value for b: Invalid text: the bytes are not UTF-8 [errors#value]
EXECUTE insert (1, 'x', 1, bytes(0x), 'w', {});
-- ok
SELECT c, v, w FROM t WHERE a = 1 AND b = 'x' AND c = 1;
-- c int | v int           | w text
-- 1     | blob_as_int(0x) | 'w'
PREPARE named AS INSERT INTO t (c, b, a, v) VALUES (:c, :b, :a, :c);
-- prepared (c int, b text [key 1], a int [key 0], c int)
EXECUTE named {a: 2, b: 'n', c: 5};
-- ok
EXECUTE named (6, 'n', 2, 7);
-- ok
EXECUTE named {a: 2, b: 'n'};
-- error INVALID: Invalid amount of bind variables: no value is bound to c, only to a, b [errors#invalid]
SELECT * FROM t WHERE a = 2 AND b = 'n';
-- a int | b text | c int | s set<int> | v int | w text
-- 2     | 'n'    | 5     | null       | 5     | null
-- 2     | 'n'    | 6     | null       | 7     | null
PREPARE select_one AS SELECT v, w FROM t WHERE a = ? AND b = ? AND c = ?;
-- prepared (a int [key 0], b text [key 1], c int)
-- returns (v int, w text)
EXECUTE select_one (2, 'n', 6);
-- v int | w text
-- 7     | null
EXECUTE select_one (9, 'n', 6);
-- v int | w text
-- (no rows)
PREPARE by_partition AS SELECT c FROM t WHERE b = :b AND a = :a AND c > :low LIMIT :most;
-- prepared (b text [key 1], a int [key 0], low int, most int)
-- returns (c int)
EXECUTE by_partition {a: 1, b: 'x', low: 0, most: 2};
-- c int
-- 1
-- 2
EXECUTE by_partition {a: 1, b: 'x', low: 0, most: 0};
-- error INVALID: LIMIT must be strictly positive [errors#invalid]
EXECUTE by_partition {a: 1, b: 'x', low: null, most: 2};
-- differs from Cassandra: A null bound on a clustering column (`a > null`) is rejected.
-- error INVALID: Invalid null value in condition for column c [errors#invalid]
EXECUTE by_partition {a: 1, b: 'x', low: unset, most: 2};
-- error INVALID: Invalid unset value for column c [errors#invalid]
EXECUTE by_partition {a: 1, b: 'x', low: 0, most: unset};
-- c int
-- 1
-- 2
-- 3
PREPARE tokens AS SELECT c FROM t WHERE token(a, b) > ? AND token(a, b) <= ?;
-- prepared (partition key token bigint, partition key token bigint)
-- returns (c int)
EXECUTE tokens (-9223372036854775808, 9223372036854775807);
-- c int
-- 1
-- 2
-- 3
-- 5
-- 6
PREPARE multi AS SELECT v FROM t WHERE a = 1 AND b = 'x' AND (c) > ?;
-- prepared ((c) frozen<tuple<int>>)
-- returns (v int)
EXECUTE multi ((1));
-- v int
-- null
-- null
PREPARE using AS UPDATE t USING TIMESTAMP ? AND TTL ? SET v = ? WHERE a = ? AND b = ? AND c = ?;
-- prepared ([timestamp] bigint, [ttl] int, v int, a int [key 0], b text [key 1], c int)
EXECUTE using (100, 0, 5, 3, 'u', 1);
-- ok
SELECT v, writetime(v), ttl(v) FROM t WHERE a = 3 AND b = 'u';
-- v int | writetime(v) bigint | ttl(v) int
-- 5     | 100                 | null
EXECUTE using (unset, unset, 6, 3, 'u', 1);
-- ok
SELECT v, ttl(v) FROM t WHERE a = 3 AND b = 'u';
-- v int | ttl(v) int
-- 6     | null
EXECUTE using (1, -1, 6, 3, 'u', 1);
-- error INVALID: A TTL must be greater or equal to 0, but was -1 [errors#invalid]
@timestamp 1000 EXECUTE insert (4, 't', 1, 1, 'w', {});
-- ok
@timestamp 999 EXECUTE insert (4, 't', 1, 2, 'x', {});
-- ok
SELECT v, writetime(v), w FROM t WHERE a = 4 AND b = 't';
-- v int | writetime(v) bigint | w text
-- 1     | 1000                | 'w'
PREPARE remove AS DELETE v, s FROM t WHERE a = ? AND b = ? AND c = ?;
-- prepared (a int [key 0], b text [key 1], c int)
EXECUTE remove (4, 't', 1);
-- ok
SELECT * FROM t WHERE a = 4 AND b = 't';
-- a int | b text | c int | s set<int> | v int | w text
-- 4     | 't'    | 1     | null       | null  | 'w'
PREPARE bad AS SELECT nope FROM t WHERE a = ?;
-- error INVALID: Undefined column name nope in table $KS.t (line 1:7 'nope') [errors#unknown-column]
PREPARE bad AS SELEC;
-- error SYNTAX_ERROR: line 1:0 did you mean SELECT? (expected SELECT, INSERT, UPDATE, DELETE, BEGIN, USE, TRUNCATE, CREATE, ALTER, DROP or 13 more but found 'SELEC') [errors#syntax]
PREPARE bad AS SELECT v FROM t WHERE a = ?;
-- error INVALID: Cannot execute this query as it might involve data filtering and thus may have unpredictable performance. If you want to execute this query despite the performance unpredictability, use ALLOW FILTERING (line 1:14 't'); or restrict b too, or create an index or a materialized view [errors#filtering]
PREPARE bad AS INSERT INTO t (a, b, c) VALUES (?, ?, :c);
-- prepared (a int [key 0], b text [key 1], c int)
BATCH LOGGED insert (5, 'b', 1, 1, 'w', {}), insert (5, 'b', 2, 2, unset, {1});
-- ok
BATCH UNLOGGED insert (5, 'b', 1, 3, 'w', {}), remove (5, 'b', 2);
-- ok
SELECT c, v, w FROM t WHERE a = 5 AND b = 'b';
-- c int | v int | w text
-- 1     | 3     | 'w'
-- 2     | null  | null
BATCH LOGGED insert (5, 'b', 1, 4, 'w', {}), insert (5, 'b', null, 5, 'w', {});
-- error INVALID: Invalid null value in condition for column c [errors#invalid]
BATCH LOGGED insert (5, 'b', 1, 4, 'w', {}), select_one (5, 'b', 1);
-- error INVALID: Invalid statement in batch: only UPDATE, INSERT and DELETE statements are allowed. [errors#invalid]
SELECT c, v, w FROM t WHERE a = 5 AND b = 'b';
-- c int | v int | w text
-- 1     | 3     | 'w'
-- 2     | null  | null
# The columns of a prepared SELECT are known before it runs.
PREPARE count AS SELECT count(*), writetime(v) AS at FROM t WHERE a = 1 AND b = 'x';
-- prepared ()
-- returns (count bigint, at bigint)
PREPARE use_it AS USE $KS;
-- prepared ()
PREPARE ddl AS CREATE TABLE other (id int PRIMARY KEY);
-- prepared ()
PREPARE inside AS INSERT INTO t (a, b, c, s) VALUES (9, 'in', 1, {?, 5});
-- differs from Cassandra: Bind markers inside collection literals.
-- prepared (value(s) int)
EXECUTE inside (4);
-- differs from Cassandra: Bind markers inside collection literals.
-- ok
EXECUTE inside (null);
-- differs from Cassandra: Bind markers inside collection literals.
-- error INVALID: null is not supported inside collections [errors#invalid]
SELECT s FROM t WHERE a = 9 AND b = 'in';
-- differs from Cassandra: Bind markers inside collection literals.
-- s set<int>
-- {4, 5}
