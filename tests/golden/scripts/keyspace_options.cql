# Keyspaces: options, defaults, warnings.
CREATE KEYSPACE $KS_1 WITH replication = {'class': 'LocalStrategy'};
-- error INVALID: Unable to use given strategy class: LocalStrategy is reserved for internal use. (line 1:47 'replication') [errors#definition]
CREATE KEYSPACE $KS_default;
-- differs from Cassandra: Replication has a default.
-- created keyspace $KS_default
-- warning: keyspace $KS_default names no replication, and gets {'class': 'NetworkTopologyStrategy', 'datacenter1': 1}; raise it with ALTER KEYSPACE when you add nodes
DROP KEYSPACE $KS_default;
-- differs from Cassandra: Replication has a default.
-- dropped keyspace $KS_default
CREATE KEYSPACE $KS_1 WITH replication = {'replication_factor': 1};
-- error CONFIG_ERROR: Missing replication strategy class (line 1:47 'replication') [errors#definition]
CREATE KEYSPACE $KS_1 WITH replication = {'class': 'NoSuch', 'replication_factor': 1};
-- error CONFIG_ERROR: Unable to find replication strategy class 'NoSuch' (line 1:47 'replication'); choose one of NetworkTopologyStrategy, SimpleStrategy, EverywhereStrategy [errors#definition]
CREATE KEYSPACE $KS_1 WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 'a'};
-- error CONFIG_ERROR: Replication factor of 'replication_factor' must be a number from 0 to 1000, found 'a' (line 1:47 'replication') [errors#definition]
CREATE KEYSPACE $KS_1 WITH replication = {'class': 'SimpleStrategy', 'replication_factor': -1};
-- error CONFIG_ERROR: Replication factor of 'replication_factor' must be a number from 0 to 1000, found '-1' (line 1:47 'replication') [errors#definition]
CREATE KEYSPACE $KS_1 WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 0};
-- created keyspace $KS_1
DROP KEYSPACE IF EXISTS $KS_1;
-- dropped keyspace $KS_1
CREATE KEYSPACE $KS_1 WITH replication = {'class': 'SimpleStrategy'};
-- created keyspace $KS_1
SELECT replication FROM system_schema.keyspaces WHERE keyspace_name = '$KS_1';
-- replication map<text, text>
-- {'class': 'org.apache.cassandra.locator.SimpleStrategy', 'replication_factor': '1'}
DROP KEYSPACE IF EXISTS $KS_1;
-- dropped keyspace $KS_1
CREATE KEYSPACE $KS_1 WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 3};
-- created keyspace $KS_1
-- warning: keyspace $KS_1 has replication factor 3, but there is 1 node; its tables get the missing replicas when nodes join
SELECT replication FROM system_schema.keyspaces WHERE keyspace_name = '$KS_1';
-- replication map<text, text>
-- {'class': 'org.apache.cassandra.locator.SimpleStrategy', 'replication_factor': '3'}
ALTER KEYSPACE $KS_1 WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 5};
-- updated keyspace $KS_1
-- warning: keyspace $KS_1 has replication factor 5, but there is 1 node; its tables get the missing replicas when nodes join
DROP KEYSPACE IF EXISTS $KS_1;
-- dropped keyspace $KS_1
CREATE KEYSPACE $KS_1 WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1, 'x': 1};
-- error CONFIG_ERROR: Unrecognized strategy option {x} passed to SimpleStrategy (line 1:47 'replication') [errors#definition]
CREATE KEYSPACE $KS_1 WITH replication = {'class': 'SimpleStrategy', 'replication_factor': '3/1'};
-- error CONFIG_ERROR: Replication factor of 'replication_factor' must be a number from 0 to 1000, found '3/1' (line 1:47 'replication') [errors#definition]
CREATE KEYSPACE $KS_1 WITH replication = {'class': 'NetworkTopologyStrategy'};
-- created keyspace $KS_1
SELECT replication FROM system_schema.keyspaces WHERE keyspace_name = '$KS_1';
-- replication map<text, text>
-- {'class': 'org.apache.cassandra.locator.NetworkTopologyStrategy', 'datacenter1': '1'}
DROP KEYSPACE IF EXISTS $KS_1;
-- dropped keyspace $KS_1
CREATE KEYSPACE $KS_1 WITH replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 2};
-- created keyspace $KS_1
-- warning: keyspace $KS_1 has replication factor 2, but there is 1 node in datacenter1; its tables get the missing replicas when nodes join
SELECT replication FROM system_schema.keyspaces WHERE keyspace_name = '$KS_1';
-- replication map<text, text>
-- {'class': 'org.apache.cassandra.locator.NetworkTopologyStrategy', 'datacenter1': '2'}
DROP KEYSPACE IF EXISTS $KS_1;
-- dropped keyspace $KS_1
CREATE KEYSPACE $KS_1 WITH replication = {'class': 'NetworkTopologyStrategy', 'datacenter1': 3};
-- created keyspace $KS_1
-- warning: keyspace $KS_1 has replication factor 3, but there is 1 node in datacenter1; its tables get the missing replicas when nodes join
DROP KEYSPACE IF EXISTS $KS_1;
-- dropped keyspace $KS_1
CREATE KEYSPACE $KS_1 WITH replication = {'class': 'NetworkTopologyStrategy', 'dc1': 3};
-- error CONFIG_ERROR: unknown data center 'dc1' (line 1:98 ''dc1''); known data centers: datacenter1 [errors#definition]
CREATE KEYSPACE $KS_1 WITH replication = {'class': 'NetworkTopologyStrategy', 'datacenter1': 0};
-- error CONFIG_ERROR: Configuration for at least one datacenter must be present (line 1:47 'replication') [errors#definition]
SELECT replication FROM system_schema.keyspaces WHERE keyspace_name = '$KS_1';
-- replication map<text, text>
-- (no rows)
DROP KEYSPACE IF EXISTS $KS_1;
-- ok
CREATE KEYSPACE $KS_1 WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1} AND nope = 1;
-- error SYNTAX_ERROR: Unknown property 'nope' (line 1:118 'nope') [errors#definition]
CREATE KEYSPACE $KS_1 WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1} AND replication = {'class': 'SimpleStrategy', 'replication_factor': 1};
-- error SYNTAX_ERROR: Multiple definitions for property 'replication' (line 1:118 'replication') [errors#definition]
CREATE KEYSPACE $KS_1 WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1} AND durable_writes = 'maybe';
-- error SYNTAX_ERROR: Invalid boolean value maybe for 'durable_writes': true or false is expected (line 1:118 'durable_writes') [errors#definition]
CREATE KEYSPACE $KS_1 WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1} AND durable_writes = 1;
-- created keyspace $KS_1
DROP KEYSPACE IF EXISTS $KS_1;
-- dropped keyspace $KS_1
CREATE KEYSPACE $KS_1 WITH replication = 'SimpleStrategy';
-- error SYNTAX_ERROR: Invalid value for property 'replication'. It should be a map, not SimpleStrategy (line 1:47 'replication') [errors#definition]
CREATE KEYSPACE $KS WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1};
-- error ALREADY_EXISTS ($KS.): Cannot add existing keyspace "$KS" (line 1:16 '$KS') [errors#definition]
ALTER KEYSPACE nosuchks WITH durable_writes = true;
-- error INVALID: Keyspace 'nosuchks' doesn't exist (line 1:15 'nosuchks') [errors#definition]
ALTER KEYSPACE IF EXISTS nosuchks WITH durable_writes = true;
-- ok
ALTER KEYSPACE $KS;
-- error SYNTAX_ERROR: ALTER KEYSPACE requires a WITH clause [errors#definition]
ALTER KEYSPACE $KS WITH nope = 1;
-- error SYNTAX_ERROR: Unknown property 'nope' (line 1:44 'nope') [errors#definition]
ALTER KEYSPACE $KS WITH replication = {'class': 'NetworkTopologyStrategy', 'dc1': 3};
-- error CONFIG_ERROR: unknown data center 'dc1' (line 1:95 ''dc1''); known data centers: datacenter1 [errors#definition]
ALTER KEYSPACE $KS WITH replication = {'class': 'LocalStrategy'};
-- error INVALID: Unable to use given strategy class: LocalStrategy is reserved for internal use. (line 1:44 'replication') [errors#definition]
DROP KEYSPACE IF EXISTS $KS_1;
-- ok

# Without a factor, that of before stays.
CREATE KEYSPACE $KS_kept WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 2};
-- created keyspace $KS_kept
-- warning: keyspace $KS_kept has replication factor 2, but there is 1 node; its tables get the missing replicas when nodes join
ALTER KEYSPACE $KS_kept WITH replication = {'class': 'SimpleStrategy'} AND durable_writes = false;
-- updated keyspace $KS_kept
-- warning: keyspace $KS_kept has replication factor 2, but there is 1 node; its tables get the missing replicas when nodes join
-- warning: the property 'durable_writes' is accepted but has no effect: all writes go to the commit log
SELECT replication FROM system_schema.keyspaces WHERE keyspace_name = '$KS_kept';
-- replication map<text, text>
-- {'class': 'org.apache.cassandra.locator.SimpleStrategy', 'replication_factor': '2'}
DROP KEYSPACE $KS_kept;
-- dropped keyspace $KS_kept
ALTER KEYSPACE system_auth WITH replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 1};
-- differs from Cassandra: You need not raise the replication of `system_auth`, `system_traces` or `system_distributed`, because every node stores all roles and traces.
-- ok
-- warning: system_auth needs no replication settings: every node stores all roles and traces. Nothing was changed
