//! What is noted of a request while it runs.

use cql_protocol::ErrorCode;
use cql_schema::Table;

/// The kind of a client request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RequestClass {
    /// Schema changes, PREPARE, the handshake, and statements that could not be planned.
    #[default]
    Other,
    /// A SELECT of named partitions.
    Read,
    /// A SELECT of a token range, or by an index.
    Scan,
    /// INSERT, UPDATE or DELETE.
    Write,
    /// A batch without conditions or counters.
    Batch,
    /// A conditional write.
    Lwt,
    /// A counter update.
    Counter,
    /// BEGIN TRANSACTION.
    Transaction,
    /// A poll of `CHANGES`, which spends most of its time waiting.
    Feed,
}

impl RequestClass {
    /// In the order of their discriminants.
    pub const ALL: [Self; 9] = [
        Self::Other,
        Self::Read,
        Self::Scan,
        Self::Write,
        Self::Batch,
        Self::Lwt,
        Self::Counter,
        Self::Transaction,
        Self::Feed,
    ];

    /// As metrics label it.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Other => "other",
            Self::Read => "read",
            Self::Scan => "scan",
            Self::Write => "write",
            Self::Batch => "batch",
            Self::Lwt => "lwt",
            Self::Counter => "counter",
            Self::Transaction => "transaction",
            Self::Feed => "feed",
        }
    }
}

/// The kind of an error response.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ErrorClass {
    /// Replicas did not respond in time.
    Timeout,
    /// Too few replicas are up.
    Unavailable,
    /// It was shed or rate-limited.
    Overloaded,
    /// A replica failed.
    Failure,
    /// A login or permission is missing.
    Unauthorized,
    /// The request is wrong.
    Invalid,
    /// The driver must prepare the statement again, which it does by itself.
    Unprepared,
    /// An internal error.
    Server,
}

impl ErrorClass {
    /// In the order of their discriminants.
    pub const ALL: [Self; 8] = [
        Self::Timeout,
        Self::Unavailable,
        Self::Overloaded,
        Self::Failure,
        Self::Unauthorized,
        Self::Invalid,
        Self::Unprepared,
        Self::Server,
    ];

    /// As metrics label it.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Timeout => "timeout",
            Self::Unavailable => "unavailable",
            Self::Overloaded => "overloaded",
            Self::Failure => "failure",
            Self::Unauthorized => "unauthorized",
            Self::Invalid => "invalid",
            Self::Unprepared => "unprepared",
            Self::Server => "server",
        }
    }
}

impl From<ErrorCode> for ErrorClass {
    fn from(code: ErrorCode) -> Self {
        match code {
            ErrorCode::ReadTimeout | ErrorCode::WriteTimeout | ErrorCode::CasWriteUnknown => {
                Self::Timeout
            }
            ErrorCode::Unavailable | ErrorCode::IsBootstrapping => Self::Unavailable,
            ErrorCode::Overloaded | ErrorCode::RateLimitError => Self::Overloaded,
            ErrorCode::ReadFailure
            | ErrorCode::WriteFailure
            | ErrorCode::CdcWriteFailure
            | ErrorCode::TruncateError => Self::Failure,
            ErrorCode::Unauthorized | ErrorCode::BadCredentials => Self::Unauthorized,
            ErrorCode::SyntaxError
            | ErrorCode::Invalid
            | ErrorCode::FunctionFailure
            | ErrorCode::ConfigError
            | ErrorCode::AlreadyExists
            | ErrorCode::ProtocolError => Self::Invalid,
            ErrorCode::Unprepared => Self::Unprepared,
            ErrorCode::ServerError => Self::Server,
        }
    }
}

/// What the executions of a statement are counted for.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Subject {
    /// Of its normalized text and the version of its table, on which its plan depends; never 0. The lowest bit is left to mark a batch.
    pub(super) digest: u64,
    pub(super) class: RequestClass,
}

impl Subject {
    pub(crate) fn new(text_digest: u64, table: &Table, class: RequestClass) -> Self {
        let [(high, low), (more, last)] = [table.id.0, table.version].map(|id| id.as_u64_pair());
        Self {
            digest: (text_digest ^ high ^ low ^ (more ^ last).rotate_left(1)) << 2 | 2,
            class,
        }
    }
}

/// What a request was, and what it read.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Profile {
    /// The digest of its statement; 0 if it has none.
    pub(super) statement: u64,
    /// The slot of its table in the shard's statistics.
    pub(super) table: u32,
    pub(super) rows: u32,
    pub(super) rows_scanned: u32,
    pub(super) tombstones: u32,
    pub(crate) class: RequestClass,
    pub(crate) error: Option<ErrorClass>,
    /// Whether it is among the slow queries already, with its trace.
    pub(super) is_logged: bool,
}

impl Profile {
    /// Adds the rows of another request if that is all they differ in.
    #[inline]
    pub(crate) fn absorb(&mut self, other: &Self) -> bool {
        let is_alike = self.statement == other.statement
            && self.tombstones == other.tombstones
            && self.class == other.class
            && self.error == other.error
            && self.is_logged == other.is_logged;
        if is_alike {
            self.rows = self.rows.saturating_add(other.rows);
            self.rows_scanned = self.rows_scanned.saturating_add(other.rows_scanned);
        }
        is_alike
    }
}
