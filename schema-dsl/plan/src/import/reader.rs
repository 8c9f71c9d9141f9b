//! What the statements of a script share: the current keyspace, places, and diagnostics.

use std::collections::BTreeSet;

use cql_syntax::{QualifiedName, SyntaxError};
use schema_compiler::clause::tokens::{self, Kind};

use crate::codes::{self, Code};
use crate::diagnostic::Diagnostic;
use crate::source::{FileId, Span};

/// The statement cannot be imported; it has been reported.
pub(super) struct Skip;

pub(super) type Imported<T> = Result<T, Skip>;

pub(super) struct Reader<'a> {
    pub(super) file: FileId,
    /// The current statement, from whose start the spans of its tree count.
    pub(super) statement: &'a str,
    /// Where that statement starts in the script.
    pub(super) offset: u32,
    /// The keyspace of USE, or the last one created.
    pub(super) keyspace: Option<String>,
    /// The names of the types that the script creates anywhere. They are not taken for SQL's names.
    pub(super) user_types: BTreeSet<String>,
    pub(super) diagnostics: Vec<Diagnostic>,
}

impl Reader<'_> {
    /// The place in the script of a part of the current statement.
    pub(super) fn span(&self, span: cql_syntax::Span) -> Span {
        Span {
            file: self.file,
            start: self.offset + span.start,
            end: self.offset + span.end,
        }
    }

    /// The tokens of a part that the lenient parser leaves as text.
    pub(super) fn tokens(&self, span: cql_syntax::Span) -> Vec<Kind> {
        // The mistakes of the whole script are reported already.
        let (tokens, _) = tokens::lex(self.file, span.text(self.statement));
        tokens.into_iter().map(|token| token.kind).collect()
    }

    pub(super) fn fail<T>(&mut self, span: cql_syntax::Span, message: &str) -> Imported<T> {
        let diagnostic = Diagnostic::error(codes::S0003, self.span(span), message)
            .help("provide the output of DESCRIBE; this statement is skipped");
        self.diagnostics.push(diagnostic);
        Err(Skip)
    }

    pub(super) fn syntax_error<T>(&mut self, error: &SyntaxError) -> Imported<T> {
        let message = match &error.help {
            Some(help) => format!("{}; {help}", error.kind),
            None => error.kind.to_string(),
        };
        self.fail(error.span, &message)
    }

    pub(super) fn warn(&mut self, code: Code, span: Span, message: &str, help: &str) {
        self.diagnostics
            .push(Diagnostic::warning(code, span, message).help(help));
    }

    /// The keyspace and the name.
    pub(super) fn qualified_name(&mut self, name: &QualifiedName) -> Imported<(String, String)> {
        let written = name
            .keyspace
            .as_ref()
            .map(|keyspace| keyspace.text.to_string());
        let own = name.name.text.to_string();
        match written.or_else(|| self.keyspace.clone()) {
            Some(keyspace) => Ok((keyspace, own)),
            None => self.fail(
                name.span(),
                &format!("`{own}` has no keyspace, and there is no USE before it"),
            ),
        }
    }
}
