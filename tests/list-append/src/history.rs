//! What clients have asked for, and what they were told.

/// Names a list, which is empty at first.
pub type Key = u64;

/// An element of a list. No value is appended to one list twice.
pub type Value = u64;

/// What a client knows of its transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// It had taken effect by this time.
    Committed(u64),
    /// It never takes effect.
    Aborted,
    /// It may take effect at any time after its start, or never.
    Unknown,
}

/// A transaction, or a single statement. All its reads see the state before its appends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Transaction {
    /// When it was sent. All times of a history come from one clock.
    pub start: u64,
    /// What the client was told.
    pub outcome: Outcome,
    /// The lists that it has returned. They count only if it is committed.
    pub reads: Vec<(Key, Vec<Value>)>,
    /// The transaction's appends, in their order.
    pub appends: Vec<(Key, Value)>,
}

/// The only value in the list of a cell with a TTL.
const EXPIRED: Value = 0;

/// The read of a cell with a TTL, whose only write was acknowledged before. The history must have its [`Transaction::expiry`].
#[must_use]
pub fn expiring_cell(key: Key, is_alive: bool) -> (Key, Vec<Value>) {
    (key, Vec::from_iter((!is_alive).then_some(EXPIRED)))
}

impl Transaction {
    /// The expiry of a cell whose write was sent at `start`. It takes effect once and for all, whatever the clocks say.
    #[must_use]
    pub fn expiry(key: Key, start: u64) -> Self {
        Self {
            start,
            outcome: Outcome::Unknown,
            reads: Vec::new(),
            appends: vec![(key, EXPIRED)],
        }
    }

    pub(crate) const fn end(&self) -> Option<u64> {
        match self.outcome {
            Outcome::Committed(end) => Some(end),
            Outcome::Aborted | Outcome::Unknown => None,
        }
    }
}
