# Prometheus alert rules for Messina: list this file in `rule_files`. They assume one scrape job for each cluster;
# the first rule names it. Adjust the thresholds of latency, errors and backlog to your workload.
groups:
  - name: messina-cluster
    rules:
      - alert: MessinaNodeUnreachable
        expr: up{job="messina"} == 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} does not respond"
          description: "Check the process and the network."

      - alert: MessinaPeerDown
        expr: max by (job) (messina_nodes_down) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "A node sees {{ $value }} of its peers as down"
          description: "The console and /health name them. Restart, replace or remove them."

      - alert: MessinaNoRaftQuorum
        expr: messina_raft_has_quorum == 0
        for: 10s
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} sees no Raft quorum"
          description: "Schema and roles cannot change. Bring the voters back."

      - alert: MessinaNoRaftLeader
        expr: messina_raft_has_leader == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} sees no Raft leader"
          description: "Schema and roles cannot change. Check the network between the voters."

      - alert: MessinaTableUnavailable
        expr: max by (job, keyspace, table) (messina_table_tablets_lacking{lacks=~"every_replica|quorum"}) > 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} tablets of {{ $labels.keyspace }}.{{ $labels.table }} have no quorum"
          description: "Their QUORUM requests fail. `messina nodetool health` gives the cause."

      - alert: MessinaLocalQuorumLost
        expr: max by (job) (messina_tablets_without_local_quorum) > 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} tablets have no quorum in one of their data centers"
          description: "LOCAL_QUORUM fails there. `messina nodetool availability` names the tables."

      - alert: MessinaTabletsReadOnly
        expr: max by (job) (messina_tablets_without_write_quorum - messina_tablets_without_quorum) > 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} tablets take no writes at QUORUM"
          description: "Too many of their replicas reject writes. The usual cause is a full disk."

      - alert: MessinaUnderReplicated
        expr: max by (job) (messina_tablets_under_replicated) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} tablets lack a replica"
          description: "A node is down or being rebuilt. Stop no other without `messina nodetool ok-to-stop`."

      - alert: MessinaReplicationFactorUnreachable
        expr: max by (job) (messina_replication_factors_unreachable) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A replication factor exceeds the nodes"
          description: "/health names the keyspace. Add nodes, or lower the factor."

      - alert: MessinaUpgradeHeld
        expr: max by (job) (messina_upgrade_held) > 0
        for: 7d
        labels: { severity: warning }
        annotations:
          summary: "An upgrade has been held for a week"
          description: "Run `messina nodetool upgrade finalize`, or go back to the previous release."

      - alert: MessinaSelfHealingBlocked
        expr: max by (job) (messina_self_healing_blocked) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The replicas of a dead node cannot be rebuilt"
          description: "`messina nodetool selfhealing` says why."

      - alert: MessinaMasterKeyMissing
        expr: messina_master_key_problems > 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "The next start of {{ $labels.instance }} would lack a master key"
          description: "Do not stop the node, whose memory may have the last copy. `messina nodetool encryptionstatus` has the remedy."

      - alert: MessinaBackupOverdue
        expr: max by (job) (messina_backup_overdue) > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "The last good backup is older than the schedule allows"
          description: "`messina backup status` shows the last error, and whether the schedule is paused."

      - alert: MessinaRestoreAtRisk
        expr: max by (job) (messina_backup_restorable_age_seconds and messina_backup_restore_at_risk > 0)
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: "No restore of all tables is known to work for the last {{ $value | humanizeDuration }}"
          description: >-
            {{ range printf "max by (keyspace, table) (messina_backup_lagging_age_seconds{job=%q})" $labels.job | query
            }}{{ .Labels.keyspace }}.{{ .Labels.table }} lags. {{ end
            }}`messina backup status` has the last restore check, and says why.

      - alert: MessinaBackupFailing
        expr: >-
          max by (job) (messina_backup_failures + messina_backup_verification_failures
          + messina_backup_prune_failures + messina_backup_suspended) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Scheduled backups, verifications or prunes fail, or the schedule is suspended"
          description: "`messina backup status` says why."

      - alert: MessinaArchiveBehind
        expr: messina_archive_lag_seconds > 60
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has not archived its recent writes"
          description: "Its log says why. A point-in-time restore may lack these writes."

      - alert: MessinaArchiveGap
        expr: increase(messina_archive_gaps_total[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has given up writes that it could not archive"
          description: "Its log says why. A new base backup follows once it archives again."

      - alert: MessinaRetainedRowsTooOld
        expr: messina_retained_rows_too_old_total > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has returned too late to deliver {{ $value }} rows"
          description: "Writes that only it had acknowledged are lost. `messina nodetool selfhealing` on it names the tables."

      - alert: MessinaRestoreStopped
        expr: min by (job) (messina_restores_stopped) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The restore of {{ $value }} tables has stopped unfinished"
          description: "Reads may miss rows. Repeat the `messina restore` command."

      - alert: MessinaStandbyBehind
        expr: max by (job) (messina_standby_delay_seconds and messina_standby_behind > 0)
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "The standby is {{ $value | humanizeDuration }} behind its source"
          description: "Check that `messina copy --follow` runs, and read its warnings."

      - alert: MessinaStandbyNotConsistent
        expr: max by (job) (messina_standby_consistent) == 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The standby is not consistent, or its positions cannot be read"
          description: "A promotion now might lack rows. `messina nodetool health` names the tables."

      - alert: MessinaDegraded
        expr: max by (job) (messina_health_problems) > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "A node has reported problems for an hour"
          description: "The console and /health list them."

      - alert: MessinaStrongTabletsUnavailable
        expr: messina_strong_tablets_unavailable > 0 or messina_strong_groups_leaderless > 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} sees {{ $value }} strongly consistent tablets without a majority or a leader"
          description: "They take no writes. Bring their nodes back, or run `messina nodetool recover --all`."

      - alert: MessinaStrongGroupFailed
        expr: messina_strong_groups_failed > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} replicas of strongly consistent tablets have stopped on {{ $labels.instance }}"
          description: "The log names the error. Restart or replace the node."

      - alert: MessinaPartitionsBlocked
        expr: messina_transaction_blocked_partitions > 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "Transactions block {{ $value }} partitions on {{ $labels.instance }}"
          description: "They wait for a tablet without a leader. `messina nodetool transactions` lists them."

      - alert: MessinaNotReady
        expr: messina_ready == 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} is not ready for clients"
          description: "It is stuck in startup, in a minority, or needs a restart. /ready gives the cause."

      - alert: MessinaClockJump
        expr: messina_clock_jump_seconds > 0
        labels: { severity: warning }
        annotations:
          summary: "The wall clock of {{ $labels.instance }} has jumped"
          description: "Correct the clock, or confirm it with POST /messina/clock."

      - alert: MessinaClockSkew
        expr: messina_clock_skew_seconds > 1
        labels: { severity: warning }
        annotations:
          summary: "The clock of {{ $labels.instance }} differs from a peer's"
          description: "Above 10 s, a node stops coordinating. Check NTP."

      - alert: MessinaHintsDropped
        expr: rate(messina_hints_dropped_total[5m]) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} stores no hints for missed writes"
          description: "Reads at ONE from the replica that missed them may stay stale. Bring it back or replace it."

      - alert: MessinaStreamingFailed
        expr: increase(messina_streaming_failed_total[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot store arriving tablets"
          description: "The usual cause is a full disk."

      - alert: MessinaStreamingRetries
        expr: rate(messina_streaming_retries_total[5m]) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The source of a stream to {{ $labels.instance }} keeps failing"
          description: "`messina nodetool netstats` shows the stream and what it waits for."

      - alert: MessinaTabletMoveStalled
        expr: max by (job) (messina_tablet_moves_stalled) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A tablet move makes no progress"
          description: "The console's Tablets page shows the move and what it waits for."

  - name: messina-requests
    rules:
      - alert: MessinaRequestErrors
        expr: >-
          sum by (job, instance) (rate(messina_client_errors_total{error=~"timeout|unavailable|overloaded|failure|server"}[5m]))
          / sum by (job, instance) (rate(messina_requests_total[5m])) > 0.01
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value | humanizePercentage }} of the requests to {{ $labels.instance }} fail"
          description: "Look for nodes that are down or overloaded. Clients' own mistakes are not counted."

      - alert: MessinaShedding
        expr: sum without (shard) (rate(messina_requests_shed_total[2m])) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is overloaded and sheds requests"
          description: "Send fewer requests at a time, give bulk jobs a `batch` service level, or add nodes."

      - alert: MessinaStalledClients
        expr: sum without (shard) (increase(messina_connections_stalled_total[15m])) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has closed connections that did not read their responses"
          description: "The log names the clients. Lower their concurrency or their page size."

      - alert: MessinaHighLatency
        expr: >-
          histogram_quantile(0.99,
          sum by (job, instance, kind, le) (rate(messina_client_request_seconds_bucket{kind=~"read|write"}[5m]))) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The p99 {{ $labels.kind }} latency of {{ $labels.instance }} is {{ $value | humanizeDuration }}"
          description: "The console's Statements page shows the slow queries."

      - alert: MessinaManyTombstonesRead
        expr: >-
          sum by (job, keyspace, table) (rate(messina_table_tombstones_read_total[5m]))
          / (sum by (job, keyspace, table) (rate(messina_table_read_seconds_count[5m])) > 0) > 1000
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The mean read of {{ $labels.keyspace }}.{{ $labels.table }} scans over 1,000 tombstones"
          description: "The console's Statements page names the queries."

      - alert: MessinaLwtOutcomeUnknown
        expr: sum without (shard) (rate(messina_lwt_unknown_total[5m])) > 0
        labels: { severity: warning }
        annotations:
          summary: "Conditional writes on {{ $labels.instance }} end with an unknown outcome"
          description: "Clients must read at SERIAL to learn it. Look for contention and slow replicas."

      - alert: MessinaConnectionPanic
        expr: sum without (shard) (rate(messina_connections_panicked_total[5m])) > 0
        labels: { severity: warning }
        annotations:
          summary: "A panic closed a client connection of {{ $labels.instance }}"
          description: "This is a bug. Report the `panic` log lines."

  - name: messina-storage
    rules:
      - alert: MessinaCommitLogFailed
        expr: messina_shard_writable == 0 or messina_system_tables_writable == 0
        labels: { severity: critical }
        annotations:
          summary: "A commit log of {{ $labels.instance }} has failed"
          description: "The node will exit. Check the disk and restart it."

      - alert: MessinaCommitLogStuck
        expr: messina_log_waiting > 0 and rate(messina_log_syncs_total[1m]) == 0
        labels: { severity: critical }
        annotations:
          summary: "A commit log sync of {{ $labels.instance }} is stuck"
          description: "Check the commit log disk."

      - alert: MessinaEngineNotWritable
        expr: messina_engine_writable == 0
        labels: { severity: critical }
        annotations:
          summary: "Flushes fail on {{ $labels.instance }}"
          description: "The usual cause is a full disk."

      - alert: MessinaDiskFull
        expr: messina_disk_full == 1
        labels: { severity: critical }
        annotations:
          summary: "A disk of {{ $labels.instance }} is full"
          description: "The node rejects writes. Clear snapshots, drop or delete data, or add a node."

      - alert: MessinaDiskAlmostFull
        expr: >-
          messina_disk_almost_full == 1
          or messina_disk_free_bytes < 2 ^ 30
          or messina_disk_free_bytes / (messina_disk_free_bytes + messina_engine_disk_bytes) < 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The data disk of {{ $labels.instance }} is almost full"
          description: "Writes will soon be rejected, or less than 1 GiB or 10% is free. Free space or add a node."

      - alert: MessinaWritesRejected
        expr: sum without (shard) (rate(messina_writes_rejected_total[5m])) > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} rejects writes"
          description: "They are too large, the disk is full, or the commit log has stopped."

      - alert: MessinaWriteBackpressure
        expr: sum without (shard) (rate(messina_writes_delayed_total[5m])) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} throttles writes"
          description: "Flushes or compactions are behind; messina_engine_runs near 64 points to compaction."

      - alert: MessinaCompactionBacklog
        expr: messina_compaction_backlog_bytes > 10 * 2 ^ 30 and deriv(messina_compaction_backlog_bytes[30m]) > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "The compaction backlog of {{ $labels.instance }} is above 10 GiB and growing"
          description: "Lower the write load or add a node."

      - alert: MessinaCompactionFailing
        expr: rate(messina_compaction_failures_total[5m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "Compactions fail on {{ $labels.instance }}"
          description: "They are retried. The log gives the cause."

      - alert: MessinaLargePartition
        expr: increase(scylla_database_large_partition_exceeding_threshold[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has written a large partition"
          description: "The console's Tables page and system.large_partitions name it."

      - alert: MessinaCorruptData
        expr: increase(messina_flush_corrupt_values_total[1h]) > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has found corrupt data"
          description: "The log says where. Replace the node, or rewrite the rows."

      - alert: MessinaDamagedFile
        expr: increase(messina_verify_failures_total[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has found a damaged or unreadable data file"
          description: "Check its disk. The log names the file, and /health says whether the node has repaired it."

      - alert: MessinaVerificationOverdue
        expr: messina_unverified_age_seconds > messina_verify_interval_seconds
        for: 6h
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} does not verify its data within its interval"
          description: "Raise verify_interval_in_seconds or background_work_limit_percent. After a long stop it catches up by itself."

      - alert: MessinaRepairOverdue
        expr: messina_repair_overdue_age_seconds > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "The repair of {{ $labels.keyspace }}.{{ $labels.table }} is overdue"
          description: "Its tombstones are kept meanwhile. Held back by: {{ $labels.blocked_by }}"

  - name: messina-logins
    rules:
      - alert: MessinaLdapServerDown
        expr: messina_ldap_servers_down > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot use {{ $value }} of its LDAP servers"
          description: "Without any server, its users cannot log in, and connected ones keep their roles. The log gives the cause."

      - alert: MessinaOidcIssuerFailing
        expr: messina_oidc_issuers_failing > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot load the keys of an OIDC issuer"
          description: "It rejects the issuer's tokens after 24 hours or a restart. The log gives the cause."

      - alert: MessinaExternalLoginsUnavailable
        expr: rate(messina_external_logins_unavailable_total[5m]) > 0
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} cannot check LDAP or OIDC logins"
          description: "Local roles still log in. The log gives the cause with the message `authentication failed`."

      - alert: MessinaLoginsThrottled
        expr: rate(messina_logins_throttled_total[5m]) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} rejects logins after repeated failures"
          description: "A client may be guessing passwords. The log names its address."
