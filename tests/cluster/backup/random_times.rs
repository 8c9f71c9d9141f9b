//! Under a journalled load with schema changes, a join and a killed node, a restore at a random time has every write that was
//! acknowledged before that time, and none that began after it.

use std::collections::BTreeSet;
use std::hash::{BuildHasher as _, RandomState};

use cql_protocol::Consistency;
use messina_tests::node::Node;

use super::point_in_time::{ALLOWED, ONE_REPLICA, folder};
use super::schedule::says;
use super::{cql, single};
use crate::cluster::elastic::grow;
use crate::cluster::timed_journal::{Effect, Table, TimedJournal, micros, select_keys};
use crate::cluster::{cluster, texts, until_all_are_up};

/// `tests/s3/run` sets it to a `backup_credentials_file`, whose server has the bucket `bucket`. Without it, the test uses a directory.
const S3_VARIABLE: &str = "RANDOM_TIMES_S3_CREDENTIALS";

const RESTORES: i64 = 10;

/// Each table gets so many acknowledged writes between two events.
const WRITES_PER_STAGE: usize = 8;

const SCHEMA: &str = "
    ALTER TABLE k.t ADD v int
    CREATE TABLE k.emptied (p int PRIMARY KEY)
    CREATE TABLE k.counts (p int PRIMARY KEY, n counter)
    CREATE TABLE k.locks (p int PRIMARY KEY)
    CREATE KEYSPACE strong WITH replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 3} AND tablets = {'initial': 2} AND consistency = 'global'
    CREATE TABLE strong.t (p int PRIMARY KEY)";

static TABLES: [Table; 5] = [
    Table {
        name: "k.t",
        insert: "INSERT INTO k.t (p, v) VALUES ($, $)",
        // A value in the wrong column looks like a missing row.
        select: "SELECT v FROM k.t",
        has_deletes: true,
    },
    Table {
        name: "k.emptied",
        // The time of a write is not the one that its client gives.
        insert: "INSERT INTO k.emptied (p) VALUES ($) USING TIMESTAMP 1",
        select: "SELECT p FROM k.emptied",
        has_deletes: false,
    },
    Table {
        name: "k.counts",
        insert: "UPDATE k.counts SET n = n + 1 WHERE p = $",
        // An update that counts twice looks like a missing row too.
        select: "SELECT p FROM k.counts WHERE n = 1 ALLOW FILTERING",
        has_deletes: false,
    },
    Table {
        name: "k.locks",
        insert: "INSERT INTO k.locks (p) VALUES ($) IF NOT EXISTS",
        select: "SELECT p FROM k.locks",
        has_deletes: false,
    },
    Table {
        name: "strong.t",
        insert: "INSERT INTO strong.t (p) VALUES ($)",
        select: "SELECT p FROM strong.t",
        has_deletes: false,
    },
];

/// The columns `c0`, `c1` and so on of `k.t` and the tables `k.n0`, `k.n1` and so on are checked as the keys of two more sets.
const COLUMNS: &str = "the columns of k.t";
const NEW_TABLES: &str = "the new tables";

impl TimedJournal {
    /// Adds a column and a table, and drops those of the last round. The columns of a restored `k.t` thus get other numbers.
    async fn change_schema(&self, node: &Node, round: i32) {
        let last = round - 1;
        let create = format!("CREATE TABLE k.n{round} (p int PRIMARY KEY)");
        let add = format!("ALTER TABLE k.t ADD c{round} int");
        let drop_table = format!("DROP TABLE k.n{last}");
        let drop_column = format!("ALTER TABLE k.t DROP c{last}");
        for (set, effect, statement) in [
            (NEW_TABLES, Effect::Add(round), create),
            (COLUMNS, Effect::Add(round), add),
            (NEW_TABLES, Effect::Remove(last), drop_table),
            (COLUMNS, Effect::Remove(last), drop_column),
        ] {
            self.change(node, set, effect, &statement).await;
        }
        self.some_writes(WRITES_PER_STAGE).await;
    }

