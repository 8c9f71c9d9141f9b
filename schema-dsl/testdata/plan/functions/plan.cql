CREATE TYPE IF NOT EXISTS functions.place (
    street text
);

CREATE OR REPLACE FUNCTION functions.plus(a double, b int)
    RETURNS NULL ON NULL INPUT
    RETURNS double
    LANGUAGE java
    AS $$return b + a;$$;

CREATE FUNCTION IF NOT EXISTS functions.same(a place)
    RETURNS NULL ON NULL INPUT
    RETURNS place
    LANGUAGE java
    AS $$return a;$$;

-- DESTRUCTIVE: readers may see more of the values that this function masks
CREATE OR REPLACE FUNCTION functions.hide(a text)
    RETURNS NULL ON NULL INPUT
    RETURNS text
    LANGUAGE java
    AS $$return a;$$;

CREATE OR REPLACE AGGREGATE functions.total(int)
    SFUNC plus
    STYPE double
    INITCOND 1;

-- DESTRUCTIVE: every reader sees the values of a
ALTER TABLE functions.t ALTER a DROP MASKED;

-- DESTRUCTIVE: b takes values that were refused
-- the check was b > 0
ALTER TABLE functions.t ALTER b DROP CHECK;

-- DESTRUCTIVE: writes that do not name f fail
ALTER TABLE functions.t ADD f timestamp CHECK NOT NULL;

ALTER TABLE functions.t ADD home place MASKED WITH functions.same();

-- DESTRUCTIVE: queries that name p fail; its values stay, as id
ALTER TABLE functions.t RENAME p TO id;

-- DESTRUCTIVE: rows no longer expire by e
ALTER TABLE functions.t TTL NULL;

-- DESTRUCTIVE, LOSES DATA: the rows of functions.t whose f has passed
ALTER TABLE functions.t TTL f;

-- DESTRUCTIVE: writes that violate it fail; stored rows are not checked
-- the check was id > 0
ALTER TABLE functions.t ALTER id CHECK id > 1;

-- DESTRUCTIVE, LOSES DATA: all values of e in functions.t
ALTER TABLE functions.t DROP e;

-- DESTRUCTIVE: functions.first(int) is not in the files
DROP AGGREGATE IF EXISTS functions.first(int);

-- DESTRUCTIVE: functions.gone(int, int) is not in the files
DROP FUNCTION IF EXISTS functions.gone(int, int);

-- it was 'Old.'
COMMENT ON KEYSPACE functions IS 'New.';

COMMENT ON FIELD functions.place.street IS 'New.';

COMMENT ON COLUMN functions.t.id IS 'Renamed.';

-- DESTRUCTIVE: 'pii' is not in the files
SECURITY LABEL ON COLUMN functions.t.b IS NULL;

-- 20 statements, 12 destructive, 2 losing data.
