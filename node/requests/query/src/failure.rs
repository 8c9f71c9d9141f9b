//! Failures as reported to the client: code, fields, message.

use std::time::Duration;

use cql_mutation::ConditionError;
use cql_plan::{DiagnosticCode, PlanError, PlanErrorKind};
use cql_protocol::{Consistency, ErrorBody, ErrorKind, Failures, WriteType};
use cql_schema::{SchemaError, SchemaErrorKind};
use cql_syntax::{Span, SyntaxError};
use node_auth::{AccessError, GuardrailViolation, Unauthorized};
use node_coordinator::{CasError, ClockOutvoted, ReadError, Unavailable, WriteCause, WriteError};
use node_group0::Group0Error;

use crate::response::RequestKind;

pub(crate) fn invalid(message: impl Into<String>) -> ErrorBody {
    ErrorBody::new(ErrorKind::Invalid, message)
}

pub(crate) fn syntax(error: &SyntaxError) -> ErrorBody {
    ErrorBody::new(ErrorKind::SyntaxError, error.to_string())
}

pub(crate) fn plan(error: &PlanError, text: &str) -> ErrorBody {
    let kind = match &error.kind {
        PlanErrorKind::Syntax => ErrorKind::SyntaxError,
        PlanErrorKind::Invalid => ErrorKind::Invalid,
        PlanErrorKind::Unauthorized => ErrorKind::Unauthorized,
        PlanErrorKind::Protocol => ErrorKind::ProtocolError,
        PlanErrorKind::Calculation(call) => ErrorKind::FunctionFailure {
            keyspace: call.keyspace.clone(),
            function: call.name.clone(),
            argument_types: call.argument_types.clone(),
        },
    };
    ErrorBody {
        diagnostic_code: error.diagnostic_code.map(DiagnosticCode::as_str),
        ..ErrorBody::new(kind, error.render(text))
    }
}

fn unavailable(error: &Unavailable, consistency: Consistency) -> ErrorBody {
    let kind = ErrorKind::Unavailable {
        consistency,
        required: error.required,
        alive: error.alive,
    };
    ErrorBody::new(kind, error.to_string())
}

/// Drivers take a request with this code to the next node, also one that is not idempotent.
#[cold]
pub(crate) fn clock(error: ClockOutvoted) -> ErrorBody {
    ErrorBody::new(ErrorKind::IsBootstrapping, error.to_string())
}

pub(crate) fn write(error: &WriteError, consistency: Consistency, kind: WriteType) -> ErrorBody {
    let kind = if error.is_waiting_for_views() {
        WriteType::View
    } else if kind == WriteType::Batch && error.is_of_raft_group() {
        // `BATCH` promises that the batch is logged.
        WriteType::UnloggedBatch
    } else {
        kind
    };
    match error {
        WriteError::Unavailable(error) => unavailable(error, consistency),
        WriteError::Unknown { .. } | WriteError::Stale | WriteError::Unreachable { .. } => {
            unknown_write(error.to_string(), consistency, kind)
        }
        WriteError::NotLogged { .. } => {
            unknown_write(error.to_string(), consistency, WriteType::BatchLog)
        }
        // Drivers repeat a request that gets this code, and it is then admitted again.
        WriteError::Overloaded { .. } | WriteError::Rejected(WriteCause::StandbyChanged) => {
            ErrorBody::new(ErrorKind::Overloaded, error.to_string())
        }
        WriteError::Rejected(WriteCause::Condition(ConditionError::Constraint(_))) => {
            invalid(error.to_string()).with_code(DiagnosticCode::Constraint.as_str())
        }
        WriteError::Rejected { .. } | WriteError::TooLarge { .. } => invalid(error.to_string()),
        WriteError::TooFewResponses { responses, .. } if !responses.failed.is_empty() => {
            ErrorBody::new(
                ErrorKind::WriteFailure {
                    consistency,
                    received: responses.received,
                    block_for: responses.required,
                    failures: responses.failed.iter().copied().collect(),
                    write_type: kind,
                },
                error.to_string(),
            )
        }
        WriteError::TooFewResponses { responses, .. } => ErrorBody::new(
            ErrorKind::WriteTimeout {
                consistency,
                received: responses.received,
                block_for: responses.required,
                write_type: kind,
            },
            error.to_string(),
        ),
        WriteError::Failed { .. } => ErrorBody::new(
            ErrorKind::WriteFailure {
                consistency,
                received: 0,
                block_for: 1,
                failures: Failures::own(Failures::UNKNOWN),
                write_type: kind,
            },
            error.to_string(),
        ),
    }
}

