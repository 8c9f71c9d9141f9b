# Ways around a mask that are closed, and masks that must survive being stored.
CREATE TABLE t (p int, at timestamp MASKED WITH DEFAULT, l list<text> MASKED WITH mask_null(), PRIMARY KEY (p, at));
CREATE ROLE ann WITH LOGIN = true AND PASSWORD = '$PASSWORD';
GRANT SELECT ON t TO ann;
INSERT INTO t (p, at, l) VALUES (1, '2020-01-01', ['a', 'b']) USING TIMESTAMP 5;
@as ann SELECT l, writetime(l), maxwritetime(l) FROM t;
@as ann SELECT count(*) FROM t WHERE p = 1 GROUP BY p, floor(at, 1y, '1970-01-01');
CREATE TABLE odd (p int PRIMARY KEY, far timestamp MASKED WITH mask_replace(253402300800000), old timestamp MASKED WITH mask_replace(-62135596800001), b boolean MASKED WITH mask_replace(blob_as_boolean(0x02)), n varint MASKED WITH mask_replace(blob_as_varint(0x0001)), x text MASKED WITH mask_replace('0x00'));
SELECT column_name, function_argument_values FROM system_schema.column_masks WHERE keyspace_name = '$KS' AND table_name = 'odd';
ALTER TABLE odd ADD a ascii MASKED WITH mask_inner(0, 0, 'é');
ALTER TABLE odd ADD v vector<vector<vector<float, 8000>, 8000>, 8000> MASKED WITH DEFAULT;
CREATE INDEX g ON odd (x);
GRANT SELECT ON "odd.g" TO ann;
