//! Why a statement cannot be planned or bound, in the words the client reads.

use std::fmt;

use cql_syntax::{Span, without_passwords};

/// A refused statement: which error code the client gets, what is wrong, where, and how to fix it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}{}", help.as_ref().map(|help| format!("; {help}")).unwrap_or_default())]
pub struct PlanError {
    /// Which error code the client gets.
    pub kind: PlanErrorKind,
    /// The mistake, naming the object.
    pub message: String,
    /// The place in the statement, if one part of it is at fault.
    pub span: Option<Span>,
    /// How to fix it.
    pub help: Option<String>,
    /// Where it is explained; without one, by its error code.
    pub diagnostic_code: Option<DiagnosticCode>,
}

macro_rules! diagnostic_codes {
    ($(#[doc = $doc:literal] $diagnostic_code:ident = $code:literal,)+) => {
        /// The stable code at the end of an error message: a section of `docs/reference/errors.md`.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum DiagnosticCode {
            $(#[doc = $doc] $diagnostic_code,)+
        }

        impl DiagnosticCode {
            /// The name of its section, which never changes.
            #[must_use]
            pub const fn as_str(self) -> &'static str {
                match self {
                    $(Self::$diagnostic_code => $code,)+
                }
            }
        }
    };
}

diagnostic_codes! {
    /// No keyspace is named, or it does not exist.
    Keyspace = "unknown-keyspace",
    /// The table does not exist.
    Table = "unknown-table",
    /// The `IF` clause, or what a conditional statement does beside it.
    Condition = "condition",
    /// A write violates a constraint, or a constraint is not valid.
    Constraint = "constraint",
    /// A statement that counters do not allow.
    Counter = "counter",
    /// The table has no such column.
    Column = "unknown-column",
    /// A constant or bound value does not fit its place.
    Value = "value",
    /// The values do not match the markers.
    Markers = "markers",
    /// A function is unknown, takes other arguments, or has no result.
    Function = "function",
    /// A text is no JSON of the type.
    Json = "json",
    /// What stands behind SELECT.
    Selection = "selection",
    /// SELECT DISTINCT.
    Distinct = "distinct",
    /// The relations do not go together, or not with the key.
    Where = "where",
    /// The read needs ALLOW FILTERING.
    Filtering = "filtering",
    /// GROUP BY.
    GroupBy = "group-by",
    /// ORDER BY.
    OrderBy = "order-by",
    /// The page cannot be made.
    Paging = "paging",
    /// The columns and keys of INSERT, UPDATE or DELETE.
    Write = "write",
    /// What a batch may hold.
    Batch = "batch",
    /// What a transaction may hold.
    Transaction = "transaction",
    /// CREATE, ALTER or DROP.
    Ddl = "definition",
    /// A schema batch was made for another version of the schema.
    SchemaChanged = "schema-changed",
    /// The statement asks for more than is allowed at once.
    Limit = "limit",
    /// This version lacks the feature.
    Unsupported = "unsupported",
}

/// Gives the errors of a whole clause their diagnostic code.
pub(crate) trait WithCode {
    /// As [`PlanError::with_code`].
    fn with_code(self, diagnostic_code: DiagnosticCode) -> Self;
}

impl<T> WithCode for Result<T, PlanError> {
    fn with_code(self, diagnostic_code: DiagnosticCode) -> Self {
        self.map_err(|error| error.with_code(diagnostic_code))
    }
}

/// A function that has no result for its arguments.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FailedCall {
    /// Native functions are in `system`.
    pub keyspace: String,
    /// The name within that keyspace.
    pub name: String,
    /// In CQL.
    pub argument_types: Vec<String>,
}

/// The error code of a [`PlanError`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PlanErrorKind {
    /// `SYNTAX_ERROR`.
    Syntax,
    /// `INVALID`: the statement makes no sense with this schema or these values.
    Invalid,
    /// `UNAUTHORIZED`: the object belongs to the node.
    Unauthorized,
    /// `FUNCTION_FAILURE`: a calculation has no result for these values.
    Calculation(Box<FailedCall>),
    /// `PROTOCOL_ERROR`: the request itself is malformed, such as a damaged paging state.
    Protocol,
}