/// For a logged batch that has begun as a transaction, and may have fallen back to the batchlog.
#[cold]
pub(crate) fn transactional_batch(error: &WriteError, consistency: Consistency) -> ErrorBody {
    let kind =
        if error.is_failure() || matches!(error, WriteError::Unknown(WriteCause::BatchLogged(_))) {
            WriteType::Batch
        } else if error.may_be_applied() {
            // `BATCH` would promise a replay, and after `BATCH_LOG` a driver could apply it twice.
            WriteType::UnloggedBatch
        } else {
            // It has timed out without an effect, so drivers may send it again.
            WriteType::BatchLog
        };
    write(error, consistency, kind)
}

/// For a conditional statement with a serial and a commit level.
#[cold]
pub(crate) fn cas(error: &CasError, serial: Consistency, commit: Consistency) -> ErrorBody {
    let kind = match error {
        CasError::Refused(WriteError::Unavailable(error)) => {
            return unavailable(error, error.level);
        }
        CasError::Refused(error) => return write(error, serial, WriteType::Cas),
        CasError::Read(error) => return read(error, serial),
        CasError::Timeout { responses, .. } => ErrorKind::WriteTimeout {
            consistency: serial,
            received: responses.received,
            block_for: responses.required,
            write_type: WriteType::Cas,
        },
        CasError::Unknown { responses, .. } => ErrorKind::CasWriteUnknown {
            consistency: serial,
            received: responses.received,
            block_for: responses.required,
        },
        CasError::Commit(cause) => write(cause, commit, WriteType::Simple).kind,
    };
    ErrorBody::new(kind, error.to_string())
}

/// For a transaction. As in Cassandra, one that writes nothing times out as a read.
#[cold]
pub(crate) fn transaction(error: &CasError, level: Consistency, is_read_only: bool) -> ErrorBody {
    let mut body = cas(error, level, level);
    body.message = body
        .message
        .replacen("the conditional write", "the transaction", 1)
        // It may still commit after such a read.
        .replacen("; read at SERIAL to find out", "", 1);
    match body.kind {
        ErrorKind::WriteTimeout { .. } | ErrorKind::CasWriteUnknown { .. } if is_read_only => {
            let kind = ErrorKind::ReadTimeout {
                consistency: level,
                received: 0,
                block_for: 1,
                data_present: false,
            };
            ErrorBody::new(kind, body.message)
        }
        ErrorKind::WriteFailure { .. } if is_read_only => {
            failed_read(body.message, Failures::UNKNOWN, level)
        }
        _ => body,
    }
}

/// A write of which nobody knows whether it will be there: the code on which clients do not retry blindly.
pub(crate) fn unknown_write(
    message: String,
    consistency: Consistency,
    write_type: WriteType,
) -> ErrorBody {
    let kind = ErrorKind::WriteTimeout {
        consistency,
        received: 0,
        block_for: 1,
        write_type,
    };
    ErrorBody::new(kind, message)
}

