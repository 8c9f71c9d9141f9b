-- The server refuses most of this, but released versions of `import` accept it.
CREATE KEYSPACE order AND replication = {class: SimpleStrategy, 'replication_factor': 1,}
    WITH graph_engine = Core;
CREATE TYPE select (from varchar, größe int, _hidden set<int,>,);
CREATE TYPE empty ();
CREATE TABLE 2020 (
    primary int,
    token int,
    P1D vector<float, 3>,
    set frozen<order.select>,
    shape polygon<4326>,
    email text MASKED WITH system.mask_inner(1, null),
    labels list<int> MASKED WITH mask_replace([1,-2]),
    PRIMARY KEY (primary token,),
) WITH CLUSTERING ORDER BY (token) WITH speculative_retry = 99P AND crc_check_chance = 5e-1
    AND nodesync = {enabled: true};
CREATE INDEX ON 2020 (email) USING sai;
CREATE INDEX limit ON 2020 ((primary), values(labels));
CREATE MATERIALIZED VIEW view AS SELECT token, primary, email FROM 2020
    WHERE token>=-1 AND "primary" is not null PRIMARY KEY (token, primary);
ALTER TABLE 2020 ADD (desc text STATIC, old int,);
ALTER TABLE 2020 DROP old USING TIMESTAMP 1 AND TIMEOUT 5s;
ALTER TABLE 2020 WITH VERTEX LABEL @year;
CREATE SEARCH INDEX ON 2020 WITH COLUMNS $all;
