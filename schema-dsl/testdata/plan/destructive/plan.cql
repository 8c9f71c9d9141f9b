-- DESTRUCTIVE: every reader sees the values of email
ALTER TABLE destructive.users ALTER email DROP MASKED;

ALTER TABLE destructive.users ADD name text;

-- DESTRUCTIVE: queries that name att fail; its values stay, as at
ALTER TABLE destructive.users RENAME att TO at;

-- DESTRUCTIVE: clients that use the field stret fail; its values stay under the new name
ALTER TYPE destructive.address RENAME stret TO street;

-- DESTRUCTIVE, LOSES DATA: what is written from now on expires after 86400 seconds
-- default_time_to_live was 0
ALTER TABLE destructive.users WITH default_time_to_live = 86400;

-- DESTRUCTIVE: queries of destructive.becomes_table fail; its rows stay in their table
DROP MATERIALIZED VIEW IF EXISTS destructive.becomes_table;

-- DESTRUCTIVE: CQL cannot alter the index destructive.by_email; queries lack it until it is built again
-- it was CREATE CUSTOM INDEX by_email ON destructive.users (email) USING 'sai'
DROP INDEX IF EXISTS destructive.by_email;

-- DESTRUCTIVE: queries that need the index destructive.by_name fail
-- it was CREATE INDEX by_name ON destructive.users (nme)
DROP INDEX IF EXISTS destructive.by_name;

-- DESTRUCTIVE: queries that need the index destructive.old_name fail
-- it was CREATE INDEX old_name ON destructive.users (home)
DROP INDEX IF EXISTS destructive.old_name;

-- DESTRUCTIVE: CQL cannot alter the index destructive.moves; queries lack it until it is built again
-- it was CREATE INDEX moves ON destructive.becomes_view (v)
DROP INDEX IF EXISTS destructive.moves;

-- DESTRUCTIVE: Cannot drop column fax on base table orders with materialized views (by_status); queries of destructive.by_status lack rows until it is built again
DROP MATERIALIZED VIEW IF EXISTS destructive.by_status;

CREATE TABLE IF NOT EXISTS destructive.becomes_table (
    id int,
    v int,
    PRIMARY KEY (id)
);

CREATE INDEX IF NOT EXISTS new_name ON destructive.users (home);

-- DESTRUCTIVE, LOSES DATA: all values of nme in destructive.users
-- If name is its new name, mark that column @renamed_from(nme) to keep the values.
ALTER TABLE destructive.users DROP nme;

-- DESTRUCTIVE, LOSES DATA: all values of fax in destructive.orders
ALTER TABLE destructive.orders DROP fax;

-- DESTRUCTIVE, LOSES DATA: all rows of destructive.becomes_view, which is not in the files
DROP TABLE IF EXISTS destructive.becomes_view;

CREATE MATERIALIZED VIEW IF NOT EXISTS destructive.becomes_view AS
    SELECT status, id FROM destructive.orders
    WHERE id > 5 AND status IS NOT NULL
    PRIMARY KEY (status, id)
    WITH CLUSTERING ORDER BY (id DESC);

-- DESTRUCTIVE: the type destructive.outer is not in the files
DROP TYPE IF EXISTS destructive.outer;

-- DESTRUCTIVE: the type destructive.inner is not in the files
DROP TYPE IF EXISTS destructive.inner;

CREATE CUSTOM INDEX IF NOT EXISTS by_email ON destructive.users (email) USING 'sai'
    WITH OPTIONS = {'case_sensitive': 'false'};

CREATE INDEX IF NOT EXISTS moves ON destructive.becomes_table (v);

CREATE MATERIALIZED VIEW IF NOT EXISTS destructive.by_status AS
    SELECT * FROM destructive.orders
    WHERE status IS NOT NULL AND id IS NOT NULL
    PRIMARY KEY (status, id)
    WITH CLUSTERING ORDER BY (id ASC);

-- 22 statements, 15 destructive, 4 losing data.
