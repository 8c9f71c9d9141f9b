# Vector search: definitions, ANN OF, filters.
CREATE TABLE t (p int, c int, v vector<float, 2>, e vector<float, 2>, d vector<float, 2>, n vector<float, 2>, s vector<float, 2> static, a int, b int, PRIMARY KEY (p, c));
-- created table $KS.t
CREATE INDEX ON t (v) USING 'sai';
-- updated table $KS.t
CREATE CUSTOM INDEX ON t (e) USING 'StorageAttachedIndex' WITH OPTIONS = {'similarity_function': 'EUCLIDEAN'};
-- updated table $KS.t
CREATE INDEX ON t (d) USING 'sai' WITH OPTIONS = {'similarity_function': 'dot_product'};
-- updated table $KS.t
CREATE INDEX ON t (s) USING 'sai';
-- updated table $KS.t
CREATE INDEX ON t (a) USING 'sai';
-- updated table $KS.t
DESCRIBE INDEX t_e_idx;
-- each row:
--   keyspace_name text
--   type text
--   name text
--   create_statement text
-- row 1:
--   '$KS'
--   'index'
--   't_e_idx'
--   'CREATE CUSTOM INDEX t_e_idx ON $KS.t (e) USING ''StorageAttachedIndex'' WITH OPTIONS = {''similarity_function'': ''EUCLIDEAN''};'
SELECT index_name, kind, options FROM system_schema.indexes WHERE keyspace_name = '$KS' AND table_name = 't';
-- each row:
--   index_name text
--   kind text
--   options map<text, text>
-- row 1:
--   't_a_idx'
--   'CUSTOM'
--   {'class_name': 'sai', 'target': 'a'}
-- row 2:
--   't_d_idx'
--   'CUSTOM'
--   {'class_name': 'sai', 'similarity_function': 'dot_product', 'target': 'd'}
-- row 3:
--   't_e_idx'
--   'CUSTOM'
--   {'class_name': 'StorageAttachedIndex', 'similarity_function': 'EUCLIDEAN', 'target': 'e'}
-- row 4:
--   't_s_idx'
--   'CUSTOM'
--   {'class_name': 'sai', 'target': 's'}
-- row 5:
--   't_v_idx'
--   'CUSTOM'
--   {'class_name': 'sai', 'target': 'v'}
SELECT p, c FROM t ORDER BY v ANN OF [1, 0] LIMIT 3;
-- p int | c int
-- (no rows)
INSERT INTO t (p, c, v, e, d, s, a, b) VALUES (1, 1, [1, 0], [1, 0], [1, 0], [1, 0], 1, 1);
-- ok
INSERT INTO t (p, c, v, e, d, a, b) VALUES (1, 2, [10, 1], [10, 1], [0.8, 0.6], 2, 1);
-- ok
INSERT INTO t (p, c, v, e, d, s, a, b) VALUES (2, 1, [1, 1], [1, 1], [0.6, 0.8], [0, 1], 1, 2);
-- ok
INSERT INTO t (p, c, v, e, d, a, b) VALUES (3, 1, [-1, 0.5], [0, 0], [-1, 0], 2, 2);
-- ok
INSERT INTO t (p, c, v, e, d, a, b) VALUES (3, 2, [0, 3], [0, 3], [0, 1], 1, 1);
-- ok
INSERT INTO t (p, c, a, b) VALUES (4, 1, 1, 1);
-- ok

