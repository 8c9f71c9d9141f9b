# Three replicas on one node: ONE is served, more is not available.
CREATE KEYSPACE IF NOT EXISTS $KS_three WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 3};
-- created keyspace $KS_three
-- warning: keyspace $KS_three has replication factor 3, but there is 1 node; its tables get the missing replicas when nodes join
CREATE TABLE $KS_three.t (id int PRIMARY KEY, v int);
-- created table $KS_three.t
-- warning: the table has 1 replica, and keyspace $KS_three asks for 3: the others are added when nodes join the cluster
INSERT INTO $KS_three.t (id, v) VALUES (1, 1);
-- ok
@consistency ONE SELECT * FROM $KS_three.t WHERE id = 1;
-- id int | v int
-- 1      | 1
@consistency LOCAL_ONE SELECT * FROM $KS_three.t WHERE id = 1;
-- id int | v int
-- 1      | 1
@consistency ANY INSERT INTO $KS_three.t (id, v) VALUES (2, 2);
-- ok
@consistency QUORUM INSERT INTO $KS_three.t (id, v) VALUES (3, 3);
-- error UNAVAILABLE (QUORUM, 2 required, 1 alive): Cannot achieve consistency level for cl QUORUM. Requires 2, alive 1. The table has 1 of the 3 replicas that its keyspace requires: the others are added once there are enough nodes [errors#unavailable]
@consistency LOCAL_QUORUM INSERT INTO $KS_three.t (id, v) VALUES (3, 3);
-- error UNAVAILABLE (LOCAL_QUORUM, 2 required, 1 alive): Cannot achieve consistency level for cl LOCAL_QUORUM. Requires 2, alive 1. The table has 1 of the 3 replicas that its keyspace requires: the others are added once there are enough nodes [errors#unavailable]
@consistency ALL INSERT INTO $KS_three.t (id, v) VALUES (3, 3);
-- error UNAVAILABLE (ALL, 3 required, 1 alive): Cannot achieve consistency level for cl ALL. Requires 3, alive 1. The table has 1 of the 3 replicas that its keyspace requires: the others are added once there are enough nodes [errors#unavailable]
@consistency TWO SELECT * FROM $KS_three.t WHERE id = 1;
-- error UNAVAILABLE (TWO, 2 required, 1 alive): Cannot achieve consistency level for cl TWO. Requires 2, alive 1. The table has 1 of the 3 replicas that its keyspace requires: the others are added once there are enough nodes [errors#unavailable]
@consistency THREE SELECT * FROM $KS_three.t WHERE id = 1;
-- error UNAVAILABLE (THREE, 3 required, 1 alive): Cannot achieve consistency level for cl THREE. Requires 3, alive 1. The table has 1 of the 3 replicas that its keyspace requires: the others are added once there are enough nodes [errors#unavailable]
@consistency QUORUM SELECT * FROM $KS_three.t WHERE id = 1;
-- error UNAVAILABLE (QUORUM, 2 required, 1 alive): Cannot achieve consistency level for cl QUORUM. Requires 2, alive 1. The table has 1 of the 3 replicas that its keyspace requires: the others are added once there are enough nodes [errors#unavailable]
@consistency ALL SELECT * FROM $KS_three.t;
-- error UNAVAILABLE (ALL, 3 required, 1 alive): Cannot achieve consistency level for cl ALL. Requires 3, alive 1. The table has 1 of the 3 replicas that its keyspace requires: the others are added once there are enough nodes [errors#unavailable]
@consistency ANY SELECT * FROM $KS_three.t WHERE id = 1;
-- error INVALID: ANY ConsistencyLevel is only supported for writes [errors#invalid]
@consistency QUORUM BEGIN BATCH INSERT INTO $KS_three.t (id, v) VALUES (3, 3); APPLY BATCH;
-- error UNAVAILABLE (QUORUM, 2 required, 1 alive): Cannot achieve consistency level for cl QUORUM. Requires 2, alive 1. The table has 1 of the 3 replicas that its keyspace requires: the others are added once there are enough nodes [errors#unavailable]
@consistency SERIAL INSERT INTO $KS_three.t (id, v) VALUES (3, 3);
-- error INVALID: You must use conditional updates for serializable writes [errors#invalid]
SELECT id FROM $KS_three.t WHERE id IN (1, 2, 3);
-- id int
-- 1
-- 2
DROP KEYSPACE $KS_three;
-- dropped keyspace $KS_three
CREATE TABLE t (id int PRIMARY KEY, v int);
-- created table $KS.t
@consistency QUORUM INSERT INTO t (id, v) VALUES (1, 1);
-- ok
@consistency ALL SELECT * FROM t WHERE id = 1;
-- id int | v int
-- 1      | 1
@consistency TWO SELECT * FROM t WHERE id = 1;
-- error UNAVAILABLE (TWO, 2 required, 1 alive): Cannot achieve consistency level for cl TWO. Requires 2, alive 1 [errors#unavailable]
@consistency EACH_QUORUM INSERT INTO t (id, v) VALUES (1, 2);
-- ok
