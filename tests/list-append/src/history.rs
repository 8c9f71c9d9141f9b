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

impl Transaction {
    pub(crate) const fn end(&self) -> Option<u64> {
        match self.outcome {
            Outcome::Committed(end) => Some(end),
            Outcome::Aborted | Outcome::Unknown => None,
        }
    }
}
