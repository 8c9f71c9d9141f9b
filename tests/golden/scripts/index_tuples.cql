# Indexes serve an equality that is written as a tuple, and ANN OF takes a direction.
CREATE TABLE t (p int, c int, d int, n int, v vector<float, 2>, PRIMARY KEY (p, c, d));
-- created table $KS.t
CREATE INDEX ON t (c) USING 'sai';
-- updated table $KS.t
CREATE INDEX ON t (d) USING 'sai';
-- updated table $KS.t
CREATE INDEX ON t (n) USING 'sai';
-- updated table $KS.t
CREATE INDEX ON t (v) USING 'sai';
-- updated table $KS.t
CREATE TABLE g (p int, c int, d int, PRIMARY KEY (p, c, d));
-- created table $KS.g
CREATE INDEX ON g (c);
-- updated table $KS.g
INSERT INTO t (p, c, d, n, v) VALUES (1, 1, 1, 1, [1, 0]);
-- ok
INSERT INTO t (p, c, d, n, v) VALUES (1, 2, 1, 2, [1, 1]);
-- ok
INSERT INTO t (p, c, d, n, v) VALUES (2, 1, 2, 3, [1, 2]);
-- ok
INSERT INTO g (p, c, d) VALUES (1, 1, 1);
-- ok
INSERT INTO g (p, c, d) VALUES (2, 1, 2);
-- ok
INSERT INTO g (p, c, d) VALUES (2, 2, 1);
-- ok
SELECT n FROM t WHERE (c, d) = (1, 1);
-- n int
-- 1
SELECT n FROM t WHERE (c) = (1);
-- n int
-- 1
-- 3
SELECT n FROM t WHERE (d) = (1);
-- n int
-- 1
-- 2
SELECT n FROM t WHERE (c) = (1) AND n = 3;
-- n int
-- 3
SELECT n FROM t WHERE (c, d) IN ((1, 1));
-- n int
-- 1
SELECT n FROM t WHERE (c, d) IN ((1, 1), (1, 2));
-- error INVALID: Cannot execute this query as it might involve data filtering and thus may have unpredictable performance. If you want to execute this query despite the performance unpredictability, use ALLOW FILTERING (line 1:14 't'); or restrict p too, or create an index or a materialized view [errors#filtering]
SELECT n FROM t WHERE (c, d) IN ((1, 1), (1, 2)) ALLOW FILTERING;
-- n int
-- 1
-- 3
SELECT n FROM t WHERE (c, d) > (1, 1);
-- error INVALID: Cannot execute this query as it might involve data filtering and thus may have unpredictable performance. If you want to execute this query despite the performance unpredictability, use ALLOW FILTERING (line 1:14 't'); or restrict p too, or create an index or a materialized view [errors#filtering]
PREPARE both AS SELECT n FROM t WHERE (c, d) = ?;
-- prepared ((c,d) frozen<tuple<int, int>>)
-- returns (n int)
EXECUTE both ((1, 2));
-- n int
-- 3
SELECT p FROM g WHERE (c) = (1);
-- p int
-- 1
-- 2
SELECT p FROM g WHERE (c, d) = (1, 1);
-- differs from Cassandra: Indexes accept more queries and values than in Cassandra.
-- p int
-- 1
SELECT p FROM g WHERE (c, d) = (1, 1) ALLOW FILTERING;
-- p int
-- 1
SELECT n FROM t ORDER BY v ANN OF [1, 0] ASC LIMIT 2;
-- n int
-- 1
-- 2
SELECT n FROM t ORDER BY v ANN OF [1, 0] DESC LIMIT 2;
-- error INVALID: Descending ANN ordering is not supported (line 1:25 'v'); leave out DESC [errors#order-by]
SELECT n FROM t WHERE n != 1 ORDER BY v ANN OF [1, 0] LIMIT 2;
-- error INVALID: Cannot execute this query as it might involve data filtering and thus may have unpredictable performance. If you want to execute this query despite the performance unpredictability, use ALLOW FILTERING (line 1:22 'n != 1'); the index of n does not serve this operator [errors#filtering]
