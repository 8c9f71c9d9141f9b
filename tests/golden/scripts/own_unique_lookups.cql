# Unique indexes that ignore case, and reads by unique indexes in transactions.
CREATE TABLE users (id int PRIMARY KEY, email text, team int, nick text, code text, n int) WITH transactional_mode = 'full';
-- created table $KS.users
CREATE UNIQUE INDEX by_email ON users (email) WITH OPTIONS = {'case_sensitive': 'false'};
-- updated table $KS.users
CREATE UNIQUE INDEX by_nick ON users (team, nick) WITH OPTIONS = {'case_sensitive': 'false'};
-- updated table $KS.users
CREATE UNIQUE INDEX by_code ON users (code);
-- updated table $KS.users
DESCRIBE INDEX by_nick;
-- each row:
--   keyspace_name text
--   type text
--   name text
--   create_statement text
-- row 1:
--   '$KS'
--   'index'
--   'by_nick'
--   'CREATE UNIQUE INDEX by_nick ON $KS.users (team, nick) WITH OPTIONS = {''case_sensitive'': ''false''};'
INSERT INTO users (id, email, team, nick, code) VALUES (1, 'Ann@Example.com', 7, 'ΟΔΟΣ', 'a');
-- ok
INSERT INTO users (id, email) VALUES (2, 'ANN@example.COM');
-- error INVALID: Duplicate value disallowed by unique index by_email [errors#invalid]
INSERT INTO users (id, team, nick) VALUES (2, 7, 'οδος');
-- error INVALID: Duplicate value disallowed by unique index by_nick [errors#invalid]
INSERT INTO users (id, email, team, nick, code) VALUES (2, '', 8, 'οδος', 'A');
-- ok
UPDATE users SET email = 'ann@example.com' WHERE id = 1;
-- ok
SELECT id, email FROM users WHERE email = 'ANN@EXAMPLE.COM';
-- id int | email text
-- 1      | 'ann@example.com'
SELECT id FROM users WHERE email = '';
-- id int
-- 2
SELECT id FROM users WHERE team = 7 AND nick = 'οδοσ';
-- id int
-- 1
SELECT id FROM users WHERE code = 'A';
-- id int
-- 2
CREATE INDEX ON users (nick);
-- updated table $KS.users
SELECT id FROM users WHERE nick = 'οδος';
-- id int
-- 2
SELECT id FROM users WHERE team = 7 AND nick = 'οδος';
-- id int
-- 1
CREATE UNIQUE INDEX ON users (email) WITH OPTIONS = {'case_sensitive': 'FALSE'};
-- error INVALID: Index users_email_idx is a duplicate of existing index by_email [errors#definition]
CREATE UNIQUE INDEX ON users (n) WITH OPTIONS = {'case_sensitive': 'false'};
-- error INVALID: case_sensitive needs a text or ascii column outside the primary key (line 1:49 ''case_sensitive''); the columns of the primary key always keep their case; remove the option [errors#definition]
CREATE UNIQUE INDEX ON users (nick) WITH OPTIONS = {'case_sensitive': 'no'};
-- error INVALID: Illegal value for boolean option 'case_sensitive': no (line 1:52 ''case_sensitive'') [errors#definition]
CREATE UNIQUE INDEX ON users (nick) WITH OPTIONS = {'normalize': 'true'};
-- error INVALID: A unique index has no option normalize (line 1:52 ''normalize''); its only option is case_sensitive [errors#definition]

# A build finds the rows that differ only in case, also beside an index that tells them apart.
CREATE TABLE codes (k int, c int, code text, PRIMARY KEY (k, c)) WITH transactional_mode = 'full';
-- created table $KS.codes
CREATE UNIQUE INDEX ON codes (code);
-- updated table $KS.codes
INSERT INTO codes (k, c, code) VALUES (1, 1, 'a'), (1, 2, 'A');
-- ok
CREATE UNIQUE INDEX any_code ON codes (code) WITH OPTIONS = {'case_sensitive': 'false'};
-- error INVALID: Cannot build the unique index any_code: the rows (k = 1 AND c = 2) and (k = 1 AND c = 1) have the same value; change the rows, and create the index again [errors#invalid]
CREATE TABLE copy LIKE users WITH INDEXES;
-- created table $KS.copy
INSERT INTO copy (id, email) VALUES (1, 'a');
-- ok
INSERT INTO copy (id, email) VALUES (2, 'A');
-- error INVALID: Duplicate value disallowed by unique index by_email_1 [errors#invalid]

# Sign up unless the address is taken.
PREPARE sign_up AS BEGIN TRANSACTION LET u = (SELECT id FROM users WHERE email = ?); SELECT [applied], u.id; IF u IS NULL THEN INSERT INTO users (id, email) VALUES (?, ?); END IF COMMIT TRANSACTION;
-- prepared (email text, id int [key 0], email text)
-- returns ([applied] boolean, u.id int)
EXECUTE sign_up ('bob@example.com', 3, 'bob@example.com');
-- [applied] boolean | u.id int
-- true              | null
EXECUTE sign_up ('Bob@example.com', 4, 'Bob@example.com');
-- [applied] boolean | u.id int
-- false             | 3
EXECUTE sign_up (null, 4, 'x');
-- error INVALID: Invalid null value in condition for column email [errors#invalid]
BEGIN TRANSACTION SELECT id, email FROM users WHERE email = 'BOB@example.com'; COMMIT TRANSACTION;
-- id int | email text
-- 3      | 'bob@example.com'
BEGIN TRANSACTION SELECT id, email FROM users WHERE email = 'nobody'; COMMIT TRANSACTION;
-- id int | email text
-- (no rows)
BEGIN TRANSACTION SELECT id FROM users WHERE code = 'a' AND n = 1 ALLOW FILTERING; COMMIT TRANSACTION;
-- id int
-- (no rows)
BEGIN TRANSACTION LET a = (SELECT * FROM users WHERE code = 'none'); LET b = (SELECT * FROM users WHERE id = 3); LET c = (SELECT * FROM users WHERE nick = 'Οδος' AND team = 8); LET d = (SELECT * FROM users WHERE code = 'a'); SELECT a.id, b.id, c.id, d.id; UPDATE users SET code = 'b', n = c.id WHERE id = 1; COMMIT TRANSACTION;
-- a.id int | b.id int | c.id int | d.id int
-- null     | 3        | 2        | 1
BEGIN TRANSACTION LET old = (SELECT n FROM users WHERE code = 'a'); LET new = (SELECT n FROM users WHERE code = 'b'); SELECT old.n, new.n; COMMIT TRANSACTION;
-- old.n int | new.n int
-- null      | 2
BEGIN TRANSACTION LET u = (SELECT id FROM users WHERE code = 'free'); IF u IS NULL THEN INSERT INTO users (id, email) VALUES (5, 'BOB@example.com'); END IF COMMIT TRANSACTION;
-- error INVALID: Duplicate value disallowed by unique index by_email [errors#invalid]
BEGIN TRANSACTION SELECT id FROM users WHERE code IN ('a', 'b'); COMMIT TRANSACTION;
-- error INVALID: A SELECT in a transaction cannot scan a table or use an index (line 1:33 'users'); restrict the whole partition key, or each column of a unique index to one value [errors#transaction]
BEGIN TRANSACTION SELECT id FROM users WHERE team = 7 ALLOW FILTERING; COMMIT TRANSACTION;
-- error INVALID: A SELECT in a transaction cannot scan a table or use an index (line 1:33 'users'); restrict the whole partition key, or each column of a unique index to one value [errors#transaction]

# Values that are unique within a partition. Key columns keep their case.
CREATE TABLE members (org text, id int, name text, plan text STATIC, PRIMARY KEY (org, id)) WITH transactional_mode = 'full';
-- created table $KS.members
CREATE UNIQUE INDEX ON members (org, name) WITH OPTIONS = {'case_sensitive': 'false'};
-- updated table $KS.members
CREATE UNIQUE INDEX ON members (id);
-- updated table $KS.members
INSERT INTO members (org, id, name, plan) VALUES ('a', 1, 'Ann', 'gold');
-- ok
INSERT INTO members (org, id, name) VALUES ('a', 2, 'Bob');
-- ok
INSERT INTO members (org, id, name) VALUES ('A', 3, 'ann');
-- ok
INSERT INTO members (org, id, name) VALUES ('a', 4, 'ANN');
-- error INVALID: Duplicate value disallowed by unique index members_org_name_idx [errors#invalid]
BEGIN TRANSACTION LET x = (SELECT * FROM members WHERE org = 'a' AND name = 'BOB'); LET y = (SELECT * FROM members WHERE id = 3); LET z = (SELECT * FROM members WHERE org = 'a' AND name = 'eve'); SELECT x.id, x.plan, y.org, z.plan; COMMIT TRANSACTION;
-- x.id int | x.plan text | y.org text | z.plan text
-- 2        | 'gold'      | 'A'        | null
