//! What the status says of the last restore check. `/health` needs no login, so it has no reasons, which may name the location.

use std::time::Duration;

use node_api::Series;
use node_cluster::ClusterFeature;
use node_cluster::backups::{BackupState, RestoreCheck};
use node_env::{Metric, metrics};

use crate::context::MonitorContext;
use crate::health::words;

/// A node waits so many seconds for its first check.
const FIRST_CHECK_SECONDS: u64 = 600;

/// No backup closes a gap, so health reports one only until the next backup, and for at most so many seconds.
const GAP_SECONDS: u64 = 86_400;

const DETAILS: &str = "`messina backup status` has the details";

/// What a node knows of the checks of its schedule. Times are in milliseconds.
struct Known {
    check: Option<RestoreCheck>,
    now: i64,
    /// When the location was set.
    set_at: i64,
    /// When the last good backup began, if there is one.
    backup_at: Option<i64>,
    /// Whether the node should have heard of a check by now.
    expects_check: bool,
}

impl Known {
    fn load(node: &MonitorContext) -> Option<Self> {
        let cluster = node.published.load();
        let state = BackupState::from_tables(&cluster.system_cache).ok()??;
        let check = Option::clone(&node.backups.restore_check.load());
        let mut known = Self {
            check: check.filter(|check| check.lineage == state.marker.lineage),
            now: node.env.clock.request_time().millis(),
            set_at: state.set_at.0,
            backup_at: state.last_good.as_ref().map(|good| good.snapshot_time.0),
            expects_check: false,
        };
        let uptime = node.env.clock.monotonic().saturating_sub(node.started);
        // Until the upgrade is finalized, the leader may run a release without checks.
        known.expects_check = cluster.feature_enabled(ClusterFeature::FINALIZED)
            && known.age_of(None).min(uptime.as_secs()) > FIRST_CHECK_SECONDS;
        Some(known)
    }

    /// The seconds since a time, or without one since the location was set.
    fn age_of(&self, time: Option<i64>) -> u64 {
        let millis = self.now.saturating_sub(time.unwrap_or(self.set_at));
        millis.max(0).unsigned_abs() / 1_000
    }

    fn ago(&self, time: i64) -> String {
        words::duration(Duration::from_secs(self.age_of(Some(time))))
    }

    /// Why a restore to the latest time is not known to work.
    fn doubt(&self) -> Option<String> {
        const UNKNOWN: &str = "It is unknown what the backups could restore";
        let Some(check) = &self.check else {
            let text = format!(
                "{UNKNOWN}, because this node has heard of no restore check from the Raft leader"
            );
            return self.expects_check.then_some(text);
        };
        let checked = self.ago(check.checked_at);
        if check.has_expired(self.now) {
            return Some(format!(
                "{UNKNOWN}, because the last restore check was {checked} ago; {DETAILS}"
            ));
        }
        if check.error.is_some() {
            return Some(format!(
                "{UNKNOWN}, because the restore check of {checked} ago has failed; {DETAILS}"
            ));
        }
        let names = (check.lagging.iter()).map(|one| format!("{}.{}", one.keyspace, one.table));
        let tables = words::some_tables(names, check.lagging_count);
        (check.lagging_count > 0).then(|| match check.latest {
            Some(latest) => format!(
                "The last restorable time is {} old, because of {tables}, as checked {checked} ago; {DETAILS}",
                self.ago(latest)
            ),
            None => format!(
                "The backups have no restorable time for all of {tables}, as checked {checked} ago; {DETAILS}"
            ),
        })
    }

    /// The latest gap that is news.
    fn new_gap(&self) -> Option<String> {
        let is_news =
            |time: i64| Some(time) > self.backup_at && self.age_of(Some(time)) < GAP_SECONDS;
        let mut gaps = self.check.as_ref()?.gaps.iter();
        let gap = gaps.rfind(|gap| gap.found_at.is_some_and(is_news))?;
        let tables = words::some_tables(gap.tables.iter().cloned(), gap.table_count);
        Some(format!(
            "The restorable span of {tables} has a gap from {} to {} ago: `messina backup status` says why; put back any deleted files, or accept it with `messina backup now`, since this notice ends with the next backup or after a day",
            self.ago(gap.from),
            self.ago(gap.until)
        ))
    }

    fn problems(&self) -> Vec<String> {
        let deleted = self.check.as_ref().map_or(0, |check| check.deleted_backups);
        let cut = (deleted > 0).then(|| format!(
            "The restorable span was cut: `messina backup prune` or something else has deleted {deleted} of the backups that the schedule keeps; stop that, or set a shorter retention"
        ));
        self.doubt()
            .into_iter()
            .chain(cut)
            .chain(self.new_gap())
            .collect()
    }
}

pub(super) fn notices(node: &MonitorContext) -> Vec<String> {
    Known::load(node).map_or_else(Vec::new, |known| known.problems())
}

