CREATE KEYSPACE system
    WITH replication = {'class': 'LocalStrategy'};

CREATE TABLE system.nodes (
    rack text,
    id int,
    name text,
    load double,
    PRIMARY KEY (rack, id)
) WITH CLUSTERING ORDER BY (id ASC)
    AND ID = 2d905565-a4cf-3ace-a87e-c224615e1712
    AND comment = 'Its `Row` has only `id` and `name`.';
