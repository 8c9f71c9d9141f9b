//! ERROR: the answer that says why there is no other.
//!
//! A new error is a row of the table below: what it means, its name and code, and the fields of its body in order.

mod fields;

use std::net::IpAddr;

use bytes::{BufMut, BytesMut};
use cql_types::Consistency;

use crate::error::ProtocolError;
use crate::read::Reader;
use crate::version::Version;
use crate::write;
use fields::Field;
pub use fields::{Failures, RateLimitedOperation, WriteType};

/// Makes of the table: the codes, the errors with their fields, and how these are written and read.
macro_rules! errors {
    ($(
        #[doc = $doc:literal]
        $name:ident = $code:literal $({ $( #[doc = $with_code:literal] $field:ident: $type:ty, )+ })?;
    )+) => {
        /// Code of an error.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
        #[repr(u32)]
        pub enum ErrorCode { $( #[doc = $doc] $name = $code, )+ }

        /// An error code with the fields of its body.
        #[derive(Debug, Clone, PartialEq, Eq)]
        pub enum ErrorKind {
            $( #[doc = $doc] $name $({ $( #[doc = $with_code] $field: $type, )+ })?, )+
        }

        impl ErrorCode {
            /// The number in messages.
            #[must_use]
            pub fn code(self) -> u32 {
                self as u32
            }

            /// The error with that number.
            #[must_use]
            pub fn from_code(code: u32) -> Option<Self> {
                match code {
                    $( $code => Some(Self::$name), )+
                    _ => None,
                }
            }
        }

        impl ErrorKind {
            /// The protocol's code for this error.
            #[must_use]
            pub fn code(&self) -> ErrorCode {
                match self { $( Self::$name { .. } => ErrorCode::$name, )+ }
            }

            fn write_fields(&self, out: &mut BytesMut, version: Version) {
                match self { $(
                    Self::$name $({ $($field),+ })? => { $( $( Field::write($field, out, version); )+ )? }
                )+ }
            }

            fn read_fields(code: u32, reader: &mut Reader<'_>, version: Version) -> Result<Self, ProtocolError> {
                Ok(match code {
                    $( $code => Self::$name $({
                        $( $field: Field::read(reader, stringify!($field), version)?, )+
                    })?, )+
                    _ => return Err(ProtocolError::unknown("error code", 0, format_args!("{code:#06x}"))),
                })
            }
        }
    };
}

errors! {
    /// Something failed in the server.
    ServerError = 0x0000;
    /// The client broke the protocol.
    ProtocolError = 0x000A;
    /// Authentication failed.
    BadCredentials = 0x0100;
    /// Too few replicas are alive to begin.
    Unavailable = 0x1000 {
        /// Level asked for.
        consistency: Consistency,
        /// Replicas that must be alive.
        required: u32,
        /// Replicas that are.
        alive: u32,
    };
    /// The server has too much to do.
    Overloaded = 0x1001;
    /// The server is not ready.
    IsBootstrapping = 0x1002;
    /// TRUNCATE failed.
    TruncateError = 0x1003;
    /// Too few replicas confirmed a write in time.
    WriteTimeout = 0x1100 {
        /// Level asked for.
        consistency: Consistency,
        /// Replicas that confirmed.
        received: u32,
        /// Replicas that must confirm.
        block_for: u32,
        /// What was written.
        write_type: WriteType,
    };
    /// Too few replicas answered a read in time.
    ReadTimeout = 0x1200 {
        /// Level asked for.
        consistency: Consistency,
        /// Replicas that answered.
        received: u32,
        /// Replicas that must answer.
        block_for: u32,
        /// The replica asked for the rows, not only their digest, answered.
        data_present: bool,
    };
    /// Replicas failed to read. Version 3: a timeout.
    ReadFailure = 0x1300 {
        /// Level asked for.
        consistency: Consistency,
        /// Replicas that answered.
        received: u32,
        /// Replicas that must answer.
        block_for: u32,
        /// Replicas that failed.
        failures: Failures,
        /// The replica asked for the rows, not only their digest, answered.
        data_present: bool,
    };
    /// A function failed. Version 3: `Invalid`.
    FunctionFailure = 0x1400 {
        /// The keyspace that the function belongs to.
        keyspace: String,
        /// The function's name without its keyspace.
        function: String,
        /// Types of its arguments.
        argument_types: Vec<String>,
    };
    /// Replicas failed to write. Version 3: a timeout.
    WriteFailure = 0x1500 {
        /// Level asked for.
        consistency: Consistency,
        /// Replicas that confirmed.
        received: u32,
        /// Replicas that must confirm.
        block_for: u32,
        /// Replicas that failed.
        failures: Failures,
        /// What was written.
        write_type: WriteType,
    };
    /// The change log could not be written. Version 3: `Invalid`.
    CdcWriteFailure = 0x1600;
    /// A conditional write may or may not have been applied. Before version 5: a timeout of kind CAS.
    CasWriteUnknown = 0x1700 {
        /// Level asked for.
        consistency: Consistency,
        /// Replicas that confirmed.
        received: u32,
        /// Replicas that must confirm.
        block_for: u32,
    };
    /// The statement is not CQL.
    SyntaxError = 0x2000;
    /// The user may not do that.
    Unauthorized = 0x2100;
    /// The statement makes no sense.
    Invalid = 0x2200;
    /// An option makes no sense.
    ConfigError = 0x2300;
    /// What was to be made exists.
    AlreadyExists = 0x2400 {
        /// The keyspace that exists, or that of the table.
        keyspace: String,
        /// Table; empty if the keyspace itself exists.
        table: String,
    };
    /// The statement id is not known.
    Unprepared = 0x2500 {
        /// The id.
        id: Vec<u8>,
    };
    /// Too many requests for one partition. Without the extension: `ConfigError`.
    RateLimitError = 0xF000 {
        /// Reading or writing.
        operation: RateLimitedOperation,
        /// The coordinator refused, not the replicas.
        rejected_by_coordinator: bool,
    };
}

/// An error as reported to the client.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{:?}: {message}", kind.code())]
pub struct ErrorBody {
    /// For a person: the mistake, and a hint if there is one.
    pub message: String,
    /// For a program: the code and its fields.
    pub kind: ErrorKind,
    /// Where a server explains it, if not under its code. It is not sent by itself.
    pub diagnostic_code: Option<&'static str>,
}

impl ErrorKind {
    /// The same as clients of `version`, with or without the extension, understand it.
    fn downgraded_for(&self, version: Version, rate_limit_error: bool) -> Self {
        match *self {
            Self::CasWriteUnknown {
                consistency,
                received,
                block_for,
            } if !version.has_v5() => Self::WriteTimeout {
                consistency,
                received,
                block_for,
                write_type: WriteType::Cas,
            },
            Self::RateLimitError { .. } if !rate_limit_error => Self::ConfigError,
            Self::ReadFailure {
                consistency,
                received,
                block_for,
                data_present,
                ..
            } if !version.has_v4() => Self::ReadTimeout {
                consistency,
                received,
                block_for,
                data_present,
            },
            Self::WriteFailure {
                consistency,
                received,
                block_for,
                write_type,
                ..
            } if !version.has_v4() => Self::WriteTimeout {
                consistency,
                received,
                block_for,
                write_type,
            },
            Self::FunctionFailure { .. } | Self::CdcWriteFailure if !version.has_v4() => {
                Self::Invalid
            }
            _ => self.clone(),
        }
    }
}

impl ErrorBody {
    /// An error of that kind.
    #[must_use]
    pub fn new(kind: ErrorKind, message: impl Into<String>) -> Self {
        Self {
            message: message.into(),
            kind,
            diagnostic_code: None,
        }
    }

    /// The same with a diagnostic code.
    #[must_use]
    pub fn with_code(mut self, diagnostic_code: &'static str) -> Self {
        self.diagnostic_code = Some(diagnostic_code);
        self
    }

    /// The error that tells of an id that is not known.
    #[must_use]
    pub fn unprepared(id: &[u8]) -> Self {
        let mut message = "No prepared statement with ID ".to_owned();
        for byte in id {
            message += &format!("{byte:02x}");
        }
        Self::new(
            ErrorKind::Unprepared { id: id.to_vec() },
            message + " found.",
        )
    }

    pub(crate) fn write(
        &self,
        out: &mut BytesMut,
        version: Version,
        rate_limit_error: bool,
        node: IpAddr,
    ) {
        let mut kind = self.kind.downgraded_for(version, rate_limit_error);
        if let ErrorKind::ReadFailure { failures, .. } | ErrorKind::WriteFailure { failures, .. } =
            &mut kind
            && let [(replica, _)] = &mut failures.reasons[..]
            && replica.is_unspecified()
        {
            *replica = node;
        }
        out.put_u32(kind.code().code());
        write::string(out, &self.message);
        kind.write_fields(out, version);
        if version.has_v5()
            && let ErrorKind::WriteTimeout {
                write_type: WriteType::Cas,
                ..
            } = kind
        {
            // The contentions of a conditional write, which nobody counts.
            out.put_u16(0);
        }
    }

    pub(crate) fn read(reader: &mut Reader<'_>, version: Version) -> Result<Self, ProtocolError> {
        let code = reader.int("error code")?.cast_unsigned();
        let message = reader.string("error message")?.to_owned();
        Ok(Self {
            message,
            kind: ErrorKind::read_fields(code, reader, version)?,
            diagnostic_code: None,
        })
    }
}

impl From<&ProtocolError> for ErrorBody {
    fn from(error: &ProtocolError) -> Self {
        let kind = match error {
            ProtocolError::Invalid(_) => ErrorKind::Invalid,
            ProtocolError::Overloaded(_) => ErrorKind::Overloaded,
            ProtocolError::Truncated { .. }
            | ProtocolError::Length { .. }
            | ProtocolError::Utf8 { .. }
            | ProtocolError::Unknown { .. }
            | ProtocolError::Rule(_) => ErrorKind::ProtocolError,
        };
        Self::new(kind, error.to_string())
    }
}
