# A table and its columns get other names, and all that depends on them follows.
CREATE TABLE t (p int, c int, s int STATIC, a text MASKED WITH DEFAULT, n int CHECK n > 0, m map<int, int>, e timestamp TTL, PRIMARY KEY (p, c)) WITH cdc = {'enabled': true};
COMMENT ON COLUMN t.n IS 'a number';
CREATE INDEX global ON t (a);
CREATE INDEX attached ON t (keys(m)) USING 'sai';
CREATE INDEX on_key ON t (c);
CREATE MATERIALIZED VIEW by_n AS SELECT a FROM t WHERE n IS NOT NULL AND p IS NOT NULL AND c > 0 PRIMARY KEY (n, p, c);
INSERT INTO t (p, c, s, a, n, m) VALUES (1, 1, 5, 'x', 10, {7: 8});
ALTER TABLE t RENAME TO u;
SELECT * FROM t;
ALTER TABLE u RENAME s TO s2 AND a TO "A" AND n TO n2 AND m TO m2 AND e TO e2 AND c TO c2;
INSERT INTO u (p, c2, "A", n2, m2) VALUES (1, 2, 'x', 20, {7: 9});
SELECT * FROM u;
SELECT c2 FROM u WHERE "A" = 'x';
SELECT c2 FROM u WHERE m2 CONTAINS KEY 7;
SELECT p FROM u WHERE c2 = 1;
SELECT * FROM by_n WHERE n2 IN (10, 20);
SELECT c2, "A", n2 FROM u_scylla_cdc_log WHERE "cdc$operation" = 2 AND n2 > 0 ALLOW FILTERING;
UPDATE u SET n2 = 0 WHERE p = 1 AND c2 = 1;
SELECT table_name FROM system_schema.tables WHERE keyspace_name = '$KS';
SELECT table_name, index_name, options['target'] FROM system_schema.indexes WHERE keyspace_name = '$KS';
SELECT base_table_name, where_clause FROM system_schema.views WHERE keyspace_name = '$KS';
SELECT table_name, column_name FROM system_schema.column_masks WHERE keyspace_name = '$KS';
SELECT column_name FROM system.messina_ttl_columns WHERE keyspace_name = '$KS' AND table_name IN ('t', 'u');
SELECT column_name, comment FROM system.messina_table_annotations WHERE keyspace_name = '$KS' AND table_name IN ('t', 'u');

# The old name is free, and has nothing of the old table.
CREATE TABLE t (p int PRIMARY KEY, a int);
SELECT * FROM t;
ALTER TABLE t RENAME TO u;
ALTER TABLE t RENAME TO by_n;
ALTER TABLE t RENAME TO t;
ALTER TABLE t RENAME TO "no spaces";
ALTER TABLE t RENAME TO $KS.other;
ALTER TABLE by_n RENAME TO other;
ALTER TABLE u_scylla_cdc_log RENAME TO other;
ALTER TABLE nosuch RENAME TO other;
ALTER TABLE IF EXISTS nosuch RENAME TO other;
CREATE TABLE w_scylla_cdc_log (p int PRIMARY KEY);
ALTER TABLE u RENAME TO w;

# Two columns swap their names.
ALTER TABLE t ADD b text;
INSERT INTO t (p, a, b) VALUES (1, 1, 'one');
ALTER TABLE t RENAME a TO b AND b TO a;
ALTER TABLE t RENAME a TO swap AND b TO a AND swap TO b;
SELECT * FROM t;

# A column takes the name of a dropped one. Its own values stay, also those from before the drop, and the others stay gone.
ALTER TABLE t DROP a;
ALTER TABLE t RENAME b TO a;
SELECT * FROM t;
SELECT column_name, type FROM system_schema.dropped_columns WHERE keyspace_name = '$KS' AND table_name = 't';

# A new column under the old name is empty, and may have any type.
ALTER TABLE t ADD b double;
SELECT * FROM t;

# A column that was dropped and added again takes that drop along.
ALTER TABLE t DROP a;
ALTER TABLE t ADD a int;
ALTER TABLE t RENAME a TO z;
ALTER TABLE t ADD a blob;
SELECT * FROM t;
SELECT column_name, type FROM system_schema.dropped_columns WHERE keyspace_name = '$KS' AND table_name = 't';

# Counters, and a unique index.
CREATE TABLE counts (p int PRIMARY KEY, n counter);
UPDATE counts SET n = n + 2 WHERE p = 1;
ALTER TABLE counts RENAME n TO hits;
ALTER TABLE counts RENAME TO visits;
UPDATE visits SET hits = hits + 3 WHERE p = 1;
SELECT * FROM visits;
CREATE TABLE users (p int PRIMARY KEY, mail text, site int) WITH transactional_mode = 'full';
CREATE UNIQUE INDEX one_mail ON users (mail, site);
INSERT INTO users (p, mail, site) VALUES (1, 'a', 1);
ALTER TABLE users RENAME mail TO email;
ALTER TABLE users RENAME TO people;
INSERT INTO people (p, email, site) VALUES (2, 'a', 1);
SELECT p FROM people WHERE email = 'a' AND site = 1;
DESCRIBE INDEX one_mail;

# Two tables swap their names in one change.
BEGIN SCHEMA BATCH ALTER TABLE u RENAME TO swap; ALTER TABLE t RENAME TO u; ALTER TABLE swap RENAME TO t; APPLY BATCH;
SELECT * FROM u;
SELECT c2 FROM t WHERE "A" = 'x';
SELECT base_table_name FROM system_schema.views WHERE keyspace_name = '$KS';
SELECT count(*) FROM t_scylla_cdc_log;
