# Cassandra 6: included and excluded indexes.
CREATE TABLE t (k int, c int, a int, b int, w text, e vector<float, 2>, PRIMARY KEY (k, c));
-- created table $KS.t
CREATE INDEX by_a ON t (a) USING 'sai';
-- updated table $KS.t
CREATE INDEX by_b ON t (b) USING 'sai';
-- updated table $KS.t
CREATE INDEX exact ON t (w);
-- updated table $KS.t
CREATE INDEX folded ON t (w) USING 'sai' WITH OPTIONS = {'case_sensitive': 'false'};
-- updated table $KS.t
CREATE INDEX by_e ON t (e) USING 'sai';
-- differs from Cassandra: creating a vector index gives no warning
-- updated table $KS.t
INSERT INTO t (k, c, a, b, w, e) VALUES (1, 1, 1, 1, 'x', [1, 0]);
-- ok
INSERT INTO t (k, c, a, b, w, e) VALUES (1, 2, 1, 2, 'X', [0, 1]);
-- ok
INSERT INTO t (k, c, a, b, w, e) VALUES (2, 1, 2, 2, 'y', [1, 1]);
-- ok
SELECT k, c FROM t WHERE a = 1 WITH included_indexes = {by_a};
-- k int | c int
-- 1     | 1
-- 1     | 2
SELECT k, c FROM t WHERE a = 1 WITH included_indexes = {$KS.by_a, by_a};
-- k int | c int
-- 1     | 1
-- 1     | 2
SELECT k, c FROM t WHERE a = 1 WITH included_indexes = {system.by_a};
-- error INVALID: Index by_a is not in the same keyspace as the queried table. (line 1:56 'system.by_a') [errors#selection]
SELECT k, c FROM t WHERE a = 1 WITH included_indexes = {by_x};
-- error INVALID: Table t doesn't have an index named by_x (line 1:56 'by_x'); did you mean 'by_a'? [errors#selection]
SELECT k, c FROM t WHERE a = 1 WITH excluded_indexes = {by_x};
-- error INVALID: Table t doesn't have an index named by_x (line 1:56 'by_x'); did you mean 'by_a'? [errors#selection]
SELECT k, c FROM t WHERE a = 1 WITH included_indexes = {by_b};
-- error INVALID: It's not possible to use all the specified included indexes with this query. (line 1:56 'by_b'); by_b serves none of its relations, or not in its order [errors#selection]
SELECT k, c FROM t WHERE a = 1 WITH included_indexes = {};
-- k int | c int
-- 1     | 1
-- 1     | 2
SELECT k, c FROM t WITH included_indexes = {by_a};
-- error INVALID: It's not possible to use all the specified included indexes with this query. (line 1:44 'by_a'); by_a serves none of its relations, or not in its order [errors#selection]
SELECT k, c FROM t WITH excluded_indexes = {by_a};
-- k int | c int
-- 1     | 1
-- 1     | 2
-- 2     | 1
SELECT k, c FROM t WHERE a = 1 WITH excluded_indexes = {by_a};
-- error INVALID: Cannot execute this query as it might involve data filtering and thus may have unpredictable performance. If you want to execute this query despite the performance unpredictability, use ALLOW FILTERING (line 1:25 'a = 1'); or create a materialized view or another table with PRIMARY KEY ((a), k, c) [errors#filtering]
SELECT k, c FROM t WHERE a = 1 ALLOW FILTERING WITH excluded_indexes = {by_a};
-- k int | c int
-- 1     | 1
-- 1     | 2
SELECT k, c FROM t WHERE a = 1 WITH included_indexes = {by_a} AND excluded_indexes = {by_a};
-- error INVALID: Indexes cannot be both included and excluded: by_a (line 1:86 'by_a') [errors#selection]
SELECT k, c FROM t WHERE a = 1 AND b = 2 WITH included_indexes = {by_a, by_b};
-- k int | c int
-- 1     | 2
SELECT k, c FROM t WHERE a = 1 AND b = 2 WITH included_indexes = {by_b};
-- k int | c int
-- 1     | 2
SELECT k, c FROM t WHERE a = 1 AND b = 2 WITH excluded_indexes = {by_b};
-- error INVALID: Cannot execute this query as it might involve data filtering and thus may have unpredictable performance. If you want to execute this query despite the performance unpredictability, use ALLOW FILTERING (line 1:25 'a = 1'); or create a materialized view or another table with PRIMARY KEY ((a, b), k, c) [errors#filtering]
SELECT k, c FROM t WHERE a = 1 AND b = 2 ALLOW FILTERING WITH included_indexes = {by_a} AND excluded_indexes = {by_b};
-- k int | c int
-- 1     | 2
SELECT k, c FROM t WHERE k = 1 AND c = 1 AND a = 1 WITH included_indexes = {by_a};
-- k int | c int
-- 1     | 1
SELECT k, c FROM t WHERE w = 'x' WITH included_indexes = {exact};
-- k int | c int
-- 1     | 1
SELECT k, c FROM t WHERE w = 'x' WITH included_indexes = {folded};
-- k int | c int
-- 1     | 1
-- 1     | 2
SELECT k, c FROM t WHERE w = 'x' WITH excluded_indexes = {exact};
-- k int | c int
-- 1     | 1
-- 1     | 2
SELECT k, c FROM t WHERE w = 'x' ALLOW FILTERING WITH excluded_indexes = {exact, folded};
-- k int | c int
-- 1     | 1
SELECT k, c FROM t WHERE w = 'x' WITH included_indexes = {exact, folded};
-- error INVALID: It's not possible to use all the specified included indexes with this query. (line 1:58 'exact'); exact is not attached, so it cannot be intersected with another [errors#selection]
SELECT k, c FROM t WHERE w = 'x' AND a = 1 ALLOW FILTERING WITH included_indexes = {exact, by_a};
-- error INVALID: It's not possible to use all the specified included indexes with this query. (line 1:84 'exact'); exact is not attached, so it cannot be intersected with another [errors#selection]
SELECT k, c FROM t WHERE a = 1 ORDER BY e ANN OF [0, 1] LIMIT 1 WITH included_indexes = {by_a, by_e};
-- k int | c int
-- 1     | 2
SELECT k, c FROM t ORDER BY e ANN OF [0, 1] LIMIT 1 WITH excluded_indexes = {by_e};
-- error INVALID: ANN ordering by vector requires the index of the column (line 1:0 'SELECT k, c FROM t ORDER BY e ANN OF [0,...'); remove it from excluded_indexes [errors#selection]
SELECT k, c FROM t WHERE a = 1 WITH included_indexes = {by_e};
-- error INVALID: It's not possible to use all the specified included indexes with this query. (line 1:56 'by_e'); by_e serves none of its relations, or not in its order [errors#selection]
