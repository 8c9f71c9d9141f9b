//! Remembers for each tablet which replicas the general read would contact first.
//!
//! The choice follows from the cluster state, the nodes that are down and the replicas that reads
//! avoid. All is forgotten when one of the first two changes, and nothing is used or kept while a
//! replica is avoided. So a remembered choice is always the one that would be made anew.

use std::cell::RefCell;
use std::rc::{Rc, Weak};
use std::sync::Arc;

use cql_mutation::ReadCommand;
use cql_schema::{SpeculativeRetry, Table};
use cql_types::{Consistency, HostId, TableId, Token, Uuid};
use node_replica::{ReadHosts, ReadMode, RequestContext, Route, ShardView};
use smallvec::SmallVec;

use super::executor::ReplicatedReader;
use crate::plan::Replicas;
use crate::quorum::Verdict;

/// A shard remembers at most so many choices; a new one replaces the one in its slot.
const SLOTS: usize = 512;

/// The one or two replicas whose responses reach the level of a read.
#[derive(Clone, Copy)]
pub(super) struct Choice {
    pub(super) rows: HostId,
    /// Never this node.
    pub(super) digest: Option<HostId>,
    pub(super) speculative_retry: SpeculativeRetry,
}

/// A read of one row that is routed in the newest state of its shard.
#[derive(Clone, Copy)]
pub(super) struct RoutedRead<'r> {
    pub(super) state: &'r Rc<ShardView>,
    pub(super) route: &'r Route,
    pub(super) table: &'r Arc<Table>,
    pub(super) command: &'r ReadCommand,
    pub(super) token: Token,
    pub(super) replicas: Replicas,
    pub(super) context: RequestContext,
}

#[derive(Clone, Copy, PartialEq, Eq)]
struct Key {
    table: TableId,
    /// A request may have an older definition than the state.
    table_version: Uuid,
    tablet: usize,
    level: Consistency,
}

/// The choices of one shard.
#[derive(Default)]
pub(super) struct ReplicaChoices(RefCell<Remembered>);

#[derive(Default)]
struct Remembered {
    /// Identifies the state without keeping it alive.
    state: Weak<ShardView>,
    down_version: u64,
    slots: Vec<Option<(Key, Choice)>>,
}

impl ReplicaChoices {
    /// The replicas of a read; `None` if it needs more than two, or cannot be served.
    #[inline]
    pub(super) fn get(&self, reader: &ReplicatedReader, read: &RoutedRead<'_>) -> Option<Choice> {
        if reader.avoids_replicas() {
            return choose(reader, read);
        }
        let remembered = &mut *self.0.borrow_mut();
        let down_version = reader.remote.down_version();
        if !std::ptr::eq(remembered.state.as_ptr(), Rc::as_ptr(read.state))
            || remembered.down_version != down_version
        {
            remembered.state = Rc::downgrade(read.state);
            remembered.down_version = down_version;
            remembered.slots.clear();
            remembered.slots.resize(SLOTS, None);
        }
        let key = Key {
            table: read.table.id,
            table_version: read.table.version,
            tablet: read.route.tablet_index(read.token),
            level: read.context.level,
        };
        let [first, second, .., last] = *key.table.0.as_bytes();
        let offset = usize::from(u16::from_le_bytes([first ^ last, second]));
        // Reads of one tablet at ONE and at QUORUM must not replace each other.
        let is_nearest = usize::from(read.replicas == Replicas::Nearest);
        let slot = (offset + key.tablet + is_nearest * SLOTS / 2) % SLOTS;
        let slot = remembered.slots.get_mut(slot)?;
        if let Some((known, choice)) = slot
            && *known == key
        {
            return Some(*choice);
        }
        let choice = choose(reader, read)?;
        *slot = Some((key, choice));
        Some(choice)
    }
}

#[inline(never)]
fn choose(reader: &ReplicatedReader, read: &RoutedRead<'_>) -> Option<Choice> {
    let sets = read.route.replica_sets(read.token);
    let hosts = ReadHosts::new(sets, read.replicas == Replicas::Several);
    let (table, mode) = (read.table, ReadMode::ShortRow);
    let chosen = reader.choose_replicas(&hosts, table, read.command, mode, read.context);
    let mut chosen = chosen.ok()?;
    let mut contacted = SmallVec::<HostId, 3>::new();
    for host in &chosen.hosts {
        if chosen.quorum.needs(*host, &contacted) {
            contacted.push(*host);
            chosen.quorum.count(*host, true);
        }
    }
    let (rows, digest) = match contacted.as_slice() {
        [rows] => (*rows, None),
        [rows, digest] if *digest != read.state.local.host_id => (*rows, Some(*digest)),
        _ => return None,
    };
    (chosen.quorum.verdict() == Verdict::Reached).then(|| Choice {
        rows,
        digest,
        speculative_retry: SpeculativeRetry::parse(&table.options.speculative_retry),
    })
}
