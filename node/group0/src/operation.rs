//! Where the change under way is.

use bytes::Bytes;
use cql_types::{TableId, Uuid};
use node_local::LocalFrame;
use node_raft::Ticket;

use crate::change::{Asked, ChangeOutcome};
use crate::machine::Applied;

/// A change under way, and when it must be answered.
#[derive(Debug)]
pub(crate) struct Operation {
    pub(crate) asked: Asked,
    /// The tick.
    pub(crate) until: u64,
    pub(crate) stage: Stage,
}

impl Operation {
    /// Its command, if that was handed to the leader.
    pub(crate) fn submitted(&self) -> Option<&Submitted> {
        if let Stage::Decision(submitted) = &self.stage {
            Some(submitted)
        } else {
            None
        }
    }
}

/// The stage at which a change is waiting.
#[derive(Debug)]
pub(crate) enum Stage {
    /// The next tick: nobody could say what is agreed on now.
    Again,
    /// That this node has applied all that was agreed on when it was asked.
    Barrier(Ticket),
    /// The number of a space.
    Space,
    /// Room in the local log.
    Room(Box<Prepared>),
    /// That its command is applied here, or another one in its place.
    Decision(Submitted),
    /// That all nodes that keep a part of an emptied table have applied this entry: rows that are written from then on stay.
    Holders { table: TableId, index: u64 },
    /// That another member leads.
    Successor,
}

/// A change that is decided and not proposed.
#[derive(Debug)]
pub(crate) struct Prepared {
    pub(crate) command: Bytes,
    /// The state that it was made from, and the one that it makes.
    pub(crate) before: Option<Uuid>,
    pub(crate) after: Uuid,
    /// Everything that it does, behind so many rows that were there before.
    pub(crate) frame: LocalFrame,
    pub(crate) rows_before: usize,
    pub(crate) applied: Applied,
    pub(crate) agreed: ChangeOutcome,
    /// How many numbers of spaces it takes.
    pub(crate) spaces: usize,
    /// The room that was asked for.
    pub(crate) bytes: usize,
}

/// A command that was handed to the leader.
#[derive(Debug)]
pub(crate) struct Submitted {
    pub(crate) command: Bytes,
    pub(crate) before: Option<Uuid>,
    pub(crate) after: Uuid,
    pub(crate) agreed: ChangeOutcome,
    /// The tick of the last time.
    pub(crate) at: u64,
}
