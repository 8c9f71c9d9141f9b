//! Why an operator's request has failed.

/// Why the node did not do what an operator asked.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AdminError {
    /// It boots and does not know yet.
    #[error("the node is starting; try again in a moment")]
    Starting,
    /// Too many such requests are in flight.
    #[error("{0}; try again in a moment")]
    Busy(&'static str),
    /// It is shutting down.
    #[error("the node is shutting down")]
    Stopping,
    /// The keyspace was dropped meanwhile, or never was.
    #[error("keyspace `{0}` does not exist")]
    UnknownKeyspace(String),
    /// The table was dropped meanwhile, or never was.
    #[error("table `{table}` does not exist in keyspace `{keyspace}`")]
    UnknownTable {
        /// The keyspace asked for.
        keyspace: String,
        /// The table asked for, which it does not have.
        table: String,
    },
    /// It cannot be done.
    #[error("{why}")]
    Rejected {
        /// Why, and what to do.
        why: String,
    },
    /// It is not done yet, and may still happen.
    #[error("{why}")]
    Timeout {
        /// What is missing.
        why: String,
    },
    /// It was tried and failed.
    #[error("{why}")]
    Failed {
        /// The failure and its remedy.
        why: String,
    },
}
