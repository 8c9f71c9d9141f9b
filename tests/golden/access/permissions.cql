# Permissions reach down their resources, and go with them.
CREATE USER 'ann' WITH PASSWORD '$PASSWORD';
-- ok
CREATE ROLE staff;
-- ok
GRANT staff TO ann;
-- ok
CREATE TABLE a (p int PRIMARY KEY);
-- created table $KS.a
CREATE TABLE b (p int PRIMARY KEY);
-- created table $KS.b
@as ann SELECT key FROM system.local;
-- key text
-- 'local'
@as ann SELECT * FROM a;
-- error UNAUTHORIZED: User ann has no SELECT permission on <table $KS.a> or any of its parents [errors#unauthorized]
GRANT SELECT ON a TO ann;
-- ok
GRANT SELECT ON a TO ann;
-- ok
-- warning: Role 'ann' was already granted SELECT on <table $KS.a>
@as ann SELECT * FROM a;
-- p int
-- (no rows)
@as ann SELECT * FROM system_auth.roles;
-- error UNAUTHORIZED: User ann has no SELECT permission on <table system_auth.roles> or any of its parents [errors#unauthorized]
SELECT * FROM system_auth.role_permissions WHERE role = 'ann';
-- role text | resource text | permissions set<text>
-- 'ann'     | 'data/$KS/a'  | {'SELECT'}
@as ann SELECT * FROM b;
-- error UNAUTHORIZED: User ann has no SELECT permission on <table $KS.b> or any of its parents [errors#unauthorized]
@as ann INSERT INTO a (p) VALUES (1);
-- error UNAUTHORIZED: User ann has no MODIFY permission on <table $KS.a> or any of its parents [errors#unauthorized]
GRANT MODIFY, ALTER ON KEYSPACE $KS TO staff;
-- ok
@as ann INSERT INTO a (p) VALUES (1);
-- ok
GRANT SELECT ON ALL TABLES IN KEYSPACE $KS TO ann;
-- ok
@as ann SELECT * FROM b;
-- p int
-- (no rows)
@as ann LIST ALL PERMISSIONS OF ann;
-- role text | username text | resource text         | permission text
-- 'ann'     | 'ann'         | '<all tables in $KS>' | 'SELECT'
-- 'ann'     | 'ann'         | '<table $KS.a>'       | 'SELECT'
-- 'staff'   | 'staff'       | '<keyspace $KS>'      | 'ALTER'
-- 'staff'   | 'staff'       | '<keyspace $KS>'      | 'MODIFY'
LIST ALL OF ann NORECURSIVE;
-- role text | username text | resource text         | permission text
-- 'ann'     | 'ann'         | '<all tables in $KS>' | 'SELECT'
-- 'ann'     | 'ann'         | '<table $KS.a>'       | 'SELECT'
-- 'staff'   | 'staff'       | '<keyspace $KS>'      | 'ALTER'
-- 'staff'   | 'staff'       | '<keyspace $KS>'      | 'MODIFY'
LIST SELECT ON b OF ann;
-- role text | username text | resource text         | permission text
-- 'ann'     | 'ann'         | '<all tables in $KS>' | 'SELECT'
LIST ALL ON a OF ann NORECURSIVE;
-- role text | username text | resource text   | permission text
-- 'ann'     | 'ann'         | '<table $KS.a>' | 'SELECT'
@as ann LIST ALL PERMISSIONS;
-- error UNAUTHORIZED: User ann has no DESCRIBE permission on <all roles> or any of its parents [errors#unauthorized]
@as ann LIST ALL OF cassandra;
-- error UNAUTHORIZED: User ann has no DESCRIBE permission on <role cassandra> or any of its parents [errors#unauthorized]
LIST ALL ON missing;
-- error INVALID: Resource <table $KS.missing> doesn't exist (line 1:12 'missing') [errors#definition]
GRANT SELECT ON missing TO ann;
-- error INVALID: Resource <table $KS.missing> doesn't exist (line 1:16 'missing') [errors#definition]
GRANT SELECT ON a TO nobody;
-- error INVALID: Role nobody doesn't exist (line 1:21 'nobody') [errors#definition]
GRANT EXECUTE ON a TO ann;
-- differs from Cassandra: A permission that does not apply to its resource returns INVALID, not SYNTAX_ERROR.
-- error INVALID: Resource <table $KS.a> does not support any of the requested permissions; it supports ALTER, DROP, SELECT, MODIFY, AUTHORIZE, UNMASK, SELECT_MASKED [errors#definition]

# What was prepared, by whomever, is checked whenever it runs; a batch as a whole.
PREPARE to_a AS INSERT INTO $KS.a (p) VALUES (?);
-- prepared (p int [key 0])
@as ann PREPARE to_b AS INSERT INTO $KS.b (p) VALUES (?);
-- prepared (p int [key 0])
@as ann EXECUTE to_b (1);
-- ok
REVOKE MODIFY ON KEYSPACE $KS FROM staff;
-- ok
REVOKE MODIFY ON KEYSPACE $KS FROM staff;
-- ok
-- warning: Role 'staff' was not granted MODIFY on <keyspace $KS>
@as ann EXECUTE to_b (2);
-- error UNAUTHORIZED: User ann has no MODIFY permission on <table $KS.b> or any of its parents [errors#unauthorized]
GRANT MODIFY ON a TO ann;
-- ok
@as ann BATCH LOGGED to_a (3), to_b (3);
-- error UNAUTHORIZED: User ann has no MODIFY permission on <table $KS.b> or any of its parents [errors#unauthorized]
@as ann BEGIN BATCH INSERT INTO a (p) VALUES (4); INSERT INTO b (p) VALUES (4); APPLY BATCH;
-- error UNAUTHORIZED: User ann has no MODIFY permission on <table $KS.b> or any of its parents [errors#unauthorized]
SELECT * FROM a;
-- p int
-- 1

# Nobody hands on more than they have.
GRANT AUTHORIZE ON b TO ann;
-- ok
@as ann GRANT SELECT ON b TO staff;
-- ok
@as ann GRANT MODIFY ON b TO staff;
-- error UNAUTHORIZED: User ann has no MODIFY permission on <table $KS.b> or any of its parents [errors#unauthorized]
DROP TABLE a;
-- dropped table $KS.a
DROP TABLE b;
-- dropped table $KS.b
CREATE TABLE a (p int PRIMARY KEY);
-- created table $KS.a
@as ann INSERT INTO a (p) VALUES (1);
-- error UNAUTHORIZED: User ann has no MODIFY permission on <table $KS.a> or any of its parents [errors#unauthorized]
REVOKE ALL ON ALL TABLES IN KEYSPACE $KS FROM ann;
-- ok
-- warning: Role 'ann' was not granted CREATE, ALTER, DROP, MODIFY, AUTHORIZE, UNMASK, SELECT_MASKED on <all tables in $KS>
REVOKE staff FROM ann;
-- ok
LIST ALL OF ann;
-- ok

# The creator's rights; a keyspace takes all of its own along, and none of its neighbour's.
GRANT CREATE ON ALL KEYSPACES TO ann;
-- ok
@as ann CREATE KEYSPACE $KS_own WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1};
-- created keyspace $KS_own
@as ann CREATE TABLE $KS_own.t (p int PRIMARY KEY);
-- created table $KS_own.t
@as ann CREATE TABLE IF NOT EXISTS a (p int PRIMARY KEY);
-- ok
LIST ALL OF ann;
-- role text | username text | resource text                | permission text
-- 'ann'     | 'ann'         | '<all keyspaces>'            | 'CREATE'
-- 'ann'     | 'ann'         | '<keyspace $KS_own>'         | 'CREATE'
-- 'ann'     | 'ann'         | '<keyspace $KS_own>'         | 'ALTER'
-- 'ann'     | 'ann'         | '<keyspace $KS_own>'         | 'DROP'
-- 'ann'     | 'ann'         | '<keyspace $KS_own>'         | 'SELECT'
-- 'ann'     | 'ann'         | '<keyspace $KS_own>'         | 'MODIFY'
-- 'ann'     | 'ann'         | '<keyspace $KS_own>'         | 'AUTHORIZE'
-- 'ann'     | 'ann'         | '<keyspace $KS_own>'         | 'UNMASK'
-- 'ann'     | 'ann'         | '<keyspace $KS_own>'         | 'SELECT_MASKED'
-- 'ann'     | 'ann'         | '<table $KS_own.t>'          | 'ALTER'
-- 'ann'     | 'ann'         | '<table $KS_own.t>'          | 'DROP'
-- 'ann'     | 'ann'         | '<table $KS_own.t>'          | 'SELECT'
-- 'ann'     | 'ann'         | '<table $KS_own.t>'          | 'MODIFY'
-- 'ann'     | 'ann'         | '<table $KS_own.t>'          | 'AUTHORIZE'
-- 'ann'     | 'ann'         | '<table $KS_own.t>'          | 'UNMASK'
-- 'ann'     | 'ann'         | '<table $KS_own.t>'          | 'SELECT_MASKED'
-- 'ann'     | 'ann'         | '<all functions in $KS_own>' | 'CREATE'
-- 'ann'     | 'ann'         | '<all functions in $KS_own>' | 'ALTER'
-- 'ann'     | 'ann'         | '<all functions in $KS_own>' | 'DROP'
-- 'ann'     | 'ann'         | '<all functions in $KS_own>' | 'AUTHORIZE'
-- 'ann'     | 'ann'         | '<all functions in $KS_own>' | 'EXECUTE'
CREATE KEYSPACE $KS_own0 WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1};
-- created keyspace $KS_own0
GRANT SELECT ON KEYSPACE $KS_own0 TO ann;
-- ok
@as ann DROP KEYSPACE $KS_own;
-- dropped keyspace $KS_own
GRANT ALL ON ALL FUNCTIONS TO ann;
-- ok
GRANT ALL ON ALL MBEANS TO ann;
-- ok
LIST ALL OF ann;
-- role text | username text | resource text         | permission text
-- 'ann'     | 'ann'         | '<all keyspaces>'     | 'CREATE'
-- 'ann'     | 'ann'         | '<keyspace $KS_own0>' | 'SELECT'
-- 'ann'     | 'ann'         | '<all functions>'     | 'CREATE'
-- 'ann'     | 'ann'         | '<all functions>'     | 'ALTER'
-- 'ann'     | 'ann'         | '<all functions>'     | 'DROP'
-- 'ann'     | 'ann'         | '<all functions>'     | 'AUTHORIZE'
-- 'ann'     | 'ann'         | '<all functions>'     | 'EXECUTE'
-- 'ann'     | 'ann'         | '<all mbeans>'        | 'SELECT'
-- 'ann'     | 'ann'         | '<all mbeans>'        | 'MODIFY'
-- 'ann'     | 'ann'         | '<all mbeans>'        | 'AUTHORIZE'
-- 'ann'     | 'ann'         | '<all mbeans>'        | 'DESCRIBE'
-- 'ann'     | 'ann'         | '<all mbeans>'        | 'EXECUTE'

# On system keyspaces only SELECT and ALTER are granted, unless they are virtual. Anything may be revoked.
CREATE ROLE watcher;
-- ok
GRANT MODIFY ON KEYSPACE system_auth TO watcher;
-- error UNAUTHORIZED: MODIFY cannot be granted on <keyspace system_auth>; system keyspaces support only SELECT and ALTER [errors#unauthorized]
GRANT ALL PERMISSIONS ON KEYSPACE system TO watcher;
-- error UNAUTHORIZED: CREATE, DROP, MODIFY, AUTHORIZE, UNMASK, SELECT_MASKED cannot be granted on <keyspace system>; system keyspaces support only SELECT and ALTER [errors#unauthorized]
GRANT CREATE ON ALL TABLES IN KEYSPACE system_traces TO watcher;
-- error UNAUTHORIZED: CREATE cannot be granted on <all tables in system_traces>; system keyspaces support only SELECT and ALTER [errors#unauthorized]
GRANT DROP ON system_schema.tables TO watcher;
-- error UNAUTHORIZED: DROP cannot be granted on <table system_schema.tables>; system keyspaces support only SELECT and ALTER [errors#unauthorized]
GRANT AUTHORIZE ON system_auth.roles TO watcher;
-- error UNAUTHORIZED: AUTHORIZE cannot be granted on <table system_auth.roles>; system keyspaces support only SELECT and ALTER [errors#unauthorized]
GRANT UNMASK ON KEYSPACE system_schema TO watcher;
-- error UNAUTHORIZED: UNMASK cannot be granted on <keyspace system_schema>; system keyspaces support only SELECT and ALTER [errors#unauthorized]
GRANT SELECT_MASKED ON system_traces.events TO watcher;
-- error UNAUTHORIZED: SELECT_MASKED cannot be granted on <table system_traces.events>; system keyspaces support only SELECT and ALTER [errors#unauthorized]
GRANT SELECT, MODIFY ON system.local TO watcher;
-- error UNAUTHORIZED: MODIFY cannot be granted on <table system.local>; system keyspaces support only SELECT and ALTER [errors#unauthorized]
GRANT MODIFY ON KEYSPACE system TO nobody;
-- error INVALID: Role nobody doesn't exist (line 1:35 'nobody') [errors#definition]
GRANT EXECUTE ON ALL FUNCTIONS IN KEYSPACE system TO watcher;
-- error INVALID: Altering permissions on builtin functions is not supported (line 1:43 'system'); they require no permissions [errors#definition]
REVOKE EXECUTE ON ALL FUNCTIONS IN KEYSPACE system FROM watcher;
-- error INVALID: Altering permissions on builtin functions is not supported (line 1:44 'system'); they require no permissions [errors#definition]
GRANT SELECT, ALTER ON KEYSPACE system_auth TO watcher;
-- ok
GRANT MODIFY ON KEYSPACE system_virtual_schema TO watcher;
-- ok
GRANT DROP ON system_views.clients TO watcher;
-- ok
REVOKE ALTER, MODIFY ON KEYSPACE system_auth FROM watcher;
-- ok
-- warning: Role 'watcher' was not granted MODIFY on <keyspace system_auth>
LIST ALL OF watcher;
-- role text | username text | resource text                      | permission text
-- 'watcher' | 'watcher'     | '<keyspace system_auth>'           | 'SELECT'
-- 'watcher' | 'watcher'     | '<table system_views.clients>'     | 'DROP'
-- 'watcher' | 'watcher'     | '<keyspace system_virtual_schema>' | 'MODIFY'

# Without SELECT a role changes lists, and is not told what they hold.
CREATE USER 'writer' WITH PASSWORD '$PASSWORD';
-- ok
CREATE TABLE lists (p int PRIMARY KEY, l list<int>);
-- created table $KS.lists
GRANT MODIFY ON lists TO writer;
-- ok
@as writer INSERT INTO lists (p, l) VALUES (1, [7, 42, 9]);
-- ok
@as writer UPDATE lists SET l = l - [42] WHERE p = 1;
-- ok
@as writer UPDATE lists SET l[0] = 8 WHERE p = 1;
-- ok
@as writer UPDATE lists SET l[5] = 0 WHERE p = 1;
-- error INVALID: List index 5 out of bound (line 1:19 '5'); list indexes start at 0 [errors#invalid]
@as writer DELETE l[5] FROM lists WHERE p = 2;
-- error INVALID: List index 5 out of bound (line 1:9 '5'); list indexes start at 0 [errors#invalid]
@as writer UPDATE lists USING TIMESTAMP 1 SET l = l - [9], l[1] = 0 WHERE p = 1;
-- differs from Cassandra: Without `SELECT`, a statement cannot both remove a list value and use a list index: the error would reveal the value.
-- error UNAUTHORIZED: removing elements by value and by index from the same list requires the SELECT permission (line 1:50 '1'); use two statements [errors#unauthorized]
SELECT l FROM lists;
-- l list<int>
-- [8, 9]
