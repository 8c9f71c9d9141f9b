# Roles, their options, and who may change them.
CREATE ROLE ann WITH PASSWORD = '$PASSWORD' AND LOGIN = true;
-- ok
CREATE USER bob WITH PASSWORD '$PASSWORD';
-- ok
CREATE ROLE staff;
-- ok
CREATE ROLE 'Head Office' WITH SUPERUSER = true AND ACCESS TO ALL DATACENTERS AND ACCESS FROM ALL CIDRS;
-- ok
CREATE ROLE ann WITH PASSWORD = '$PASSWORD';
-- error INVALID: Role ann already exists (line 1:12 'ann') [errors#definition]
CREATE ROLE IF NOT EXISTS ann;
-- ok
CREATE ROLE twice WITH LOGIN = true AND LOGIN = false;
-- error SYNTAX_ERROR: Multiple definitions for one option of a role [errors#definition]
ALTER ROLE nobody WITH PASSWORD = '$PASSWORD';
-- error INVALID: Role nobody doesn't exist (line 1:11 'nobody') [errors#definition]
ALTER ROLE IF EXISTS nobody WITH LOGIN = true;
-- ok
ALTER ROLE ann;
-- error INVALID: ALTER ROLE can't be empty [errors#definition]
DROP ROLE nobody;
-- error INVALID: Role nobody doesn't exist (line 1:10 'nobody') [errors#definition]
DROP USER IF EXISTS nobody;
-- ok
LIST ROLES;
-- role text     | super boolean | login boolean | options map<text, text> | datacenters text
-- 'Head Office' | true          | false         | {}                      | 'ALL'
-- 'ann'         | false         | true          | {}                      | 'ALL'
-- 'bob'         | false         | true          | {}                      | 'ALL'
-- 'cassandra'   | true          | true          | {}                      | 'ALL'
-- 'staff'       | false         | false         | {}                      | 'ALL'
LIST USERS;
-- name text   | super boolean | datacenters text
-- 'ann'       | false         | 'ALL'
-- 'bob'       | false         | 'ALL'
-- 'cassandra' | true          | 'ALL'

# A failed login does not tell why.
LOGIN ann $PASSWORD;
-- ok
LOGIN ann $PASSWORD-wrong;
-- error BAD_CREDENTIALS: Username and/or password are incorrect [errors#unauthorized]
LOGIN nobody $PASSWORD;
-- error BAD_CREDENTIALS: Username and/or password are incorrect [errors#unauthorized]
LOGIN staff $PASSWORD;
-- error BAD_CREDENTIALS: Username and/or password are incorrect [errors#unauthorized]
CREATE ROLE moved WITH HASHED PASSWORD = '$2a$05$CCCCCCCCCCCCCCCCCCCCC.E5YPO9kmyuRGyh0XouQYb4YMJKvyOeW' AND LOGIN = true;
-- ok
LOGIN moved U*U;
-- ok
ALTER ROLE moved WITH LOGIN = false;
-- ok
LOGIN moved U*U;
-- error BAD_CREDENTIALS: Username and/or password are incorrect [errors#unauthorized]
ALTER ROLE moved WITH HASHED PASSWORD = '$PASSWORD';
-- error INVALID: Invalid hashed password value: expected bcrypt of cost 14 at most, or SHA crypt of 1000000 rounds at most, as `openssl passwd -6` prints it [errors#definition]

# No mistake shows a password.
CREATE ROLE typo WITH PASSWORD '$PASSWORD';
-- error SYNTAX_ERROR: line 1:31 expected '=' but found '***' [errors#syntax]
CREATE ROLE typo WITH PASSWORD = "$PASSWORD";
-- error SYNTAX_ERROR: line 1:33 expected a string but found '***' [errors#syntax]
CREATE ROLE typo WITH PASSWORD = $PASSWORD;
-- error SYNTAX_ERROR: line 1:33 expected a string but found '***' [errors#syntax]
CREATE ROLE typo WITH PASWORD = '$PASSWORD';
-- error SYNTAX_ERROR: line 1:22 did you mean PASSWORD? (expected PASSWORD, HASHED, GENERATED, LOGIN, SUPERUSER, OPTIONS or ACCESS but found 'PASWORD') [errors#syntax]
CREATE ROLE typo WITH PASSWORD = '$PASSWORD;
-- error SYNTAX_ERROR: line 1:33 unterminated string; to include a quote, double it [errors#syntax]

# Roles are granted to roles, without circles.
GRANT staff TO ann;
-- ok
GRANT ann TO bob;
-- ok
GRANT staff TO bob;
-- error INVALID: bob is a member of staff (line 1:15 'bob') [errors#definition]
GRANT bob TO staff;
-- error INVALID: bob is a member of staff (line 1:13 'staff') [errors#definition]
GRANT ann TO ann;
-- error INVALID: ann is a member of ann (line 1:13 'ann') [errors#definition]
GRANT nobody TO ann;
-- error INVALID: Role nobody doesn't exist (line 1:6 'nobody') [errors#definition]
REVOKE staff FROM bob;
-- error INVALID: bob is not a member of staff (line 1:18 'bob') [errors#definition]
LIST ROLES OF bob;
-- role text | super boolean | login boolean | options map<text, text> | datacenters text
-- 'ann'     | false         | true          | {}                      | 'ALL'
-- 'bob'     | false         | true          | {}                      | 'ALL'
-- 'staff'   | false         | false         | {}                      | 'ALL'
LIST ROLES OF bob NORECURSIVE;
-- role text | super boolean | login boolean | options map<text, text> | datacenters text
-- 'ann'     | false         | true          | {}                      | 'ALL'
-- 'bob'     | false         | true          | {}                      | 'ALL'
LIST ROLES OF nobody;
-- error INVALID: Role nobody doesn't exist (line 1:14 'nobody') [errors#definition]
@as ann LIST ROLES;
-- role text | super boolean | login boolean | options map<text, text> | datacenters text
-- 'ann'     | false         | true          | {}                      | 'ALL'
-- 'staff'   | false         | false         | {}                      | 'ALL'
@as ann LIST ROLES OF bob;
-- error UNAUTHORIZED: User ann has no DESCRIBE permission on <all roles> or any of its parents [errors#unauthorized]

# Of its own role anybody changes the password, and nothing else.
@as ann ALTER ROLE ann WITH PASSWORD = '$PASSWORD-new';
-- ok
LOGIN ann $PASSWORD;
-- error BAD_CREDENTIALS: Username and/or password are incorrect [errors#unauthorized]
LOGIN ann $PASSWORD-new;
-- ok
@as ann ALTER ROLE ann WITH LOGIN = false;
-- error UNAUTHORIZED: Only superusers can alter more of their own role than its password [errors#unauthorized]
@as ann ALTER ROLE ann WITH SUPERUSER = true;
-- error UNAUTHORIZED: Only superusers can alter superuser status [errors#unauthorized]
@as ann ALTER ROLE bob WITH PASSWORD = '$PASSWORD';
-- error UNAUTHORIZED: User ann has no ALTER permission on <role bob> or any of its parents [errors#unauthorized]
ALTER ROLE cassandra WITH SUPERUSER = false;
-- error UNAUTHORIZED: You aren't allowed to alter your own superuser status or that of a role granted to you [errors#unauthorized]
DROP ROLE cassandra;
-- error INVALID: Cannot DROP primary role for current login (line 1:10 'cassandra') [errors#definition]

# Who makes a role may manage it. Nobody but a superuser touches one.
GRANT CREATE ON ALL ROLES TO ann;
-- ok
@as ann CREATE ROLE intern;
-- ok
LIST ALL ON ROLE intern OF ann NORECURSIVE;
-- role text | username text | resource text   | permission text
-- 'ann'     | 'ann'         | '<role intern>' | 'ALTER'
-- 'ann'     | 'ann'         | '<role intern>' | 'DROP'
-- 'ann'     | 'ann'         | '<role intern>' | 'AUTHORIZE'
-- 'ann'     | 'ann'         | '<role intern>' | 'DESCRIBE'
@as ann DROP ROLE intern;
-- ok
LIST ALL OF ann;
-- role text | username text | resource text | permission text
-- 'ann'     | 'ann'         | '<all roles>' | 'CREATE'
GRANT ALL ON ALL ROLES TO ann;
-- ok
-- warning: Role 'ann' was already granted CREATE on <all roles>
@as ann CREATE ROLE boss WITH SUPERUSER = true;
-- error UNAUTHORIZED: Only superusers can create a role with superuser status [errors#unauthorized]
@as ann DROP ROLE 'Head Office';
-- error UNAUTHORIZED: Only superusers can alter, drop, grant or revoke a role with superuser status [errors#unauthorized]
@as ann GRANT 'Head Office' TO ann;
-- differs from Cassandra: Only a superuser can alter or grant a superuser, or set a hashed password.
-- error UNAUTHORIZED: Only superusers can alter, drop, grant or revoke a role with superuser status [errors#unauthorized]
@as ann ALTER ROLE cassandra WITH PASSWORD = '$PASSWORD';
-- differs from Cassandra: Only a superuser can alter or grant a superuser, or set a hashed password.
-- error UNAUTHORIZED: Only superusers can alter, drop, grant or revoke a role with superuser status [errors#unauthorized]
@as ann ALTER ROLE moved WITH HASHED PASSWORD = '$2a$05$CCCCCCCCCCCCCCCCCCCCC.E5YPO9kmyuRGyh0XouQYb4YMJKvyOeW';
-- differs from Cassandra: Only a superuser can alter or grant a superuser, or set a hashed password.
-- error UNAUTHORIZED: Only superusers can set a hashed password [errors#unauthorized]
GRANT 'Head Office' TO staff;
-- ok
@as bob CREATE ROLE boss WITH SUPERUSER = true;
-- ok
LIST USERS;
-- name text   | super boolean | datacenters text
-- 'ann'       | true          | 'ALL'
-- 'bob'       | true          | 'ALL'
-- 'cassandra' | true          | 'ALL'

# Certificates name roles by identities.
ADD IDENTITY 'spiffe://example.com/ann' TO ROLE 'ann';
-- ok
ADD IDENTITY 'spiffe://example.com/ann' TO ROLE 'bob';
-- error INVALID: Identity spiffe://example.com/ann already exists (line 1:13 ''spiffe://example.com/ann'') [errors#definition]
ADD IDENTITY IF NOT EXISTS 'spiffe://example.com/ann' TO ROLE 'ann';
-- ok
ADD IDENTITY 'spiffe://example.com/other' TO ROLE 'nobody';
-- error INVALID: Role nobody doesn't exist (line 1:50 ''nobody'') [errors#definition]
DROP IDENTITY 'spiffe://example.com/ann';
-- ok
DROP IDENTITY 'spiffe://example.com/ann';
-- error INVALID: Identity spiffe://example.com/ann doesn't exist (line 1:14 ''spiffe://example.com/ann'') [errors#definition]
DROP IDENTITY IF EXISTS 'spiffe://example.com/ann';
-- ok

# A role that is dropped leaves nothing to the next of its name, and its sessions notice.
DROP ROLE ann;
-- ok
@as ann SELECT key FROM system.local;
-- differs from Cassandra: Open sessions lose all access when their role is dropped or loses `LOGIN`.
-- error UNAUTHORIZED: User ann is not permitted to log in any more [errors#unauthorized]
CREATE ROLE ann;
-- ok
LIST ROLES OF bob;
-- role text | super boolean | login boolean | options map<text, text> | datacenters text
-- 'bob'     | false         | true          | {}                      | 'ALL'
LIST ALL OF ann;
-- ok

ALTER ROLE ann WITH OPTIONS = {'desk': 12, 'team': 'shop'};
-- differs from Cassandra: Role `OPTIONS` are stored and listed.
-- ok
ALTER ROLE ann WITH OPTIONS = {'team': 'bank'};
-- differs from Cassandra: Role `OPTIONS` are stored and listed.
-- ok
LIST ROLES OF ann;
-- differs from Cassandra: Role `OPTIONS` are stored and listed.
-- role text | super boolean | login boolean | options map<text, text> | datacenters text
-- 'ann'     | false         | false         | {'team': 'bank'}        | 'ALL'
CREATE ROLE near WITH ACCESS TO DATACENTERS {'datacenter1'};
-- ok
DROP ROLE near;
-- ok
CREATE ROLE near WITH ACCESS FROM CIDRS {'office'};
-- error INVALID: CIDR group office doesn't exist; create it with nodetool updatecidrgroup [errors#definition]

# The name of a user keeps its capitals, that of a role does not.
CREATE USER AppUser WITH PASSWORD '$PASSWORD';
-- ok
LOGIN AppUser $PASSWORD;
-- ok
ALTER USER AppUser NOSUPERUSER;
-- ok
DROP ROLE AppUser;
-- error INVALID: Role appuser doesn't exist (line 1:10 'AppUser') [errors#definition]
DROP USER AppUser;
-- ok

# No name is empty.
CREATE ROLE '';
-- error INVALID: The name of a role, identity or service level can't be an empty string (line 1:12 '''') [errors#definition]
CREATE ROLE IF NOT EXISTS $$$$;
-- error INVALID: The name of a role, identity or service level can't be an empty string (line 1:26 '$$$$') [errors#definition]
CREATE USER '';
-- error INVALID: The name of a role, identity or service level can't be an empty string (line 1:12 '''') [errors#definition]
ALTER ROLE IF EXISTS '' WITH LOGIN = true;
-- error INVALID: The name of a role, identity or service level can't be an empty string (line 1:21 '''') [errors#definition]
ALTER USER '' NOSUPERUSER;
-- error INVALID: The name of a role, identity or service level can't be an empty string (line 1:11 '''') [errors#definition]
DROP ROLE IF EXISTS '';
-- error INVALID: The name of a role, identity or service level can't be an empty string (line 1:20 '''') [errors#definition]
DROP USER '';
-- error INVALID: The name of a role, identity or service level can't be an empty string (line 1:10 '''') [errors#definition]
GRANT '' TO cassandra;
-- error INVALID: The name of a role, identity or service level can't be an empty string (line 1:6 '''') [errors#definition]
REVOKE cassandra FROM '';
-- error INVALID: The name of a role, identity or service level can't be an empty string (line 1:22 '''') [errors#definition]
GRANT SELECT ON ALL KEYSPACES TO '';
-- error INVALID: The name of a role, identity or service level can't be an empty string (line 1:33 '''') [errors#definition]
REVOKE ALTER ON ROLE '' FROM cassandra;
-- error INVALID: The name of a role, identity or service level can't be an empty string (line 1:21 '''') [errors#definition]
LIST ROLES OF '';
-- error INVALID: The name of a role, identity or service level can't be an empty string (line 1:14 '''') [errors#definition]
LIST ALL PERMISSIONS OF '';
-- error INVALID: The name of a role, identity or service level can't be an empty string (line 1:24 '''') [errors#definition]
ADD IDENTITY '' TO ROLE 'cassandra';
-- error INVALID: The name of a role, identity or service level can't be an empty string (line 1:13 '''') [errors#definition]
ADD IDENTITY 'spiffe://a' TO ROLE '';
-- error INVALID: The name of a role, identity or service level can't be an empty string (line 1:34 '''') [errors#definition]
DROP IDENTITY IF EXISTS '';
-- error INVALID: The name of a role, identity or service level can't be an empty string (line 1:24 '''') [errors#definition]
