rule_files:
  - ../../node/server/packaging/monitoring/alerts.yml

tests:
  - name: a down node raises one alert, and a restart none
    interval: 1m
    input_series:
      - { series: 'messina_nodes_down{job="messina", instance="a"}', values: 0 1 0 1 1 }
      - { series: 'messina_nodes_down{job="messina", instance="b"}', values: 0 1 0 1 1 }
    alert_rule_test:
      - { alertname: MessinaPeerDown, eval_time: 1m, exp_alerts: [] }
      - alertname: MessinaPeerDown
        eval_time: 4m
        exp_alerts:
          - exp_labels: { job: messina, severity: warning }
            exp_annotations:
              summary: A node sees 1 of its peers as down
              description: The console and /health name them. Restart, replace or remove them.

  - name: strongly consistent tablets alert without a majority, a leader or a replica
    interval: 1m
    input_series:
      - { series: 'messina_strong_tablets_unavailable{instance="minority"}', values: 0 3 3 }
      - { series: 'messina_strong_groups_leaderless{instance="minority"}', values: 0 2 2 }
      - { series: 'messina_strong_tablets_unavailable{instance="leaderless"}', values: 0 0 0 }
      - { series: 'messina_strong_groups_leaderless{instance="leaderless"}', values: 0 2 2 }
      - { series: 'messina_strong_groups_failed{instance="failed"}', values: 0 0 1 }
      - { series: 'messina_transaction_blocked_partitions{instance="blocked"}', values: 0 2 2 }
      - { series: 'messina_transaction_blocked_partitions{instance="well"}', values: 0 2 0 }
      - { series: 'messina_strong_tablets_unavailable{instance="well"}', values: 0 3 0 }
      - { series: 'messina_strong_groups_failed{instance="well"}', values: 0 0 0 }
    promql_expr_test:
      - expr: sum by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 2m
        exp_samples:
          - { labels: '{alertname="MessinaStrongTabletsUnavailable", instance="minority"}', value: 1 }
          - { labels: '{alertname="MessinaStrongTabletsUnavailable", instance="leaderless"}', value: 1 }
          - { labels: '{alertname="MessinaStrongGroupFailed", instance="failed"}', value: 1 }
          - { labels: '{alertname="MessinaPartitionsBlocked", instance="blocked"}', value: 1 }

  - name: lasting shedding alerts, and a burst does not
    interval: 1m
    input_series:
      - { series: 'messina_requests_shed_total{instance="lasting", shard="0"}', values: 0+100x8 }
      - { series: 'messina_requests_shed_total{instance="burst", shard="0"}', values: 0 0 0 0 0 0 0 500 500 }
    promql_expr_test:
      - expr: sum by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 8m
        exp_samples:
          - { labels: '{alertname="MessinaShedding", instance="lasting"}', value: 1 }

  - name: self-healing alerts when it stays blocked, and when rows were too old
    interval: 1m
    input_series:
      - { series: 'messina_self_healing_blocked{job="stuck", instance="a"}', values: 1 1 1 1 1 1 1 }
      - { series: 'messina_self_healing_blocked{job="brief", instance="b"}', values: 0 0 0 0 0 1 1 }
      - { series: 'messina_retained_rows_too_old_total{job="late", instance="c"}', values: 0 0 0 0 0 0 4 }
      - { series: 'messina_retained_rows_too_old_total{job="early", instance="d"}', values: 0 0 0 0 0 0 0 }
    promql_expr_test:
      - expr: sum by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - { labels: '{alertname="MessinaSelfHealingBlocked", job="stuck"}', value: 1 }
          - { labels: '{alertname="MessinaRetainedRowsTooOld", job="late"}', value: 1 }

  - name: verification alerts when it stays behind, and when it finds damage
    interval: 5m
    input_series:
      - { series: 'messina_unverified_age_seconds{instance="behind"}', values: 700x80 }
      - { series: 'messina_verify_interval_seconds{instance="behind"}', values: 600x80 }
      - { series: 'messina_unverified_age_seconds{instance="caught up"}', values: 700x60 500x20 }
      - { series: 'messina_verify_interval_seconds{instance="caught up"}', values: 600x80 }
      - { series: 'messina_verify_interval_seconds{instance="off"}', values: 0x80 }
      - { series: 'messina_verify_failures_total{instance="damaged"}', values: 0x75 1x5 }
    promql_expr_test:
      - expr: sum by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 400m
        exp_samples:
          - { labels: '{alertname="MessinaVerificationOverdue", instance="behind"}', value: 1 }
          - { labels: '{alertname="MessinaDamagedFile", instance="damaged"}', value: 1 }

  - name: a missing master key alerts, and one failure of a key command does not
    interval: 1m
    input_series:
      - { series: 'messina_master_key_problems{instance="lost"}', values: 0x6 1x3 }
      - { series: 'messina_master_key_problems{instance="brief"}', values: 0x9 1 }
    promql_expr_test:
      - expr: sum by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - { labels: '{alertname="MessinaMasterKeyMissing", instance="lost"}', value: 1 }

  - name: a held upgrade alerts after a week
    interval: 5m
    input_series:
      - { series: 'messina_upgrade_held{job="forgotten", instance="a"}', values: 1x2100 }
      - { series: 'messina_upgrade_held{job="recent", instance="b"}', values: 0x1000 1x1100 }
    promql_expr_test:
      - expr: sum by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 7d1h
        exp_samples:
          - { labels: '{alertname="MessinaUpgradeHeld", job="forgotten"}', value: 1 }

  - name: backups alert when they are overdue or keep failing, and not for a retry
    interval: 1m
    input_series:
      - { series: 'messina_backup_overdue{job="late", instance="a"}', values: 1x20 }
      - { series: 'messina_backup_overdue{job="timely", instance="a"}', values: 0x20 }
      - { series: 'messina_backup_failures{job="damaged", instance="a"}', values: 0x20 }
      - { series: 'messina_backup_verification_failures{job="damaged", instance="a"}', values: 1x20 }
      - { series: 'messina_backup_prune_failures{job="damaged", instance="a"}', values: 0x20 }
      - { series: 'messina_backup_suspended{job="damaged", instance="a"}', values: 0x20 }
      - { series: 'messina_backup_failures{job="retried", instance="a"}', values: 0x20 }
      - { series: 'messina_backup_verification_failures{job="retried", instance="a"}', values: 1x5 0x14 }
      - { series: 'messina_backup_prune_failures{job="retried", instance="a"}', values: 0x20 }
      - { series: 'messina_backup_suspended{job="retried", instance="a"}', values: 0x20 }
    promql_expr_test:
      - expr: sum by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="MessinaBackupOverdue", job="late"}', value: 1 }
          - { labels: '{alertname="MessinaBackupFailing", job="damaged"}', value: 1 }

  - name: a restore that stays at risk alerts with its age and the tables that lag, and a brief lag does not
    interval: 1m
    input_series:
      - { series: 'messina_backup_restorable_age_seconds{job="lagging", instance="a"}', values: 0+60x20 }
      - { series: 'messina_backup_restore_at_risk{job="lagging", instance="a"}', values: 0 0 1x18 }
      - series: 'messina_backup_lagging_age_seconds{job="lagging", instance="a", keyspace="k", table="t"}'
        values: 0+60x20
      - { series: 'messina_backup_restorable_age_seconds{job="brief", instance="a"}', values: 0+60x20 }
      - { series: 'messina_backup_restore_at_risk{job="brief", instance="a"}', values: 0x15 1x4 }
    alert_rule_test:
      - alertname: MessinaRestoreAtRisk
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: critical, job: lagging }
            exp_annotations:
              summary: No restore of all tables is known to work for the last 20m 0s
              description: k.t lags. `messina backup status` has the last restore check, and says why.

  - name: a standby alerts when it stays behind or inconsistent, and a target that is not read-only may be behind
    interval: 1m
    input_series:
      - { series: 'messina_standby_delay_seconds{job="behind", instance="a"}', values: 0+60x20 }
      - { series: 'messina_standby_behind{job="behind", instance="a"}', values: 0 0 1x18 }
      - { series: 'messina_standby_delay_seconds{job="moved", instance="a"}', values: 0+60x20 }
      - { series: 'messina_standby_behind{job="moved", instance="a"}', values: 0x20 }
      - { series: 'messina_standby_consistent{job="copying", instance="a"}', values: 0x20 }
      - { series: 'messina_standby_consistent{job="brief", instance="a"}', values: 1x15 0x4 }
    promql_expr_test:
      - expr: sum by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="MessinaStandbyBehind", job="behind"}', value: 1 }
          - { labels: '{alertname="MessinaStandbyNotConsistent", job="copying"}', value: 1 }

  - name: the archive alerts when it stays behind or has a gap, and not for a short outage
    interval: 1m
    input_series:
      - { series: 'messina_archive_lag_seconds{job="behind", instance="a"}', values: 0+60x10 }
      - { series: 'messina_archive_lag_seconds{job="brief", instance="a"}', values: 5x8 65 125 }
      - { series: 'messina_archive_gaps_total{job="gap", instance="a"}', values: 0x8 1 1 }
    promql_expr_test:
      - expr: sum by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - { labels: '{alertname="MessinaArchiveBehind", job="behind"}', value: 1 }
          - { labels: '{alertname="MessinaArchiveGap", job="gap"}', value: 1 }

  - name: each state of the data has its alert, and a restart raises none
    interval: 1m
    input_series:
      - { series: 'messina_table_tablets_lacking{job="lost", instance="a", table="t", lacks="quorum"}', values: 3x70 }
      - { series: 'messina_table_tablets_lacking{job="lost", instance="b", table="t", lacks="every_replica"}', values: 1x70 }
      - { series: 'messina_tablets_without_write_quorum{job="lost"}', values: 3x70 }
      - { series: 'messina_tablets_without_quorum{job="lost"}', values: 3x70 }
      - { series: 'messina_tablets_without_write_quorum{job="full"}', values: 3x70 }
      - { series: 'messina_tablets_without_quorum{job="full"}', values: 0x70 }
      - { series: 'messina_disk_almost_full{job="full"}', values: 1x70 }
      - { series: 'messina_tablets_without_local_quorum{job="remote"}', values: 3x70 }
      - { series: 'messina_table_tablets_lacking{job="rebuild", table="t", lacks="replica"}', values: 3x70 }
      - { series: 'messina_tablets_under_replicated{job="rebuild"}', values: 3x70 }
      - { series: 'messina_health_problems{job="rebuild"}', values: 1x70 }
      - { series: 'messina_replication_factors_unreachable{job="typo"}', values: 1x70 }
      - { series: 'messina_restores_stopped{job="dead", instance="a"}', values: 1x70 }
      - { series: 'messina_restores_stopped{job="running", instance="a"}', values: 0x70 }
      - { series: 'messina_restores_stopped{job="running", instance="joined later"}', values: 1x70 }
      - { series: 'messina_tablets_under_replicated{job="restart"}', values: 0x65 3x4 }
      - { series: 'messina_health_problems{job="restart"}', values: 0x65 2x4 }
    promql_expr_test:
      - expr: sum by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 70m
        exp_samples:
          - { labels: '{alertname="MessinaTableUnavailable", job="lost"}', value: 1 }
          - { labels: '{alertname="MessinaTabletsReadOnly", job="full"}', value: 1 }
          - { labels: '{alertname="MessinaDiskAlmostFull", job="full"}', value: 1 }
          - { labels: '{alertname="MessinaLocalQuorumLost", job="remote"}', value: 1 }
          - { labels: '{alertname="MessinaUnderReplicated", job="rebuild"}', value: 1 }
          - { labels: '{alertname="MessinaDegraded", job="rebuild"}', value: 1 }
          - { labels: '{alertname="MessinaReplicationFactorUnreachable", job="typo"}', value: 1 }
          - { labels: '{alertname="MessinaRestoreStopped", job="dead"}', value: 1 }

  - name: each threshold separates a node or table in trouble from one that is well
    interval: 1m
    input_series:
      - { series: 'messina_requests_total{instance="failing", shard="0"}', values: 0+1000x20 }
      - { series: 'messina_client_errors_total{instance="failing", error="timeout"}', values: 0+50x20 }
      - { series: 'messina_requests_total{instance="well", shard="0"}', values: 0+1000x20 }
      - { series: 'messina_client_errors_total{instance="well", error="timeout"}', values: 0+5x20 }
      - { series: 'messina_client_errors_total{instance="well", error="invalid"}', values: 0+500x20 }

      - { series: 'messina_disk_free_bytes{instance="small"}', values: 5e8+0x20 }
      - { series: 'messina_disk_free_bytes{instance="large"}', values: 5e10+0x20 }
      - { series: 'messina_engine_disk_bytes{instance="large"}', values: 1e12+0x20 }
      - { series: 'messina_disk_free_bytes{instance="well"}', values: 5e10+0x20 }
      - { series: 'messina_engine_disk_bytes{instance="well"}', values: 1e11+0x20 }

      - { series: 'messina_table_tombstones_read_total{table="queue"}', values: 0+50000x20 }
      - { series: 'messina_table_read_seconds_count{table="queue"}', values: 0+1x20 }
      - { series: 'messina_table_tombstones_read_total{table="well"}', values: 0+50000x20 }
      - { series: 'messina_table_read_seconds_count{table="well"}', values: 0+50000x20 }
    promql_expr_test:
      - expr: sum by (alertname, instance, table) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="MessinaRequestErrors", instance="failing"}', value: 1 }
          - { labels: '{alertname="MessinaDiskAlmostFull", instance="small"}', value: 1 }
          - { labels: '{alertname="MessinaDiskAlmostFull", instance="large"}', value: 1 }
          - { labels: '{alertname="MessinaManyTombstonesRead", table="queue"}', value: 1 }

  - name: lasting problems with logins alert, and brief ones do not
    interval: 1m
    input_series:
      - { series: 'messina_ldap_servers_down{instance="lasting"}', values: 1+0x12 }
      - { series: 'messina_oidc_issuers_failing{instance="lasting"}', values: 1+0x12 }
      - { series: 'messina_external_logins_unavailable_total{instance="lasting"}', values: 0+1x12 }
      - { series: 'messina_logins_throttled_total{instance="lasting"}', values: 0+1x12 }
      - { series: 'messina_ldap_servers_down{instance="brief"}', values: 0+0x7 1+0x4 }
      - { series: 'messina_external_logins_unavailable_total{instance="brief"}', values: 0+0x9 5+0x2 }
    promql_expr_test:
      - expr: sum by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 12m
        exp_samples:
          - { labels: '{alertname="MessinaLdapServerDown", instance="lasting"}', value: 1 }
          - { labels: '{alertname="MessinaOidcIssuerFailing", instance="lasting"}', value: 1 }
          - { labels: '{alertname="MessinaExternalLoginsUnavailable", instance="lasting"}', value: 1 }
          - { labels: '{alertname="MessinaLoginsThrottled", instance="lasting"}', value: 1 }
