-- What is compared. Each archive has these queries and its release's answers in answers.json.
SELECT JSON * FROM strong.accounts
SELECT JSON id, owner, writetime(owner) FROM kept.locks WHERE id IN (6, 7)
SELECT JSON * FROM kept.visits
SELECT JSON * FROM kept.users
SELECT JSON id FROM kept.users WHERE email = 'u9@example.com'
SELECT JSON id FROM kept.users WHERE email = 'new@example.com'
SELECT JSON id FROM kept.users WHERE age > 55
SELECT JSON id FROM kept.users WHERE tags CONTAINS 'all' AND age < 10
SELECT JSON id FROM kept.users WHERE name LIKE '%7 of%'
SELECT JSON * FROM kept.users_by_age
SELECT JSON p, c FROM kept.points ORDER BY v ANN OF [900.2, 1, 0.9] LIMIT 1
SELECT JSON p, c FROM kept.points ORDER BY v ANN OF [-49, 1, 0] LIMIT 1
SELECT JSON * FROM kept.documents
SELECT JSON * FROM kept.large
SELECT JSON p, body FROM kept.large WHERE body = 'second'
SELECT JSON * FROM kept.emptied
SELECT JSON * FROM kept.members
SELECT JSON id FROM kept.members WHERE email = 'new@example.com'
SELECT JSON * FROM kept.members_by_credit
SELECT JSON * FROM strong.payments
SELECT JSON * FROM kept.captured_scylla_cdc_log
SELECT JSON kept.total(amount) FROM kept.checked
SELECT JSON * FROM system_views.schema_comments WHERE object_type = 'COLUMN' AND keyspace_name = 'kept'
SELECT JSON * FROM system_views.schema_security_labels WHERE object_type = 'TABLE' AND keyspace_name = 'kept'
SELECT JSON * FROM system_views.schema_comments WHERE object_type = 'KEYSPACE' AND keyspace_name = 'kept'
SELECT JSON * FROM system_views.schema_comments WHERE object_type = 'FIELD' AND keyspace_name = 'shop'
SELECT JSON * FROM system.messina_constraints WHERE keyspace_name = 'kept' AND table_name = 'checked'
SELECT JSON * FROM system.messina_ttl_columns WHERE keyspace_name = 'kept' AND table_name = 'checked'
SELECT JSON * FROM system_schema.column_masks WHERE keyspace_name = 'kept'
SELECT JSON * FROM kept.checked
SELECT JSON * FROM kept.captured
SELECT JSON * FROM strong.captured
SELECT JSON * FROM strong.captured_scylla_cdc_log
SELECT JSON leader_data_center FROM system_schema.scylla_keyspaces WHERE keyspace_name = 'strong'
SELECT JSON c, p FROM kept.series
SELECT JSON compaction, compression, bloom_filter_fp_chance FROM system_schema.tables WHERE keyspace_name = 'kept' AND table_name = 'series'
SELECT JSON * FROM system.cidr_permissions
SELECT JSON * FROM system.network_permissions
SELECT JSON * FROM system_auth.cidr_groups
SELECT JSON * FROM strong.merged
SELECT JSON * FROM kept.followed
SELECT JSON * FROM system.messina_standby_tables
SELECT JSON column_name, type FROM system_schema.columns WHERE keyspace_name = 'kept' AND table_name = 'messina_standby'
