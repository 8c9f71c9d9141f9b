//! Why a schema change is refused.

/// A refused change: what the client is told, and with which error code.
///
/// `Display` gives the message followed by the hint, if one is known.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}{}", help.as_ref().map(|help| format!(" ({help})")).unwrap_or_default())]
pub struct SchemaError {
    /// Which error code the client gets.
    pub kind: SchemaErrorKind,
    /// The mistake, naming the object.
    pub message: String,
    /// How to fix it, such as `did you mean 'comment'?`.
    pub help: Option<String>,
    /// The word of the statement that is at fault, so that a caller that has the text can point at it.
    pub subject: Option<String>,
}

/// The error codes of the native protocol that a schema change can end with.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SchemaErrorKind {
    /// `SYNTAX_ERROR`: an option is unknown, comes twice or has a value of the wrong kind.
    Syntax,
    /// `INVALID`: the statement makes no sense with this schema.
    Invalid,
    /// `CONFIG_ERROR`: an option has a value that cannot be used.
    Config,
    /// `UNAUTHORIZED`: the object is in a system keyspace, which no user can modify.
    SystemKeyspace,
    /// `ALREADY_EXISTS`, with the names that its body carries.
    AlreadyExists {
        /// The keyspace that exists, or that of the table.
        keyspace: String,
        /// Table; empty if the keyspace itself exists.
        table: String,
    },
}

impl SchemaError {
    /// A change that makes no sense, for a reason that only the cluster knows.
    #[must_use]
    pub fn invalid(message: impl Into<String>) -> Self {
        Self::new(SchemaErrorKind::Invalid, message.into())
    }

    /// A `SYNTAX_ERROR`.
    #[must_use]
    pub fn syntax(message: impl Into<String>) -> Self {
        Self::new(SchemaErrorKind::Syntax, message.into())
    }

    /// A `CONFIG_ERROR`.
    #[must_use]
    pub fn config(message: impl Into<String>) -> Self {
        Self::new(SchemaErrorKind::Config, message.into())
    }

    pub(crate) fn system_keyspace(message: impl Into<String>) -> Self {
        Self::new(SchemaErrorKind::SystemKeyspace, message.into())
    }

    pub(crate) fn keyspace_exists(keyspace: &str) -> Self {
        let kind = SchemaErrorKind::AlreadyExists {
            keyspace: keyspace.to_owned(),
            table: String::new(),
        };
        Self::new(kind, format!("Cannot add existing keyspace \"{keyspace}\"")).at(keyspace)
    }

    pub(crate) fn table_exists(keyspace: &str, table: &str) -> Self {
        let kind = SchemaErrorKind::AlreadyExists {
            keyspace: keyspace.to_owned(),
            table: table.to_owned(),
        };
        let message =
            format!("Cannot add already existing table \"{table}\" to keyspace \"{keyspace}\"");
        Self::new(kind, message).at(table)
    }

    fn new(kind: SchemaErrorKind, message: String) -> Self {
        Self {
            kind,
            message,
            help: None,
            subject: None,
        }
    }

    /// Names the word at fault.
    #[must_use]
    pub fn at(mut self, subject: &str) -> Self {
        self.subject = Some(subject.to_owned());
        self
    }

    /// Adds the hint.
    #[must_use]
    pub fn help(mut self, help: impl Into<String>) -> Self {
        self.help = Some(help.into());
        self
    }

    /// Adds `did you mean 'x'?` if a candidate is close to `word`.
    #[must_use]
    pub fn did_you_mean<'a>(
        self,
        word: &str,
        candidates: impl IntoIterator<Item = &'a str>,
    ) -> Self {
        match cql_suggest::did_you_mean(word, candidates) {
            Some(candidate) => self.help(format!("did you mean '{candidate}'?")),
            None => self,
        }
    }

    /// The same for a word out of a few that every node knows: without a close one it names them all.
    #[must_use]
    pub fn one_of<'a>(self, word: &str, all: impl IntoIterator<Item = &'a str>) -> Self {
        let all: Vec<&str> = all.into_iter().collect();
        let error = self.did_you_mean(word, all.iter().copied());
        match error.help {
            Some(_) => error,
            None => error.help(format!("choose one of {}", all.join(", "))),
        }
    }
}
