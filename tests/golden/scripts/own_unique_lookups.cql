# Unique indexes that ignore case, and reads by unique indexes in transactions.
CREATE TABLE users (id int PRIMARY KEY, email text, team int, nick text, code text, n int) WITH transactional_mode = 'full';
CREATE UNIQUE INDEX by_email ON users (email) WITH OPTIONS = {'case_sensitive': 'false'};
CREATE UNIQUE INDEX by_nick ON users (team, nick) WITH OPTIONS = {'case_sensitive': 'false'};
CREATE UNIQUE INDEX by_code ON users (code);
DESCRIBE INDEX by_nick;
INSERT INTO users (id, email, team, nick, code) VALUES (1, 'Ann@Example.com', 7, 'ΟΔΟΣ', 'a');
INSERT INTO users (id, email) VALUES (2, 'ANN@example.COM');
INSERT INTO users (id, team, nick) VALUES (2, 7, 'οδος');
INSERT INTO users (id, email, team, nick, code) VALUES (2, '', 8, 'οδος', 'A');
UPDATE users SET email = 'ann@example.com' WHERE id = 1;
SELECT id, email FROM users WHERE email = 'ANN@EXAMPLE.COM';
SELECT id FROM users WHERE email = '';
SELECT id FROM users WHERE team = 7 AND nick = 'οδοσ';
SELECT id FROM users WHERE code = 'A';
CREATE INDEX ON users (nick);
SELECT id FROM users WHERE nick = 'οδος';
SELECT id FROM users WHERE team = 7 AND nick = 'οδος';
CREATE UNIQUE INDEX ON users (email) WITH OPTIONS = {'case_sensitive': 'FALSE'};
CREATE UNIQUE INDEX ON users (n) WITH OPTIONS = {'case_sensitive': 'false'};
CREATE UNIQUE INDEX ON users (nick) WITH OPTIONS = {'case_sensitive': 'no'};
CREATE UNIQUE INDEX ON users (nick) WITH OPTIONS = {'normalize': 'true'};

# A build finds the rows that differ only in case, also beside an index that tells them apart.
CREATE UNIQUE INDEX any_code ON users (code) WITH OPTIONS = {'case_sensitive': 'false'};
CREATE TABLE copy LIKE users WITH INDEXES;
INSERT INTO copy (id, email) VALUES (1, 'a');
INSERT INTO copy (id, email) VALUES (2, 'A');

# Sign up unless the address is taken.
PREPARE sign_up AS BEGIN TRANSACTION LET u = (SELECT id FROM users WHERE email = ?); SELECT [applied], u.id; IF u IS NULL THEN INSERT INTO users (id, email) VALUES (?, ?); END IF COMMIT TRANSACTION;
EXECUTE sign_up ('bob@example.com', 3, 'bob@example.com');
EXECUTE sign_up ('Bob@example.com', 4, 'Bob@example.com');
EXECUTE sign_up (null, 4, 'x');
BEGIN TRANSACTION SELECT id, email FROM users WHERE email = 'BOB@example.com'; COMMIT TRANSACTION;
BEGIN TRANSACTION SELECT id, email FROM users WHERE email = 'nobody'; COMMIT TRANSACTION;
BEGIN TRANSACTION SELECT id FROM users WHERE code = 'a' AND n = 1 ALLOW FILTERING; COMMIT TRANSACTION;
BEGIN TRANSACTION LET a = (SELECT * FROM users WHERE code = 'none'); LET b = (SELECT * FROM users WHERE id = 3); LET c = (SELECT * FROM users WHERE nick = 'Οδος' AND team = 8); LET d = (SELECT * FROM users WHERE code = 'a'); SELECT a.id, b.id, c.id, d.id; UPDATE users SET code = 'b', n = c.id WHERE id = 1; COMMIT TRANSACTION;
BEGIN TRANSACTION LET old = (SELECT n FROM users WHERE code = 'a'); LET new = (SELECT n FROM users WHERE code = 'b'); SELECT old.n, new.n; COMMIT TRANSACTION;
BEGIN TRANSACTION LET u = (SELECT id FROM users WHERE code = 'free'); IF u IS NULL THEN INSERT INTO users (id, email) VALUES (5, 'BOB@example.com'); END IF COMMIT TRANSACTION;
BEGIN TRANSACTION SELECT id FROM users WHERE code IN ('a', 'b'); COMMIT TRANSACTION;
BEGIN TRANSACTION SELECT id FROM users WHERE team = 7 ALLOW FILTERING; COMMIT TRANSACTION;

# Values that are unique within a partition. Key columns keep their case.
CREATE TABLE members (org text, id int, name text, plan text STATIC, PRIMARY KEY (org, id)) WITH transactional_mode = 'full';
CREATE UNIQUE INDEX ON members (org, name) WITH OPTIONS = {'case_sensitive': 'false'};
CREATE UNIQUE INDEX ON members (id);
INSERT INTO members (org, id, name, plan) VALUES ('a', 1, 'Ann', 'gold');
INSERT INTO members (org, id, name) VALUES ('a', 2, 'Bob');
INSERT INTO members (org, id, name) VALUES ('A', 3, 'ann');
INSERT INTO members (org, id, name) VALUES ('a', 4, 'ANN');
BEGIN TRANSACTION LET x = (SELECT * FROM members WHERE org = 'a' AND name = 'BOB'); LET y = (SELECT * FROM members WHERE id = 3); LET z = (SELECT * FROM members WHERE org = 'a' AND name = 'eve'); SELECT x.id, x.plan, y.org, z.plan; COMMIT TRANSACTION;