# Nearest first; a row without a vector is never found.
SELECT p, c, v FROM t ORDER BY v ANN OF [1, 0] LIMIT 10;
-- p int | c int | v vector<float, 2>
-- 1     | 1     | [1.0, 0.0]
-- 1     | 2     | [10.0, 1.0]
-- 2     | 1     | [1.0, 1.0]
-- 3     | 2     | [0.0, 3.0]
-- 3     | 1     | [-1.0, 0.5]
SELECT p, c FROM t ORDER BY e ANN OF [1, 0.25] LIMIT 4;
-- p int | c int
-- 1     | 1
-- 2     | 1
-- 3     | 1
-- 3     | 2
SELECT p, c FROM t ORDER BY d ANN OF [0, 1] LIMIT 3;
-- p int | c int
-- 3     | 2
-- 2     | 1
-- 1     | 2
SELECT p, c FROM t ORDER BY e ANN OF [0, 0] LIMIT 1;
-- p int | c int
-- 3     | 1
SELECT p, c, similarity_cosine(v, [0, 1]) FROM t ORDER BY v ANN OF [0, 1] LIMIT 2;
-- p int | c int | system.similarity_cosine(v, [0, 1]) float
-- 3     | 2     | 1.0
-- 2     | 1     | 0.8535534
SELECT JSON p, v FROM t ORDER BY v ANN OF [0, 1] LIMIT 1;
-- [json] text
-- '{"p": 3, "v": [0.0, 3.0]}'
SELECT p, c, s FROM t ORDER BY s ANN OF [0, 1] LIMIT 3;
-- p int | c int | s vector<float, 2>
-- 2     | 1     | [0.0, 1.0]
-- 1     | 1     | [1.0, 0.0]
-- 1     | 2     | [1.0, 0.0]

