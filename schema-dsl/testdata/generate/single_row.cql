CREATE TYPE shop.contact (
    email text,
    phones frozen<list<text>>
);

CREATE TABLE shop.settings (
    name text,
    value text,
    limits map<text, bigint>,
    "Owner" frozen<contact>,
    PRIMARY KEY (name)
) WITH ID = c592aa7d-4c94-34ad-bd51-cdbf6feeaa7f
    AND comment = 'Keys and values.'
    AND caching = {'keys': 'NONE', 'rows_per_partition': 'NONE'}
    AND default_time_to_live = 2592000
    AND gc_grace_seconds = 0;

-- a virtual table: provided by the node
CREATE TABLE shop.readings (
    sensor uuid,
    day date,
    at timestamp,
    kind ascii,
    value double,
    position vector<float, 3>,
    PRIMARY KEY ((sensor, day), at, kind)
) WITH CLUSTERING ORDER BY (at DESC, kind ASC)
    AND ID = de5bd6fb-3749-31bf-b237-d2228d396acb
    AND comment = 'What is measured, made when it is read.';
