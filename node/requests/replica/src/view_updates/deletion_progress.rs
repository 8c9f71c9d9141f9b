//! How far recent large deletions have come, so that a sender that repeats one after a timeout does not begin it again.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::time::Duration;

use cql_mutation::{ClusteringKey, Mutation, Slice, digest_128};
use cql_types::Space;
use node_env::Stopwatch;

use super::large_deletion::deletions_within;

const DELETIONS_MAX: usize = 64;
/// Longer than any sender waits between two attempts.
const AGE_MAX: Duration = Duration::from_secs(600);

/// Tells the deletions of one write from all others. A truncated or returning tablet has another space.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct DeletionId(Option<Space>, u128);

impl DeletionId {
    pub(crate) fn of(space: Option<Space>, write: &Mutation) -> Self {
        let mut bytes = Vec::new();
        deletions_within(write, &Slice::all()).encode(&mut bytes);
        Self(space, digest_128(&bytes))
    }
}

/// The deletions of one shard that have advanced last, each with the position before which its pieces are applied.
#[derive(Default)]
pub(crate) struct DeletionProgress(RefCell<VecDeque<(DeletionId, ClusteringKey, Stopwatch)>>);

impl DeletionProgress {
    /// The rows that a deletion has yet to pass.
    pub(crate) fn rest(&self, id: DeletionId) -> Slice {
        let mut recent = self.0.borrow_mut();
        recent.retain(|(.., since)| since.elapsed() < AGE_MAX);
        let mut rest = Slice::all();
        if let Some((_, position, _)) = recent.iter().find(|(known, ..)| *known == id) {
            rest.start = position.clone();
        }
        rest
    }

    /// Notes that all pieces before a position are applied, and returns the rest. Another attempt may have come further.
    pub(crate) fn advance(&self, id: DeletionId, position: ClusteringKey) -> Slice {
        let mut rest = self.rest(id);
        rest.start = rest.start.max(position);
        let mut recent = self.0.borrow_mut();
        recent.retain(|(known, ..)| *known != id);
        recent.truncate(DELETIONS_MAX - 1);
        recent.push_front((id, rest.start.clone(), Stopwatch::start()));
        rest
    }
}
