//! Clients that write through each node in turn, and record when each write began and when it was acknowledged.
//!
//! Unlike those of `journal`, their requests may fail. The times say which keys a table, a feed or a backup must have, and which it may.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::time::Duration;

use cql_protocol::{Consistency, OutgoingParameters};
use futures_util::future::join_all;
use messina_tests::client::Connection;
use messina_tests::node::Node;
use node_env::{Clock as _, SystemClock};
use tokio::time::sleep;

use crate::cluster::monitoring::eventually;

/// The bound for clock skew. All processes read the clock of this machine, but not equally often.
const SKEW_MICROS: i64 = 20_000;

/// A client rests for so long after a write, because the nodes need the processors.
const PAUSE: Duration = Duration::from_millis(200);

/// A table that one client writes. No key is written twice, so no later write hides a loss.
pub(crate) struct Table {
    pub(crate) name: &'static str,
    /// `$` stands for the key.
    pub(crate) insert: &'static str,
    pub(crate) select: &'static str,
    /// Whether the client also deletes some earlier rows, by their key `p`.
    pub(crate) has_deletes: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Effect {
    Add(i32),
    Remove(i32),
    RemoveAll,
}

#[derive(Clone, Copy, Debug)]
struct Write {
    set: &'static str,
    effect: Effect,
    coordinator: SocketAddr,
    began: i64,
    /// It is `i64::MAX` if the outcome is unknown, because the write may then take effect at any later time.
    acknowledged: i64,
    may_miss_a_replica: bool,
}

pub(crate) struct TimedJournal {
    tables: &'static [Table],
    writes: RefCell<Vec<Write>>,
}

/// The time by the journal's clock.
pub(crate) fn micros() -> i64 {
    SystemClock::new().wall_micros()
}

/// The values of a query for one column of the type `int`.
pub(crate) async fn select_keys(
    node: &Node,
    level: Consistency,
    select: &str,
) -> Result<BTreeSet<i32>, String> {
    let (mut client, parameters) = (node.connect().await, OutgoingParameters::new(level));
    let response = client.query_with(select, &parameters).await;
    let rows = response.map_err(|error| error.to_string())?.cells();
    let cells = rows.into_iter().flatten().flatten();
    let keys = cells.map(|cell| i32::from_be_bytes(cell.try_into().unwrap()));
    Ok(keys.collect())
}

impl TimedJournal {
    pub(crate) fn new(tables: &'static [Table]) -> Self {
        Self {
            tables,
            writes: RefCell::default(),
        }
    }

