# Functions on blobs, numbers, times, collections and vectors: values, types, names.
CREATE TABLE t (k int PRIMARY KEY, i int, b bigint, f float, d double, de decimal, v varint, ti tinyint, x text, a ascii, bl blob, ts timestamp, dt date, tm time, tu timeuuid, du duration, l list<int>, se set<int>, m map<text, int>, ve vector<float, 3>, n int);
-- created table $KS.t
INSERT INTO t (k, i, b, f, d, de, v, ti, x, a, bl, ts, dt, tm, tu, du, l, se, m, ve) VALUES (1, -7, 5000000000, 1.5, 2.5, 12.50, 300, 3, 'hello', 'asc', 0xcafe, '2020-02-03 04:05:06.789Z', '2020-02-03', '04:05:06.5', 50554d6e-29bb-11e5-b345-feff819cdc9f, 1h, [3, 1, 2, 1], {5, 6}, {'a': 1, 'b': 2}, [1, 2, 3]);
-- ok
SELECT int_as_blob(i), intAsBlob(5), text_as_blob('a'), blob_as_int(int_as_blob(i)), varchar_as_blob(x), textAsBlob(a) FROM t;
-- each row:
--   system.int_as_blob(i) blob
--   system.intasblob(5) blob
--   system.text_as_blob('a') blob
--   system.blob_as_int(system.int_as_blob(i)) int
--   system.varchar_as_blob(x) blob
--   system.textasblob(a) blob
-- row 1:
--   0xfffffff9
--   0x00000005
--   0x61
--   -7
--   0x68656c6c6f
--   0x617363
SELECT blob_as_int(0x00) FROM t;
-- error INVALID: these bytes are not a valid binary representation for type int: Expected 4 or 0 byte int (1) [errors#function]
SELECT blob_as_text(bl) FROM t;
-- error INVALID: these bytes are not a valid binary representation for type text: Invalid text: the bytes are not UTF-8 [errors#function]
SELECT int_as_blob(b) FROM t;
-- error INVALID: Invalid call to function int_as_blob: no overload accepts b of type bigint (line 1:7 'int_as_blob(b)'); known type signatures: system.int_as_blob : (int) -> blob [errors#function]
SELECT text_as_blob(blob_as_text(0xc080)), text_as_blob(blob_as_text(0xeda080)), text_as_blob(blob_as_text(0xf4908080)) FROM t;
-- each row:
--   system.text_as_blob(system.blob_as_text(0xc080)) blob
--   system.text_as_blob(system.blob_as_text(0xeda080)) blob
--   system.text_as_blob(system.blob_as_text(0xf4908080)) blob
-- row 1:
--   0xc080
--   0xeda080
--   0xf4908080
SELECT blob_as_text(0xc081) FROM t;
-- error INVALID: these bytes are not a valid binary representation for type text: Invalid text: the bytes are not UTF-8 [errors#function]
SELECT abs(i), abs(d), abs(de), abs(v), abs(5), abs(-5.5), abs((tinyint) -128), abs(n) FROM t;
-- each row:
--   system.abs(i) int
--   system.abs(d) double
--   system.abs(de) decimal
--   system.abs(v) varint
--   system.abs(5) int
--   system.abs(-5.5) double
--   system.abs((tinyint)-128) tinyint
--   system.abs(n) int
-- row 1:
--   7
--   2.5
--   12.50
--   300
--   5
--   5.5
--   -128
--   null
SELECT exp(i), exp(ti), exp(b), log(b), log10(b), log10(1000), log(0), exp(f) FROM t;
-- each row:
--   system.exp(i) int
--   system.exp(ti) tinyint
--   system.exp(b) bigint
--   system.log(b) bigint
--   system.log10(b) bigint
--   system.log10(1000) int
--   system.log(0) int
--   system.exp(f) float
-- row 1:
--   0
--   20
--   9223372036854775807
--   22
--   9
--   3
--   -2147483648
--   4.481689
SELECT round(f), round(d), round(de), round(i), round((double) -2.5), round((decimal) -2.5), round((decimal) 0.4), round((float) 1e10) FROM t;
-- each row:
--   system.round(f) float
--   system.round(d) double
--   system.round(de) decimal
--   system.round(i) int
--   system.round((double)-2.5) double
--   system.round((decimal)-2.5) decimal
--   system.round((decimal)0.4) decimal
--   system.round((float)1e10) float
-- row 1:
--   2.0
--   3.0
--   13
--   -7
--   -2.0
--   -3
--   0
--   2.1474836E9
SELECT abs(x) FROM t;
-- error INVALID: Invalid call to function abs: no overload accepts x of type text (line 1:7 'abs(x)'); known type signatures: system.abs : (T: number) -> T [errors#function]
SELECT map_keys(m), map_values(m), collection_count(m), collection_count(l), collection_sum(l), collection_avg(l), collection_min(l), collection_max(se) FROM t;
-- each row:
--   system.map_keys(m) set<text>
--   system.map_values(m) list<int>
--   system.collection_count(m) int
--   system.collection_count(l) int
--   system.collection_sum(l) int
--   system.collection_avg(l) int
--   system.collection_min(l) int
--   system.collection_max(se) int
-- row 1:
--   {'a', 'b'}
--   [1, 2]
--   2
--   4
--   7
--   1
--   1
--   6
SELECT collection_sum((list<tinyint>) [100, 100]), collection_avg((list<tinyint>) [100, 100]), collection_sum((list<decimal>) [1.5, 2.25]), collection_avg((list<decimal>) [1, 2, 2]), collection_avg((list<decimal>) [1e3, 2e3, 2]), collection_sum((list<double>) [0.1, 0.1, 0.1, 0.1, 0.1, 0.1]) FROM t;
-- each row:
--   system.collection_sum((list<tinyint>)[100, 100]) tinyint
--   system.collection_avg((list<tinyint>)[100, 100]) tinyint
--   system.collection_sum((list<decimal>)[1.5, 2.25]) decimal
--   system.collection_avg((list<decimal>)[1, 2, 2]) decimal
--   system.collection_avg((list<decimal>)[1e3, 2e3, 2]) decimal
--   system.collection_sum((list<double>)[0.1, 0.1, 0.1, 0.1, 0.1, 0.1]) double
-- row 1:
--   -56
--   100
--   3.75
--   1
--   1001
--   0.6000000000000001
SELECT collection_sum([1, 2]), collection_sum((list<int>) []), collection_min((list<int>) []) FROM t;
-- each row:
--   system.collection_sum([1, 2]) int
--   system.collection_sum((list<int>)[]) int
--   system.collection_min((list<int>)[]) int
-- row 1:
--   3
--   0
--   null
SELECT map_keys(se) FROM t;
-- error INVALID: Invalid call to function map_keys: no overload accepts se of type set<int> (line 1:7 'map_keys(se)'); known type signatures: system.map_keys : (T: map) -> set<key of T> [errors#function]
SELECT collection_sum(x) FROM t;
-- error INVALID: Invalid call to function collection_sum: no overload accepts x of type text (line 1:7 'collection_sum(x)'); known type signatures: system.collection_sum : (T: list or set of numbers) -> element of T [errors#function]
SELECT similarity_cosine(ve, ve), similarity_euclidean(ve, [1, 2, 4]), similarity_dot_product(ve, ve), similarity_cosine([1, 2], [3, 4]) FROM t;
-- each row:
--   system.similarity_cosine(ve, ve) float
--   system.similarity_euclidean(ve, [1, 2, 4]) float
--   system.similarity_dot_product(ve, ve) float
--   system.similarity_cosine([1, 2], [3, 4]) float
-- row 1:
--   1.0
--   0.5
--   7.5
--   0.99193496
SELECT similarity_cosine(ve, [0, 0, 0]) FROM t;
-- error INVALID: Function system.similarity_cosine doesn't support all-zero vectors. [errors#function]
SELECT similarity_cosine(ve, [1, 2]) FROM t;
-- error INVALID: Invalid vector literal for [selection]: expected 3 elements, but given 2 (line 1:29 '[1, 2]') [errors#function]
SELECT mask_null(x), mask_default(x), mask_replace(x, 'z'), mask_inner(x, 1, 1), mask_outer(x, 1, 1), mask_inner(x, null, 2, '#'), mask_inner(x, -1, 1), mask_default(n) FROM t;
-- each row:
--   system.mask_null(x) text
--   system.mask_default(x) text
--   system.mask_replace(x, 'z') text
--   system.mask_inner(x, 1, 1) text
--   system.mask_outer(x, 1, 1) text
--   system.mask_inner(x, NULL, 2, '#') text
--   system.mask_inner(x, -1, 1) text
--   system.mask_default(n) int
-- row 1:
--   null
--   '****'
--   'z'
--   'h***o'
--   '*ell*'
--   '###lo'
--   '****o'
--   0
SELECT mask_default(i), mask_default(ts), mask_default(dt), mask_default(l), mask_default(ve), mask_default(bl), mask_default(du), mask_default((i, x)) FROM t;
-- each row:
--   system.mask_default(i) int
--   system.mask_default(ts) timestamp
--   system.mask_default(dt) date
--   system.mask_default(l) list<int>
--   system.mask_default(ve) vector<float, 3>
--   system.mask_default(bl) blob
--   system.mask_default(du) duration
--   system.mask_default((i, x)) frozen<tuple<int, text>>
-- row 1:
--   0
--   '1970-01-01T00:00:00.000Z'
--   '1970-01-01'
--   []
--   [0.0, 0.0, 0.0]
--   0x
--   0ns
--   (0, '****')
SELECT mask_inner(x, 1, 1, 'ab') FROM t;
-- error INVALID: The padding argument for a mask should be single-character, but 'ab' has 2 characters. [errors#function]
SELECT floor(ts, 1h), floor(ts, 1d), floor(ts, 1mo), floor(ts, 7mo), floor(ts, 1mo2d), floor(ts, 1d2h), floor(ts, 0h), floor(ts, 1h, '2020-01-01 00:30Z') FROM t;
-- each row:
--   system.floor(ts, 1h) timestamp
--   system.floor(ts, 1d) timestamp
--   system.floor(ts, 1mo) timestamp
--   system.floor(ts, 7mo) timestamp
--   system.floor(ts, 1mo2d) timestamp
--   system.floor(ts, 1d2h) timestamp
--   system.floor(ts, 0h) timestamp
--   system.floor(ts, 1h, '2020-01-01 00:30Z') timestamp
-- row 1:
--   '2020-02-03T04:00:00.000Z'
--   '2020-02-03T00:00:00.000Z'
--   '2020-02-01T00:00:00.000Z'
--   '2019-08-01T00:00:00.000Z'
--   '2020-02-03T00:00:00.000Z'
--   '2020-02-02T06:00:00.000Z'
--   '2020-02-03T04:05:06.789Z'
--   '2020-02-03T03:30:00.000Z'
SELECT floor(dt, 1mo), floor(dt, 5d), floor(dt, 3mo, '2020-01-15'), floor(tm, 7m), floor(tu, 1d), floor(ts, du), floor(ts, null) FROM t;
-- each row:
--   system.floor(dt, 1mo) date
--   system.floor(dt, 5d) date
--   system.floor(dt, 3mo, '2020-01-15') date
--   system.floor(tm, 7m) time
--   system.floor(tu, 1d) timestamp
--   system.floor(ts, du) timestamp
--   system.floor(ts, NULL) timestamp
-- row 1:
--   '2020-02-01'
--   '2020-02-03'
--   '2020-01-15'
--   '04:05:00.000000000'
--   '2015-07-14T00:00:00.000Z'
--   '2020-02-03T04:00:00.000Z'
--   null
SELECT floor((timestamp) '2020-03-30', 1mo, '2020-01-31') FROM t;
-- system.floor((timestamp)'2020-03-30', 1mo, '2020-01-31') timestamp
-- '2020-03-31T00:00:00.000Z'
SELECT floor(ts, -1h) FROM t;
-- error INVALID: Negative durations are not supported by the floor function [errors#function]
SELECT floor(dt, 1h) FROM t;
-- error INVALID: The floor cannot be computed for the 1h duration as precision is below 1 day [errors#function]
SELECT floor(tm, 1d) FROM t;
-- error INVALID: For time values, the floor can only be computed for durations smaller than a day [errors#function]
SELECT floor(ts, 1ns) FROM t;
-- error INVALID: The floor cannot be computed for the 1ns duration as precision is below 1 millisecond [errors#function]
SELECT floor(ts, 1h, '2030-01-01') FROM t;
-- error INVALID: The floor function starting time is greater than the provided time [errors#function]
SELECT floor(5, 1h) FROM t;
-- error INVALID: Ambiguous call to function floor: more than one overload matches (line 1:7 'floor(5, 1h)'); add a type hint to an argument, such as (int) ? [errors#function]
SELECT to_date(b), to_date('2020-01-01'), to_timestamp('2020-01-01'), min_timeuuid('2020-01-01'), maxTimeuuid(ts), to_unix_timestamp(dt) FROM t;
-- each row:
--   system.to_date(b) date
--   system.to_date('2020-01-01') date
--   system.to_timestamp('2020-01-01') timestamp
--   system.min_timeuuid('2020-01-01') timeuuid
--   system.maxtimeuuid(ts) timeuuid
--   system.to_unix_timestamp(dt) bigint
-- row 1:
--   '1970-02-27'
--   '2020-01-01'
--   '2020-01-01T00:00:00.000Z'
--   a747c000-2c29-11ea-8080-808080808080
--   5cd7905f-463a-11ea-7f7f-7f7f7f7f7f7f
--   1580688000000
SELECT to_date(dt) FROM t;
-- error INVALID: Invalid call to function to_date: no overload accepts dt of type date (line 1:7 'to_date(dt)'); known type signatures: system.to_date : (timeuuid) -> date, system.to_date : (timestamp) -> date [errors#function]
SELECT system.abs(i), system.count(i) FROM t;
-- system.abs(i) int | system.count(i) bigint
-- 7                 | 1
-- warning: Aggregation query used without partition key
SELECT nosuch.abs(i) FROM t;
-- error INVALID: Unknown function 'nosuch.abs' (line 1:7 'nosuch.abs') [errors#function]
SELECT nosuch.count(i) FROM t;
-- error INVALID: Unknown function 'nosuch.count' (line 1:7 'nosuch.count') [errors#function]
SELECT nosuch.now() FROM t;
-- error INVALID: Unknown function 'nosuch.now' (line 1:7 'nosuch.now') [errors#function]
SELECT token(k), token(1), token(i) FROM t;
-- system.token(k) bigint | system.token(1) bigint | system.token(i) bigint
-- -4069959284402364209   | -4069959284402364209   | 4646288613654219998
SELECT token(k, 2) FROM t;
-- error INVALID: Invalid number of arguments in call to function token: 1 required but 2 provided (line 1:7 'token(k, 2)'); known type signatures: system.token : (int) -> bigint [errors#selection]
SELECT abs(i, i) FROM t;
-- error INVALID: Invalid number of arguments in call to function abs: 1 required but 2 provided (line 1:7 'abs(i, i)'); known type signatures: system.abs : (T: number) -> T [errors#function]
CREATE TABLE c (k int, c timeuuid, PRIMARY KEY (k, c));
-- created table $KS.c
INSERT INTO c (k, c) VALUES (1, maxTimeuuid('2013-01-01 00:05+0000'));
-- ok
INSERT INTO c (k, c) VALUES (2, e23f450b-53a6-11e2-8080-808080808080);
-- ok
SELECT c FROM c WHERE k = 1;
-- c timeuuid
-- e23f450f-53a6-11e2-7f7f-7f7f7f7f7f7f
SELECT c FROM c WHERE k = 2 AND c <= maxTimeuuid('2013-01-01 00:05+0000');
-- c timeuuid
-- e23f450b-53a6-11e2-8080-808080808080

# Vectors of different dimensions are refused without a row to compare.
CREATE TABLE vectors (k int PRIMARY KEY, two vector<float, 2>, three vector<float, 3>);
-- created table $KS.vectors
SELECT similarity_cosine(two, three) FROM vectors;
-- error INVALID: All arguments must have the same vector dimensions (line 1:7 'similarity_cosine(two, three)'); got vector<float, 2> and vector<float, 3> [errors#function]
SELECT similarity_euclidean(three, two) FROM vectors;
-- error INVALID: All arguments must have the same vector dimensions (line 1:7 'similarity_euclidean(three, two)'); got vector<float, 3> and vector<float, 2> [errors#function]
SELECT similarity_dot_product(two, (vector<float, 3>) null) FROM vectors;
-- error INVALID: All arguments must have the same vector dimensions (line 1:7 'similarity_dot_product(two, (vector<floa...'); got vector<float, 2> and vector<float, 3> [errors#function]
SELECT similarity_cosine([1, 2], [1, 2, 3]) FROM vectors;
-- error INVALID: Invalid vector literal for [selection]: expected 2 elements, but given 3 (line 1:33 '[1, 2, 3]') [errors#function]
PREPARE unlike AS SELECT similarity_cosine(two, (vector<float, 3>) ?) FROM vectors;
-- error INVALID: All arguments must have the same vector dimensions (line 1:7 'similarity_cosine(two, (vector<float, 3>...'); got vector<float, 2> and vector<float, 3> [errors#function]