/// A response was ready, and what it depends on will never be durable.
pub(crate) fn never_durable(
    cause: &impl std::error::Error,
    request_kind: RequestKind,
) -> ErrorBody {
    match request_kind {
        RequestKind::Read(consistency) => failed_read(
            format!("the data that was read may not be durable: {cause}"),
            Failures::UNKNOWN,
            consistency,
        ),
        RequestKind::Write(consistency, WriteType::Cas) => ErrorBody::new(
            ErrorKind::CasWriteUnknown {
                consistency,
                received: 0,
                block_for: 1,
            },
            format!(
                "the conditional write may have been applied; read at SERIAL to find out: {cause}"
            ),
        ),
        RequestKind::Write(consistency, kind) => {
            let message = format!("the write may have been applied: {cause}");
            unknown_write(message, consistency, kind)
        }
    }
}

/// The user-defined functions of a request have used up its time.
pub(crate) fn function_timeout(request_kind: RequestKind, timeout: Duration) -> ErrorBody {
    let cause = format!("the user-defined functions did not finish within {timeout:?}");
    match request_kind {
        RequestKind::Read(consistency) => {
            let kind = ErrorKind::ReadTimeout {
                consistency,
                received: 0,
                block_for: 1,
                data_present: false,
            };
            ErrorBody::new(
                kind,
                format!("{cause}; use a smaller page, or USING TIMEOUT"),
            )
        }
        RequestKind::Write(consistency, kind) => unknown_write(
            format!("{cause}, and nothing was written; call fewer at a time, or add USING TIMEOUT"),
            consistency,
            kind,
        ),
    }
}

fn failed_read(message: String, reason: u16, consistency: Consistency) -> ErrorBody {
    let kind = ErrorKind::ReadFailure {
        consistency,
        received: 0,
        block_for: 1,
        failures: Failures::own(reason),
        data_present: false,
    };
    ErrorBody::new(kind, message)
}

pub(crate) fn read(error: &ReadError, consistency: Consistency) -> ErrorBody {
    match error {
        ReadError::Unavailable(error) => unavailable(error, consistency),
        ReadError::Rejected { .. } => invalid(error.to_string()),
        ReadError::Overloaded { .. } => ErrorBody::new(ErrorKind::Overloaded, error.to_string()),
        ReadError::Timeout { .. } => ErrorBody::new(
            ErrorKind::ReadTimeout {
                consistency,
                received: 0,
                block_for: 1,
                data_present: false,
            },
            error.to_string(),
        ),
        ReadError::Tombstones(_) => failed_read(
            error.to_string(),
            Failures::TOO_MANY_TOMBSTONES,
            consistency,
        ),
        ReadError::Failed { .. } | ReadError::RowOutgrowsPage => {
            failed_read(error.to_string(), Failures::UNKNOWN, consistency)
        }
        ReadError::TooFewResponses {
            responses,
            has_rows,
            ..
        } if !responses.failed.is_empty() => ErrorBody::new(
            ErrorKind::ReadFailure {
                consistency,
                received: responses.received,
                block_for: responses.required,
                failures: responses.failed.iter().copied().collect(),
                data_present: *has_rows,
            },
            error.to_string(),
        ),
        ReadError::TooFewResponses {
            responses,
            has_rows,
            ..
        } => ErrorBody::new(
            ErrorKind::ReadTimeout {
                consistency,
                received: responses.received,
                block_for: responses.required,
                data_present: *has_rows,
            },
            error.to_string(),
        ),
    }
}

/// As [`read`], for the read that a write begins with.
pub(crate) fn read_first(error: &ReadError, consistency: Consistency) -> ErrorBody {
    match error {
        ReadError::Rejected { .. } => {
            invalid(format!("read before write of a list failed: {error}"))
        }
        ReadError::Unavailable(_)
        | ReadError::Overloaded { .. }
        | ReadError::Timeout { .. }
        | ReadError::TooFewResponses { .. }
        | ReadError::RowOutgrowsPage
        | ReadError::Tombstones(_)
        | ReadError::Failed { .. } => read(error, consistency),
    }
}

