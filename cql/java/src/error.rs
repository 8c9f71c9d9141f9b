//! Why a body is refused, and why a call fails.

use std::fmt::{self, Display};

use crate::limits::{MEMORY_MAX, STEPS_MAX};

/// Why a body is refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("line {line}, column {column}: {message}")]
pub struct CompileError {
    /// The line of the body, from 1.
    pub line: u32,
    /// The character of that line, from 1.
    pub column: u32,
    /// The cause.
    pub message: String,
}

pub(crate) type Compiled<T> = Result<T, CompileError>;

/// A place in a body.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Position {
    pub(crate) line: u32,
    pub(crate) column: u32,
}

impl Position {
    pub(crate) const START: Self = Self { line: 1, column: 1 };

    pub(crate) fn error(self, message: impl Into<String>) -> CompileError {
        CompileError {
            line: self.line,
            column: self.column,
            message: shortened(message.into()),
        }
    }

    /// Refuses something that may be valid Java.
    pub(crate) fn unsupported(self, construct: impl Display) -> CompileError {
        self.error(format!(
            "{construct} is not in the supported subset of Java"
        ))
    }
}

/// Why a call failed: an exception, or a limit.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(transparent)]
pub struct Failure(Box<Cause>);

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
enum Cause {
    #[error(transparent)]
    Exception(Exception),
    #[error(
        "the call needs more than {STEPS_MAX} steps; look for an endless loop, or pass smaller values"
    )]
    Steps,
    #[error(
        "one library method needs more steps than the size of its values allows; pass smaller values"
    )]
    MethodSteps,
    #[error("the call allocates more than {} MiB; pass or build smaller values", MEMORY_MAX >> 20)]
    Memory,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) struct Exception {
    pub(crate) class: &'static str,
    pub(crate) message: Option<String>,
    /// Whether the message is Java's, word for word.
    pub(crate) is_exact: bool,
    /// It is false where Java might not throw, so that a handler would compute another result.
    is_catchable: bool,
}

impl Display for Exception {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.class)?;
        self.message
            .iter()
            .try_for_each(|message| write!(f, ": {message}"))
    }
}

pub(crate) type Outcome<T> = Result<T, Failure>;

pub(crate) const ARITHMETIC: &str = "java.lang.ArithmeticException";
pub(crate) const DATE_TIME: &str = "java.time.DateTimeException";
pub(crate) const DATE_TIME_PARSE: &str = "java.time.format.DateTimeParseException";
pub(crate) const ILLEGAL_ARGUMENT: &str = "java.lang.IllegalArgumentException";
pub(crate) const ILLEGAL_STATE: &str = "java.lang.IllegalStateException";
pub(crate) const NO_SUCH_ELEMENT: &str = "java.util.NoSuchElementException";
pub(crate) const NULL_POINTER: &str = "java.lang.NullPointerException";
pub(crate) const NUMBER_FORMAT: &str = "java.lang.NumberFormatException";
pub(crate) const OUT_OF_BOUNDS: &str = "java.lang.IndexOutOfBoundsException";
pub(crate) const PARSE: &str = "java.text.ParseException";
pub(crate) const UNSUPPORTED: &str = "java.lang.UnsupportedOperationException";

impl Failure {
    #[cold]
    pub(crate) fn new(class: &'static str, message: impl Into<String>) -> Self {
        Self::bare(class).changed(|it| it.message = Some(shortened(message.into())))
    }

    #[cold]
    pub(crate) fn bare(class: &'static str) -> Self {
        Self(Box::new(Cause::Exception(Exception {
            class,
            message: None,
            is_exact: false,
            is_catchable: true,
        })))
    }

    /// Ends a call whose result could differ from Java's.
    #[cold]
    pub(crate) fn refusal(message: impl Into<String>) -> Self {
        Self::new(UNSUPPORTED, message).uncatchable()
    }

    #[cold]
    pub(crate) fn unsupported(construct: impl Display) -> Self {
        Self::refusal(format!(
            "{construct} is not in the supported subset of Java"
        ))
    }

    fn changed(mut self, change: impl FnOnce(&mut Exception)) -> Self {
        if let Cause::Exception(exception) = &mut *self.0 {
            change(exception);
        }
        self
    }

    #[cold]
    pub(crate) fn uncatchable(self) -> Self {
        self.changed(|it| it.is_catchable = false)
    }

    /// Marks the message as Java's, unless it was shortened or may have lost a lone surrogate.
    #[cold]
    pub(crate) fn with_exact_message(self) -> Self {
        self.changed(|it| {
            it.is_exact = it
                .message
                .as_ref()
                .is_some_and(|it| it.len() < 1_000 && !it.contains('?'))
        })
    }

    /// Gives an exception that can be caught the class that it has in Java.
    #[cold]
    pub(crate) fn narrowed(self, class: &'static str) -> Self {
        self.changed(|it| it.class = if it.is_catchable { class } else { it.class })
    }

    /// The exception, unless it is a limit or a refusal.
    pub(crate) fn catchable(&self) -> Option<&Exception> {
        match &*self.0 {
            Cause::Exception(exception) => Some(exception).filter(|it| it.is_catchable),
            Cause::Steps | Cause::MethodSteps | Cause::Memory => None,
        }
    }

    /// The same refusal for a literal, when the body is compiled.
    pub(crate) fn at(self, position: Position) -> CompileError {
        match *self.0 {
            Cause::Exception(Exception {
                message: Some(message),
                ..
            }) => position.error(message),
            cause => position.error(cause.to_string()),
        }
    }

    #[cold]
    pub(crate) fn steps() -> Self {
        Self(Box::new(Cause::Steps))
    }

    #[cold]
    pub(crate) fn method_steps() -> Self {
        Self(Box::new(Cause::MethodSteps))
    }

    #[cold]
    pub(crate) fn memory() -> Self {
        Self(Box::new(Cause::Memory))
    }
}

/// Throws an exception unless the condition holds.
#[inline]
pub(crate) fn require(condition: bool, class: &'static str, message: &str) -> Outcome<()> {
    if condition {
        Ok(())
    } else {
        Err(Failure::new(class, message))
    }
}

/// Messages quote users' text, and must fit into an error response.
fn shortened(message: String) -> String {
    match message.char_indices().nth(1_000) {
        Some((end, _)) => format!("{}...", message.split_at(end).0),
        None => message,
    }
}
