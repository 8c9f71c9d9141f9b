//! The ids of prepared statements, and which text each belongs to.
//!
//! An id is an MD5, as drivers expect across upgrades, and two texts can be made to have the same. The first one keeps it.

use std::collections::BTreeMap;

use cql_plan::Variable;
use md5::{Digest as _, Md5};
use node_cluster::wire_type;
use parking_lot::Mutex;
use sha2::Sha256;

/// The id by which a client names a prepared statement.
pub(crate) type StatementId = [u8; 16];

/// The id of a statement: the same on every node, so that a client may use it anywhere.
///
/// Whoever gets their own statement under the id of another one has it executed by others. Keyspace and text are hashed with nothing
/// between them, as everywhere in the ecosystem, so the keyspace must be a mere word, and no statement a word and another statement.
pub(crate) fn statement_id(keyspace: Option<&str>, text: &str) -> StatementId {
    let mut hash = Md5::new();
    // Only this one is. No text has such a byte.
    if text
        .get(..7)
        .is_some_and(|verb| verb.eq_ignore_ascii_case("explain"))
    {
        hash.update([0xff]);
    }
    hash.update(keyspace.unwrap_or_default());
    hash.update(text);
    hash.finalize().into()
}

/// The id of a statement whose markers may have had other types before a rename. Drivers that have those types then fail or
/// take the new ones, where they would otherwise encode a wrong value.
pub(crate) fn retyped_id(fingerprint: Fingerprint, markers: &[Variable]) -> StatementId {
    // No text begins with such a byte.
    let mut hash = Md5::new().chain_update([0xfe]).chain_update(fingerprint);
    for marker in markers {
        hash.update(wire_type(&marker.ty));
        hash.update([0xff]);
    }
    hash.finalize().into()
}

/// The id of a write that was planned for a follower, given the one that it has for other sessions.
pub(crate) fn follower_id(fingerprint: Fingerprint, ordinary: StatementId) -> StatementId {
    // No text begins with such a byte.
    let hash = Md5::new().chain_update([0xfd]).chain_update(fingerprint);
    hash.chain_update(ordinary).finalize().into()
}

/// Tells apart statements with one id.
pub(crate) type Fingerprint = [u8; 32];

pub(crate) fn fingerprint(keyspace: Option<&str>, text: &str) -> Fingerprint {
    // No text has the byte between them.
    Sha256::new()
        .chain_update(keyspace.unwrap_or_default())
        .chain_update([0xff])
        .chain_update(text)
        .finalize()
        .into()
}

/// The ids of so many statements are remembered at least, and of twice as many at most, which take some 5 MB.
const GENERATION: usize = 30_000;

/// The statements that were prepared last, also those that the cache has evicted: their clients still execute their ids.
#[derive(Debug, Default)]
pub(crate) struct IdOwners(Mutex<Generations>);

#[derive(Debug, Default)]
struct Generations {
    new: BTreeMap<StatementId, Fingerprint>,
    old: BTreeMap<StatementId, Fingerprint>,
}

impl IdOwners {
    /// Gives an id to a statement; false if another one has it.
    pub(crate) fn claim(&self, id: StatementId, fingerprint: Fingerprint) -> bool {
        let mut owners = self.0.lock();
        let owner = owners.new.get(&id).or_else(|| owners.old.get(&id));
        if owner.is_some_and(|owner| *owner != fingerprint) {
            return false;
        }
        owners.new.insert(id, fingerprint);
        if owners.new.len() == GENERATION {
            owners.old = std::mem::take(&mut owners.new);
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_owner_is_remembered_for_a_generation_and_no_more_than_two() {
        let owners = IdOwners::default();
        let mut others = (1_u128..).map(u128::to_be_bytes);
        let mut prepare_others = || {
            for id in others.by_ref().take(GENERATION) {
                assert!(owners.claim(id, [0; 32]));
            }
        };
        assert!(owners.claim([0; 16], [1; 32]));
        prepare_others();
        assert!(!owners.claim([0; 16], [2; 32]));
        prepare_others();
        assert!(owners.claim([0; 16], [2; 32]));
    }

    #[test]
    fn a_fingerprint_tells_keyspace_from_text() {
        assert_eq!(statement_id(Some("a"), "bc"), statement_id(Some("ab"), "c"));
        assert_ne!(fingerprint(Some("a"), "bc"), fingerprint(Some("ab"), "c"));
    }
}
