//! The losses in the spaces that only this node has: its metadata and its system tables.

use std::ops::Range;
use std::sync::Arc;

use cql_types::{Space, Token};
use node_env::offload;

use crate::error::StorageError;
use crate::layout::key::{SpaceToken, first_key};
use crate::losses::{cut, keys_of};
use crate::node::Node;

/// The keys that entries of these spaces can have. A loss of one space may also cover the shorter keys at the front of its
/// own or the next one, because ranges of tokens end at the first token of the next space.
fn entry_keys(spaces: Range<u32>) -> Range<Vec<u8>> {
    first_key_of(spaces.start)..keys_of(spaces).end
}

fn first_key_of(space: u32) -> Vec<u8> {
    first_key(SpaceToken::new(Space(space), Token::MIN))
}

/// What was lost below [`Space::FIRST_DYNAMIC`] at one moment.
pub struct SystemLosses {
    node: Arc<Node>,
    lost: Vec<Range<Vec<u8>>>,
}

impl SystemLosses {
    pub(crate) fn of(node: &Arc<Node>) -> Self {
        let keys = keys_of(Space::STORE.0..Space::FIRST_DYNAMIC.0);
        Self {
            node: Arc::clone(node),
            lost: cut(&node.engine.damage().lost, &keys),
        }
    }

    /// Whether nothing is lost.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.lost.is_empty()
    }

    fn within(&self, space: Space) -> Vec<Range<Vec<u8>>> {
        cut(&self.lost, &entry_keys(space.0..space.0 + 1))
    }

    /// Whether a space has lost keys.
    #[must_use]
    pub fn touches(&self, space: Space) -> bool {
        !self.within(space).is_empty()
    }

    /// Deletes the entries of some spaces that a lost block may have replaced or deleted.
    ///
    /// # Errors
    /// The engine's; asking again is right.
    ///
    /// # Cancel safety
    /// Safe; it goes on.
    pub async fn erase_outdated(&self, spaces: &[Space]) -> Result<(), StorageError> {
        for keys in Vec::from_iter(spaces.iter().flat_map(|space| self.within(*space))) {
            self.node.flush_workers.erase_outdated(keys).await?;
        }
        Ok(())
    }

    /// Lets reads of some ascending spaces succeed again. A space that has lost more since this moment keeps its losses,
    /// because the new one may have taken what was written to make up for the others.
    ///
    /// # Errors
    /// The engine's; asking again is right.
    ///
    /// # Cancel safety
    /// Safe; it goes on.
    pub async fn end(&self, spaces: &[Space]) -> Result<(), StorageError> {
        let neighbours = spaces.chunk_by(|a, b| a.0 + 1 == b.0);
        let ranges = neighbours.filter_map(|all| Some(all.first()?.0..all.last()?.0 + 1));
        let (ranges, known) = (Vec::from_iter(ranges), self.lost.clone());
        let engine = Arc::clone(&self.node.engine);
        let end = move || {
            for spaces in ranges {
                let (now, entries) = (engine.damage().lost, entry_keys(spaces.clone()));
                if cut(&now, &entries) != cut(&known, &entries) {
                    continue;
                }
                let keys = keys_of(spaces.clone()).start..first_key_of(spaces.end);
                let overlaps = |lost: &&Range<_>| lost.start < keys.end && keys.start < lost.end;
                for lost in now.iter().filter(overlaps) {
                    engine.mark_restored(lost, &keys)?;
                }
            }
            Ok(())
        };
        offload(&self.node.env.spawn, "end a loss of system tables", end).await?
    }
}
