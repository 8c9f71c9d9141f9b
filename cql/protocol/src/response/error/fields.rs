//! The field types of errors, and how each is written and read.

use std::net::IpAddr;

use bytes::{BufMut, BytesMut};
use cql_types::{Consistency, length_u32};

use crate::error::ProtocolError;
use crate::read::Reader;
use crate::version::Version;
use crate::write;

/// A field in the body of an error.
pub(super) trait Field: Sized {
    fn write(&self, out: &mut BytesMut, _: Version);
    fn read(reader: &mut Reader<'_>, what: &'static str, _: Version)
    -> Result<Self, ProtocolError>;
}

/// Requests that a partition got too many of.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum RateLimitedOperation {
    /// A read.
    Read,
    /// A write.
    Write,
}

/// The kind of write that failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum WriteType {
    /// One statement.
    Simple,
    /// A logged batch.
    Batch,
    /// An unlogged batch.
    UnloggedBatch,
    /// A counter.
    Counter,
    /// The log of a batch.
    BatchLog,
    /// A conditional write.
    Cas,
    /// A view.
    View,
    /// The change log.
    Cdc,
}

impl WriteType {
    const ALL: [Self; 8] = [
        Self::Simple,
        Self::Batch,
        Self::UnloggedBatch,
        Self::Counter,
        Self::BatchLog,
        Self::Cas,
        Self::View,
        Self::Cdc,
    ];

    /// The word in messages.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Simple => "SIMPLE",
            Self::Batch => "BATCH",
            Self::UnloggedBatch => "UNLOGGED_BATCH",
            Self::Counter => "COUNTER",
            Self::BatchLog => "BATCH_LOG",
            Self::Cas => "CAS",
            Self::View => "VIEW",
            Self::Cdc => "CDC",
        }
    }
}

impl Field for Consistency {
    fn write(&self, out: &mut BytesMut, _: Version) {
        out.put_u16(self.code());
    }

    fn read(
        reader: &mut Reader<'_>,
        what: &'static str,
        _: Version,
    ) -> Result<Self, ProtocolError> {
        reader.consistency(what)
    }
}

impl Field for u32 {
    fn write(&self, out: &mut BytesMut, _: Version) {
        out.put_u32(*self);
    }

    fn read(
        reader: &mut Reader<'_>,
        what: &'static str,
        _: Version,
    ) -> Result<Self, ProtocolError> {
        // It was an int and not negative.
        reader.count(what).map(length_u32)
    }
}

impl Field for bool {
    fn write(&self, out: &mut BytesMut, _: Version) {
        out.put_u8((*self).into());
    }

    fn read(
        reader: &mut Reader<'_>,
        what: &'static str,
        _: Version,
    ) -> Result<Self, ProtocolError> {
        Ok(reader.byte(what)? != 0)
    }
}

impl Field for String {
    fn write(&self, out: &mut BytesMut, _: Version) {
        write::string(out, self);
    }

    fn read(
        reader: &mut Reader<'_>,
        what: &'static str,
        _: Version,
    ) -> Result<Self, ProtocolError> {
        reader.string(what).map(str::to_owned)
    }
}

impl Field for Vec<String> {
    fn write(&self, out: &mut BytesMut, _: Version) {
        write::string_list(out, self);
    }

    fn read(
        reader: &mut Reader<'_>,
        what: &'static str,
        _: Version,
    ) -> Result<Self, ProtocolError> {
        reader.string_list(what)
    }
}

impl Field for Vec<u8> {
    fn write(&self, out: &mut BytesMut, _: Version) {
        write::short_bytes(out, self);
    }

    fn read(
        reader: &mut Reader<'_>,
        what: &'static str,
        _: Version,
    ) -> Result<Self, ProtocolError> {
        reader.short_bytes(what).map(<[u8]>::to_vec)
    }
}

impl Field for WriteType {
    fn write(&self, out: &mut BytesMut, _: Version) {
        write::string(out, self.name());
    }

    fn read(
        reader: &mut Reader<'_>,
        what: &'static str,
        _: Version,
    ) -> Result<Self, ProtocolError> {
        let at = reader.at();
        let name = reader.string(what)?;
        let found = Self::ALL.into_iter().find(|kind| kind.name() == name);
        found.ok_or_else(|| ProtocolError::unknown("write type", at, name))
    }
}

impl Field for RateLimitedOperation {
    fn write(&self, out: &mut BytesMut, _: Version) {
        out.put_u8(match self {
            Self::Read => 0,
            Self::Write => 1,
        });
    }

    fn read(
        reader: &mut Reader<'_>,
        what: &'static str,
        _: Version,
    ) -> Result<Self, ProtocolError> {
        Ok(match reader.byte(what)? {
            0 => Self::Read,
            _ => Self::Write,
        })
    }
}

/// The replicas that have failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failures {
    /// How many.
    pub count: u32,
    /// The address of each, and the code of its reason; version 5 only. The unspecified address is the node that answers.
    pub reasons: Vec<(IpAddr, u16)>,
}

impl Failures {
    /// The code of a reason that only the message tells.
    pub const UNKNOWN: u16 = 0;
    /// The code for a read that came over too many tombstones.
    pub const TOO_MANY_TOMBSTONES: u16 = 1;

    /// One failure, of the node that answers.
    #[must_use]
    pub fn own(reason: u16) -> Self {
        Self {
            count: 1,
            reasons: vec![(IpAddr::from([0; 4]), reason)],
        }
    }
}

impl From<u32> for Failures {
    fn from(count: u32) -> Self {
        Self {
            count,
            reasons: Vec::new(),
        }
    }
}

impl FromIterator<IpAddr> for Failures {
    fn from_iter<T: IntoIterator<Item = IpAddr>>(replicas: T) -> Self {
        let reasons = Vec::from_iter(replicas.into_iter().map(|replica| (replica, Self::UNKNOWN)));
        Self {
            count: length_u32(reasons.len()),
            reasons,
        }
    }
}

impl Field for Failures {
    fn write(&self, out: &mut BytesMut, version: Version) {
        if !version.has_v5() {
            return out.put_u32(self.count);
        }
        out.put_u32(length_u32(self.reasons.len()));
        for (replica, code) in &self.reasons {
            write::inet_address(out, *replica);
            out.put_u16(*code);
        }
    }

    fn read(
        reader: &mut Reader<'_>,
        what: &'static str,
        version: Version,
    ) -> Result<Self, ProtocolError> {
        let mut failures = Self::from(u32::read(reader, what, version)?);
        if version.has_v5() {
            for _ in 0..failures.count {
                failures
                    .reasons
                    .push((reader.inet_address(what)?, reader.short(what)?));
            }
        }
        Ok(failures)
    }
}
