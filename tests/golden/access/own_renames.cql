# A rename is a DROP and a CREATE to the clients of both names, and needs their permissions.
CREATE ROLE ann WITH LOGIN = true AND PASSWORD = '$PASSWORD';
CREATE ROLE bob WITH LOGIN = true AND PASSWORD = '$PASSWORD';
CREATE TABLE t (p int PRIMARY KEY, v text MASKED WITH DEFAULT);
INSERT INTO t (p, v) VALUES (1, 'secret');
GRANT SELECT ON t TO bob;
@as ann ALTER TABLE t RENAME v TO w;
GRANT ALTER ON t TO ann;
@as ann ALTER TABLE t RENAME v TO w;
@as ann ALTER TABLE t RENAME TO u;
GRANT DROP ON t TO ann;
@as ann ALTER TABLE t RENAME TO u;
GRANT CREATE ON KEYSPACE $KS TO ann;
@as ann ALTER TABLE t RENAME TO u;

# Grants and masks follow the table, and whoever renames it gains nothing.
@as bob SELECT * FROM u;
@as ann SELECT * FROM u;
LIST ALL PERMISSIONS OF ann;

# The grants do not stay with the old name.
CREATE TABLE t (p int PRIMARY KEY);
@as bob SELECT * FROM t;
LIST ALL PERMISSIONS OF bob;

# Nor do they when two tables swap their names.
BEGIN SCHEMA BATCH ALTER TABLE u RENAME TO swap; ALTER TABLE t RENAME TO u; ALTER TABLE swap RENAME TO t; APPLY BATCH;
@as bob SELECT * FROM t;
@as bob SELECT * FROM u;