/// As [`group0`]; clients know TRUNCATE that did not get through by a code of its own.
pub(crate) fn truncate(error: &Group0Error, text: &str) -> ErrorBody {
    match error {
        Group0Error::Rejected(_)
        | Group0Error::QueueTimeout { .. }
        | Group0Error::Timeout { .. }
        | Group0Error::Internal(_)
        | Group0Error::OutcomeUnknown(_) => {
            ErrorBody::new(ErrorKind::TruncateError, error.to_string())
        }
        Group0Error::Schema(_)
        | Group0Error::Unauthorized(_)
        | Group0Error::TooLarge { .. }
        | Group0Error::InvalidMove(_)
        | Group0Error::InvalidOperation(_)
        | Group0Error::SchemaChanged { .. }
        | Group0Error::InStatement(..)
        | Group0Error::Stopping => group0(error, text),
    }
}

pub(crate) fn group0(error: &Group0Error, text: &str) -> ErrorBody {
    let kind = match error {
        Group0Error::Schema(error) => return schema(error, text),
        Group0Error::Unauthorized(error) => return unauthorized(error, text),
        Group0Error::SchemaChanged { .. } => {
            return invalid(error.to_string()).with_code(DiagnosticCode::SchemaChanged.as_str());
        }
        Group0Error::InStatement(number, error) => return in_statement(*number, group0(error, "")),
        Group0Error::TooLarge { .. }
        | Group0Error::InvalidMove(_)
        | Group0Error::InvalidOperation(_) => ErrorKind::Invalid,
        Group0Error::Rejected(_) | Group0Error::QueueTimeout { .. } => ErrorKind::Overloaded,
        Group0Error::Timeout { .. }
        | Group0Error::Internal(_)
        | Group0Error::OutcomeUnknown(_)
        | Group0Error::Stopping => ErrorKind::ServerError,
    };
    ErrorBody::new(kind, error.to_string())
}

/// The failure of the statement of a schema batch that has this number, from 1.
pub(crate) fn in_statement(number: usize, error: ErrorBody) -> ErrorBody {
    ErrorBody {
        message: format!("Statement {number} of the schema batch: {}", error.message),
        ..error
    }
}

/// A statement that fails its access check.
pub(crate) fn access(error: &AccessError, text: &str) -> ErrorBody {
    match error {
        AccessError::Unauthorized(error) => unauthorized(error, text),
        AccessError::Invalid(error) => schema(error, text),
    }
}

fn unauthorized(error: &Unauthorized, text: &str) -> ErrorBody {
    let shown = PlanError {
        help: error.help.clone(),
        ..PlanError::invalid(error.message.as_str())
    };
    ErrorBody::new(ErrorKind::Unauthorized, shown.render(text))
}

/// An invalid schema or role statement.
pub(crate) fn schema(schema: &SchemaError, text: &str) -> ErrorBody {
    let subject = schema.subject.as_deref();
    schema_at(
        schema,
        subject.and_then(|name| cql_syntax::find_name(text, name)),
        text,
    )
}

/// The same, with its place in the text.
pub(crate) fn schema_at(schema: &SchemaError, span: Option<Span>, text: &str) -> ErrorBody {
    let kind = match &schema.kind {
        SchemaErrorKind::Syntax => ErrorKind::SyntaxError,
        SchemaErrorKind::Invalid => ErrorKind::Invalid,
        SchemaErrorKind::Config => ErrorKind::ConfigError,
        SchemaErrorKind::SystemKeyspace => ErrorKind::Unauthorized,
        SchemaErrorKind::AlreadyExists { keyspace, table } => ErrorKind::AlreadyExists {
            keyspace: keyspace.clone(),
            table: table.clone(),
        },
    };
    let located = PlanError {
        span,
        help: schema.help.clone(),
        ..PlanError::invalid(schema.message.as_str())
    };
    let topic = (kind != ErrorKind::Unauthorized).then_some(DiagnosticCode::Ddl.as_str());
    ErrorBody {
        diagnostic_code: topic,
        ..ErrorBody::new(kind, located.render(text))
    }
}

pub(crate) fn guardrail(violation: GuardrailViolation) -> ErrorBody {
    invalid(violation.to_string()).with_code(DiagnosticCode::Limit.as_str())
}