pub(super) fn metrics(node: &MonitorContext) -> Vec<Metric> {
    let loaded = Known::load(node);
    let known = loaded.as_ref();
    let check = known.and_then(|known| known.check.as_ref());
    let latest = check.and_then(|check| check.latest);
    let seconds = |time: Option<i64>| time.map_or(0_u64, |time| time.unsigned_abs() / 1_000);
    let gaps = check.into_iter().flat_map(|check| &check.gaps);
    let losses = gaps.filter(|gap| gap.found_at.is_some()).count() as u64;
    metrics! {
        /// Age of the last time that all tables can be restored to, or the time since the location was set if none is known.
        Gauge "messina_backup_restorable_age_seconds" = known.map_or(0_u64, |known| known.age_of(latest)),
        /// That time, in seconds since 1970; 0 if none is known.
        Gauge "messina_backup_restorable_timestamp_seconds" = seconds(latest),
        /// When the last restore check began, in seconds since 1970; 0 if this node has heard of none.
        Gauge "messina_backup_check_timestamp_seconds" = seconds(check.map(|check| check.checked_at)),
        /// 1 while a table lags, or the restore check fails or is overdue.
        Gauge "messina_backup_restore_at_risk" = known.is_some_and(|known| known.doubt().is_some()),
        /// Tables whose last restorable time is older than the schedule explains.
        Gauge "messina_backup_lagging_tables" = check.map_or(0_u64, |check| check.lagging_count as u64),
        /// Backups that were deleted although the schedule keeps them.
        Gauge "messina_backup_deleted_early" = check.map_or(0_u64, |check| check.deleted_backups as u64),
        /// Gaps in the restorable span that neither a restore nor the creation of a table explains; at most 16.
        Gauge "messina_backup_restorable_gaps" = losses,
    }
}

/// A series for each table that lags.
pub(crate) fn series(node: &MonitorContext) -> Vec<Series> {
    let Some(known) = Known::load(node) else {
        return Vec::new();
    };
    let tables = known.check.iter().flat_map(|check| &check.lagging);
    Vec::from_iter(tables.map(|one| {
        lag_series(
            &one.keyspace,
            &one.table,
            one.latest.is_some(),
            known.age_of(one.latest),
        )
    }))
}

pub(crate) fn lag_series(keyspace: &str, table: &str, has_time: bool, age_s: u64) -> Series {
    Series {
        labels: vec![
            ("keyspace", keyspace.to_owned()),
            ("table", table.to_owned()),
            ("has_time", has_time.to_string()),
        ],
        metrics: metrics! {
            /// Age of the last restorable time of a table that lags, or the time since the location was set if it has none; for at most 100 tables.
            Gauge "messina_backup_lagging_age_seconds" = age_s,
        },
    }
}

#[cfg(test)]
mod tests {
    use node_cluster::HexId;
    use node_cluster::backups::{LaggingTable, RestoreGap};

    use super::*;

    fn problems(check: Option<RestoreCheck>) -> String {
        let known = Known {
            check,
            now: 610_000,
            set_at: 0,
            backup_at: Some(500_000),
            expects_check: true,
        };
        known.problems().join("\n")
    }

    #[test]
    fn only_a_recent_check_that_has_found_nothing_is_no_problem() {
        let good = RestoreCheck {
            expires_at: 900_000,
            latest: Some(590_000),
            ..RestoreCheck::empty(HexId(1), 600_000)
        };
        assert_eq!(problems(Some(good.clone())), "");
        assert!(problems(None).contains("heard of no restore check"));
        let lag = LaggingTable {
            keyspace: "k".to_owned(),
            table: "t".to_owned(),
            latest: Some(10_000),
            reason: Some("s3://private".to_owned()),
        };
        let [mut old, mut failed, mut cut, mut lagging] = [(); 4].map(|()| good.clone());
        old.expires_at = 600_000;
        failed.error = lag.reason.clone();
        cut.deleted_backups = 2;
        (lagging.latest, lagging.lagging_count) = (lag.latest, 3);
        lagging.lagging.push(lag);
        for (check, expected) in [
            (old, "the last restore check was 10 s ago"),
            (failed, "has failed"),
            (cut, "span was cut"),
            (
                lagging,
                "10 min old, because of k.t and 2 more tables, as checked 10 s ago",
            ),
        ] {
            let text = problems(Some(check));
            assert!(
                text.contains(expected) && !text.contains("private"),
                "{text}"
            );
        }
    }

    #[test]
    fn a_lost_time_is_a_problem_until_the_next_backup() {
        let with_gap = |found_at: Option<i64>| {
            let gap = RestoreGap {
                from: 10_000,
                until: 310_000,
                tables: vec!["k.t".to_owned()],
                table_count: 1,
                reason: "s3://private".to_owned(),
                found_at,
            };
            problems(Some(RestoreCheck {
                expires_at: 900_000,
                gaps: vec![gap],
                ..RestoreCheck::empty(HexId(1), 600_000)
            }))
        };
        let text = with_gap(Some(600_000));
        assert!(
            text.contains("k.t has a gap from 10 min to 5 min ago") && !text.contains("private")
        );
        assert_eq!([None, Some(400_000)].map(with_gap), ["", ""]);
    }
}
