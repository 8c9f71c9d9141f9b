# Conditional statements that change collections.
CREATE TABLE t (k int, c int, v int, l list<int>, sl list<int> static, m map<int, int>, PRIMARY KEY (k, c));
-- created table $KS.t
INSERT INTO t (k, c, l, sl, m) VALUES (1, 1, [1, 2, 3], [7, 8], {1: 1}) IF NOT EXISTS;
-- [applied] boolean
-- true
UPDATE t SET l = l + [4, 5] WHERE k = 1 AND c = 1 IF EXISTS;
-- [applied] boolean
-- true
UPDATE t SET l = [-1, 0] + l WHERE k = 1 AND c = 1 IF l[0] = 1;
-- [applied] boolean
-- true
UPDATE t SET l = l + [6] WHERE k = 1 AND c = 1 IF v = null;
-- [applied] boolean
-- true
UPDATE t SET l = [-2] + l, m = m + {2: 2} WHERE k = 1 AND c = 1 IF v = null;
-- [applied] boolean
-- true
SELECT l, m FROM t;
-- l list<int>                   | m map<int, int>
-- [-2, -1, 0, 1, 2, 3, 4, 5, 6] | {1: 1, 2: 2}
UPDATE t SET l[0] = 20, l[1] = null WHERE k = 1 AND c = 1 IF v = null;
-- [applied] boolean
-- true
UPDATE t SET l = l - [2, 4, 9] WHERE k = 1 AND c = 1 IF l CONTAINS 2;
-- [applied] boolean
-- true
DELETE l[1], m[1] FROM t WHERE k = 1 AND c = 1 IF EXISTS;
-- [applied] boolean
-- true
UPDATE t SET sl[1] = 80 WHERE k = 1 IF sl[1] = 8;
-- [applied] boolean
-- true
UPDATE t SET sl[0] = 70, l[0] = 21 WHERE k = 1 AND c = 1 IF v = null;
-- [applied] boolean
-- true
SELECT l, sl, m FROM t;
-- l list<int>      | sl list<int> | m map<int, int>
-- [21, 1, 3, 5, 6] | [70, 80]     | {2: 2}
UPDATE t SET l = [1, 2], m = {3: 3} WHERE k = 1 AND c = 1 IF m = {2: 2};
-- [applied] boolean
-- true
UPDATE t USING TTL 150000 SET l[1] = 5 WHERE k = 1 AND c = 1 IF l = [1, 2];
-- [applied] boolean
-- true
SELECT l, m FROM t;
-- l list<int> | m map<int, int>
-- [1, 5]      | {3: 3}

# An index is checked only if the conditions hold.
UPDATE t SET l[9] = 1 WHERE k = 1 AND c = 1 IF v = 1;
-- [applied] boolean | v int
-- false             | null
UPDATE t SET l[9] = 1 WHERE k = 1 AND c = 1 IF v = null;
-- error INVALID: List index 9 out of bound, list has size 2 [errors#invalid]
UPDATE t SET l[-1] = 1 WHERE k = 1 AND c = 1 IF v = null;
-- error INVALID: List index -1 out of bound, list has size 2 [errors#invalid]
UPDATE t SET l[0] = 1 WHERE k = 1 AND c = 2 IF v = null;
-- error INVALID: Attempted to set an element on a list which is null [errors#invalid]
UPDATE t SET l[0] = 1 WHERE k = 1 AND c = 2 IF EXISTS;
-- [applied] boolean
-- false
DELETE l[9] FROM t WHERE k = 1 AND c = 1 IF EXISTS;
-- error INVALID: List index 9 out of bound, list has size 2 [errors#invalid]
DELETE l[0] FROM t WHERE k = 1 AND c = 2 IF v = null;
-- error INVALID: Attempted to delete an element from a list which is null [errors#invalid]
UPDATE t SET l = l - [1] WHERE k = 1 AND c = 2 IF v = null;
-- [applied] boolean
-- true
UPDATE t SET sl = sl - [70] WHERE k = 1 AND c = 1 IF v = 1;
-- [applied] boolean | v int
-- false             | null

# Several changes of one list.
UPDATE t SET l = l + [6], l[0] = 0 WHERE k = 1 AND c = 1 IF EXISTS;
-- [applied] boolean
-- true
UPDATE t SET l = l + [7], l = l - [7, 6] WHERE k = 1 AND c = 1 IF EXISTS;
-- [applied] boolean
-- true
SELECT l FROM t;
-- l list<int>
-- [0, 5]
UPDATE t SET l = [8] + l, l[0] = 9 WHERE k = 1 AND c = 1 IF EXISTS;
-- [applied] boolean
-- true
SELECT l FROM t;
-- l list<int>
-- [9, 0, 5]
BEGIN BATCH UPDATE t SET l = l + [10] WHERE k = 1 AND c = 1 IF EXISTS; UPDATE t SET l = l + [11] WHERE k = 1 AND c = 1; DELETE l[0] FROM t WHERE k = 1 AND c = 1; APPLY BATCH;
-- [applied] boolean
-- true
SELECT l FROM t;
-- l list<int>
-- [0, 5, 10, 11]

# A list is read in a row that no condition names.
INSERT INTO t (k, c, l) VALUES (1, 2, [1, 2, 3]);
-- ok
BEGIN BATCH UPDATE t SET v = 1 WHERE k = 1 AND c = 1 IF v = 5; UPDATE t SET l[0] = 0 WHERE k = 1 AND c = 2; APPLY BATCH;
-- [applied] boolean | k int | c int | v int
-- false             | 1     | 1     | null
UPDATE t SET l[1] = 20 WHERE k = 1 AND c = 1 IF sl = [70, 80];
-- [applied] boolean
-- true
SELECT c, l FROM t;
-- c int | l list<int>
-- 1     | [0, 20, 10, 11]
-- 2     | [1, 2, 3]
BEGIN BATCH UPDATE t SET v = 1 WHERE k = 1 AND c = 1 IF v = null; UPDATE t SET l = l - [2] WHERE k = 1 AND c = 2; APPLY BATCH;
-- [applied] boolean
-- true
SELECT c, l FROM t;
-- differs from Cassandra: List changes by index or value also work in rows that no condition names; Cassandra treats those lists as empty.
-- c int | l list<int>
-- 1     | [0, 20, 10, 11]
-- 2     | [1, 3]
BEGIN BATCH UPDATE t SET v = 2 WHERE k = 1 AND c = 1 IF v = 1; UPDATE t SET l[0] = 0 WHERE k = 1 AND c = 2; APPLY BATCH;
-- differs from Cassandra: List changes by index or value also work in rows that no condition names; Cassandra treats those lists as empty.
-- [applied] boolean
-- true
UPDATE t SET l[1] = 30 WHERE k = 1 AND c = 2 IF sl = [70, 80];
-- differs from Cassandra: List changes by index or value also work in rows that no condition names; Cassandra treats those lists as empty.
-- [applied] boolean
-- true
