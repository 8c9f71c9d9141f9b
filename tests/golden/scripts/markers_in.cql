# IN with markers: a list bound whole, or each value; on partition keys, clustering columns, tuples.
CREATE TABLE t (a int, b int, c int, v text, PRIMARY KEY (a, b, c));
-- created table $KS.t
PREPARE insert AS INSERT INTO t (a, b, c, v) VALUES (?, ?, ?, ?);
-- prepared (a int [key 0], b int, c int, v text)
EXECUTE insert (1, 1, 1, '111');
-- ok
EXECUTE insert (1, 1, 2, '112');
-- ok
EXECUTE insert (1, 2, 1, '121');
-- ok
EXECUTE insert (2, 1, 1, '211');
-- ok
EXECUTE insert (3, 3, 3, '333');
-- ok
PREPARE keys AS SELECT v FROM t WHERE a IN ?;
-- prepared (in(a) list<int>)
-- returns (v text)
EXECUTE keys ([3, 1]);
-- v text
-- '111'
-- '112'
-- '121'
-- '333'
EXECUTE keys ([1, 1, 1]);
-- v text
-- '111'
-- '112'
-- '121'
EXECUTE keys ([]);
-- v text
-- (no rows)
EXECUTE keys (null);
-- error INVALID: Invalid null value in condition for column a [errors#invalid]
EXECUTE keys (unset);
-- error INVALID: Invalid unset value for column a [errors#invalid]
PREPARE each AS SELECT v FROM t WHERE a IN (?, ?) AND b = ?;
-- prepared (a int, a int [key 0], b int)
-- returns (v text)
EXECUTE each (1, 2, 1);
-- v text
-- '111'
-- '112'
-- '211'
EXECUTE each (1, 1, 1);
-- v text
-- '111'
-- '112'
EXECUTE each (1, null, 1);
-- error INVALID: Invalid null value in condition for column a [errors#invalid]
EXECUTE each (1, unset, 1);
-- error INVALID: Invalid unset value for column a [errors#invalid]
PREPARE clustered AS SELECT v FROM t WHERE a = ? AND b IN ? AND c IN (?, 1);
-- prepared (a int [key 0], in(b) list<int>, c int)
-- returns (v text)
EXECUTE clustered (1, [2, 1], 2);
-- v text
-- '111'
-- '112'
-- '121'
EXECUTE clustered (1, [], 2);
-- v text
-- (no rows)
EXECUTE clustered (1, [1, 2], 1);
-- v text
-- '111'
-- '121'
PREPARE pairs AS SELECT v FROM t WHERE a = 1 AND (b, c) IN ?;
-- prepared (in(b,c) list<frozen<tuple<int, int>>>)
-- returns (v text)
EXECUTE pairs ([(1, 2), (2, 1), (9, 9)]);
-- v text
-- '112'
-- '121'
PREPARE pair AS SELECT v FROM t WHERE a = 1 AND (b, c) IN ((?, ?), (2, 1));
-- prepared (b int, c int)
-- returns (v text)
EXECUTE pair (1, 1);
-- v text
-- '111'
-- '121'
PREPARE one_pair AS SELECT v FROM t WHERE a = 1 AND (b, c) IN (?, ?);
-- prepared ((b,c) frozen<tuple<int, int>>, (b,c) frozen<tuple<int, int>>)
-- returns (v text)
EXECUTE one_pair ((1, 1), (1, 2));
-- v text
-- '111'
-- '112'
PREPARE reversed AS SELECT v FROM t WHERE a = 1 AND b IN ? ORDER BY b DESC, c DESC;
-- prepared (in(b) list<int>)
-- returns (v text)
EXECUTE reversed ([1, 2]);
-- v text
-- '121'
-- '112'
-- '111'
SELECT v FROM t WHERE a IN (2, 1) ORDER BY b DESC, c DESC;
-- v text
-- '121'
-- '112'
-- '111'
-- '211'
@page 100 SELECT v FROM t WHERE a IN (2, 1) ORDER BY b DESC;
-- error INVALID: Cannot page queries with both ORDER BY and a IN restriction on the partition key; disable paging for this query, or remove one of them and sort on the client [errors#paging]
PREPARE remove AS DELETE FROM t WHERE a IN ? AND b = ?;
-- prepared (in(a) list<int>, b int)
EXECUTE remove ([1, 2], 1);
-- ok
SELECT v FROM t WHERE a IN (1, 2, 3);
-- v text
-- '121'
-- '333'
PREPARE change AS UPDATE t SET v = 'changed' WHERE a IN ? AND b = 7 AND c IN ?;
-- prepared (in(a) list<int>, in(c) list<int>)
EXECUTE change ([5, 6], [1, 2]);
-- ok
SELECT * FROM t WHERE a IN (5, 6);
-- a int | b int | c int | v text
-- 5     | 7     | 1     | 'changed'
-- 5     | 7     | 2     | 'changed'
-- 6     | 7     | 1     | 'changed'
-- 6     | 7     | 2     | 'changed'
