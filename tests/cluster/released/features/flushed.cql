-- Written before the flush, by 0.4 and later. Only write.py reads these statements.
CREATE KEYSPACE kept WITH replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': $factor}
CREATE KEYSPACE strong WITH replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': $factor} AND consistency = 'global'
CREATE TABLE strong.accounts (id int PRIMARY KEY, balance int)
CREATE TABLE kept.locks (id int PRIMARY KEY, owner text)
CREATE TABLE kept.visits (page int PRIMARY KEY, total counter)
CREATE TABLE kept.users (id int PRIMARY KEY, email text, name text, age int, tags set<text>, card text MASKED WITH mask_replace('hidden'))
CREATE INDEX ON kept.users (email)
CREATE INDEX ON kept.users (age) USING 'sai'
CREATE INDEX ON kept.users (tags) USING 'sai'
CREATE CUSTOM INDEX ON kept.users (name) USING 'org.apache.cassandra.index.sasi.SASIIndex' WITH OPTIONS = {'mode': 'CONTAINS'}
CREATE MATERIALIZED VIEW kept.users_by_age AS SELECT age, id, name FROM kept.users WHERE age IS NOT NULL AND id IS NOT NULL PRIMARY KEY (age, id)
CREATE TABLE kept.points (p int, c int, v vector<float, 3>, PRIMARY KEY (p, c))
CREATE INDEX ON kept.points (v) USING 'sai' WITH OPTIONS = {'similarity_function': 'euclidean'}
CREATE TABLE kept.documents (p int, c int, body text, PRIMARY KEY (p, c)) WITH compression = {'class': 'ZstdCompressor'}
CREATE TABLE kept.large (p int, c text, body text, parts map<int, text>, PRIMARY KEY (p, c))
CREATE INDEX ON kept.large (body) USING 'sai'
CREATE TABLE kept.dropped (id int PRIMARY KEY, name text)
CREATE TABLE kept.emptied (id int PRIMARY KEY)
CREATE ROLE readers
CREATE ROLE reader WITH LOGIN = true AND PASSWORD = 'only-reads'
GRANT SELECT ON KEYSPACE kept TO readers
GRANT readers TO reader
CREATE SERVICE LEVEL reports WITH timeout = 2m AND workload_type = 'batch'
ATTACH SERVICE LEVEL reports TO reader
INSERT INTO strong.accounts (id, balance) VALUES ($i, 100)
INSERT INTO kept.locks (id, owner) VALUES ($i, 'ann') IF NOT EXISTS
UPDATE kept.visits SET total = total + $i WHERE page = $i
INSERT INTO kept.users (id, email, name, age, tags, card) VALUES ($i, 'u$i@example.com', 'user $i of many', $i, {'all', 't$i'}, 'card $i')
-- Enough vectors in one tablet to split a list, and enough text to train a dictionary.
INSERT INTO kept.points (p, c, v) VALUES (1, $n, [$n, 1, 0.$n])
INSERT INTO kept.documents (p, c, body) VALUES (1, $n, '{"order": $n, "status": "shipped", "note": "Leave parcel $n with the neighbour if nobody is at home", "carrier": "post", "terms": "Goods may be returned within thirty days of delivery, provided that they are unused and in their original packaging. We refund the price and the cheapest postage as soon as they reach our warehouse. Food, flowers and anything made to measure are excluded, unless they arrive broken or differ from what was ordered."}')
-- A value in pieces with an overflow posting, a row in parts, and two keys in an overflow list.
INSERT INTO kept.large (p, c, body) VALUES (1, 'value', '$long$long$long$long$long$long$long$long')
UPDATE kept.large SET parts = {1: '$long$long', 2: '$long$long', 3: '$long$long', 4: '$long$long'} WHERE p = 2 AND c = 'row'
INSERT INTO kept.large (p, c, body) VALUES (3, '$long a', 'first')
INSERT INTO kept.large (p, c, body) VALUES (3, '$long b', 'second')
INSERT INTO kept.dropped (id, name) VALUES ($i, 'name $i')
INSERT INTO kept.emptied (id) VALUES ($i)
-- From 0.5 on: a table that is strongly consistent by its own option, with a unique index and a view.
CREATE TABLE kept.members (id int PRIMARY KEY, email text, credit int) WITH transactional_mode = 'full'
CREATE UNIQUE INDEX ON kept.members (email)
CREATE MATERIALIZED VIEW kept.members_by_credit AS SELECT * FROM kept.members WHERE credit IS NOT NULL AND id IS NOT NULL PRIMARY KEY (credit, id)
CREATE TABLE strong.payments (id int PRIMARY KEY, amount int)
BEGIN TRANSACTION INSERT INTO kept.members (id, email, credit) VALUES ($i, 'm$i@example.com', 100); INSERT INTO strong.payments (id, amount) VALUES ($i, 0); COMMIT TRANSACTION
-- From 0.5 on: a CDC log that never expires.
CREATE TABLE kept.captured (id int PRIMARY KEY, tags list<text>) WITH cdc = {'enabled': true, 'preimage': 'full', 'postimage': true, 'ttl': 0}
INSERT INTO kept.captured (id, tags) VALUES ($i, ['first'])
-- From 0.5 on: functions, constraints, comments, labels and a TTL column.
CREATE FUNCTION kept.plus (a int, b int) RETURNS NULL ON NULL INPUT RETURNS int LANGUAGE java AS 'return a + b;'
CREATE AGGREGATE kept.total (int) SFUNC plus STYPE int INITCOND 0
CREATE TABLE kept.checked (id int PRIMARY KEY, amount int NOT NULL CHECK amount >= 0, expires timestamp TTL)
COMMENT ON COLUMN kept.checked.amount IS 'in cents'
SECURITY LABEL ON TABLE kept.checked IS 'internal'
INSERT INTO kept.checked (id, amount, expires) VALUES ($i, $i, '2200-01-01')
COMMENT ON KEYSPACE kept IS 'what is kept'
COMMENT ON FIELD shop.address.street IS 'without the number'
ALTER TABLE kept.checked ADD bonus int MASKED WITH kept.plus(1000)
UPDATE kept.checked SET amount = 1, bonus = 1 WHERE id = 1
-- From 0.5 on: the log of a strongly consistent table, a preferred data center, and a table for a transaction that is cut short.
CREATE TABLE strong.captured (id int PRIMARY KEY, balance int) WITH cdc = {'enabled': true, 'preimage': true, 'ttl': 0}
INSERT INTO strong.captured (id, balance) VALUES ($i, 100)
ALTER KEYSPACE strong WITH leader_data_center = 'datacenter1'
CREATE TABLE strong.prepared (id int PRIMARY KEY)
-- From 0.5 on: time windows, blocks without compression, and files without filters.
CREATE TABLE kept.series (p int, c int, PRIMARY KEY (p, c)) WITH compaction = {'class': 'TimeWindowCompactionStrategy'} AND compression = {'enabled': false} AND bloom_filter_fp_chance = 1
INSERT INTO kept.series (p, c) VALUES (1, $i) USING TIMESTAMP 1$i000000000000
-- From 0.5 on: restrictions of roles; write.py has created the CIDR group.
ALTER ROLE reader WITH ACCESS FROM CIDRS {'loopback'} AND ACCESS TO DATACENTERS {'datacenter1'}
-- From 0.5 on: a row for each step of the archive of writes, and a table whose hints are delivered on any later day.
CREATE TABLE kept.steps (step text PRIMARY KEY)
INSERT INTO kept.steps (step) VALUES ('before the backup')
CREATE KEYSPACE lone WITH replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 1}
CREATE TABLE lone.hinted (id int PRIMARY KEY) WITH tombstone_gc = {'mode': 'disabled'}
-- From 0.5 on: Raft groups that a merge has founded.
CREATE TABLE strong.merged (id int PRIMARY KEY) WITH tablets = {'min_tablet_count': 32}
INSERT INTO strong.merged (id) VALUES ($i)
ALTER TABLE strong.merged WITH tablets = {'min_tablet_count': 1}
-- After 0.5: a standby, whose keyspace gets a table for the positions of its follower.
CREATE TABLE kept.followed (id int PRIMARY KEY) WITH transactional_mode = 'full'
INSERT INTO kept.followed (id) VALUES ($i)
ALTER TABLE kept.followed WITH standby = {'state': 'following', 'follower': '00000000-0000-4000-8000-000000000001', 'source': 'east', 'source_table': '00000000-0000-4000-8000-000000000002', 'read_only': 'true'}
