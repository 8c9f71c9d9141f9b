# Guardrails warn or refuse, and name their option.
UPDATE system.config SET value = '2' WHERE name = 'minimum_replication_factor_fail_threshold';
-- ok
UPDATE system.config SET value = '3' WHERE name = 'minimum_replication_factor_warn_threshold';
-- ok
UPDATE system.config SET value = '3' WHERE name = 'maximum_replication_factor_warn_threshold';
-- ok
UPDATE system.config SET value = '4' WHERE name = 'maximum_replication_factor_fail_threshold';
-- ok
CREATE KEYSPACE g WITH replication = {'class': 'NetworkTopologyStrategy', 'datacenter1': 1};
-- error CONFIG_ERROR: A replication factor of 1 is forbidden by the guardrail minimum_replication_factor_fail_threshold (line 1:23 'replication') [errors#definition]
CREATE KEYSPACE g WITH replication = {'class': 'NetworkTopologyStrategy', 'datacenter1': 2};
-- created keyspace g
-- warning: keyspace g has replication factor 2, but there is 1 node in datacenter1; its tables get the missing replicas when nodes join
-- warning: A replication factor of 2 is not recommended by the guardrail minimum_replication_factor_warn_threshold
ALTER KEYSPACE g WITH replication = {'class': 'NetworkTopologyStrategy', 'datacenter1': 4};
-- updated keyspace g
-- warning: keyspace g has replication factor 4, but there is 1 node in datacenter1; its tables get the missing replicas when nodes join
-- warning: A replication factor of 4 is not recommended by the guardrail maximum_replication_factor_warn_threshold
ALTER KEYSPACE g WITH replication = {'class': 'NetworkTopologyStrategy', 'datacenter1': 5};
-- error CONFIG_ERROR: A replication factor of 5 is forbidden by the guardrail maximum_replication_factor_fail_threshold (line 1:22 'replication') [errors#definition]
UPDATE system.config SET value = 'SimpleStrategy' WHERE name = 'replication_strategy_fail_list';
-- ok
ALTER KEYSPACE g WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 3};
-- error CONFIG_ERROR: SimpleStrategy is forbidden by the guardrail replication_strategy_fail_list (line 1:22 'replication') [errors#definition]
# What was there before may stay.
ALTER KEYSPACE $KS WITH durable_writes = false;
-- updated keyspace $KS
-- warning: the property 'durable_writes' is accepted but has no effect: all writes go to the commit log

UPDATE system.config SET value = '50' WHERE name = 'twcs_max_window_count';
-- ok
UPDATE system.config SET value = 'warn' WHERE name = 'restrict_twcs_without_default_ttl';
-- ok
UPDATE system.config SET value = 'false' WHERE name = 'enable_create_table_with_compact_storage';
-- ok
CREATE TABLE t (p int PRIMARY KEY, s set<int>) WITH compaction = {'class': 'TimeWindowCompactionStrategy', 'compaction_window_unit': 'HOURS', 'compaction_window_size': 1};
-- created table $KS.t
-- warning: TimeWindowCompactionStrategy without default_time_to_live is not recommended by the guardrail restrict_twcs_without_default_ttl
ALTER TABLE t WITH default_time_to_live = 180000;
-- updated table $KS.t
ALTER TABLE t WITH default_time_to_live = 180001;
-- error CONFIG_ERROR: A default_time_to_live of 51 time windows is forbidden by the guardrail twcs_max_window_count [errors#definition]
CREATE TABLE old (p int PRIMARY KEY, v int) WITH COMPACT STORAGE;
-- error INVALID: COMPACT STORAGE is forbidden by the guardrail enable_create_table_with_compact_storage [errors#definition]

UPDATE system.config SET value = '2' WHERE name = 'large_collection_elements_fail_threshold';
-- ok
INSERT INTO t (p, s) VALUES (1, {1, 2, 3});
-- ok
ALTER TABLE t WITH large_data_guardrails_enabled = true;
-- updated table $KS.t
INSERT INTO t (p, s) VALUES (1, {1, 2});
-- ok
-- warning: A write of 2 elements is not recommended by the guardrail large_collection_elements_fail_threshold
INSERT INTO t (p, s) VALUES (1, {1, 2, 3});
-- error INVALID: A write of 3 elements is forbidden by the guardrail large_collection_elements_fail_threshold [errors#limit]
# The statements of a batch add up; what is deleted does not count.
BEGIN BATCH UPDATE t SET s = s + {1, 2} WHERE p = 1; UPDATE t SET s = s + {3} WHERE p = 1 APPLY BATCH;
-- error INVALID: A write of 3 elements is forbidden by the guardrail large_collection_elements_fail_threshold [errors#limit]
UPDATE system.config SET value = '2' WHERE name = 'rows_count_fail_threshold';
-- ok
CREATE TABLE wide (p int, c int, v int, PRIMARY KEY (p, c)) WITH large_data_guardrails_enabled = true;
-- created table $KS.wide
UPDATE wide SET v = 1 WHERE p = 1 AND c IN (1, 2, 3);
-- error INVALID: A write of 3 rows is forbidden by the guardrail rows_count_fail_threshold [errors#limit]
DELETE FROM wide WHERE p = 1 AND c IN (1, 2, 3);
-- ok
ALTER TABLE t WITH large_data_guardrails_enabled = false;
-- updated table $KS.t
INSERT INTO t (p, s) VALUES (1, {1, 2, 3});
-- ok

UPDATE system.config SET value = 'ALL' WHERE name = 'write_consistency_levels_warned';
-- ok
UPDATE system.config SET value = 'ONE,ENY' WHERE name = 'write_consistency_levels_disallowed';
-- error INVALID: cannot parse option value: write_consistency_levels_disallowed: `ENY` is not one of ANY, ONE, TWO, THREE, QUORUM, ALL, LOCAL_QUORUM, EACH_QUORUM, SERIAL, LOCAL_SERIAL, LOCAL_ONE [errors#invalid]
UPDATE system.config SET value = 'ONE,ANY' WHERE name = 'write_consistency_levels_disallowed';
-- ok
@consistency ALL DELETE FROM t WHERE p = 1;
-- ok
-- warning: A write at consistency level ALL is not recommended by the guardrail write_consistency_levels_warned
BEGIN BATCH INSERT INTO t (p) VALUES (1) APPLY BATCH;
-- error INVALID: A write at consistency level ONE is forbidden by the guardrail write_consistency_levels_disallowed [errors#limit]
UPDATE system.config SET value = '' WHERE name = 'write_consistency_levels_disallowed';
-- ok
INSERT INTO t (p) VALUES (1);
-- ok
