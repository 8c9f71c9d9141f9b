ALTER KEYSPACE safe WITH durable_writes = true;

CREATE TYPE IF NOT EXISTS safe.point (
    x double,
    y double
);

ALTER TYPE safe.address ADD place frozen<point>;

ALTER TABLE safe.users ADD tags set<text> static;

ALTER TABLE safe.users ALTER email MASKED WITH mask_inner(1, 1);

ALTER TABLE safe.users ADD score double MASKED WITH mask_replace(0);

CREATE TABLE IF NOT EXISTS safe.visits (
    page text,
    n counter,
    PRIMARY KEY (page)
);

CREATE CUSTOM INDEX IF NOT EXISTS by_score ON safe.users (score) USING 'sai';

-- bloom_filter_fp_chance was 0.1
-- compaction was {'class': 'LeveledCompactionStrategy'}
-- compression was {'class': 'LZ4Compressor'}
-- default_time_to_live was 86400
-- gc_grace_seconds was 0
-- speculative_retry was '99p'
ALTER TABLE safe.users WITH comment = 'People.'
    AND bloom_filter_fp_chance = 0.01
    AND compaction = {'class': 'SizeTieredCompactionStrategy'}
    AND compression = {'enabled': 'false'}
    AND default_time_to_live = 0
    AND gc_grace_seconds = 864000
    AND speculative_retry = '95.0PERCENTILE';

CREATE MATERIALIZED VIEW IF NOT EXISTS safe.by_email AS
    SELECT email, id, at FROM safe.users
    WHERE email IS NOT NULL AND id IS NOT NULL AND at IS NOT NULL
    PRIMARY KEY (email, id, at)
    WITH CLUSTERING ORDER BY (id ASC, at ASC);

-- 10 statements.
