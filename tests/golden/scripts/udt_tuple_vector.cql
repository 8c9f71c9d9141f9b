# User types, tuples, vectors.
CREATE TYPE address (street text, city text, zip int);
-- created type $KS.address
CREATE TABLE t (id int PRIMARY KEY, a address, fa frozen<address>, tu tuple<int, text>, v vector<float, 3>, la list<frozen<address>>);
-- created table $KS.t
INSERT INTO t (id, a, fa, tu, v, la) VALUES (1, {street: 'S', city: 'C', zip: 1}, {street: 'F'}, (1, 'one'), [1.0, 2.5, -3], [{city: 'L'}]);
-- ok
SELECT * FROM t WHERE id = 1;
-- each row:
--   id int
--   a address
--   fa address
--   la list<frozen<address>>
--   tu frozen<tuple<int, text>>
--   v vector<float, 3>
-- row 1:
--   1
--   {street: 'S', city: 'C', zip: 1}
--   {street: 'F', city: null, zip: null}
--   [{street: null, city: 'L', zip: null}]
--   (1, 'one')
--   [1.0, 2.5, -3.0]
UPDATE t SET a.city = 'New', a.zip = null WHERE id = 1;
-- ok
SELECT a FROM t WHERE id = 1;
-- a address
-- {street: 'S', city: 'New', zip: null}
SELECT a.street, a.city FROM t WHERE id = 1;
-- a.street text | a.city text
-- 'S'           | 'New'
DELETE a.street FROM t WHERE id = 1;
-- ok
SELECT a FROM t WHERE id = 1;
-- a address
-- {street: null, city: 'New', zip: null}
INSERT INTO t (id, a) VALUES (2, {street: 'x', nope: 1});
-- error INVALID: Unknown field 'nope' in value of user defined type address (line 1:47 'nope') [errors#value]
INSERT INTO t (id, tu) VALUES (2, (1, 'one', 2));
-- error INVALID: Invalid tuple literal for tu: too many elements. Type frozen<tuple<int, text>> expects 2 but got 3 (line 1:34 '(1, 'one', 2)') [errors#value]
INSERT INTO t (id, tu) VALUES (2, (1, null));
-- ok
INSERT INTO t (id, v) VALUES (2, [1.0, 2.0]);
-- error INVALID: Invalid vector literal for v: expected 3 elements, but given 2 (line 1:33 '[1.0, 2.0]') [errors#value]
SELECT id, tu, v FROM t WHERE id = 2;
-- id int | tu frozen<tuple<int, text>> | v vector<float, 3>
-- 2      | (1, null)                   | null
DROP TYPE address;
-- error INVALID: Cannot drop user type '$KS.address' as it is still used by tables t (line 1:10 'address') [errors#definition]
CREATE TYPE address (x int);
-- error INVALID: A user type with name 'address' already exists (line 1:12 'address') [errors#definition]
CREATE TYPE IF NOT EXISTS address (x int);
-- ok
CREATE TYPE outer_type (a frozen<address>, l list<int>);
-- created type $KS.outer_type
CREATE TABLE o (id int PRIMARY KEY, o frozen<outer_type>);
-- created table $KS.o
INSERT INTO o (id, o) VALUES (1, {a: {street: 's'}, l: [1, 2]});
-- ok
SELECT o FROM o WHERE id = 1;
-- o outer_type
-- {a: {street: 's', city: null, zip: null}, l: [1, 2]}
DROP TABLE o;
-- dropped table $KS.o
DROP TYPE outer_type;
-- dropped type $KS.outer_type
DROP TYPE nope;
-- error INVALID: Type '$KS.nope' doesn't exist (line 1:10 'nope') [errors#definition]
DROP TYPE IF EXISTS nope;
-- ok
CREATE TYPE dup (a int, a text);
-- error INVALID: Duplicate field name 'a' in type 'dup' (line 1:24 'a') [errors#definition]
CREATE TABLE kt (k frozen<tuple<int, text>>, c frozen<address>, v int, PRIMARY KEY (k, c));
-- created table $KS.kt
INSERT INTO kt (k, c, v) VALUES ((1, 'a'), {street: 'b'}, 1);
-- ok
INSERT INTO kt (k, c, v) VALUES ((1, 'a'), {street: 'a', zip: 2}, 2);
-- ok
SELECT * FROM kt WHERE k = (1, 'a');
-- k frozen<tuple<int, text>> | c address                            | v int
-- (1, 'a')                   | {street: 'a', city: null, zip: 2}    | 2
-- (1, 'a')                   | {street: 'b', city: null, zip: null} | 1