    /// Sends a statement once, at QUORUM.
    async fn send(
        &self,
        coordinator: SocketAddr,
        (set, effect): (&'static str, Effect),
        statement: &str,
    ) -> Result<(), String> {
        let client = Connection::open(coordinator).await;
        let mut client = client.map_err(|error| format!("{coordinator}: {error}"))?;
        let index = self.writes.borrow().len();
        self.writes.borrow_mut().push(Write {
            set,
            effect,
            coordinator,
            began: micros(),
            acknowledged: i64::MAX,
            may_miss_a_replica: false,
        });
        let parameters = OutgoingParameters::new(Consistency::Quorum);
        let response = client.query_with(statement, &parameters).await;
        response.map_err(|error| format!("{statement}: {error}"))?;
        self.writes.borrow_mut()[index].acknowledged = micros();
        Ok(())
    }

    /// Runs and records a statement that must succeed.
    pub(crate) async fn change(
        &self,
        node: &Node,
        set: &'static str,
        effect: Effect,
        statement: &str,
    ) {
        let sent = self.send(node.address(), (set, effect), statement).await;
        sent.unwrap();
    }

    /// Runs a client for each table until `events` end. Call it only once, because the keys begin at 0.
    pub(crate) async fn during<T>(
        &self,
        addresses: &[SocketAddr],
        events: impl Future<Output = T>,
    ) -> T {
        let tables = self.tables.iter();
        let clients = tables.map(|table| self.run_client(table, addresses));
        tokio::select! {
            _ = join_all(clients) => unreachable!(),
            result = events => result,
        }
    }

    async fn run_client(&self, table: &Table, addresses: &[SocketAddr]) {
        let mut written = BTreeSet::new();
        for (key, address) in (0..i32::MAX).zip(addresses.iter().cycle()) {
            sleep(PAUSE).await;
            let insert = table.insert.replace('$', &key.to_string());
            let write = (table.name, Effect::Add(key));
            if self.send(*address, write, &insert).await.is_err() {
                continue;
            }
            written.insert(key);
            let old = key / 2;
            if table.has_deletes && key % 4 == 0 && written.contains(&old) {
                let delete = format!("DELETE FROM {} WHERE p = {old}", table.name);
                let write = (table.name, Effect::Remove(old));
                // The journal has the outcome.
                drop(self.send(*address, write, &delete).await);
            }
        }
    }

    /// Waits until each table has so many more acknowledged writes.
    pub(crate) async fn some_writes(&self, count: usize) {
        let goal = format!("{count} writes");
        self.until_each_table(&goal, |writes| writes.len() >= count)
            .await;
    }

    /// Waits until each of these nodes has acknowledged a further write to each table.
    pub(crate) async fn until_written_through(&self, coordinators: &[SocketAddr]) {
        let has_all = |writes: &[Write]| {
            let has = |node: &SocketAddr| writes.iter().any(|write| write.coordinator == *node);
            coordinators.iter().all(has)
        };
        let goal = format!("a write through each of {coordinators:?}");
        self.until_each_table(&goal, has_all).await;
    }

    /// Waits until `is_enough` holds for the acknowledged writes of each table that begin from now on.
    async fn until_each_table(&self, goal: &str, is_enough: impl Fn(&[Write]) -> bool) {
        let first = self.writes.borrow().len();
        let lack_of = |table: &Table| {
            let writes = self.writes.borrow();
            let own = writes[first..].iter().filter(|one| one.set == table.name);
            let acknowledged =
                Vec::from_iter(own.filter(|one| one.acknowledged < i64::MAX).copied());
            (!is_enough(&acknowledged)).then(|| format!("{} lacks {goal}", table.name))
        };
        let lack = async || self.tables.iter().find_map(lack_of).unwrap_or_default();
        eventually(lack, String::is_empty).await;
    }

    /// Records that a coordinator has ended. It may have had no time to store the hints of its writes since the time `since`.
    pub(crate) fn note_end_of(&self, coordinator: SocketAddr, since: i64) {
        for write in self.writes.borrow_mut().iter_mut() {
            write.may_miss_a_replica |=
                write.coordinator == coordinator && write.acknowledged >= since - SKEW_MICROS;
        }
    }

    /// Compares keys that were taken from a set within `times` with what must be among them, and with what may be.
    pub(crate) fn compare(
        &self,
        set: &str,
        times: &RangeInclusive<i64>,
        found: &BTreeSet<i32>,
    ) -> Result<(), String> {
        self.compare_with(set, times, found, |_| true)
    }

    /// As [`Self::compare`], for the keys of one replica.
    pub(crate) fn compare_replica(
        &self,
        set: &str,
        times: &RangeInclusive<i64>,
        found: &BTreeSet<i32>,
    ) -> Result<(), String> {
        self.compare_with(set, times, found, |write| !write.may_miss_a_replica)
    }

    fn compare_with(
        &self,
        set: &str,
        times: &RangeInclusive<i64>,
        found: &BTreeSet<i32>,
        must_arrive: fn(&Write) -> bool,
    ) -> Result<(), String> {
        let (writes, first, last) = (self.writes.borrow(), *times.start(), *times.end());
        let own = Vec::from_iter(writes.iter().copied().filter(|one| one.set == set));
        let mut removals = own.clone();
        removals.retain(|write| !matches!(write.effect, Effect::Add(_)));
        let is_certain =
            |write: &Write| must_arrive(write) && write.acknowledged < first - SKEW_MICROS;
        let is_possible = |write: &Write| write.began - SKEW_MICROS <= last;
        let (mut required, mut allowed) = (BTreeSet::new(), BTreeSet::new());
        for add in &own {
            let Effect::Add(key) = add.effect else {
                continue;
            };
            let (mut may_be_gone, mut is_gone) = (false, false);
            for removal in &removals {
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
        let (missing, unexpected) = (&required - found, found - &allowed);
        let wrong = &missing | &unexpected;
        if wrong.is_empty() {
            return Ok(());
        }
        let history = own.iter().filter(|write| match write.effect {
            Effect::Add(key) | Effect::Remove(key) => wrong.contains(&key),
            Effect::RemoveAll => true,
        });
        Err(format!(
            "{set} at {times:?}: missing: {missing:?}, unexpected: {unexpected:?}, after {:#?}",
            Vec::from_iter(history)
        ))
    }
}
