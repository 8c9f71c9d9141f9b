# Ways around a mask that are closed, and masks that must survive being stored.
CREATE TABLE t (p int, at timestamp MASKED WITH DEFAULT, l list<text> MASKED WITH mask_null(), PRIMARY KEY (p, at));
-- created table $KS.t
CREATE ROLE ann WITH LOGIN = true AND PASSWORD = '$PASSWORD';
-- ok
GRANT SELECT ON t TO ann;
-- ok
INSERT INTO t (p, at, l) VALUES (1, '2020-01-01', ['a', 'b']) USING TIMESTAMP 5;
-- ok
@as ann SELECT l, writetime(l), maxwritetime(l) FROM t;
-- l list<text> | writetime(l) list<bigint> | maxwritetime(l) bigint
-- null         | null                      | null
@as ann SELECT count(*) FROM t WHERE p = 1 GROUP BY p, floor(at, 1y, '1970-01-01');
-- error UNAUTHORIZED: User ann has no UNMASK nor SELECT_MASKED permission on table $KS.t, cannot query masked columns [at] [errors#unauthorized]
CREATE TABLE odd (p int PRIMARY KEY, far timestamp MASKED WITH mask_replace(253402300800000), old timestamp MASKED WITH mask_replace(-62135596800001), b boolean MASKED WITH mask_replace(blob_as_boolean(0x02)), n varint MASKED WITH mask_replace(blob_as_varint(0x0001)), x text MASKED WITH mask_replace('0x00'));
-- created table $KS.odd
SELECT column_name, function_argument_values FROM system_schema.column_masks WHERE keyspace_name = '$KS' AND table_name = 'odd';
-- column_name text | function_argument_values list<text>
-- 'b'              | ['0x02']
-- 'far'            | ['0x0000e677d21fdc00']
-- 'n'              | ['0x0001']
-- 'old'            | ['0xffffc77cedd327ff']
-- 'x'              | ['0x00']
ALTER TABLE odd ADD a ascii MASKED WITH mask_inner(0, 0, 'é');
-- error INVALID: The padding of the ascii column a must be an ASCII character (line 1:40 'mask_inner') [errors#definition]
ALTER TABLE odd ADD v vector<vector<vector<float, 8000>, 8000>, 8000> MASKED WITH DEFAULT;
-- error INVALID: the default mask of this type would exceed 1048576 bytes (line 1:0 'ALTER TABLE odd ADD v vector<vector<vect...') [errors#definition]
CREATE INDEX g ON odd (x);
-- updated table $KS.odd
GRANT SELECT ON "odd.g" TO ann;
-- error INVALID: Resource <table $KS.odd.g> doesn't exist (line 1:16 '"odd.g"') [errors#definition]