    async fn run_events(&self, nodes: &mut Vec<Node>, options: &[&str]) {
        self.some_writes(WRITES_PER_STAGE).await;
        self.change_schema(&nodes[0], 1).await;
        grow(nodes, &[4], options).await;
        self.change_schema(&nodes[3], 2).await;
        // The later times have another base backup.
        says(&nodes[1], "backup schedule run", "Saved backup").await;
        let truncate = "TRUNCATE k.emptied";
        self.change(&nodes[2], "k.emptied", Effect::RemoveAll, truncate)
            .await;
        self.some_writes(WRITES_PER_STAGE).await;
        // The founder leads group 0, and so owns the schedule.
        nodes[0].kill();
        self.some_writes(WRITES_PER_STAGE).await;
        nodes[1]
            .until_api_says("/failure_detector/count/endpoint/down", "1")
            .await;
        self.change_schema(&nodes[1], 3).await;
        nodes[0].start_again(1).await;
        until_all_are_up(nodes).await;
        self.some_writes(WRITES_PER_STAGE).await;
    }

    async fn check_restored(&self, node: &Node, time: i64) {
        let check = |set: &str, found: BTreeSet<i32>| {
            let compared = self.compare(set, &(time..=time), &found);
            compared.unwrap_or_else(|difference| panic!("{difference}"));
        };
        for table in &TABLES {
            let found = select_keys(node, Consistency::One, table.select).await;
            check(table.name, found.unwrap());
        }
        let columns = "SELECT column_name FROM system_schema.columns WHERE keyspace_name = 'k' AND table_name = 't'";
        let tables = "SELECT table_name FROM system_schema.tables WHERE keyspace_name = 'k'";
        for (set, select, prefix) in [(COLUMNS, columns, 'c'), (NEW_TABLES, tables, 'n')] {
            let names = texts(node, select).await.concat();
            let numbers = names.iter().filter_map(|name| name.strip_prefix(prefix));
            let keys = numbers.filter_map(|number| number.parse::<i32>().ok());
            check(set, BTreeSet::from_iter(keys));
        }
    }
}

/// Returns the words for the location, and the option that lets a node use it.
fn location_in(directory: &str) -> (String, [String; 2]) {
    let Ok(path) = std::env::var(S3_VARIABLE) else {
        let option = [ALLOWED.to_owned(), directory.to_owned()];
        return (directory.to_owned(), option);
    };
    let credentials = std::fs::read_to_string(&path).unwrap();
    let (_, rest) = credentials.split_once("AWS_ENDPOINT_URL=").unwrap();
    let endpoint = rest.lines().next().unwrap();
    let location = format!("s3://bucket/random-times --endpoint {endpoint}");
    (location, ["--backup-credentials-file".to_owned(), path])
}

#[tokio::test]
async fn a_restore_at_a_random_time_has_the_writes_before_it_and_none_after_it() {
    let (_folder, directory) = folder();
    let (location, access) = location_in(&directory);
    let access = [access[0].as_str(), access[1].as_str()];
    let options = [access, ["--num-tokens", "4"]].concat();
    let mut nodes = cluster(&[1, 2, 1], &options).await;
    let journal = TimedJournal::new(&TABLES);
    for (set, statement) in [
        (COLUMNS, "ALTER TABLE k.t ADD c0 int"),
        (NEW_TABLES, "CREATE TABLE k.n0 (p int PRIMARY KEY)"),
    ] {
        journal
            .change(&nodes[0], set, Effect::Add(0), statement)
            .await;
    }
    cql(&nodes[0], SCHEMA).await;

    let addresses = Vec::from_iter(nodes.iter().map(Node::address));
    let events = async {
        journal.some_writes(WRITES_PER_STAGE).await;
        let set = format!("backup schedule set {location} --point-in-time");
        says(&nodes[0], &set, "active").await;
        says(&nodes[0], "backup schedule run", "Saved backup").await;
        let first = micros() / 1_000_000 + 1;
        Box::pin(journal.run_events(&mut nodes, &options)).await;
        (first, micros() / 1_000_000)
    };
    let (first, last) = journal.during(&addresses, Box::pin(events)).await;

    let (target, seconds) = (single(&access).await, last - first);
    let restore = format!("restore {location} --only k,strong {ONE_REPLICA} --at");
    // Each tenth of the load gets a time, so no event is left out by chance.
    for tenth in (0..RESTORES).rev() {
        let random = i64::try_from(RandomState::new().hash_one(tenth) >> 1).unwrap();
        let time = first + (tenth * seconds + random % seconds) / RESTORES;
        says(&target, &format!("{restore} @{time}"), "Restored").await;
        // The first restore has waited until the latest time was archived, so the others need no source.
        nodes.clear();
        journal.check_restored(&target, time * 1_000_000).await;
        cql(&target, "DROP KEYSPACE k\nDROP KEYSPACE strong").await;
    }
}