# Filters.
SELECT p, c FROM t WHERE p = 3 ORDER BY v ANN OF [1, 0] LIMIT 5;
-- p int | c int
-- 3     | 2
-- 3     | 1
SELECT p, c FROM t WHERE p = 9 ORDER BY v ANN OF [1, 0] LIMIT 5;
-- p int | c int
-- (no rows)
SELECT p, c FROM t WHERE a = 1 ORDER BY v ANN OF [0, 1] LIMIT 2;
-- p int | c int
-- 3     | 2
-- 2     | 1
SELECT p, c FROM t WHERE a > 1 ORDER BY v ANN OF [0, 1] LIMIT 5;
-- p int | c int
-- 3     | 1
-- 1     | 2
SELECT p, c FROM t WHERE p = 1 AND a = 2 ORDER BY v ANN OF [1, 0] LIMIT 5;
-- p int | c int
-- 1     | 2
SELECT p, c FROM t WHERE token(p) > -4000000000000000000 ORDER BY v ANN OF [1, 0] LIMIT 5;
-- p int | c int
-- 2     | 1
-- 3     | 2
-- 3     | 1
SELECT p, c FROM t WHERE p IN (1, 3) ORDER BY v ANN OF [0, 1] LIMIT 3;
-- differs from Cassandra: Vector searches accept `IN`, filtering and every consistency level.
-- p int | c int
-- 3     | 2
-- 3     | 1
-- 1     | 2
SELECT p, c FROM t WHERE p = 1 AND c > 1 ORDER BY v ANN OF [1, 0] LIMIT 3;
-- p int | c int
-- 1     | 2
SELECT p, c FROM t WHERE b = 2 ORDER BY v ANN OF [1, 0] LIMIT 3;
-- error INVALID: Cannot execute this query as it might involve data filtering and thus may have unpredictable performance. If you want to execute this query despite the performance unpredictability, use ALLOW FILTERING (line 1:25 'b = 2'); or index the filtered columns USING 'sai' [errors#filtering]
SELECT p, c FROM t WHERE b = 2 ORDER BY v ANN OF [1, 0] LIMIT 3 ALLOW FILTERING;
-- differs from Cassandra: Vector searches accept `IN`, filtering and every consistency level.
-- p int | c int
-- 2     | 1
-- 3     | 1
SELECT p, c FROM t WHERE v = [1, 0];
-- error INVALID: Cannot execute this query as it might involve data filtering and thus may have unpredictable performance. If you want to execute this query despite the performance unpredictability, use ALLOW FILTERING (line 1:25 'v = [1, 0]'); or create a materialized view or another table with PRIMARY KEY ((v), p, c) [errors#filtering]

# A vector that was overwritten or deleted is gone.
UPDATE t SET v = [0, -1] WHERE p = 1 AND c = 1;
-- ok
DELETE v FROM t WHERE p = 1 AND c = 2;
-- ok
DELETE FROM t WHERE p = 2;
-- ok
SELECT p, c FROM t ORDER BY v ANN OF [1, 0.25] LIMIT 10;
-- p int | c int
-- 3     | 2
-- 1     | 1
-- 3     | 1

# Searches that are refused.
SELECT p FROM t ORDER BY v ANN OF [1, 0];
-- error INVALID: Use of ANN OF in an ORDER BY clause requires a LIMIT that is not greater than 1000 (line 1:25 'v') [errors#limit]
SELECT p FROM t ORDER BY v ANN OF [1, 0] LIMIT 1001;
-- error INVALID: Use of ANN OF in an ORDER BY clause requires a LIMIT that is not greater than 1000 [errors#limit]
SELECT p FROM t ORDER BY v ANN OF [1, 0, 0] LIMIT 1;
-- error INVALID: Invalid vector literal for v: expected 2 elements, but given 3 (line 1:34 '[1, 0, 0]') [errors#value]
SELECT p FROM t ORDER BY v ANN OF null LIMIT 1;
-- error INVALID: Invalid null value in condition for column v [errors#invalid]
SELECT p FROM t ORDER BY v ANN OF [0, 0] LIMIT 1;
-- differs from Cassandra: A vector that cannot be ranked is INVALID.
-- error INVALID: Cannot search column v for this vector: it is all zeros, which has no cosine similarity [errors#invalid]
SELECT p FROM t ORDER BY e ANN OF [NaN, 0] LIMIT 1;
-- differs from Cassandra: A vector that cannot be ranked is INVALID.
-- error INVALID: Cannot search column e for this vector: a component is NaN, infinite or larger than 1e17 [errors#invalid]
SELECT p FROM t ORDER BY n ANN OF [1, 0] LIMIT 1;
-- error INVALID: ANN ordering by vector requires the column to be indexed (line 1:25 'n'); CREATE INDEX ON t (n) USING 'sai' [errors#order-by]
SELECT p FROM t ORDER BY a ANN OF [1, 0] LIMIT 1;
-- error INVALID: ANN ordering is only supported on float vector indexes (line 1:25 'a') [errors#order-by]
SELECT p FROM t ORDER BY x ANN OF [1, 0] LIMIT 1;
-- error INVALID: Undefined column name x in table $KS.t (line 1:25 'x') [errors#unknown-column]
SELECT p FROM t WHERE p = 1 ORDER BY c, v ANN OF [1, 0] LIMIT 1;
-- error INVALID: ANN ordering does not support any other ordering (line 1:40 'v') [errors#order-by]
SELECT p FROM t ORDER BY v ANN OF [1, 0], e ANN OF [1, 0] LIMIT 1;
-- error INVALID: ANN ordering does not support any other ordering (line 1:25 'v') [errors#order-by]
SELECT count(*) FROM t ORDER BY v ANN OF [1, 0] LIMIT 1;
-- error INVALID: ANN ordering does not support aggregates, GROUP BY, DISTINCT or PER PARTITION LIMIT (line 1:32 'v') [errors#order-by]
SELECT p FROM t GROUP BY p ORDER BY v ANN OF [1, 0] LIMIT 1;
-- error INVALID: ANN ordering does not support aggregates, GROUP BY, DISTINCT or PER PARTITION LIMIT (line 1:36 'v') [errors#order-by]
SELECT p FROM t ORDER BY v ANN OF [1, 0] PER PARTITION LIMIT 1 LIMIT 1;
-- error INVALID: ANN ordering does not support aggregates, GROUP BY, DISTINCT or PER PARTITION LIMIT (line 1:25 'v') [errors#order-by]
SELECT DISTINCT p FROM t ORDER BY s ANN OF [1, 0] LIMIT 1;
-- error INVALID: SELECT DISTINCT queries must only request partition key columns and/or static columns (not s, by which the partitions would be ordered) (line 1:34 's') [errors#distinct]

# Vectors that cannot be ranked.
INSERT INTO t (p, c, v) VALUES (5, 1, [0, 0]);
-- differs from Cassandra: A vector that cannot be ranked is INVALID.
-- error INVALID: Cannot index this vector in column v: it is all zeros, which has no cosine similarity [errors#invalid]
UPDATE t SET e = [Infinity, 0] WHERE p = 6 AND c = 1;
-- differs from Cassandra: A vector that cannot be ranked is INVALID.
-- error INVALID: Cannot index this vector in column e: a component is NaN, infinite or larger than 1e17 [errors#invalid]
UPDATE t SET e = [1e18, 0] WHERE p = 7 AND c = 1;
-- differs from Cassandra: A vector that cannot be ranked is INVALID.
-- error INVALID: Cannot index this vector in column e: a component is NaN, infinite or larger than 1e17 [errors#invalid]
INSERT INTO t (p, c, n) VALUES (8, 1, [NaN, 0]);
-- ok

# Definitions.
CREATE INDEX other ON t (v) USING 'sai' WITH OPTIONS = {'similarity_function': 'euclidean'};
-- error INVALID: Index other is a duplicate of existing index t_v_idx [errors#definition]
CREATE INDEX ON t (n) USING 'sai' WITH OPTIONS = {'similarity_function': 'manhattan'};
-- error INVALID: Similarity function manhattan was not recognized (line 1:50 ''similarity_function''); choose one of cosine, euclidean, dot_product [errors#definition]
CREATE INDEX ON t (n) USING 'sai' WITH OPTIONS = {'similarity': 'cosine'};
-- error CONFIG_ERROR: Properties specified [similarity] are not understood by a vector index (line 1:50 ''similarity''); did you mean 'similarity_function'? [errors#definition]
CREATE INDEX ON t (n) USING 'sai' WITH OPTIONS = {'optimize_for': 'cost'};
-- error INVALID: optimize_for must be latency or recall, not cost (line 1:50 ''optimize_for'') [errors#definition]
CREATE INDEX ON t (n) USING 'sai' WITH OPTIONS = {'maximum_node_connections': '0'};
-- error INVALID: maximum_node_connections must be a whole number from 1 to 512, not 0 (line 1:50 ''maximum_node_connections'') [errors#definition]
ALTER TABLE t DROP v;
-- error INVALID: Cannot drop column v because it has dependent secondary indexes (t_v_idx) (line 1:19 'v') [errors#definition]
DROP INDEX t_v_idx;
-- updated table $KS.t
SELECT p FROM t ORDER BY v ANN OF [1, 0] LIMIT 1;
-- error INVALID: ANN ordering by vector requires the column to be indexed (line 1:25 'v'); CREATE INDEX ON t (v) USING 'sai' [errors#order-by]
CREATE TABLE u (p int, k vector<float, 2>, i vector<int, 2>, one vector<float, 1>, PRIMARY KEY (p, k));
-- created table $KS.u
CREATE INDEX ON u (i) USING 'sai';
-- error INVALID: SAI ANN indexes are only allowed on vector columns with float elements (line 1:19 'i') [errors#definition]
CREATE INDEX ON u (one) USING 'sai';
-- error INVALID: Cosine similarity is not supported for single-dimension vectors (line 1:19 'one') [errors#definition]
CREATE INDEX ON u (one) USING 'sai' WITH OPTIONS = {'similarity_function': 'euclidean'};
-- updated table $KS.u
CREATE INDEX ON u (k) USING 'sai';
-- updated table $KS.u
INSERT INTO u (p, k, one) VALUES (1, [1, 0], [5]);
-- ok
INSERT INTO u (p, k, one) VALUES (1, [0, 1], [7]);
-- ok
SELECT k FROM u ORDER BY k ANN OF [0.25, 1] LIMIT 2;
-- k vector<float, 2>
-- [0.0, 1.0]
-- [1.0, 0.0]
SELECT k FROM u ORDER BY one ANN OF [4] LIMIT 1;
-- k vector<float, 2>
-- [1.0, 0.0]
