//! Where the change under way is.

use bytes::Bytes;
use cql_types::{TableId, Uuid};
use node_local::LocalFrame;
use node_raft::RequestId;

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
    Barrier(RequestId),
    /// The number of a space.
    Space,
    /// Room in the local log.
    Room(Box<Prepared>),
    /// That its command is applied here, or another one in its place.
    Decision(Submitted),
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
    /// How many frames were written before. After another one the image of `frame` is stale.
    pub(crate) frames_before: u64,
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

/// A truncation that waits until its request is done, and all nodes that keep a part of its table have applied its entry: rows
/// that are written from then on stay.
#[derive(Debug)]
pub(crate) struct Emptying {
    pub(crate) table: TableId,
    pub(crate) index: u64,
    pub(crate) request: Uuid,
    /// The tick at which it is answered anyway.
    pub(crate) until: u64,
}
