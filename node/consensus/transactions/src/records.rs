//! The part of a group's state machine that transactions need. It belongs into the Raft snapshot.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ops::RangeInclusive;
use std::sync::Arc;

use cql_types::{Token, WriteTime};

use crate::types::{Decision, Mode, Partition, Status, TransactionId};

/// A partition's promise to commit if all others do. `W` is a write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Prepared<W> {
    /// All partitions of the transaction.
    pub partitions: Arc<[Partition]>,
    /// The lock that it keeps.
    pub mode: Mode,
    /// What it writes to this partition.
    pub write: Option<W>,
    /// It is above all write times of the partition, and not below the time of the lock's grant.
    pub time: WriteTime,
    /// The time of the transaction in the archive of writes, which is the same in all its records.
    pub archive_time: i64,
}

/// What a partition keeps of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Record<W> {
    /// The outcome is open.
    Prepared(Prepared<W>),
    /// The write is applied at this time, and one of these partitions may still ask for the outcome.
    Committed(WriteTime, Arc<[Partition]>),
}

impl<W> Record<W> {
    /// The archive time of a record that is prepared.
    #[must_use]
    pub const fn archive_time(&self) -> Option<i64> {
        match self {
            Self::Prepared(prepared) => Some(prepared.archive_time),
            Self::Committed(..) => None,
        }
    }

    /// All partitions of the transaction.
    #[must_use]
    pub const fn partitions(&self) -> &Arc<[Partition]> {
        match self {
            Self::Prepared(Prepared { partitions, .. }) | Self::Committed(_, partitions) => {
                partitions
            }
        }
    }
}

/// A change of one record, in a Raft entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command<W> {
    /// Adds the record.
    Prepare(Prepared<W>),
    /// Gives a prepared record its outcome, and changes no other.
    Resolve(Decision),
    /// Removes a committed record.
    Forget {
        /// Whether the coordinator knows of the commit, and so will not ask.
        is_known: bool,
    },
}

/// The records of one group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Records<W> {
    records: BTreeMap<(Token, TransactionId), Record<W>>,
    /// The latest commit that was forgotten although its coordinator may not know of it.
    forgotten: WriteTime,
    /// The latest archive time of any record so far, or 0. The group raises it, because it takes a clock to tell a wrong one.
    pub archive_time: i64,
}

fn keys_of(tokens: &RangeInclusive<Token>) -> RangeInclusive<(Token, TransactionId)> {
    (*tokens.start(), TransactionId(0))..=(*tokens.end(), TransactionId(u128::MAX))
}

impl<W> Default for Records<W> {
    fn default() -> Self {
        Self {
            records: BTreeMap::new(),
            forgotten: WriteTime::MIN,
            archive_time: 0,
        }
    }
}

impl<W> Records<W> {
    /// The records of a snapshot, which has forgotten no commit later than `forgotten`.
    #[must_use]
    pub fn restore(
        records: Vec<((Token, TransactionId), Record<W>)>,
        forgotten: WriteTime,
    ) -> Self {
        Self {
            records: BTreeMap::from_iter(records),
            forgotten,
            archive_time: 0,
        }
    }

    /// Whether there is no record.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.records.is_empty()
    }

    /// The earliest archive time of a prepared record, or `i64::MAX`.
    #[must_use]
    pub fn unresolved_since(&self) -> i64 {
        let times = self.records.values().filter_map(Record::archive_time);
        times.min().unwrap_or(i64::MAX)
    }

    /// The record of a transaction at a token.
    #[must_use]
    pub fn get(&self, token: Token, id: TransactionId) -> Option<&Record<W>> {
        self.records.get(&(token, id))
    }

    /// Applies a command. Returns the write that it commits, with its time, to which the group must raise its last write time.
    /// A replica that has lost part of its log may repeat a prepare, which changes nothing.
    pub fn apply(
        &mut self,
        token: Token,
        id: TransactionId,
        command: Command<W>,
    ) -> Option<(W, WriteTime)> {
        let mut entry = match self.records.entry((token, id)) {
            Entry::Occupied(entry) => entry,
            Entry::Vacant(entry) => {
                if let Command::Prepare(prepared) = command {
                    entry.insert(Record::Prepared(prepared));
                }
                return None;
            }
        };
        match (command, entry.get_mut()) {
            (Command::Resolve(Decision::Commit(time)), Record::Prepared(prepared)) => {
                debug_assert!(time >= prepared.time, "{id:?} commits before its record");
                let (write, partitions) = (prepared.write.take(), Arc::clone(&prepared.partitions));
                entry.insert(Record::Committed(time, partitions));
                return write.map(|write| (write, time));
            }
            (Command::Resolve(Decision::Abort), Record::Prepared(_)) => drop(entry.remove()),
            (Command::Forget { is_known }, Record::Committed(time, _)) => {
                if !is_known {
                    self.forgotten = self.forgotten.max(*time);
                }
                entry.remove();
            }
            (Command::Prepare(_) | Command::Resolve(_) | Command::Forget { .. }, _) => {}
        }
        None
    }

    /// The answer to a query. The leader must first [refuse](crate::Locks::refuse) the transaction, and then apply a new entry of its
    /// term, so that no prepare is still on its way into the log. Only commits from `since` on count as forgotten.
    #[must_use]
    pub fn status(&self, token: Token, id: TransactionId, since: WriteTime) -> Status {
        match self.records.get(&(token, id)) {
            Some(Record::Prepared(prepared)) => Status::Prepared(prepared.time),
            Some(Record::Committed(time, _)) => Status::Committed(*time),
            None if self.forgotten >= since => Status::Forgotten,
            None => Status::Absent,
        }
    }

    /// All records, in the order of their tokens.
    pub fn iter(&self) -> impl Iterator<Item = (Token, TransactionId, &Record<W>)> {
        let records = self.records.iter();
        records.map(|((token, id), record)| (*token, *id, record))
    }

    /// The prepared records that write to these tokens. A linearizable read waits for those that it finds after its barrier.
    pub fn writers(
        &self,
        tokens: &RangeInclusive<Token>,
    ) -> impl Iterator<Item = (Token, TransactionId)> {
        let records = self.records.range(keys_of(tokens));
        let writes =
            |record: &Record<W>| matches!(record, Record::Prepared(one) if one.write.is_some());
        records.filter_map(move |(key, record)| writes(record).then_some(*key))
    }

    /// The earliest time of a prepared record within these tokens, also of one that only reads, or [`WriteTime::MAX`].
    #[must_use]
    pub fn prepared_since(&self, tokens: &RangeInclusive<Token>) -> WriteTime {
        let records = self.records.range(keys_of(tokens));
        let times = records.filter_map(|(_, record)| match record {
            Record::Prepared(prepared) => Some(prepared.time),
            Record::Committed(..) => None,
        });
        times.min().unwrap_or(WriteTime::MAX)
    }

    /// Gives away the records of some tokens, for a split of the tablet.
    #[must_use]
    pub fn extract(&mut self, tokens: RangeInclusive<Token>) -> Self {
        Self {
            records: self
                .records
                .extract_if(keys_of(&tokens), |_, _| true)
                .collect(),
            forgotten: self.forgotten,
            archive_time: self.archive_time,
        }
    }
}
