//! Under a journalled load with schema changes, a join and a killed node, a restore at a random time has every write that was
//! acknowledged before that time, and none that began after it.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::hash::{BuildHasher as _, RandomState};
use std::net::SocketAddr;
use std::time::Duration;

use cql_protocol::{Consistency, OutgoingParameters};
use futures_util::future::join_all;
use messina_tests::client::Connection;
use messina_tests::node::Node;
use node_env::{Clock as _, SystemClock};
use tokio::time::sleep;

use super::point_in_time::{ALLOWED, ONE_REPLICA, folder};
use super::schedule::says;
use super::{cql, single};
use crate::cluster::elastic::grow;
use crate::cluster::storage::until;
use crate::cluster::{cluster, texts, until_all_are_up};

/// `tests/s3/run` sets it to a `backup_credentials_file`, whose server has the bucket `bucket`. Without it, the test uses a directory.
const S3_VARIABLE: &str = "RANDOM_TIMES_S3_CREDENTIALS";

const RESTORES: i64 = 10;

/// The bound for clock skew. All processes read the clock of this machine, but not equally often.
const SKEW_MICROS: i64 = 20_000;

/// Each table gets so many acknowledged writes between two events.
const WRITES_PER_STAGE: usize = 8;

/// A client rests for so long after a write, because the nodes need the processors.
const PAUSE: Duration = Duration::from_millis(200);

const SCHEMA: &str = "
    ALTER TABLE k.t ADD c0 int
    ALTER TABLE k.t ADD v int
    CREATE TABLE k.emptied (p int PRIMARY KEY)
    CREATE TABLE k.counts (p int PRIMARY KEY, n counter)
    CREATE TABLE k.locks (p int PRIMARY KEY)
    CREATE KEYSPACE strong WITH replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 3} AND tablets = {'initial': 2} AND consistency = 'global'
    CREATE TABLE strong.t (p int PRIMARY KEY)";

/// A table that one client writes. No key is written twice, so no later write hides a loss.
struct Table {
    name: &'static str,
    /// `$` stands for the key.
    insert: &'static str,
    select: &'static str,
}

static TABLES: [Table; 5] = [
    Table {
        name: "k.t",
        insert: "INSERT INTO k.t (p, v) VALUES ($, $)",
        // A value in the wrong column looks like a missing row.
        select: "SELECT v FROM k.t",
    },
    Table {
        name: "k.emptied",
        // The time of a write is not the one that its client gives.
        insert: "INSERT INTO k.emptied (p) VALUES ($) USING TIMESTAMP 1",
        select: "SELECT p FROM k.emptied",
    },
    Table {
        name: "k.counts",
        insert: "UPDATE k.counts SET n = n + 1 WHERE p = $",
        // An update that counts twice looks like a missing row too.
        select: "SELECT p FROM k.counts WHERE n = 1 ALLOW FILTERING",
    },
    Table {
        name: "k.locks",
        insert: "INSERT INTO k.locks (p) VALUES ($) IF NOT EXISTS",
        select: "SELECT p FROM k.locks",
    },
    Table {
        name: "strong.t",
        insert: "INSERT INTO strong.t (p) VALUES ($)",
        select: "SELECT p FROM strong.t",
    },
];

/// The columns `c0`, `c1` and so on of `k.t` and the tables `k.n0`, `k.n1` and so on are checked as the keys of two more sets.
const COLUMNS: &str = "the columns of k.t";
const NEW_TABLES: &str = "the new tables";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Effect {
    Add(i32),
    Remove(i32),
    RemoveAll,
}

#[derive(Clone, Copy, Debug)]
struct Write {
    set: &'static str,
    effect: Effect,
    began: i64,
    /// It is `i64::MAX` if the outcome is unknown, because the write may then take effect at any later time.
    acknowledged: i64,
}

#[derive(Default)]
struct Journal(RefCell<Vec<Write>>);

fn micros() -> i64 {
    SystemClock::new().wall_micros()
}

