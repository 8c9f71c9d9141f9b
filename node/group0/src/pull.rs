//! How the agreed tables go from one node to another: question by question. Pure.
//!
//! ```text
//!  receiver                                       sender
//!  Pulling ── read table n from there on ───────► Served: the tables of one moment
//!          ◄── rows, where that moment is ───────
//! ```
//!
//! The receiver says what it wants to read next; a question or an answer that is lost is asked again.
//! A sender does not answer for a table that it does not know. So tables that came with a feature are read last, and only
//! if the sender has them.

use std::collections::VecDeque;

use cql_mutation::{PageLimit, Partitions, Position, ReadCommand, ReadResult};
use cql_types::{HostId, Seconds, TableId, Uuid};
use node_cluster::{SystemTableCache, group0_tables};
use node_raft::{Members, Snapshot};
use serde_bytes::ByteBuf;
use system_tables::{AnyTable, catalog};

use crate::features;
use crate::message::{Part, Pull};

/// About how much one answer holds.
const PART: PageLimit = PageLimit {
    rows: 10_000,
    bytes: 512 << 10,
    ..PageLimit::NONE
};

/// Where tables are in the agreed log, and what belongs to them.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct SnapshotPoint {
    /// The last entry that they have, and the members then.
    pub(crate) snapshot: Snapshot,
    pub(crate) schema_version: Uuid,
    /// Of their content.
    pub(crate) digest: u128,
}

/// Tables on their way to this node.
#[derive(Debug)]
pub(crate) struct Pulling {
    pub(crate) from: HostId,
    pub(crate) question: Pull,
    /// The tick of the question.
    pub(crate) asked: u64,
    /// How often it was asked.
    pub(crate) tries: u32,
    /// The tables that are left to read; the first one is being read.
    tables: VecDeque<TableId>,
    /// The rows received so far.
    pub(crate) rows: SystemTableCache,
}

impl Pulling {
    /// Begins to ask a node for its tables, if they have an entry.
    pub(crate) fn new(from: HostId, pull: u64, at_least: u64, now: u64) -> Self {
        let mut tables: Vec<TableId> = group0_tables().map(|table| table.id()).collect();
        tables.sort_by_key(|table| features::of_table(*table).is_some());
        let mut pulling = Self {
            from,
            question: Pull {
                pull,
                question: 0,
                at_least,
                read: ByteBuf::new(),
            },
            asked: now,
            tries: 0,
            tables: tables.into(),
            rows: SystemTableCache::default(),
        };
        pulling.ask(None, now);
        pulling
    }

    fn table(&self) -> &'static dyn AnyTable {
        let table = self.tables.front().and_then(|id| catalog::find(*id));
        table.unwrap_or_else(|| unreachable!("all tables are here already"))
    }

    fn ask(&mut self, resume: Option<Box<Position>>, now: u64) {
        let table = self.table();
        let everything = Partitions::Range {
            start: std::ops::Bound::Unbounded,
            end: std::ops::Bound::Unbounded,
        };
        let command = ReadCommand {
            page: PART,
            resume,
            ..ReadCommand::all_of(table.schema(), everything, Seconds(0))
        };
        let mut read = Vec::new();
        command.encode(&mut read);
        self.question.read = ByteBuf::from(read);
        self.question.question += 1;
        (self.asked, self.tries) = (now, 1);
    }

    /// Takes an answer; returns where the tables are once all rows are here.
    ///
    /// # Errors
    /// The answer makes no sense: another node must be asked.
    pub(crate) fn take(&mut self, part: &Part, now: u64) -> Result<Option<SnapshotPoint>, String> {
        if (part.pull, part.question) != (self.question.pull, self.question.question) {
            return Ok(None);
        }
        let table = self.table();
        let bytes = part.rows.to_vec().into();
        let rows = ReadResult::decode(&bytes).map_err(|error| error.to_string())?;
        self.rows.load(table.id(), &rows);
        match rows.more {
            Some(more) => self.ask(Some(more), now),
            None => {
                self.tables.pop_front();
                self.skip_unused_tables(part)?;
                if !self.tables.is_empty() {
                    self.ask(None, now);
                    return Ok(None);
                }
                return self.place(part).map(Some);
            }
        }
        Ok(None)
    }

    /// Leaves out the tables whose features the sender has not enabled, once all others are read.
    fn skip_unused_tables(&mut self, part: &Part) -> Result<(), String> {
        let next = self.tables.front();
        if next.is_none_or(|table| features::of_table(*table).is_none()) {
            return Ok(());
        }
        let enabled = features::enabled(&self.rows).map_err(|error| error.to_string())?;
        let is_enabled = |table: &TableId| {
            features::of_table(*table).is_some_and(|feature| enabled.contains(feature))
        };
        match self.tables.iter().position(is_enabled) {
            Some(place) => self.tables.swap(0, place),
            None if self.rows.digest() == part.digest => self.tables.clear(),
            // Rows are missing, so the sender has the table: a single node of format 3 used features without enabling them.
            None => {}
        }
        Ok(())
    }

    fn place(&self, part: &Part) -> Result<SnapshotPoint, String> {
        if self.rows.digest() != part.digest {
            return Err("the rows are not those that it has".to_owned());
        }
        let members = Members::decode(part.members.to_vec().into());
        Ok(SnapshotPoint {
            snapshot: Snapshot {
                index: part.index,
                term: part.term,
                members: members.map_err(|error| error.to_string())?,
                data: Default::default(),
            },
            schema_version: Uuid::from_u128(part.schema_version),
            digest: part.digest,
        })
    }
}

/// Tables on their way from this node.
#[derive(Debug)]
pub(crate) struct Served {
    pub(crate) pull: u64,
    pub(crate) place: SnapshotPoint,
    pub(crate) tables: SystemTableCache,
    /// The tick of the last question.
    pub(crate) asked: u64,
}

impl Served {
    /// Answers a question; `None` if it makes no sense to a version with these features.
    pub(crate) fn answer(&self, pull: &Pull, supported: &[&str]) -> Option<Part> {
        let mut command = ReadCommand::decode(&pull.read).ok()?;
        // What it may hold is for this node to say.
        command.page = PART;
        let table = group0_tables().find(|table| table.id() == command.table)?;
        if features::of_table(table.id()).is_some_and(|feature| !supported.contains(&feature)) {
            return None;
        }
        let mut rows = Vec::new();
        self.tables.read(&command, table.schema()).encode(&mut rows);
        let SnapshotPoint {
            snapshot,
            schema_version,
            digest,
        } = &self.place;
        Some(Part {
            pull: pull.pull,
            question: pull.question,
            index: snapshot.index,
            term: snapshot.term,
            members: ByteBuf::from(snapshot.members.encode()),
            schema_version: schema_version.as_u128(),
            digest: *digest,
            rows: ByteBuf::from(rows),
        })
    }
}
