//! The backups, the snapshot and the archive of writes that are made during the hold, and their restores by the previous release.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use cql_protocol::Consistency;
use messina_tests::node::Node;
use tempfile::TempDir;

use super::releases::{Cluster, Release};
use super::tables;
use crate::cluster::backup::cql;
use crate::cluster::backup::keys::key_file;
use crate::cluster::backup::point_in_time::{ALLOWED, ONE_REPLICA, now};
use crate::cluster::backup::schedule::says;
use crate::cluster::timed_journal::{TimedJournal, micros};
use crate::cluster::transactions::{Driver, Load, until_built};

/// The key of all nodes, and the folder with their backups.
pub(super) struct Backups {
    folder: TempDir,
    key: String,
}

/// What a restore can return to.
pub(super) struct RestorePoint {
    /// The words that name it to `messina restore`.
    source: String,
    /// It was taken within these times of the journal.
    times: RangeInclusive<i64>,
    /// It has the transactions that were acknowledged before this time of their workload.
    since: u64,
}

impl Backups {
    pub(super) fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let key = key_file(&folder, &[1]);
        Self { folder, key }
    }

    /// They encrypt a node, and let it use the folder.
    pub(super) fn options(&self) -> [&str; 4] {
        ["--encryption-key-file", &self.key, ALLOWED, self.root()]
    }

    fn root(&self) -> &str {
        self.folder.path().to_str().unwrap()
    }

    pub(super) async fn set_schedule(&self, node: &Node) {
        let root = self.root();
        let set = format!("backup schedule set {root}/scheduled --point-in-time");
        says(node, &set, "active").await;
        says(node, "backup schedule run", "Saved backup").await;
    }

    /// Takes a scheduled backup and one by command, which have different formats.
    pub(super) async fn take(&self, node: &Node, transactions: &Load) -> [RestorePoint; 2] {
        let (root, since, began) = (self.root(), transactions.workload.now(), micros());
        let saved = says(node, "backup schedule run", "Saved backup").await;
        let id = saved.split(' ').nth(2).unwrap();
        let manual = format!("{root}/manual --key-file {}", self.key);
        says(node, &format!("backup {manual}"), "Saved backup").await;
        let sources = [format!("{root}/scheduled --id {id}"), manual];
        sources.map(|source| RestorePoint {
            source,
            times: began..=micros(),
            since,
        })
    }

    /// Returns the present time in the archive of writes.
    pub(super) async fn mark_time(&self, transactions: &Load) -> RestorePoint {
        let since = transactions.workload.now();
        let at = now().await;
        let time = at.trim_start_matches('@').parse::<i64>().unwrap() * 1_000_000;
        RestorePoint {
            source: format!("{}/scheduled --at {at}", self.root()),
            times: time..=time,
            since,
        }
    }

    /// Restores each point into a new node of the previous release.
    pub(super) async fn check_restores(
        &self,
        points: &[RestorePoint],
        journal: &TimedJournal,
        transactions: &Load,
    ) {
        let target = Cluster::create(&[Release::Previous], 1, &self.options()).await;
        let node = &target.nodes[0];
        let driver = Driver::connect(node.address()).await;
        for point in points {
            let restore = format!("restore {} {ONE_REPLICA} --only", point.source);
            // They come alone, because `until_built` would take any other view and index for theirs.
            says(node, &format!("{restore} k,other"), "Restored").await;
            until_built(&driver).await;
            transactions.workload.check_copy(&driver, point.since).await;
            says(node, &format!("{restore} plain,strong"), "Restored").await;
            tables::check(node, journal, point.times.clone()).await;
            for keyspace in ["k", "other", "plain", "strong"] {
                cql(node, &format!("DROP KEYSPACE {keyspace}")).await;
            }
        }
        target.assert_no_symptoms();
    }
}

/// Takes a snapshot on all nodes, and returns the times within which it did.
pub(super) async fn take_snapshot(node: &Node) -> RangeInclusive<i64> {
    let began = micros();
    let snapshot = node.nodetool(&["cluster", "snapshot", "-t", "held", "plain"]);
    snapshot.await.unwrap();
    began..=micros()
}

pub(super) async fn check_snapshot(
    node: &Node,
    journal: &TimedJournal,
    times: &RangeInclusive<i64>,
) {
    let restore = "restore --snapshot held --only plain.locks --as plain.earlier";
    says(node, restore, "Restored").await;
    let compare = |found: &BTreeSet<i32>| journal.compare("plain.locks", times, found);
    let select = "SELECT p FROM plain.earlier";
    tables::until_keys_are_right(node, Consistency::All, select, compare).await;
}
