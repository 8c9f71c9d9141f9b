# Updates and reads of counters.
CREATE TABLE t (k int, c int, a counter, b counter, s counter static, PRIMARY KEY (k, c));
-- created table $KS.t
UPDATE t SET a = a + 1 WHERE k = 1 AND c = 1;
-- ok
UPDATE t SET a = a + 10, b = b - 3 WHERE k = 1 AND c = 1;
-- ok
UPDATE t SET a += 5, b -= -2 WHERE k = 1 AND c = 2;
-- ok
UPDATE t SET a = a -1, b = b + -1 WHERE k = 1 AND c = 2;
-- ok
UPDATE t SET a = a + 0 WHERE k = 1 AND c = 3;
-- ok
UPDATE t SET s = s + 7 WHERE k = 1;
-- ok
UPDATE t SET s = s + 1, b = b + 1 WHERE k = 1 AND c = 3;
-- ok
UPDATE t SET s = s + 2 WHERE k = 2;
-- ok
UPDATE t SET a = a + 1 WHERE k IN (3, 4, 3) AND c IN (1, 2, 1);
-- ok
SELECT * FROM t;
-- k int | c int | s counter | a counter | b counter
-- 1     | 1     | 8         | 11        | -3
-- 1     | 2     | 8         | 4         | 1
-- 1     | 3     | 8         | 0         | 1
-- 2     | null  | 2         | null      | null
-- 4     | 1     | null      | 1         | null
-- 4     | 2     | null      | 1         | null
-- 3     | 1     | null      | 1         | null
-- 3     | 2     | null      | 1         | null
UPDATE t SET a = a + 1, a = a + 2, a = a - 10 WHERE k = 3 AND c = 1;
-- ok
UPDATE t SET a = a + (counter) 2, b = b + (bigint) 2 WHERE k = 3 AND c = 2;
-- error INVALID: Type error: cannot assign (bigint)2 (type bigint) to b (type counter) (line 1:42 '(bigint) 2') [errors#value]
UPDATE t SET a = a + (int) 2 WHERE k = 3 AND c = 2;
-- error INVALID: Type error: cannot assign (int)2 (type int) to a (type counter) (line 1:21 '(int) 2') [errors#value]
UPDATE t SET a = a + blob_as_bigint(0x0000000000000002) WHERE k = 3 AND c = 2;
-- error INVALID: Type error: cannot assign system.blob_as_bigint(0x0000000000000002) (type bigint) to a (type counter) (line 1:21 'blob_as_bigint(0x0000000000000002)') [errors#value]
UPDATE t SET a = a + 2 * 3 WHERE k = 3 AND c = 2;
-- error INVALID: Type error: cannot assign 2 * 3 (type bigint) to a (type counter) (line 1:21 '2 * 3') [errors#value]
UPDATE t SET a = a + from_json('0') WHERE k = 3 AND c = 2;
-- differs from Cassandra: Where Cassandra fails with an internal error, Messina returns a result or INVALID.
-- ok
SELECT * FROM t WHERE k = 3;
-- k int | c int | s counter | a counter | b counter
-- 3     | 1     | null      | -6        | null
-- 3     | 2     | null      | 1         | null
UPDATE t SET s = s + 1, a = a + 1 WHERE k = 10 AND c IN (1, 2);
-- ok
SELECT * FROM t WHERE k = 10;
-- differs from Cassandra: A static counter is incremented once, however many rows `IN` names.
-- k int | c int | s counter | a counter | b counter
-- 10    | 1     | 1         | 1         | null
-- 10    | 2     | 1         | 1         | null
DELETE FROM t WHERE k = 10;
-- ok

# Reads.
SELECT c, a FROM t WHERE k = 1 ORDER BY c DESC LIMIT 2;
-- c int | a counter
-- 3     | 0
-- 2     | 4
SELECT DISTINCT k, s FROM t WHERE k IN (1, 2, 3);
-- k int | s counter
-- 1     | 8
-- 2     | 2
-- 3     | null
SELECT JSON * FROM t WHERE k = 1 AND c = 3;
-- [json] text
-- '{"k": 1, "c": 3, "s": 8, "a": 0, "b": 1}'
SELECT to_json(a), to_json(b) FROM t WHERE k = 1 AND c = 1;
-- system.to_json(a) text | system.to_json(b) text
-- '11'                   | '-3'
SELECT count(a), sum(a), avg(a), min(a), max(b) FROM t WHERE k = 1;
-- each row:
--   system.count(a) bigint
--   system.sum(a) counter
--   system.avg(a) counter
--   system.min(a) counter
--   system.max(b) counter
-- row 1:
--   3
--   15
--   5
--   0
--   1
SELECT count(a), sum(a), avg(a), min(a), max(b) FROM t WHERE k = 9;
-- each row:
--   system.count(a) bigint
--   system.sum(a) counter
--   system.avg(a) counter
--   system.min(a) counter
--   system.max(b) counter
-- row 1:
--   0
--   0
--   0
--   null
--   null
SELECT k, sum(a) FROM t WHERE k IN (1, 2) GROUP BY k;
-- k int | system.sum(a) counter
-- 1     | 15
-- 2     | 0
-- warning: Aggregation query used on multiple partition keys (IN restriction)
SELECT cast(a AS int), cast(a AS bigint), cast(a AS double), cast(a AS text) FROM t WHERE k = 1 AND c = 1;
-- cast(a as int) int | cast(a as bigint) bigint | cast(a as double) double | cast(a as text) text
-- 11                 | 11                       | 11.0                     | '11'
SELECT cast(a AS tinyint), cast(a AS varint), cast(a AS decimal), cast(a AS counter) FROM t WHERE k = 1 AND c = 1;
-- cast(a as tinyint) tinyint | cast(a as varint) varint | cast(a as decimal) decimal | a counter
-- 11                         | 11                       | 11                         | 11
SELECT cast(c AS counter) FROM t WHERE k = 1 AND c = 1;
-- error INVALID: c of type int cannot be cast to counter (line 1:7 'cast(c AS counter)') [errors#selection]
SELECT cast(a AS timestamp) FROM t WHERE k = 1 AND c = 1;
-- error INVALID: a of type counter cannot be cast to timestamp (line 1:7 'cast(a AS timestamp)') [errors#selection]
SELECT a + b, a * c, a / 2, -a, a % 2.0 FROM t WHERE k = 1 AND c = 1;
-- a + b bigint | a * c bigint | a / 2 bigint | -a counter | a % 2.0 double
-- 8            | 11           | 5            | -11        | 1.0
SELECT a + b, a * c, a / 2, -a FROM t WHERE k = 1 AND c = 1;
-- a + b bigint | a * c bigint | a / 2 bigint | -a counter
-- 8            | 11           | 5            | -11
SELECT abs(b), round(a), exp(b), log(a), log10(a) FROM t WHERE k = 1 AND c = 1;
-- each row:
--   system.abs(b) counter
--   system.round(a) counter
--   system.exp(b) counter
--   system.log(a) counter
--   system.log10(a) counter
-- row 1:
--   3
--   11
--   0
--   2
--   1
SELECT counter_as_blob(a), blob_as_counter(0x0000000000000001) FROM t WHERE k = 1 AND c = 1;
-- system.counter_as_blob(a) blob | system.blob_as_counter(0x0000000000000001) counter
-- 0x000000000000000b             | 1
SELECT bigint_as_blob(a) FROM t WHERE k = 1 AND c = 1;
-- error INVALID: Invalid call to function bigint_as_blob: no overload accepts a of type counter (line 1:7 'bigint_as_blob(a)'); known type signatures: system.bigint_as_blob : (bigint) -> blob [errors#function]
SELECT mask_default(a), mask_null(a), mask_replace(a, 1) FROM t WHERE k = 1 AND c = 1;
-- system.mask_default(a) counter | system.mask_null(a) counter | system.mask_replace(a, 1) counter
-- 0                              | null                        | 1
SELECT [a, b] FROM t WHERE k = 1 AND c = 1;
-- [a, b] list<counter>
-- [11, -3]
SELECT (a, b) FROM t WHERE k = 1 AND c = 1;
-- (a, b) frozen<tuple<counter, counter>>
-- (11, -3)
SELECT a[0] FROM t WHERE k = 1 AND c = 1;
-- error INVALID: Element selection is only allowed on sets and maps, but a is of type counter (line 1:7 'a[0]') [errors#selection]
SELECT ttl(a) FROM t WHERE k = 1 AND c = 1;
-- ttl(a) int
-- null
SELECT writetime(a) / 1000000000000000000 AS a, maxwritetime(a) / 1000000000000000000 AS most, writetime(b) AS b FROM t WHERE k = 4 AND c = 1;
-- a bigint | most bigint | b bigint
-- 0        | 0           | null
SELECT k, c FROM t WHERE a = 11;
-- error INVALID: Cannot execute this query as it might involve data filtering and thus may have unpredictable performance. If you want to execute this query despite the performance unpredictability, use ALLOW FILTERING (line 1:25 'a = 11'); or store the rows in a table with PRIMARY KEY ((a), k, c) [errors#filtering]
SELECT k, c FROM t WHERE a = 11 ALLOW FILTERING;
-- k int | c int
-- 1     | 1
SELECT k, c FROM t WHERE a > 0 AND b <= 1 ALLOW FILTERING;
-- k int | c int
-- 1     | 1
-- 1     | 2
SELECT k, c FROM t WHERE a IN (0, 4) ALLOW FILTERING;
-- k int | c int
-- 1     | 2
-- 1     | 3
SELECT k, c FROM t WHERE s = 2 ALLOW FILTERING;
-- k int | c int
-- 2     | null
SELECT k, c FROM t WHERE a = null ALLOW FILTERING;
-- error INVALID: Invalid null value in condition for column a [errors#invalid]
SELECT k, c FROM t WHERE a CONTAINS 1 ALLOW FILTERING;
-- error INVALID: Cannot use CONTAINS on non-collection column a (line 1:25 'a CONTAINS 1') [errors#where]

# The sum wraps around.
UPDATE t SET a = a + 9223372036854775807, b = b + -9223372036854775808 WHERE k = 5 AND c = 1;
-- ok
UPDATE t SET a = a + 1, b = b - 1 WHERE k = 5 AND c = 1;
-- ok
SELECT a, b FROM t WHERE k = 5;
-- a counter            | b counter
-- -9223372036854775808 | 9223372036854775807
UPDATE t SET a = a + 9223372036854775808 WHERE k = 5 AND c = 1;
-- error INVALID: Unable to make counter from '9223372036854775808': expected an integer within the range of the type (line 1:21 '9223372036854775808') [errors#value]
UPDATE t SET a = a - -9223372036854775808 WHERE k = 5 AND c = 1;
-- error INVALID: The negation of -9223372036854775808 overflows supported counter precision (signed 8 bytes integer) [errors#counter]

# Markers.
PREPARE add AS UPDATE t SET a = a + ?, b = b - ? WHERE k = ? AND c = ?;
-- prepared (a counter, b counter, k int [key 0], c int)
EXECUTE add (1, 2, 6, 1);
-- ok
EXECUTE add (unset, 2, 6, 1);
-- ok
EXECUTE add (unset, unset, 6, 2);
-- ok
EXECUTE add (null, 2, 6, 1);
-- error INVALID: Invalid null value for counter increment [errors#counter]
EXECUTE add (1, null, 6, 1);
-- error INVALID: Invalid null value for counter increment [errors#counter]
EXECUTE add (bytes(0x), 2, 6, 1);
-- differs from Cassandra: Where Cassandra fails with an internal error, Messina returns a result or INVALID.
-- error INVALID: Invalid null value for counter increment [errors#counter]
EXECUTE add (bytes(0x00000001), 2, 6, 1);
-- error INVALID: Invalid value for a: Expected 8 or 0 byte counter (4) [errors#value]
EXECUTE add (1, -9223372036854775808, 6, 1);
-- error INVALID: The negation of -9223372036854775808 overflows supported counter precision (signed 8 bytes integer) [errors#counter]
PREPARE filter AS SELECT a FROM t WHERE k = 6 AND b < ? ALLOW FILTERING;
-- prepared (b counter)
-- returns (a counter)
EXECUTE filter (0);
-- a counter
-- 1
SELECT * FROM t WHERE k = 6;
-- k int | c int | s counter | a counter | b counter
-- 6     | 1     | null      | 1         | -4

# Batches.
BEGIN COUNTER BATCH UPDATE t SET a = a + 1 WHERE k = 7 AND c = 1; UPDATE t SET a = a + 1, s = s + 1 WHERE k = 7 AND c = 1; UPDATE t SET a = a - 5 WHERE k = 8 AND c = 1; APPLY BATCH;
-- ok
BEGIN UNLOGGED BATCH UPDATE t SET a = a + 1 WHERE k = 7 AND c = 1; UPDATE t SET a = a + 1 WHERE k = 7 AND c = 2; APPLY BATCH;
-- ok
BEGIN COUNTER BATCH APPLY BATCH;
-- ok
BATCH COUNTER add (1, 1, 7, 1), add (1, 1, 7, 1), add (1, 1, 8, 1);
-- ok
BATCH UNLOGGED add (1, 1, 7, 2);
-- ok
BATCH LOGGED add (1, 1, 7, 1);
-- error INVALID: Cannot include a counter statement in a logged batch; use BEGIN COUNTER BATCH [errors#counter]
CREATE TABLE other (k text PRIMARY KEY, n counter);
-- created table $KS.other
CREATE TABLE plain (k int PRIMARY KEY, v bigint);
-- created table $KS.plain
PREPARE insert AS INSERT INTO plain (k) VALUES (?);
-- prepared (k int [key 0])
BATCH COUNTER add (1, 1, 7, 1), insert (1);
-- error INVALID: Cannot include non-counter statement in a counter batch; use a batch of its own [errors#counter]
BATCH UNLOGGED insert (1), add (1, 1, 7, 1);
-- error INVALID: Counter and non-counter mutations cannot exist in the same batch; use two batches [errors#counter]
BEGIN COUNTER BATCH UPDATE other SET n = n + 1 WHERE k = 'a'; UPDATE t SET a = a + 1 WHERE k = 8 AND c = 1; APPLY BATCH;
-- ok
BEGIN BATCH UPDATE other SET n = n + 1 WHERE k = 'a'; APPLY BATCH;
-- error INVALID: Cannot include a counter statement in a logged batch (line 1:12 'UPDATE other SET n = n + 1 WHERE k = 'a''); use BEGIN COUNTER BATCH [errors#counter]
BEGIN BATCH DELETE FROM other WHERE k = 'a'; APPLY BATCH;
-- error INVALID: Cannot include a counter statement in a logged batch (line 1:12 'DELETE FROM other WHERE k = 'a''); use BEGIN COUNTER BATCH [errors#counter]
BEGIN UNLOGGED BATCH UPDATE other SET n = n + 1 WHERE k = 'a'; INSERT INTO plain (k) VALUES (1); APPLY BATCH;
-- error INVALID: Counter and non-counter mutations cannot exist in the same batch (line 1:63 'INSERT INTO plain (k) VALUES (1)'); use two batches [errors#counter]
BEGIN COUNTER BATCH USING TIMESTAMP 1 UPDATE other SET n = n + 1 WHERE k = 'a'; APPLY BATCH;
-- error INVALID: Cannot provide custom timestamp for counter BATCH (line 1:0 'BEGIN COUNTER BATCH USING TIMESTAMP 1 UP...'); remove USING TIMESTAMP [errors#counter]
BEGIN UNLOGGED BATCH USING TIMESTAMP 1 UPDATE other SET n = n + 1 WHERE k = 'a'; APPLY BATCH;
-- error INVALID: Cannot provide custom timestamp for counter BATCH (line 1:0 'BEGIN UNLOGGED BATCH USING TIMESTAMP 1 U...'); remove USING TIMESTAMP [errors#counter]
BEGIN COUNTER BATCH USING TTL 1 UPDATE other SET n = n + 1 WHERE k = 'a'; APPLY BATCH;
-- error INVALID: Global TTL on the BATCH statement is not supported. (line 1:30 '1') [errors#batch]
SELECT * FROM t WHERE k IN (7, 8);
-- k int | c int | s counter | a counter | b counter
-- 7     | 1     | 1         | 5         | -2
-- 7     | 2     | 1         | 2         | -1
-- 8     | 1     | null      | -3        | -1
SELECT * FROM other;
-- k text | n counter
-- 'a'    | 1

# Consistency levels, and the client's timestamp.
@consistency ANY UPDATE other SET n = n + 1 WHERE k = 'b';
-- error INVALID: Consistency level ANY is not supported for counter tables; use ONE or higher [errors#invalid]
@consistency SERIAL UPDATE other SET n = n + 1 WHERE k = 'b';
-- error INVALID: Counter operations are inherently non-serializable [errors#invalid]
@consistency LOCAL_SERIAL DELETE FROM other WHERE k = 'b';
-- error INVALID: Counter operations are inherently non-serializable [errors#invalid]
@consistency ANY DELETE FROM other WHERE k = 'b';
-- error INVALID: Consistency level ANY is not supported for counter tables; use ONE or higher [errors#invalid]
@consistency ANY BATCH COUNTER add (1, 1, 7, 1);
-- differs from Cassandra: Counter batches reject ANY, as single counter updates do.
-- error INVALID: Consistency level ANY is not supported for counter tables; use ONE or higher [errors#invalid]
@consistency ANY BEGIN COUNTER BATCH UPDATE t SET a = a + 1 WHERE k = 7 AND c = 1; APPLY BATCH;
-- differs from Cassandra: Counter batches reject ANY, as single counter updates do.
-- error INVALID: Consistency level ANY is not supported for counter tables; use ONE or higher [errors#invalid]
@consistency TWO UPDATE other SET n = n + 1 WHERE k = 'b';
-- error UNAVAILABLE (TWO, 2 required, 1 alive): Cannot achieve consistency level for cl TWO. Requires 2, alive 1 [errors#unavailable]
@consistency ALL UPDATE other SET n = n + 1 WHERE k = 'b';
-- ok
@consistency EACH_QUORUM UPDATE other SET n = n + 1 WHERE k = 'b';
-- ok
@consistency LOCAL_QUORUM UPDATE other SET n = n + 1 WHERE k = 'b';
-- ok
@timestamp 1 UPDATE other SET n = n + 1 WHERE k = 'b';
-- ok
@consistency SERIAL SELECT n FROM other WHERE k = 'b';
-- n counter
-- 4

# Refusals.
INSERT INTO other (k, n) VALUES ('a', 1);
-- error INVALID: INSERT statements are not allowed on counter tables, use UPDATE instead (line 1:12 'other'); write UPDATE ... SET c = c + 1 [errors#counter]
INSERT INTO other (k) VALUES ('a');
-- error INVALID: INSERT statements are not allowed on counter tables, use UPDATE instead (line 1:12 'other'); write UPDATE ... SET c = c + 1 [errors#counter]
INSERT INTO other JSON '{"k": "a", "n": 1}';
-- error INVALID: INSERT statements are not allowed on counter tables, use UPDATE instead (line 1:12 'other'); write UPDATE ... SET c = c + 1 [errors#counter]
UPDATE other SET n = 1 WHERE k = 'a';
-- error INVALID: Cannot set the value of counter column n (counters can only be incremented/decremented, not set) (line 1:17 'n'); write n = n + ... [errors#counter]
UPDATE other SET n = null WHERE k = 'a';
-- error INVALID: Cannot set the value of counter column n (counters can only be incremented/decremented, not set) (line 1:17 'n'); write n = n + ... [errors#counter]
UPDATE other SET n = 1 + n WHERE k = 'a';
-- error INVALID: Cannot set the value of counter column n (counters can only be incremented/decremented, not set) (line 1:17 'n'); write n = n + ... [errors#counter]
UPDATE other SET n = n + null WHERE k = 'a';
-- error INVALID: Invalid null value for counter increment [errors#counter]
UPDATE other SET n = n + 1.5 WHERE k = 'a';
-- error INVALID: Invalid FLOAT constant (1.5) for "n" of type counter (line 1:25 '1.5') [errors#value]
UPDATE other SET n = n + '1' WHERE k = 'a';
-- error INVALID: Invalid STRING constant (1) for "n" of type counter (line 1:25 ''1''); write it without quotes [errors#value]
UPDATE other SET n = n + [1] WHERE k = 'a';
-- error INVALID: Invalid list literal for n of type counter (line 1:25 '[1]') [errors#value]
UPDATE other SET n[0] = 1 WHERE k = 'a';
-- error INVALID: Invalid operation ([]) for column n of type counter (line 1:17 'n'); only elements of non-frozen collections and fields of non-frozen user types can be updated individually [errors#write]
UPDATE t SET a = b + 1 WHERE k = 1 AND c = 1;
-- error SYNTAX_ERROR: line 1:17 expected a itself but found 'b' [errors#syntax]
UPDATE t SET a = a + 1 WHERE k = 1;
-- error INVALID: Some clustering keys are missing: c (line 1:7 't') [errors#write]
UPDATE t SET s = s + 1 WHERE k = 1 AND c = 1;
-- error INVALID: Invalid restrictions on clustering columns since the UPDATE statement modifies only static columns (c) (line 1:7 't') [errors#write]
UPDATE plain SET v = v + 1 WHERE k = 1;
-- error INVALID: Invalid operation (+) for column v of type bigint (line 1:17 'v'); add a condition such as IF EXISTS, or use a counter or a strongly consistent table [errors#write]
UPDATE other USING TTL 10 SET n = n + 1 WHERE k = 'a';
-- error INVALID: Cannot provide custom TTL for counter updates (line 1:7 'other'); counters do not expire; remove USING TTL [errors#counter]
UPDATE other USING TTL 0 SET n = n + 1 WHERE k = 'a';
-- error INVALID: Cannot provide custom TTL for counter updates (line 1:7 'other'); counters do not expire; remove USING TTL [errors#counter]
UPDATE other USING TIMESTAMP 10 SET n = n + 1 WHERE k = 'a';
-- error INVALID: Cannot provide custom timestamp for counter updates (line 1:7 'other'); remove USING TIMESTAMP [errors#counter]
DELETE FROM other USING TIMESTAMP 10 WHERE k = 'a';
-- error INVALID: Cannot provide custom timestamp for counter updates (line 1:12 'other'); remove USING TIMESTAMP [errors#counter]
DELETE n[0] FROM other WHERE k = 'a';
-- error INVALID: Invalid operation ([]) for column n of type counter (line 1:7 'n'); only elements of non-frozen collections and fields of non-frozen user types can be updated individually [errors#write]
UPDATE other SET n = n + 1 WHERE k = 'a' IF n = 1;
-- error INVALID: Conditional updates are not supported on counter tables (line 1:7 'other'); keep the value in a bigint column [errors#condition]
UPDATE other SET n = n + 1 WHERE k = 'a' IF EXISTS;
-- error INVALID: Conditional updates are not supported on counter tables (line 1:7 'other'); keep the value in a bigint column [errors#condition]
DELETE FROM other WHERE k = 'a' IF EXISTS;
-- error INVALID: Conditional updates are not supported on counter tables (line 1:12 'other'); keep the value in a bigint column [errors#condition]
SELECT * FROM other;
-- k text | n counter
-- 'a'    | 1
-- 'b'    | 4

# Deletions.
DELETE a FROM t WHERE k = 1 AND c = 1;
-- ok
DELETE a, b FROM t WHERE k = 1 AND c = 2;
-- ok
DELETE s FROM t WHERE k = 2;
-- ok
DELETE FROM t WHERE k = 3 AND c = 1;
-- ok
DELETE FROM t WHERE k = 4 AND c >= 2;
-- ok
DELETE FROM t WHERE k IN (5, 6);
-- ok
BEGIN COUNTER BATCH DELETE FROM t WHERE k = 7 AND c = 1; UPDATE t SET a = a + 1 WHERE k = 7 AND c = 2; APPLY BATCH;
-- ok
BEGIN COUNTER BATCH UPDATE t SET a = a + 1, b = b + 1 WHERE k = 8 AND c = 1; DELETE a FROM t WHERE k = 8 AND c = 1; APPLY BATCH;
-- ok
BEGIN COUNTER BATCH UPDATE t SET a = a + 1 WHERE k = 7 AND c = 2; DELETE FROM t WHERE k = 7 AND c = 2; APPLY BATCH;
-- ok
SELECT * FROM t;
-- k int | c int | s counter | a counter | b counter
-- 1     | 1     | 8         | null      | -3
-- 1     | 3     | 8         | 0         | 1
-- 8     | 1     | null      | null      | 0
-- 4     | 1     | null      | 1         | null
-- 7     | null  | 1         | null      | null
-- 3     | 2     | null      | 1         | null
@timestamp 1 DELETE n FROM other WHERE k = 'b';
-- ok
@timestamp 1 DELETE FROM other WHERE k = 'a';
-- ok
SELECT * FROM other;
-- k text | n counter
-- 'a'    | 1
TRUNCATE other;
-- ok
UPDATE other SET n = n + 2 WHERE k = 'a';
-- ok
SELECT * FROM other;
-- k text | n counter
-- 'a'    | 2
DELETE n FROM other WHERE k = 'a';
-- ok
UPDATE other SET n = n + 5 WHERE k = 'a';
-- ok
SELECT * FROM other;
-- differs from Cassandra: A counter that is incremented after a delete restarts from zero; in Cassandra the result is undefined.
-- k text | n counter
-- 'a'    | 5
