# A rename is a DROP and a CREATE to the clients of both names, and needs their permissions.
CREATE ROLE ann WITH LOGIN = true AND PASSWORD = '$PASSWORD';
-- ok
CREATE ROLE bob WITH LOGIN = true AND PASSWORD = '$PASSWORD';
-- ok
CREATE TABLE t (p int PRIMARY KEY, v text MASKED WITH DEFAULT);
-- created table $KS.t
INSERT INTO t (p, v) VALUES (1, 'secret');
-- ok
GRANT SELECT ON t TO bob;
-- ok
@as ann ALTER TABLE t RENAME v TO w;
-- error UNAUTHORIZED: User ann has no ALTER permission on <table $KS.t> or any of its parents [errors#unauthorized]
GRANT ALTER ON t TO ann;
-- ok
@as ann ALTER TABLE t RENAME v TO w;
-- updated table $KS.t
@as ann ALTER TABLE t RENAME TO u;
-- error UNAUTHORIZED: User ann has no DROP permission on <table $KS.t> or any of its parents [errors#unauthorized]
GRANT DROP ON t TO ann;
-- ok
@as ann ALTER TABLE t RENAME TO u;
-- error UNAUTHORIZED: User ann has no CREATE permission on <all tables in $KS> or any of its parents [errors#unauthorized]
GRANT CREATE ON KEYSPACE $KS TO ann;
-- ok
@as ann ALTER TABLE t RENAME TO u;
-- created table $KS.u

# Grants and masks follow the table, and whoever renames it gains nothing.
@as bob SELECT * FROM u;
-- p int | w text
-- 1     | '****'
@as ann SELECT * FROM u;
-- error UNAUTHORIZED: User ann has no SELECT permission on <table $KS.u> or any of its parents [errors#unauthorized]
LIST ALL PERMISSIONS OF ann;
-- role text | username text | resource text    | permission text
-- 'ann'     | 'ann'         | '<keyspace $KS>' | 'CREATE'
-- 'ann'     | 'ann'         | '<table $KS.u>'  | 'ALTER'
-- 'ann'     | 'ann'         | '<table $KS.u>'  | 'DROP'

# The grants do not stay with the old name.
CREATE TABLE t (p int PRIMARY KEY);
-- created table $KS.t
@as bob SELECT * FROM t;
-- error UNAUTHORIZED: User bob has no SELECT permission on <table $KS.t> or any of its parents [errors#unauthorized]
LIST ALL PERMISSIONS OF bob;
-- role text | username text | resource text   | permission text
-- 'bob'     | 'bob'         | '<table $KS.u>' | 'SELECT'

# Nor do they when two tables swap their names.
BEGIN SCHEMA BATCH ALTER TABLE u RENAME TO swap; ALTER TABLE t RENAME TO u; ALTER TABLE swap RENAME TO t; APPLY BATCH;
-- created table $KS.t
@as bob SELECT * FROM t;
-- p int | w text
-- 1     | '****'
@as bob SELECT * FROM u;
-- error UNAUTHORIZED: User bob has no SELECT permission on <table $KS.u> or any of its parents [errors#unauthorized]
