# INSERT JSON, SELECT JSON, to_json and from_json.
CREATE TYPE place (city text, "Zip" int);
-- created type $KS.place
CREATE TABLE t (id int PRIMARY KEY, "Name" text, at timestamp, b blob, d decimal, f double, m map<frozen<list<int>>, date>, p place, t tuple<int, duration>);
-- created table $KS.t
INSERT INTO t JSON '{"ID": "1", "\"Name\"": "a\n\u001f\"é", "at": "2020-02-29 12:00Z", "b": "0xCAFE", "d": 1.5, "f": "NaN", "m": {"[2, 1]": "2020-01-01"}, "p": {"\"Zip\"": 7}, "t": [null, "90m"]}';
-- ok
SELECT JSON * FROM t;
-- each row:
--   [json] text
-- row 1:
--   '{"id": 1, "\"Name\"": "a\n\u001F\"é", "at": "2020-02-29 12:00:00.000Z", "b": "0xcafe", "d": 1.5, "f": null, "m": {"[2, 1]": "2020-01-01"}, "p": {"city": null, "\"Zip\"": 7}, "t": [null, "1h30m"]}'
SELECT JSON id AS "Key", p.city, ttl(b), count(*) FROM t WHERE id = 1;
-- [json] text
-- '{"\"Key\"": 1, "p.city": null, "ttl(b)": null, "count": 1}'
SELECT to_json(m), to_json(p.city) FROM t;
-- system.to_json(m) text     | system.to_json(p.city) text
-- '{"[2, 1]": "2020-01-01"}' | 'null'

# What the object does not name is deleted, unless the default is unset.
INSERT INTO t JSON '{"id": 1, "b": null}' DEFAULT UNSET;
-- ok
SELECT b, d FROM t;
-- b blob | d decimal
-- null   | 1.5
PREPARE row AS INSERT INTO t JSON ? USING TTL ?;
-- prepared ([json] text, [ttl] int)
EXECUTE row ('{"id": 1, "f": 1e7}', 0);
-- ok
SELECT JSON d, f FROM t;
-- [json] text
-- '{"d": null, "f": 1.0E7}'
EXECUTE row (null, 0);
-- error INVALID: Got null for INSERT JSON values (line 1:19 '?') [errors#json]
PREPARE cell AS UPDATE t SET p = from_json(?) WHERE id = fromJson('1');
-- prepared (arg0(system.from_json) text)
EXECUTE cell ('{"city": "Messina"}');
-- ok
SELECT p FROM t;
-- p place
-- {city: 'Messina', "Zip": null}
EXECUTE cell ('{"town": "Messina"}');
-- error FUNCTION_FAILURE: Could not decode JSON string as place: Unknown field 'town' in value of user defined type place [errors#json]
INSERT INTO t (id, f, b) VALUES (3, blob_as_double(0x), 0x);
-- ok
SELECT JSON f, b FROM t WHERE id = 3;
-- [json] text
-- '{"f": "", "b": "0x"}'
INSERT INTO t JSON '{"id": 2, "d": 0.12345678901234567890}';
-- ok
SELECT d FROM t WHERE id = 2;
-- differs from Cassandra: JSON decimals keep all their digits; Cassandra rounds them to a double.
-- d decimal
-- 0.12345678901234567890

INSERT INTO t JSON '{"id": 1, "Name": "a"}';
-- error INVALID: JSON values map contains unrecognized column: name (line 1:19 ''{"id": 1, "Name": "a"}''); write "Name", in double quotes, to match its case [errors#json]
INSERT INTO t JSON '{"d": 1}';
-- error INVALID: Invalid null value in condition for column id [errors#invalid]
INSERT INTO t JSON '{"id": 1.5}';
-- error INVALID: Error decoding JSON value for id: Unable to make int from '1.5': expected an integer within the range of the type (line 1:19 ''{"id": 1.5}'') [errors#json]
INSERT INTO t JSON '{"id": 2147483648}';
-- error INVALID: Error decoding JSON value for id: Unable to make int from '2147483648': expected an integer within the range of the type (line 1:19 ''{"id": 2147483648}'') [errors#json]
INSERT INTO t JSON '{"id": 1, "b": "cafe"}';
-- error INVALID: Error decoding JSON value for b: a blob must start with 0x, got cafe (line 1:19 ''{"id": 1, "b": "cafe"}'') [errors#json]
INSERT INTO t JSON '{"id": 1, "t": [1]}';
-- error INVALID: Error decoding JSON value for t: expected 2 items for a value of type frozen<tuple<int, duration>>, but got 1 (line 1:19 ''{"id": 1, "t": [1]}'') [errors#json]
INSERT INTO t JSON '{"id": 1, "m": {"[null]": "2020-01-01"}}';
-- error INVALID: Error decoding JSON value for m: null is not supported inside collections (line 1:19 ''{"id": 1, "m": {"[null]": "2020-01-01"}...') [errors#json]
INSERT INTO t JSON '{"id": 1';
-- error INVALID: Could not decode JSON string as a map: EOF while parsing an object at line 1 column 8 (line 1:19 ''{"id": 1'') [errors#json]
INSERT INTO t JSON 'null';
-- error INVALID: Could not decode JSON string as a map: invalid type: null, expected a map at line 1 column 4 (line 1:19 ''null'') [errors#json]
SELECT from_json("Name") FROM t;
-- error INVALID: from_json() takes one text argument and cannot be used where its result type is unknown (line 1:7 'from_json'); add a type hint, such as (int) from_json(?) [errors#function]
