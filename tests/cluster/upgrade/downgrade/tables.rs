//! The tables of the journalled load, and the queries that must find its writes.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use cql_protocol::Consistency;
use messina_tests::node::Node;

use super::feed::Feed;
use crate::cluster::backup::cql;
use crate::cluster::monitoring::eventually;
use crate::cluster::timed_journal::{Table, TimedJournal, select_keys};

const SCHEMA: &str = "
    CREATE KEYSPACE plain WITH replication = REPLICATION AND tablets = {'initial': 2}
    CREATE TABLE plain.t (p int PRIMARY KEY, v int)
    CREATE INDEX ON plain.t (v) USING 'sai'
    CREATE MATERIALIZED VIEW plain.by_v AS SELECT v, p FROM plain.t WHERE v IS NOT NULL AND p IS NOT NULL PRIMARY KEY (v, p)
    CREATE TABLE plain.captured (p int PRIMARY KEY, v int) WITH cdc = {'enabled': true}
    CREATE TABLE plain.locks (p int PRIMARY KEY)
    CREATE TABLE plain.counts (p int PRIMARY KEY, n counter)
    CREATE KEYSPACE strong WITH replication = REPLICATION AND tablets = {'initial': 2} AND consistency = 'global'
    CREATE TABLE strong.captured (p int PRIMARY KEY, v int) WITH cdc = {'enabled': true, 'postimage': true}
    CREATE TABLE strong.second (p int PRIMARY KEY)";

pub(super) static TABLES: [Table; 5] = [
    Table {
        name: "plain.t",
        insert: "INSERT INTO plain.t (p, v) VALUES ($, $)",
        select: "SELECT v FROM plain.t",
        has_deletes: true,
    },
    Table {
        name: "plain.captured",
        insert: "INSERT INTO plain.captured (p, v) VALUES ($, $)",
        select: "SELECT v FROM plain.captured",
        has_deletes: false,
    },
    Table {
        name: "plain.locks",
        insert: "INSERT INTO plain.locks (p) VALUES ($) IF NOT EXISTS",
        select: "SELECT p FROM plain.locks",
        has_deletes: false,
    },
    Table {
        name: "plain.counts",
        insert: "UPDATE plain.counts SET n = n + 1 WHERE p = $",
        // An update that is replayed twice looks like a missing row.
        select: "SELECT p FROM plain.counts WHERE n = 1 ALLOW FILTERING",
        has_deletes: false,
    },
    Table {
        name: "strong.captured",
        insert: "BEGIN TRANSACTION INSERT INTO strong.captured (p, v) VALUES ($, $); \
                 INSERT INTO strong.second (p) VALUES ($); COMMIT TRANSACTION",
        select: "SELECT v FROM strong.captured",
        has_deletes: false,
    },
];

/// Further queries, each with the table whose keys it must return.
const OTHER_READS: [(&str, &str); 3] = [
    ("plain.t", "SELECT p FROM plain.t WHERE v >= 0"),
    ("plain.t", "SELECT v FROM plain.by_v"),
    ("strong.captured", "SELECT p FROM strong.second"),
];

/// The same for what hints or Raft bring to every replica.
const REPLICA_READS: [(&str, &str); 5] = [
    ("plain.t", "SELECT v FROM plain.t"),
    ("plain.t", "SELECT p FROM plain.t WHERE v >= 0"),
    ("plain.captured", "SELECT v FROM plain.captured"),
    ("strong.captured", "SELECT v FROM strong.captured"),
    ("strong.captured", "SELECT p FROM strong.second"),
];

pub(super) async fn create(node: &Node, factor: usize) {
    let replication =
        format!("{{'class': 'NetworkTopologyStrategy', 'replication_factor': {factor}}}");
    cql(node, &SCHEMA.replace("REPLICATION", &replication)).await;
}

pub(super) fn feeds() -> [Feed; 2] {
    [
        Feed::at_least_once("plain.captured"),
        Feed::exactly_once("strong.captured"),
    ]
}

/// All replicas together must have the rows of some moment within `times`, also in the index and the view.
pub(super) async fn check(node: &Node, journal: &TimedJournal, times: RangeInclusive<i64>) {
    let reads = TABLES.iter().map(|table| (table.name, table.select));
    for (table, select) in reads.chain(OTHER_READS) {
        let compare = |found: &BTreeSet<i32>| journal.compare(table, &times, found);
        until_keys_are_right(node, Consistency::All, select, compare).await;
    }
}

/// The node's own replicas must have the writes before `time`.
pub(super) async fn check_replica(node: &Node, journal: &TimedJournal, time: i64) {
    let times = time..=i64::MAX;
    for (table, select) in REPLICA_READS {
        let compare = |found: &BTreeSet<i32>| journal.compare_replica(table, &times, found);
        until_keys_are_right(node, Consistency::One, select, compare).await;
    }
}

/// It waits for hints, view updates and elections. Nothing brings back a write that is lost.
pub(super) async fn until_keys_are_right(
    node: &Node,
    level: Consistency,
    select: &str,
    compare: impl Fn(&BTreeSet<i32>) -> Result<(), String>,
) {
    let difference = async || {
        let found = select_keys(node, level, select).await;
        match found.and_then(|found| compare(&found)) {
            Ok(()) => String::new(),
            Err(why) => format!("{select} at {level:?} on {}: {why}", node.address()),
        }
    };
    eventually(difference, String::is_empty).await;
}
