# What a client learns of markers and results when it prepares.
CREATE TYPE u (a int, b text);
-- created type $KS.u
CREATE TABLE t (p int, c int, d int, v int, l list<int>, m map<text,int>, x u, PRIMARY KEY (p, c, d));
-- created table $KS.t
CREATE TABLE pp (a int, b int, c int, v int, PRIMARY KEY ((a, b), c));
-- created table $KS.pp
CREATE TABLE kv (k int PRIMARY KEY, v int);
-- created table $KS.kv
PREPARE p1 AS INSERT INTO kv (k, v) VALUES (?, ?);
-- prepared (k int [key 0], v int)
PREPARE p2 AS INSERT INTO kv (v, k) VALUES (?, ?);
-- prepared (v int, k int [key 0])
PREPARE p3 AS INSERT INTO kv (k, v) VALUES (1, ?);
-- prepared (v int)
PREPARE p4 AS INSERT INTO kv (k, v) VALUES (:a, :b);
-- prepared (a int [key 0], b int)
PREPARE p5 AS INSERT INTO kv (k, v) VALUES (:a, :a);
-- prepared (a int [key 0], a int)
PREPARE p6 AS INSERT INTO kv (k, v) VALUES (?, ?) USING TTL ? AND TIMESTAMP ?;
-- prepared (k int [key 0], v int, [ttl] int, [timestamp] bigint)
PREPARE p7 AS SELECT v FROM kv WHERE k = ?;
-- prepared (k int [key 0])
-- returns (v int)
PREPARE p8 AS SELECT v FROM kv WHERE k IN (?, ?);
-- prepared (k int, k int [key 0])
-- returns (v int)
PREPARE p9 AS SELECT v FROM kv WHERE k IN (?, 5);
-- prepared (k int [key 0])
-- returns (v int)
PREPARE p10 AS SELECT v FROM kv WHERE k IN ?;
-- prepared (in(k) list<int>)
-- returns (v int)
PREPARE p11 AS SELECT v FROM kv WHERE k > ? ALLOW FILTERING;
-- prepared (k int [key 0])
-- returns (v int)
PREPARE p12 AS SELECT v FROM kv WHERE token(k) > ?;
-- prepared (partition key token bigint)
-- returns (v int)
PREPARE p13 AS SELECT v FROM kv WHERE token(k) > token(?);
-- prepared (arg0(system.token) int)
-- returns (v int)
PREPARE p14 AS SELECT v FROM kv WHERE k = ? LIMIT ?;
-- prepared (k int [key 0], [limit] int)
-- returns (v int)
PREPARE p15 AS SELECT v FROM pp WHERE a = ? AND b = ?;
-- prepared (a int [key 0], b int [key 1])
-- returns (v int)
PREPARE p16 AS SELECT v FROM pp WHERE b = ? AND a = ?;
-- prepared (b int [key 1], a int [key 0])
-- returns (v int)
PREPARE p17 AS SELECT v FROM pp WHERE a = ? ALLOW FILTERING;
-- prepared (a int)
-- returns (v int)
PREPARE p18 AS SELECT v FROM pp WHERE a = ? AND b IN (?, ?);
-- prepared (a int [key 0], b int, b int [key 1])
-- returns (v int)
PREPARE p19 AS SELECT v FROM pp WHERE token(a, b) > token(?, ?);
-- prepared (arg0(system.token) int, arg1(system.token) int)
-- returns (v int)
PREPARE p20 AS SELECT v FROM t WHERE p = ? AND (c, d) > ?;
-- prepared (p int [key 0], (c,d) frozen<tuple<int, int>>)
-- returns (v int)
PREPARE p21 AS SELECT v FROM t WHERE p = ? AND (c, d) > (?, ?);
-- prepared (p int [key 0], c int, d int)
-- returns (v int)
PREPARE p22 AS SELECT v FROM t WHERE p = ? AND (c, d) IN ?;
-- prepared (p int [key 0], in(c,d) list<frozen<tuple<int, int>>>)
-- returns (v int)
PREPARE p23 AS SELECT v FROM t WHERE p = ? AND (c, d) IN (?, ?);
-- prepared (p int [key 0], (c,d) frozen<tuple<int, int>>, (c,d) frozen<tuple<int, int>>)
-- returns (v int)
PREPARE p24 AS SELECT v FROM t WHERE p = ? AND (c, d) IN ((?, ?));
-- prepared (p int [key 0], c int, d int)
-- returns (v int)
PREPARE p25 AS SELECT v FROM t WHERE p = ? AND c IN ?;
-- prepared (p int [key 0], in(c) list<int>)
-- returns (v int)
PREPARE p26 AS SELECT v FROM t WHERE p = ? PER PARTITION LIMIT ? LIMIT ?;
-- prepared (p int [key 0], [per_partition_limit] int, [limit] int)
-- returns (v int)
PREPARE p27 AS SELECT v FROM t WHERE l CONTAINS ? AND m CONTAINS KEY ? AND m[?] = ? ALLOW FILTERING;
-- prepared (value(l) int, key(m) text, key(m) text, value(m) int)
-- returns (v int)
PREPARE p28 AS UPDATE t SET v = ?, l = l + ?, m[?] = ?, l[?] = ?, x.a = ? WHERE p = ? AND c = ? AND d = ?;
-- prepared (v int, l list<int>, key(m) text, value(m) int, idx(l) int, value(l) int, x.a int, p int [key 0], c int, d int)
PREPARE p29 AS UPDATE t SET l = ? + l, m = m - ? WHERE p = ? AND c = ? AND d = ?;
-- prepared (l list<int>, m set<text>, p int [key 0], c int, d int)
PREPARE p30 AS DELETE m[?], l[?] FROM t USING TIMESTAMP ? WHERE p = ? AND c = ? AND d = ?;
-- prepared (key(m) text, idx(l) int, [timestamp] bigint, p int [key 0], c int, d int)
PREPARE p31 AS DELETE FROM t WHERE p = ? AND c > ? AND c < ?;
-- prepared (p int [key 0], c int, c int)
PREPARE p32 AS BEGIN BATCH INSERT INTO kv (k,v) VALUES (?,?); INSERT INTO kv (k,v) VALUES (?,?); APPLY BATCH;
-- prepared (k int, v int, k int [key 0], v int)
PREPARE p33 AS BEGIN BATCH USING TIMESTAMP ? INSERT INTO kv (k,v) VALUES (?,?); INSERT INTO pp (a,b,c) VALUES (?,?,?); APPLY BATCH;
-- prepared ([timestamp] bigint, k int, v int, a int, b int, c int)
PREPARE p34 AS BEGIN BATCH INSERT INTO kv (k,v) VALUES (?,?); INSERT INTO kv (k,v) VALUES (1,?); APPLY BATCH;
-- prepared (k int [key 0], v int, v int)
PREPARE p35 AS BEGIN UNLOGGED BATCH INSERT INTO kv (k,v) VALUES (1,?); INSERT INTO kv (k,v) VALUES (?,?); APPLY BATCH;
-- prepared (v int, k int [key 0], v int)
PREPARE p36 AS BEGIN BATCH UPDATE kv SET v = ? WHERE k = ?; DELETE FROM kv WHERE k = ?; APPLY BATCH;
-- prepared (v int, k int, k int [key 0])
PREPARE p37 AS INSERT INTO t (p, c, d, x) VALUES (?, ?, ?, {a: ?, b: ?});
-- prepared (p int [key 0], c int, d int, x.a int, x.b text)
PREPARE p38 AS INSERT INTO t (p, c, d, l) VALUES (?, ?, ?, [?, ?]);
-- differs from Cassandra: Bind markers inside collection literals.
-- prepared (p int [key 0], c int, d int, value(l) int, value(l) int)
PREPARE p39 AS SELECT * FROM t;
-- prepared ()
-- returns (p int, c int, d int, l list<int>, m map<text, int>, v int, x u)
PREPARE p40 AS SELECT p AS q, count(*), token(p), v FROM t;
-- prepared ()
-- returns (q int, count bigint, system.token(p) bigint, v int)
PREPARE p41 AS UPDATE kv SET v = ? WHERE k IN (?, ?);
-- prepared (v int, k int, k int [key 0])
PREPARE p42 AS DELETE FROM kv WHERE k IN ?;
-- prepared (in(k) list<int>)
PREPARE p43 AS CREATE TABLE z (k int PRIMARY KEY);
-- prepared ()
PREPARE p44 AS TRUNCATE kv;
-- prepared ()