impl Journal {
    /// Sends a statement once, at QUORUM.
    async fn send(
        &self,
        client: &mut Connection,
        (set, effect): (&'static str, Effect),
        statement: &str,
    ) -> Result<(), String> {
        let index = self.0.borrow().len();
        self.0.borrow_mut().push(Write {
            set,
            effect,
            began: micros(),
            acknowledged: i64::MAX,
        });
        let parameters = OutgoingParameters::new(Consistency::Quorum);
        let response = client.query_with(statement, &parameters).await;
        response.map_err(|error| format!("{statement}: {error}"))?;
        self.0.borrow_mut()[index].acknowledged = micros();
        Ok(())
    }

    async fn change(&self, node: &Node, set: &'static str, effect: Effect, statement: &str) {
        let mut client = node.connect().await;
        let sent = self.send(&mut client, (set, effect), statement).await;
        sent.unwrap();
    }

    /// Writes through each node in turn, and deletes some of the earlier rows of `k.t`.
    async fn run_client(&self, table: &Table, addresses: &[SocketAddr]) {
        let mut written = BTreeSet::new();
        for (key, address) in (0..i32::MAX).zip(addresses.iter().cycle()) {
            sleep(PAUSE).await;
            let Ok(mut client) = Connection::open(*address).await else {
                continue;
            };
            let insert = table.insert.replace('$', &key.to_string());
            let write = (table.name, Effect::Add(key));
            if self.send(&mut client, write, &insert).await.is_err() {
                continue;
            }
            written.insert(key);
            let old = key / 2;
            if table.name == "k.t" && key % 4 == 0 && written.contains(&old) {
                let delete = format!("DELETE FROM k.t WHERE p = {old}");
                let write = (table.name, Effect::Remove(old));
                // The journal has the outcome.
                drop(self.send(&mut client, write, &delete).await);
            }
        }
    }

    async fn some_writes(&self) {
        let first = self.0.borrow().len();
        let has_enough = |table: &Table| {
            let writes = self.0.borrow();
            let own = writes[first..].iter().filter(|one| one.set == table.name);
            own.filter(|one| one.acknowledged < i64::MAX).count() >= WRITES_PER_STAGE
        };
        until(async || TABLES.iter().all(has_enough)).await;
    }

    /// Compares the keys of a set with what must be in it at `time`, in microseconds, and with what may be.
    fn check(&self, set: &str, time: i64, found: &BTreeSet<i32>) {
        let writes = self.0.borrow();
        let own = Vec::from_iter(writes.iter().copied().filter(|one| one.set == set));
        let is_certain = |write: &Write| write.acknowledged < time - SKEW_MICROS;
        let is_possible = |write: &Write| write.began <= time + SKEW_MICROS;
        let (mut required, mut allowed) = (BTreeSet::new(), BTreeSet::new());
        for add in &own {
            let Effect::Add(key) = add.effect else {
                continue;
            };
            let (mut may_be_gone, mut is_gone) = (false, false);
            for removal in &own {
                if [Effect::Remove(key), Effect::RemoveAll].contains(&removal.effect) {
                    may_be_gone |= is_possible(removal) && add.began <= removal.acknowledged;
                    is_gone |= is_certain(removal) && add.acknowledged < removal.began;
                }
            }
            if is_certain(add) && !may_be_gone {
                required.insert(key);
            }
            if is_possible(add) && !is_gone {
                allowed.insert(key);
            }
        }
        let wrong = &(&required - found) | &(found - &allowed);
        let history = own.iter().filter(|write| match write.effect {
            Effect::Add(key) | Effect::Remove(key) => wrong.contains(&key),
            Effect::RemoveAll => true,
        });
        assert!(
            wrong.is_empty(),
            "{set} at {time}: missing: {:?}, unexpected: {:?}, after {:#?}",
            &required - found,
            found - &allowed,
            Vec::from_iter(history)
        );
    }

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
        self.some_writes().await;
    }

    async fn run_events(&self, nodes: &mut Vec<Node>, options: &[&str]) {
        self.some_writes().await;
        self.change_schema(&nodes[0], 1).await;
        grow(nodes, &[4], options).await;
        self.change_schema(&nodes[3], 2).await;
        // The later times have another base backup.
        says(&nodes[1], "backup schedule run", "Saved backup").await;
        let truncate = "TRUNCATE k.emptied";
        self.change(&nodes[2], "k.emptied", Effect::RemoveAll, truncate)
            .await;
        self.some_writes().await;
        // The founder leads group 0, and so owns the schedule.
        nodes[0].kill();
        self.some_writes().await;
        nodes[1]
            .until_api_says("/failure_detector/count/endpoint/down", "1")
            .await;
        self.change_schema(&nodes[1], 3).await;
        nodes[0].start_again(1).await;
        until_all_are_up(nodes).await;
        self.some_writes().await;
    }

    async fn check_restored(&self, node: &Node, time: i64) {
        let mut client = node.connect().await;
        for table in &TABLES {
            let rows = client.query(table.select).await.unwrap().cells();
            let cells = rows.into_iter().flatten().flatten();
            let keys = cells.map(|cell| i32::from_be_bytes(cell.try_into().unwrap()));
            self.check(table.name, time, &BTreeSet::from_iter(keys));
        }
        let columns = "SELECT column_name FROM system_schema.columns WHERE keyspace_name = 'k' AND table_name = 't'";
        let tables = "SELECT table_name FROM system_schema.tables WHERE keyspace_name = 'k'";
        for (set, select, prefix) in [(COLUMNS, columns, 'c'), (NEW_TABLES, tables, 'n')] {
            let names = texts(node, select).await.concat();
            let numbers = names.iter().filter_map(|name| name.strip_prefix(prefix));
            let keys = numbers.filter_map(|number| number.parse::<i32>().ok());
            self.check(set, time, &BTreeSet::from_iter(keys));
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
    let (journal, began) = (Journal::default(), micros());
    cql(&nodes[0], SCHEMA).await;
    cql(&nodes[0], "CREATE TABLE k.n0 (p int PRIMARY KEY)").await;
    for set in [COLUMNS, NEW_TABLES] {
        journal.0.borrow_mut().push(Write {
            set,
            effect: Effect::Add(0),
            began,
            acknowledged: micros(),
        });
    }

    let addresses = Vec::from_iter(nodes.iter().map(Node::address));
    let clients = TABLES
        .iter()
        .map(|table| journal.run_client(table, &addresses));
    let events = async {
        journal.some_writes().await;
        let set = format!("backup schedule set {location} --point-in-time");
        says(&nodes[0], &set, "active").await;
        says(&nodes[0], "backup schedule run", "Saved backup").await;
        let first = micros() / 1_000_000 + 1;
        Box::pin(journal.run_events(&mut nodes, &options)).await;
        (first, micros() / 1_000_000)
    };
    let (first, last) = tokio::select! {
        _ = join_all(clients) => unreachable!(),
        seconds = Box::pin(events) => seconds,
    };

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
