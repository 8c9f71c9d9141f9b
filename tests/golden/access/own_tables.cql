# What the node's own tables show of roles, and to whom.
CREATE USER ann WITH PASSWORD '$PASSWORD';
-- ok
CREATE ROLE staff;
-- ok
GRANT staff TO ann;
-- ok
GRANT MODIFY ON ALL KEYSPACES TO staff;
-- ok
SELECT description FROM system.group0_history LIMIT 4;
-- description text
-- 'GRANT MODIFY ON ALL KEYSPACES TO staff;'
-- 'GRANT staff TO ann;'
-- 'CREATE ROLE staff;'
-- 'CREATE USER ann WITH PASSWORD ''***'';'
SELECT * FROM system.scylla_local WHERE key IN ('auth_version', 'service_level_version');
-- key text                | value text
-- 'auth_version'          | '2'
-- 'service_level_version' | '2'
SELECT role, can_login, is_superuser, member_of FROM system.roles;
-- role text   | can_login boolean | is_superuser boolean | member_of set<text>
-- 'cassandra' | true              | true                 | null
-- 'ann'       | true              | false                | {'staff'}
-- 'staff'     | false             | false                | null
SELECT * FROM system.role_members;
-- role text | member text
-- 'staff'   | 'ann'
SELECT * FROM system.role_permissions WHERE role = 'staff';
-- role text | resource text | permissions set<text>
-- 'staff'   | 'data'        | {'MODIFY'}
@as ann SELECT salted_hash FROM system.roles;
-- error UNAUTHORIZED: User ann has no SELECT permission on <table system.roles> or any of its parents [errors#unauthorized]
@as ann UPDATE system.config SET value = 'none' WHERE name = 'audit';
-- error UNAUTHORIZED: Only superusers can change options [errors#unauthorized]
UPDATE system.roles SET is_superuser = true WHERE role = 'ann';
-- error UNAUTHORIZED: system.roles is a system table and is not user-modifiable (line 1:7 'system.roles') [errors#write]
DROP TABLE system.roles;
-- error UNAUTHORIZED: system keyspace is not user-modifiable. (line 1:11 'system') [errors#unauthorized]
TRUNCATE system.audit_log;
-- error UNAUTHORIZED: system.audit_log is a system table and is not user-modifiable (line 1:9 'system.audit_log') [errors#unauthorized]
SELECT connection_stage, ssl_enabled FROM system_views.clients WHERE username = 'ann' ALLOW FILTERING;
-- connection_stage text | ssl_enabled boolean
-- 'ready'               | false
DROP ROLE staff;
-- ok
SELECT * FROM system.role_members;
-- role text | member text
-- (no rows)

# The audit trail, of one table.
CREATE TABLE a (p int PRIMARY KEY);
-- created table $KS.a
CREATE TABLE b (p int PRIMARY KEY);
-- created table $KS.b
CREATE USER bob WITH PASSWORD '$PASSWORD';
-- ok
GRANT MODIFY ON KEYSPACE $KS TO bob;
-- ok
UPDATE system.config SET value = '$KS.a' WHERE name = 'audit_tables';
-- ok
UPDATE system.config SET value = 'AUTH,DCL,DML' WHERE name = 'audit_categories';
-- ok
LOGIN bob $PASSWORD-wrong;
-- error BAD_CREDENTIALS: Username and/or password are incorrect [errors#unauthorized]
@as bob INSERT INTO a (p) VALUES (1);
-- ok
@as bob INSERT INTO b (p) VALUES (1);
-- ok
@as bob SELECT * FROM a;
-- error UNAUTHORIZED: User bob has no SELECT permission on <table $KS.a> or any of its parents [errors#unauthorized]
@as bob TRUNCATE system.audit_log;
-- error UNAUTHORIZED: system.audit_log is a system table and is not user-modifiable (line 1:9 'system.audit_log') [errors#unauthorized]
@as bob EXPLAIN LIST ROLES;
-- error INVALID: LIST ROLES has no plan to explain (line 1:0 'EXPLAIN LIST ROLES') [errors#invalid]
@as bob ALTER USER bob WITH PASSWORD '$PASSWORD';
-- ok
SELECT category, table_name, operation, error FROM system.audit_log WHERE username = 'bob' ALLOW FILTERING;
-- category text | table_name text | operation text                          | error boolean
-- 'AUTH'        | null            | 'LOGIN'                                 | true
-- 'AUTH'        | null            | 'LOGIN'                                 | false
-- 'DML'         | 'a'             | 'INSERT INTO a (p) VALUES (1);'         | false
-- 'AUTH'        | 'a'             | 'SELECT * FROM a;'                      | true
-- 'AUTH'        | null            | 'TRUNCATE system.audit_log;'            | true
-- 'DCL'         | null            | 'ALTER USER bob WITH PASSWORD ''***'';' | false