/// What an error says in place of a cause that was computed from a value which the client may not see.
pub(crate) const HIDDEN_CAUSE: &str = "the cause is hidden, since it could show a masked value";

/// How much of the statement a message repeats.
const SHOWN_CHARS: usize = 40;

impl PlanError {
    /// An `INVALID` without a place.
    pub fn invalid(message: impl Into<String>) -> Self {
        Self {
            kind: PlanErrorKind::Invalid,
            message: message.into(),
            span: None,
            help: None,
            diagnostic_code: None,
        }
    }

    /// A calculation that has no result.
    pub(crate) fn calculation(message: impl Into<String>) -> Self {
        Self::invalid(message).kind(PlanErrorKind::Calculation(Box::new(FailedCall {
            keyspace: "system".to_owned(),
            name: "an operator".to_owned(),
            argument_types: Vec::new(),
        })))
    }

    /// A feature that the database lacks.
    pub(crate) fn unsupported(what: impl fmt::Display, span: Span) -> Self {
        Self::invalid(format!("{what} is not supported yet"))
            .with_code(DiagnosticCode::Unsupported)
            .at(span)
            .help("SELECT * FROM system.unsupported_features lists what is missing")
    }

    /// The failure of a condition on the clear values of masked columns. Any text may quote them, so only names and codes stay.
    #[cold]
    pub(crate) fn without_cause(self) -> Self {
        let message = match &self.kind {
            PlanErrorKind::Calculation(call) => {
                format!("a condition failed in {}: {HIDDEN_CAUSE}", call.name)
            }
            PlanErrorKind::Syntax
            | PlanErrorKind::Invalid
            | PlanErrorKind::Unauthorized
            | PlanErrorKind::Protocol => format!("a condition failed: {HIDDEN_CAUSE}"),
        };
        Self {
            message,
            help: Some("a role with UNMASK is told the cause".to_owned()),
            ..self
        }
    }

    /// With another code.
    #[must_use]
    pub(crate) fn kind(mut self, kind: PlanErrorKind) -> Self {
        self.kind = kind;
        self
    }

    /// With a diagnostic code, unless it has a narrower one.
    #[must_use]
    pub fn with_code(mut self, diagnostic_code: DiagnosticCode) -> Self {
        self.diagnostic_code.get_or_insert(diagnostic_code);
        self
    }

    /// With the place.
    #[must_use]
    pub(crate) fn at(mut self, span: Span) -> Self {
        self.span = Some(span);
        self
    }

    /// With the hint.
    #[must_use]
    pub(crate) fn help(mut self, help: impl Into<String>) -> Self {
        self.help = Some(help.into());
        self
    }

    /// With `did you mean 'x'?`, if a candidate is close to `word`; or with quotes, if only they are missing.
    #[must_use]
    pub(crate) fn did_you_mean<'a>(
        self,
        word: &str,
        candidates: impl IntoIterator<Item = &'a str>,
    ) -> Self {
        match cql_suggest::did_you_mean(word, candidates) {
            Some(near) if near.to_lowercase() == word => self.help(format!(
                "write \"{near}\", in double quotes, to match its case"
            )),
            Some(near) => self.help(format!("did you mean '{near}'?")),
            None => self,
        }
    }

    /// One line for the client: the message, then the place, then the hint.
    #[must_use]
    pub fn render(&self, text: &str) -> String {
        let mut line = self.message.clone();
        if let Some(span) = self.span {
            let position = span.position(text);
            let place = span.text(text);
            let place = without_passwords(place);
            let shown: String = place.chars().take(SHOWN_CHARS).collect();
            let more = if shown.len() < place.len() { "..." } else { "" };
            line.push_str(&format!(
                " (line {}:{} '{shown}{more}')",
                position.line, position.column,
            ));
        }
        if let Some(help) = &self.help {
            line.push_str("; ");
            line.push_str(help);
        }
        line
    }
}

impl From<cql_types::ValueError> for PlanError {
    fn from(error: cql_types::ValueError) -> Self {
        Self::invalid(error.to_string()).with_code(DiagnosticCode::Value)
    }
}
