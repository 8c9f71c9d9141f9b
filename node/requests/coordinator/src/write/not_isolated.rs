//! The warning for a write to several strongly consistent partitions that has run without a transaction.

use std::fmt;

/// Why a write was no transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NoTransaction {
    TooLarge,
    Contended,
    Disabled,
}

/// A write has succeeded, but readers may have seen a part of it. Its text is the warning for the client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NotIsolated {
    pub(crate) cause: NoTransaction,
    /// Whether it went through the batchlog, and so was atomic.
    pub(crate) is_logged: bool,
}

impl fmt::Display for NotIsolated {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (cause, remedy) = match self.cause {
            NoTransaction::TooLarge => (
                "it exceeds the limits of a transaction",
                "write less at a time",
            ),
            NoTransaction::Contended => (
                "its partitions are contended or overloaded",
                "use BEGIN TRANSACTION, which waits",
            ),
            NoTransaction::Disabled => (
                "the cluster has not enabled the feature transactions",
                "upgrade all nodes",
            ),
        };
        let consequence = if self.is_logged {
            "It went through the batchlog, so readers may have seen a part of it"
        } else {
            "Each partition was written separately, so readers may have seen a part of it, and a failure could have left one"
        };
        write!(
            f,
            "The write was applied without isolation, because {cause}. {consequence}. If you need isolation, {remedy}"
        )
    }
}
