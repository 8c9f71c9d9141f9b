# Which relations may stand together, and what null, tuples and entries of maps mean in WHERE.
CREATE TYPE u (a int, b text);
-- created type $KS.u
CREATE TABLE t (p int, c int, d int, e int, s int static, v int, w text, m map<text,int>, fm frozen<map<text,int>>, l list<int>, fl frozen<list<int>>, st set<int>, fu frozen<u>, nu u, PRIMARY KEY (p, c, d, e));
-- created table $KS.t
CREATE TABLE pp (a int, b int, c int, v int, s int static, PRIMARY KEY ((a, b), c));
-- created table $KS.pp
INSERT INTO t (p,c,d,e,s,v,w,m,fm,l,fl,st,fu) VALUES (1,1,1,1,5,1,'a',{'x':1},{'x':1},[1],[1],{1},{a:1,b:'b'});
-- ok
INSERT INTO t (p,c,d,e,v) VALUES (1,2,2,2,2);
-- ok
INSERT INTO t (p,c,d,e,v) VALUES (2,1,1,1,3);
-- ok
INSERT INTO pp (a,b,c,v,s) VALUES (1,1,1,1,9);
-- ok
# static only
SELECT s FROM t WHERE p = 1 AND c = 1;
-- error INVALID: Cannot restrict clustering columns when selecting only static columns (line 1:14 't') [errors#selection]
SELECT p FROM t WHERE p = 1 AND c = 1;
-- p int
-- 1
SELECT p, s FROM t WHERE p = 1 AND c = 1;
-- error INVALID: Cannot restrict clustering columns when selecting only static columns (line 1:17 't') [errors#selection]
SELECT count(*) FROM t WHERE p = 1 AND c = 1;
-- count bigint
-- 1
SELECT count(s) FROM t WHERE p = 1 AND c = 1;
-- error INVALID: Cannot restrict clustering columns when selecting only static columns (line 1:21 't') [errors#selection]
SELECT writetime(s) FROM t WHERE p = 1 AND c = 1;
-- error INVALID: Cannot restrict clustering columns when selecting only static columns (line 1:25 't') [errors#selection]
SELECT token(p) FROM t WHERE p = 1 AND c = 1;
-- system.token(p) bigint
-- -4069959284402364209
SELECT s, c FROM t WHERE p = 1 AND c = 1;
-- s int | c int
-- 5     | 1
SELECT max(s) FROM t WHERE p = 1 AND c = 1;
-- error INVALID: Cannot restrict clustering columns when selecting only static columns (line 1:19 't') [errors#selection]
SELECT CAST(s AS text) FROM t WHERE p = 1 AND c = 1;
-- error INVALID: Cannot restrict clustering columns when selecting only static columns (line 1:28 't') [errors#selection]
SELECT s FROM t WHERE p = 1 AND c > 1;
-- error INVALID: Cannot restrict clustering columns when selecting only static columns (line 1:14 't') [errors#selection]
SELECT s FROM t WHERE p = 1 AND (c, d) > (1, 2);
-- error INVALID: Cannot restrict clustering columns when selecting only static columns (line 1:14 't') [errors#selection]
SELECT s FROM t WHERE c = 1 ALLOW FILTERING;
-- error INVALID: Cannot restrict clustering columns when selecting only static columns (line 1:14 't') [errors#selection]
SELECT s FROM t WHERE p = 1 AND d = 1 ALLOW FILTERING;
-- error INVALID: Cannot restrict clustering columns when selecting only static columns (line 1:14 't') [errors#selection]
SELECT s FROM t WHERE p = 1 AND v = 1 ALLOW FILTERING;
-- s int
-- 5
SELECT DISTINCT s FROM t WHERE p = 1 AND c = 1;
-- error INVALID: SELECT DISTINCT with WHERE clause only supports restriction by partition key and/or static columns. (line 1:23 't') [errors#distinct]
SELECT p FROM t WHERE p = 1;
-- p int
-- 1
-- 1
SELECT p, s FROM t WHERE p = 1;
-- p int | s int
-- 1     | 5
-- 1     | 5
# per partition limit
SELECT count(*) FROM t PER PARTITION LIMIT 1;
-- error INVALID: PER PARTITION LIMIT is not allowed with aggregate queries. (line 1:43 '1') [errors#selection]
SELECT max(c) FROM t PER PARTITION LIMIT 1;
-- error INVALID: PER PARTITION LIMIT is not allowed with aggregate queries. (line 1:41 '1') [errors#selection]
SELECT max(c) FROM t WHERE p = 1 PER PARTITION LIMIT 1;
-- error INVALID: PER PARTITION LIMIT is not allowed with aggregate queries. (line 1:53 '1') [errors#selection]
SELECT DISTINCT p FROM t PER PARTITION LIMIT 1;
-- error INVALID: PER PARTITION LIMIT is not allowed with SELECT DISTINCT queries (line 1:45 '1') [errors#distinct]
SELECT p FROM t PER PARTITION LIMIT 0;
-- error INVALID: PER PARTITION LIMIT must be strictly positive [errors#invalid]
SELECT p FROM t LIMIT 0;
-- error INVALID: LIMIT must be strictly positive [errors#invalid]
SELECT p FROM t LIMIT -1;
-- error INVALID: LIMIT must be strictly positive [errors#invalid]
SELECT count(*) FROM t LIMIT 1;
-- count bigint
-- 3
-- warning: Aggregation query used without partition key
# several relations on one clustering column
SELECT v FROM t WHERE d > 1 AND d = 2 ALLOW FILTERING;
-- error INVALID: d cannot be restricted by more than one relation if it includes an Equal (line 1:32 'd = 2') [errors#where]
SELECT v FROM t WHERE d IN (1, 2) AND d = 2 ALLOW FILTERING;
-- error INVALID: d cannot be restricted by more than one relation if it includes an Equal (line 1:38 'd = 2') [errors#where]
SELECT v FROM t WHERE d > 1 AND d > 2 ALLOW FILTERING;
-- error INVALID: More than one restriction was found for the start bound on d (line 1:32 'd > 2') [errors#where]
SELECT v FROM t WHERE d > 1 AND d < 3 ALLOW FILTERING;
-- v int
-- 2
SELECT v FROM t WHERE d >= 1 AND d > 0 ALLOW FILTERING;
-- error INVALID: More than one restriction was found for the start bound on d (line 1:33 'd > 0') [errors#where]
SELECT v FROM t WHERE d = 1 AND d = 1 ALLOW FILTERING;
-- error INVALID: d cannot be restricted by more than one relation if it includes an Equal (line 1:32 'd = 1') [errors#where]
SELECT v FROM t WHERE p = 1 AND c = 1 AND c = 1;
-- error INVALID: c cannot be restricted by more than one relation if it includes an Equal (line 1:42 'c = 1') [errors#where]
SELECT v FROM t WHERE p = 1 AND c = 1 AND c > 0;
-- error INVALID: c cannot be restricted by more than one relation if it includes an Equal (line 1:42 'c > 0') [errors#where]
SELECT v FROM t WHERE p = 1 AND c > 0 AND c = 1;
-- error INVALID: c cannot be restricted by more than one relation if it includes an Equal (line 1:42 'c = 1') [errors#where]
SELECT v FROM t WHERE p = 1 AND c > 0 AND c > 1;
-- error INVALID: More than one restriction was found for the start bound on c (line 1:42 'c > 1') [errors#where]
SELECT v FROM t WHERE p = 1 AND p = 1;
-- error INVALID: p cannot be restricted by more than one relation if it includes an Equal (line 1:32 'p = 1') [errors#where]
SELECT v FROM t WHERE p = 1 AND p > 0 ALLOW FILTERING;
-- error INVALID: p cannot be restricted by more than one relation if it includes an Equal (line 1:32 'p > 0') [errors#where]
SELECT v FROM t WHERE p > 1 AND p > 0 ALLOW FILTERING;
-- error INVALID: More than one restriction was found for the start bound on p (line 1:32 'p > 0') [errors#where]
SELECT v FROM t WHERE p > 0 AND p < 2 ALLOW FILTERING;
-- v int
-- 1
-- 2
SELECT v FROM t WHERE p IN (1) AND p = 1;
-- error INVALID: p cannot be restricted by more than one relation if it includes an Equal (line 1:35 'p = 1') [errors#where]
SELECT v FROM t WHERE v = 1 AND v = 1 ALLOW FILTERING;
-- error INVALID: v cannot be restricted by more than one relation if it includes an Equal (line 1:32 'v = 1') [errors#where]
SELECT v FROM t WHERE v = 1 AND v > 0 ALLOW FILTERING;
-- error INVALID: v cannot be restricted by more than one relation if it includes an Equal (line 1:32 'v > 0') [errors#where]
SELECT v FROM t WHERE v > 0 AND v > 1 ALLOW FILTERING;
-- error INVALID: More than one restriction was found for the start bound on v (line 1:32 'v > 1') [errors#where]
SELECT v FROM t WHERE v > 0 AND v < 3 ALLOW FILTERING;
-- v int
-- 1
-- 2
SELECT v FROM t WHERE v IN (1) AND v = 1 ALLOW FILTERING;
-- error INVALID: v cannot be restricted by more than one relation if it includes an Equal (line 1:35 'v = 1') [errors#where]
SELECT v FROM t WHERE l CONTAINS 1 AND l CONTAINS 1 ALLOW FILTERING;
-- v int
-- 1
SELECT v FROM t WHERE m CONTAINS 1 AND m CONTAINS KEY 'x' AND m['x'] = 1 ALLOW FILTERING;
-- v int
-- 1
SELECT v FROM t WHERE m['x'] = 1 AND m['x'] = 1 ALLOW FILTERING;
-- v int
-- 1
SELECT v FROM t WHERE fl = [1] AND fl CONTAINS 1 ALLOW FILTERING;
-- error INVALID: fl cannot be restricted by more than one relation if it includes an Equal (line 1:35 'fl CONTAINS 1') [errors#where]
SELECT v FROM t WHERE fl CONTAINS 1 AND fl = [1] ALLOW FILTERING;
-- error INVALID: fl cannot be restricted by more than one relation if it includes an Equal (line 1:40 'fl = [1]') [errors#where]
SELECT v FROM t WHERE fl > [0] AND fl CONTAINS 1 ALLOW FILTERING;
-- error INVALID: fl cannot be restricted by more than one relation if it includes an Equal (line 1:35 'fl CONTAINS 1') [errors#where]
# tuples
SELECT v FROM t WHERE p = 1 AND (c, d) = (1, 1) AND e = 1;
-- v int
-- 1
SELECT v FROM t WHERE p = 1 AND (c, d) = (1, 1) AND c = 1;
-- error INVALID: c cannot be restricted by more than one relation if it includes an Equal (line 1:52 'c = 1') [errors#where]
SELECT v FROM t WHERE p = 1 AND (c, d) > (1, 0) AND (c, d) < (3, 3);
-- v int
-- 1
-- 2
SELECT v FROM t WHERE p = 1 AND (c, d) > (1, 0) AND (c) < (3);
-- v int
-- 1
-- 2
SELECT v FROM t WHERE p = 1 AND (c, d) > (1, 0) AND c < 3;
-- v int
-- 1
-- 2
SELECT v FROM t WHERE p = 1 AND c < 3 AND (c, d) > (1, 0);
-- v int
-- 1
-- 2
SELECT v FROM t WHERE p = 1 AND (c, d) > (1, 0) AND d < 3;
-- error INVALID: d cannot be restricted by inequalities that begin with different columns (line 1:52 'd < 3') [errors#where]
SELECT v FROM t WHERE p = 1 AND (c, d) > (1, 0) AND (c, d) > (1, 0);
-- error INVALID: More than one restriction was found for the start bound on c, d (line 1:52 '(c, d) > (1, 0)') [errors#where]
SELECT v FROM t WHERE p = 1 AND (c, d) IN ((1, 1), (2, 2)) AND e = 1;
-- v int
-- 1
SELECT v FROM t WHERE p = 1 AND (c, d) IN ((1, 1), (2, 2)) AND e > 0;
-- v int
-- 1
-- 2
SELECT v FROM t WHERE p = 1 AND (d, e) = (1, 1);
-- error INVALID: PRIMARY KEY column "d" cannot be restricted as preceding column "c" is not restricted (line 1:32 '(d, e) = (1, 1)') [errors#where]
SELECT v FROM t WHERE p = 1 AND (d, e) = (1, 1) ALLOW FILTERING;
-- v int
-- 1
SELECT v FROM t WHERE p = 1 AND (d, e) > (0, 1) ALLOW FILTERING;
-- error INVALID: Multi-column slice restrictions cannot be used for filtering. (line 1:32 '(d, e) > (0, 1)') [errors#where]
SELECT v FROM t WHERE p = 1 AND (d, e) IN ((1, 1)) ALLOW FILTERING;
-- v int
-- 1
SELECT v FROM t WHERE (c, d) > (0, 1) ALLOW FILTERING;
-- v int
-- 1
-- 2
-- 3
SELECT v FROM t WHERE (c, d) = (1, 1) ALLOW FILTERING;
-- v int
-- 1
-- 3
SELECT v FROM t WHERE (c, d) IN ((1, 1), (2, 2)) ALLOW FILTERING;
-- v int
-- 1
-- 2
-- 3
SELECT v FROM t WHERE p = 1 AND (c, e) = (1, 1);
-- error INVALID: Clustering columns must appear in the PRIMARY KEY order in multi-column relations: c, e (line 1:32 '(c, e) = (1, 1)') [errors#where]
SELECT v FROM t WHERE p = 1 AND (d, c) = (1, 1);
-- error INVALID: Clustering columns must appear in the PRIMARY KEY order in multi-column relations: d, c (line 1:32 '(d, c) = (1, 1)') [errors#where]
SELECT v FROM t WHERE p = 1 AND (c, c) = (1, 1);
-- error INVALID: Clustering columns must appear in the PRIMARY KEY order in multi-column relations: c, c (line 1:32 '(c, c) = (1, 1)') [errors#where]
SELECT v FROM t WHERE (p, c) = (1, 1);
-- error INVALID: Multi-column relations can only be applied to clustering columns but was applied to: p (line 1:22 '(p, c) = (1, 1)') [errors#where]
SELECT v FROM t WHERE p = 1 AND (c, d) = (1);
-- error INVALID: Expected 2 elements in value tuple, but got 1 (line 1:41 '(1)') [errors#where]
SELECT v FROM t WHERE p = 1 AND (c, d) = (1, 1, 1);
-- error INVALID: Expected 2 elements in value tuple, but got 3 (line 1:41 '(1, 1, 1)') [errors#where]
SELECT v FROM t WHERE p = 1 AND (c, d) != (1, 1);
-- differs from Cassandra: `!=`, `NOT IN`, `NOT CONTAINS` and `BETWEEN`, as in Cassandra 6.
-- v int
-- 2
SELECT v FROM t WHERE p = 1 AND (c, d) CONTAINS 1;
-- error SYNTAX_ERROR: this operator in a multi-column relation is not supported yet (line 1:32 '(c, d) CONTAINS 1'); SELECT * FROM system.unsupported_features lists what is missing [errors#unsupported]
# clustering gaps
SELECT v FROM t WHERE p = 1 AND d = 1;
-- error INVALID: PRIMARY KEY column "d" cannot be restricted as preceding column "c" is not restricted (line 1:32 'd = 1') [errors#where]
SELECT v FROM t WHERE p = 1 AND c > 1 AND d = 1;
-- error INVALID: Clustering column "d" cannot be restricted (preceding column "c" is restricted by a non-EQ relation) (line 1:42 'd = 1') [errors#where]
SELECT v FROM t WHERE p = 1 AND c > 0 AND d = 1 ALLOW FILTERING;
-- v int
-- 1
SELECT v FROM t WHERE c = 1;
-- error INVALID: Cannot execute this query as it might involve data filtering and thus may have unpredictable performance. If you want to execute this query despite the performance unpredictability, use ALLOW FILTERING (line 1:14 't'); or restrict p too, or create an index or a materialized view [errors#filtering]
SELECT v FROM t WHERE v = 1;
-- error INVALID: Cannot execute this query as it might involve data filtering and thus may have unpredictable performance. If you want to execute this query despite the performance unpredictability, use ALLOW FILTERING (line 1:22 'v = 1'); or create an index with CREATE INDEX ON $KS.t (v) USING 'sai', or a materialized view or another table with PRIMARY KEY ((v), p, c, d, e) [errors#filtering]
SELECT v FROM pp WHERE a = 1;
-- error INVALID: Cannot execute this query as it might involve data filtering and thus may have unpredictable performance. If you want to execute this query despite the performance unpredictability, use ALLOW FILTERING (line 1:14 'pp'); or restrict b too, or create an index or a materialized view [errors#filtering]
SELECT v FROM pp WHERE a = 1 ALLOW FILTERING;
-- v int
-- 1
SELECT v FROM pp WHERE a = 1 AND c = 1;
-- error INVALID: Cannot execute this query as it might involve data filtering and thus may have unpredictable performance. If you want to execute this query despite the performance unpredictability, use ALLOW FILTERING (line 1:14 'pp'); or restrict b too, or create an index or a materialized view [errors#filtering]
# null
SELECT p FROM t WHERE w IN ('a', null) ALLOW FILTERING;
-- p int
-- 1
SELECT p FROM t WHERE w IN (null) ALLOW FILTERING;
-- error INVALID: Invalid null value in condition for column w [errors#invalid]
SELECT p FROM t WHERE w IN () ALLOW FILTERING;
-- p int
-- (no rows)
SELECT p FROM t WHERE p IN (1, null);
-- error INVALID: Invalid null value in condition for column p [errors#invalid]
SELECT p FROM t WHERE p = 1 AND c IN (1, null);
-- error INVALID: Invalid null value in condition for column c [errors#invalid]
SELECT p FROM t WHERE d IN (1, null) ALLOW FILTERING;
-- p int
-- 1
-- 2
SELECT p FROM t WHERE p IN ();
-- p int
-- (no rows)
SELECT p FROM t WHERE p = 1 AND c IN ();
-- p int
-- (no rows)
SELECT p FROM t WHERE w = null ALLOW FILTERING;
-- error INVALID: Invalid null value in condition for column w [errors#invalid]
SELECT p FROM t WHERE v > null ALLOW FILTERING;
-- error INVALID: Invalid null value in condition for column v [errors#invalid]
SELECT p FROM t WHERE v < null ALLOW FILTERING;
-- error INVALID: Invalid null value in condition for column v [errors#invalid]
SELECT p FROM t WHERE p = null;
-- error INVALID: Invalid null value in condition for column p [errors#invalid]
SELECT p FROM t WHERE p = 1 AND c = null;
-- error INVALID: Invalid null value in condition for column c [errors#invalid]
SELECT p FROM t WHERE p = 1 AND c > null;
-- differs from Cassandra: A null bound on a clustering column (`a > null`) is rejected.
-- error INVALID: Invalid null value in condition for column c [errors#invalid]
SELECT p FROM t WHERE p = 1 AND (c, d) > (1, null);
-- error INVALID: Invalid null value in condition for column c [errors#invalid]
SELECT p FROM t WHERE p = 1 AND (c, d) = (1, null);
-- error INVALID: Invalid null value in condition for column c [errors#invalid]
SELECT p FROM t WHERE p = 1 AND (c, d) IN ((1, null));
-- error INVALID: Invalid null value in condition for column c [errors#invalid]
SELECT p FROM t WHERE d = null ALLOW FILTERING;
-- error INVALID: Invalid null value in condition for column d [errors#invalid]
SELECT p FROM t WHERE d > null ALLOW FILTERING;
-- error INVALID: Invalid null value in condition for column d [errors#invalid]
SELECT p FROM t WHERE s = null ALLOW FILTERING;
-- error INVALID: Invalid null value in condition for column s [errors#invalid]
SELECT p FROM t WHERE l CONTAINS null ALLOW FILTERING;
-- error INVALID: Invalid null value in condition for column l [errors#invalid]
SELECT p FROM t WHERE m CONTAINS KEY null ALLOW FILTERING;
-- error INVALID: Invalid null value in condition for column m [errors#invalid]
SELECT p FROM t WHERE m['x'] = null ALLOW FILTERING;
-- error INVALID: Invalid null value in condition for column m [errors#invalid]
SELECT p FROM t WHERE m[null] = 1 ALLOW FILTERING;
-- error INVALID: Invalid null value in condition for column m [errors#invalid]
SELECT p FROM t WHERE token(p) > null;
-- error INVALID: Invalid null value in condition for column partition key token [errors#invalid]
SELECT p FROM t WHERE p > null ALLOW FILTERING;
-- error INVALID: Invalid null value in condition for column p [errors#invalid]
DELETE FROM t WHERE p = 1 AND c > null;
-- differs from Cassandra: A null bound on a clustering column (`a > null`) is rejected.
-- error INVALID: Invalid null value in condition for column c [errors#invalid]
DELETE FROM t WHERE p = 1 AND c = null;
-- error INVALID: Invalid null value in condition for column c [errors#invalid]
DELETE FROM t WHERE p = null;
-- error INVALID: Invalid null value in condition for column p [errors#invalid]
UPDATE t SET v = 1 WHERE p = 1 AND c = null AND d = 1 AND e = 1;
-- error INVALID: Invalid null value in condition for column c [errors#invalid]
# map entries
SELECT p FROM t WHERE m['x'] = 1 ALLOW FILTERING;
-- p int
-- 1
SELECT p FROM t WHERE fm['x'] = 1 ALLOW FILTERING;
-- error INVALID: Map-entry equality predicates on frozen map column fm are not supported (line 1:22 'fm['x'] = 1'); compare the whole map, or use CONTAINS for its keys and values [errors#where]
SELECT p FROM t WHERE l[0] = 1 ALLOW FILTERING;
-- differs from Cassandra: Any relation on a list element, map element or UDT field; list elements as selectors.
-- p int
-- 1
SELECT p FROM t WHERE m['x'] > 0 ALLOW FILTERING;
-- differs from Cassandra: Any relation on a list element, map element or UDT field; list elements as selectors.
-- p int
-- 1
SELECT p FROM t WHERE m['x'] IN (1) ALLOW FILTERING;
-- differs from Cassandra: Any relation on a list element, map element or UDT field; list elements as selectors.
-- p int
-- 1
SELECT p FROM t WHERE w['x'] = 1 ALLOW FILTERING;
-- error INVALID: Column w of type text has no entries to compare (line 1:22 'w['x'] = 1') [errors#where]
SELECT p FROM t WHERE fu.a = 1 ALLOW FILTERING;
-- differs from Cassandra: Any relation on a list element, map element or UDT field; list elements as selectors.
-- p int
-- 1
SELECT p FROM t WHERE nu.a = 1 ALLOW FILTERING;
-- differs from Cassandra: Any relation on a list element, map element or UDT field; list elements as selectors.
-- p int
-- (no rows)
SELECT p FROM t WHERE m = {'x': 1} ALLOW FILTERING;
-- error INVALID: Collection column 'm' (map<text, int>) cannot be restricted by a '=' relation (line 1:22 'm = {'x': 1}') [errors#where]
SELECT p FROM t WHERE fm = {'x': 1} ALLOW FILTERING;
-- p int
-- 1
SELECT p FROM t WHERE l = [1] ALLOW FILTERING;
-- error INVALID: Collection column 'l' (list<int>) cannot be restricted by a '=' relation (line 1:22 'l = [1]') [errors#where]
SELECT p FROM t WHERE l IN ([1]) ALLOW FILTERING;
-- error INVALID: Collection column 'l' (list<int>) cannot be restricted by a 'IN' relation (line 1:22 'l IN ([1])') [errors#where]
SELECT p FROM t WHERE fl IN ([1]) ALLOW FILTERING;
-- p int
-- 1
SELECT p FROM t WHERE nu = {a: 1} ALLOW FILTERING;
-- error INVALID: Collection column 'nu' (u) cannot be restricted by a '=' relation (line 1:22 'nu = {a: 1}') [errors#where]
SELECT p FROM t WHERE w CONTAINS 'a' ALLOW FILTERING;
-- error INVALID: Cannot use CONTAINS on non-collection column w (line 1:22 'w CONTAINS 'a'') [errors#where]
SELECT p FROM t WHERE l CONTAINS KEY 1 ALLOW FILTERING;
-- error INVALID: Cannot use CONTAINS KEY on non-map column l (line 1:22 'l CONTAINS KEY 1') [errors#where]
SELECT p FROM t WHERE w != 'a' ALLOW FILTERING;
-- differs from Cassandra: `!=`, `NOT IN`, `NOT CONTAINS` and `BETWEEN`, as in Cassandra 6.
-- p int
-- (no rows)
SELECT p FROM t WHERE w LIKE 'a%' ALLOW FILTERING;
-- differs from Cassandra: `LIKE` as a filter, as in ScyllaDB.
-- p int
-- 1
SELECT p FROM t WHERE w IS NOT NULL ALLOW FILTERING;
-- differs from Cassandra: IS NULL and IS NOT NULL are filters
-- p int
-- 1
SELECT p FROM t WHERE p != 1;
-- error INVALID: Cannot execute this query as it might involve data filtering and thus may have unpredictable performance. If you want to execute this query despite the performance unpredictability, use ALLOW FILTERING (line 1:22 'p != 1') [errors#filtering]
SELECT p FROM t WHERE p = 1 AND c != 1;
-- differs from Cassandra: `!=`, `NOT IN`, `NOT CONTAINS` and `BETWEEN`, as in Cassandra 6.
-- p int
-- 1
