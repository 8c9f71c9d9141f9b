# What Cassandra lacks, such as local indexes. No statement can name the table of a global index.
CREATE TABLE t (p int, c int, a int, b int, g int, x text, v vector<float, 2>, PRIMARY KEY (p, c));
-- created table $KS.t
CREATE INDEX ON t (a) USING 'sai';
-- updated table $KS.t
CREATE INDEX ON t (x) USING 'sai';
-- updated table $KS.t
CREATE INDEX ON t (g);
-- updated table $KS.t
CREATE INDEX near ON t ((p), b);
-- differs from Cassandra: A plain index on a regular column is global, with tablets of its own.
-- updated table $KS.t
CREATE INDEX ON t ((c), b);
-- differs from Cassandra: A plain index on a regular column is global, with tablets of its own.
-- error INVALID: a local index must name the whole partition key: (p) (line 1:16 't') [errors#definition]
DESCRIBE INDEX near;
-- differs from Cassandra: A plain index on a regular column is global, with tablets of its own.
-- keyspace_name text | type text | name text | create_statement text
-- '$KS'              | 'index'   | 'near'    | 'CREATE INDEX near ON $KS.t ((p), b);'
INSERT INTO t (p, c, a, b, g, x) VALUES (1, 1, 1, 1, 1, 'one');
-- ok
INSERT INTO t (p, c, a, b, g, x) VALUES (1, 2, 2, 1, 2, 'two');
-- ok
SELECT c FROM t WHERE p = 1 AND b = 1 ORDER BY c DESC;
-- differs from Cassandra: Indexes accept more queries and values than in Cassandra.
-- c int
-- 2
-- 1
SELECT c FROM t WHERE x LIKE '%wo';
-- error INVALID: This LIKE on x needs ALLOW FILTERING: an index serves only patterns of the form 'text%' [errors#filtering]
SELECT c FROM t WHERE g > 1;
-- error INVALID: Cannot execute this query as it might involve data filtering and thus may have unpredictable performance. If you want to execute this query despite the performance unpredictability, use ALLOW FILTERING (line 1:22 'g > 1') [errors#filtering]
SELECT c FROM t WHERE g = 1 AND a = 1;
-- error INVALID: Cannot execute this query as it might involve data filtering and thus may have unpredictable performance. If you want to execute this query despite the performance unpredictability, use ALLOW FILTERING (line 1:22 'g = 1'); or create a materialized view or another table with PRIMARY KEY ((g, a), p, c) [errors#filtering]
SELECT * FROM "t.t_g_idx";
-- error INVALID: unconfigured table t.t_g_idx (line 1:14 '"t.t_g_idx"') [errors#unknown-table]
DROP TABLE "t.t_g_idx";
-- error INVALID: Table '$KS.t.t_g_idx' doesn't exist (line 1:11 '"t.t_g_idx"') [errors#definition]

# A definition must stay valid.
CREATE TABLE s (p int PRIMARY KEY, a int, x int);
-- created table $KS.s
CREATE MATERIALIZED VIEW by_a AS SELECT a, p FROM s WHERE p IS NOT NULL AND a IS NOT NULL AND x IS NOT NULL PRIMARY KEY (a, p);
-- differs from Cassandra: Creating a view or a SASI index returns no warning that it is experimental.
-- created table $KS.by_a
ALTER TABLE s DROP x;
-- error INVALID: Cannot drop column x on base table s with materialized views (by_a) (line 1:19 'x') [errors#definition]

# A key that grows when it is encoded still gets its entry.
CREATE TABLE long (p int, c text, d text, v int, PRIMARY KEY (p, c, d));
-- created table $KS.long
CREATE INDEX ON long (v);
-- updated table $KS.long
PREPARE put AS INSERT INTO long (p, c, d, v) VALUES (1, ?, ?, 2);
-- prepared (c text, d text)
EXECUTE put (repeat('a', 32767), repeat('b', 32767));
-- differs from Cassandra: Indexes accept more queries and values than in Cassandra.
-- ok
SELECT p FROM long WHERE v = 2;
-- differs from Cassandra: Indexes accept more queries and values than in Cassandra.
-- p int
-- 1

# Vector indexes: ScyllaDB's class, our option, and those of a graph.
CREATE CUSTOM INDEX ON t (a) USING 'vector_index';
-- differs from Cassandra: Vector indexes are not graphs.
-- error INVALID: SAI ANN indexes are only allowed on vector columns with float elements (line 1:26 'a') [errors#definition]
CREATE INDEX ON t (v) USING 'sai' WITH OPTIONS = {'search_width': '0'};
-- differs from Cassandra: Vector indexes are not graphs.
-- error INVALID: search_width must be a number from 0.1 to 100, not 0 (line 1:50 ''search_width'') [errors#definition]
CREATE CUSTOM INDEX ON t (v) USING 'vector_index' WITH OPTIONS = {'search_width': '2.5', 'maximum_node_connections': '32'};
-- differs from Cassandra: Vector indexes are not graphs.
-- updated table $KS.t
-- warning: the index option 'maximum_node_connections' has no effect, as the index is not a graph; use 'search_width' to trade speed for recall
UPDATE t SET v = [1, 2] WHERE p = 1 AND c = 2;
-- ok
SELECT c FROM t WHERE g = 2 ORDER BY v ANN OF [1, 1] LIMIT 2;
-- differs from Cassandra: Vector indexes are not graphs.
-- c int
-- 2
