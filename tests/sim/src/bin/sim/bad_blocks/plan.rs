//! What the damage of a seed meets. It follows from the seed alone.

use node_env::rng::shuffle;
use node_env::{Rng as _, SeededRng};

/// What else is wrong when the damage strikes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Circumstance {
    /// The node has the only replica of a table, whose rows are not in the damaged file.
    OnlyReplica,
    /// Another replica is down for some seconds.
    AbsentReplica,
    /// Another replica stays dead, and self-healing rebuilds it.
    SelfHealing,
    /// Another replica stays dead, and self-healing is off.
    DeadReplica,
    /// Another replica is damaged too.
    DamagedReplica,
}

const CIRCUMSTANCES: [(Circumstance, &str); 5] = [
    (Circumstance::OnlyReplica, "only-replica"),
    (Circumstance::AbsentReplica, "absent-replica"),
    (Circumstance::SelfHealing, "self-healing"),
    (Circumstance::DeadReplica, "dead-replica"),
    (Circumstance::DamagedReplica, "damaged-replica"),
];

/// What begins after the damage, and must end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Operation {
    AttachedIndex,
    GlobalIndex,
    Moves,
    Split,
    Join,
    Repair,
    Restart,
}

/// The word of a plan whose damage is in the files of the last flush.
const LAST_FLUSH: &str = "last-flush";

#[derive(Debug)]
pub(crate) struct Plan {
    pub(super) circumstance: Circumstance,
    pub(super) strikes_last_flush: bool,
    pub(super) operations: Vec<Operation>,
}

impl Plan {
    pub(crate) fn of(seed: u64) -> Self {
        let mut rng = SeededRng::new(seed).fork("bad blocks plan");
        let (circumstance, _) = CIRCUMSTANCES[rng.index(CIRCUMSTANCES.len())];
        let mut operations = vec![
            [Operation::AttachedIndex, Operation::GlobalIndex][rng.index(2)],
            Operation::Moves,
            Operation::Split,
            Operation::Join,
            Operation::Repair,
            Operation::Restart,
        ];
        shuffle(&mut rng, &mut operations);
        operations.truncate(rng.index(3));
        Self {
            circumstance,
            strikes_last_flush: !rng.one_in(3) || circumstance == Circumstance::OnlyReplica,
            operations,
        }
    }

    /// Two nodes that lose everything must be a minority.
    pub(super) const fn nodes(&self) -> u8 {
        match self.circumstance {
            Circumstance::OnlyReplica | Circumstance::AbsentReplica => 3,
            Circumstance::SelfHealing
            | Circumstance::DeadReplica
            | Circumstance::DamagedReplica => 5,
        }
    }

    /// All words that a plan can have.
    pub(crate) fn vocabulary() -> Vec<&'static str> {
        let words = CIRCUMSTANCES.iter().map(|(_, word)| *word);
        words.chain([LAST_FLUSH]).collect()
    }

    pub(crate) fn has_all(&self, wanted: &[&str]) -> bool {
        wanted.iter().all(|word| {
            CIRCUMSTANCES.contains(&(self.circumstance, word))
                || *word == LAST_FLUSH && self.strikes_last_flush
        })
    }
}
