CREATE KEYSPACE shop
    WITH replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': '1'}
    AND tablets = {'initial': '4'};

CREATE KEYSPACE bank
    WITH replication = {'class': 'SimpleStrategy', 'replication_factor': '1'}
    AND consistency = 'global';

CREATE TYPE shop.address (
    street text,
    phones list<text>,
    floors frozen<set<int>>
);

CREATE TABLE shop.users (
    id uuid,
    email text MASKED WITH mask_inner(1, NULL, '#'),
    "Name" text MASKED WITH mask_replace('it''s hidden'),
    age int MASKED WITH mask_default(),
    lucky frozen<list<int>> MASKED WITH mask_replace([1, 2]),
    home frozen<address>,
    prefs map<text, text>,
    taste vector<float, 3>,
    PRIMARY KEY (id)
) WITH comment = 'People who can order.
One row for each.'
    AND allow_auto_snapshot = false
    AND compaction = {'class': 'LeveledCompactionStrategy'}
    AND memtable_flush_period_in_ms = 1500
    AND per_partition_rate_limit = {'max_reads_per_second': '1000'}
    AND read_repair = 'NONE'
    AND speculative_retry = '50ms';

CREATE INDEX by_email ON shop.users (email);

CREATE CUSTOM INDEX by_name ON shop.users ("Name") USING 'sai'
    WITH OPTIONS = {'case_sensitive': 'false'};

CREATE CUSTOM INDEX by_age ON shop.users (age) USING 'org.apache.cassandra.index.sasi.SASIIndex'
    WITH OPTIONS = {'mode': 'SPARSE'};

CREATE INDEX by_lucky ON shop.users (full(lucky));

CREATE CUSTOM INDEX by_pref ON shop.users (entries(prefs)) USING 'sai';

CREATE CUSTOM INDEX by_taste ON shop.users (taste) USING 'sai'
    WITH OPTIONS = {'similarity_function': 'cosine'};

CREATE TABLE shop.orders (
    customer uuid,
    day date,
    id timeuuid,
    status text,
    total decimal,
    PRIMARY KEY (customer, day, id)
) WITH CLUSTERING ORDER BY (day DESC, id ASC)
    AND comment = 'two lines 
with a blank at the end of one, \ and ';

CREATE INDEX by_status ON shop.orders ((customer), status);

CREATE TABLE bank.visits (
    page text,
    visits counter,
    PRIMARY KEY (page)
);

CREATE MATERIALIZED VIEW shop.orders_by_status AS
    SELECT status, day, customer, id, total FROM shop.orders
    WHERE day >= '2026-01-01' AND status IS NOT NULL AND customer IS NOT NULL AND id IS NOT NULL
    PRIMARY KEY (status, day, customer, id)
    WITH CLUSTERING ORDER BY (day DESC, customer ASC, id ASC)
    AND comment = 'Recent orders by their status.'
    AND synchronous_updates = false;

CREATE MATERIALIZED VIEW shop.orders_by_id AS
    SELECT * FROM shop.orders
    WHERE id IS NOT NULL AND customer IS NOT NULL AND day IS NOT NULL
    PRIMARY KEY (id, customer, day)
    WITH CLUSTERING ORDER BY (customer ASC, day ASC);
