DROP KEYSPACE IF EXISTS dialogue_cqlsh;
CREATE KEYSPACE dialogue_cqlsh WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1};
USE dialogue_cqlsh;
CREATE TABLE t (pk int, ck int, name text, tags set<text>, PRIMARY KEY (pk, ck));
INSERT INTO t (pk, ck, name, tags) VALUES (1, 1, 'one', {'b', 'a'});
INSERT INTO t (pk, ck, name) VALUES (1, 2, 'two');
SELECT * FROM t WHERE pk = 1;
SELECT count(*) FROM t;
INSERT INTO t (pk, ck, name) VALUES (2, 1, 'first') IF NOT EXISTS;
INSERT INTO t (pk, ck, name) VALUES (2, 1, 'second') IF NOT EXISTS;
BEGIN BATCH
  UPDATE t SET name = 'third' WHERE pk = 2 AND ck = 1 IF name = 'first';
  INSERT INTO t (pk, ck, name) VALUES (2, 2, 'batched');
APPLY BATCH;
CREATE TABLE counted (id int PRIMARY KEY, hits counter);
BEGIN COUNTER BATCH
  UPDATE counted SET hits = hits + 5 WHERE id = 1;
  UPDATE counted SET hits = hits - 2 WHERE id = 1;
APPLY BATCH;
SELECT * FROM counted WHERE id = 1;
CONSISTENCY SERIAL;
SELECT ck, name FROM t WHERE pk = 2;
