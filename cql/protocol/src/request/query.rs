//! QUERY and EXECUTE, and the parameters they share.

use cql_types::Consistency;

use crate::error::ProtocolError;
use crate::read::Reader;
use crate::request::values::Values;
use crate::version::Version;

pub(crate) const VALUES: u32 = 0x01;
pub(crate) const SKIP_METADATA: u32 = 0x02;
pub(crate) const PAGE_SIZE: u32 = 0x04;
pub(crate) const PAGING_STATE: u32 = 0x08;
pub(crate) const SERIAL_CONSISTENCY: u32 = 0x10;
pub(crate) const TIMESTAMP: u32 = 0x20;
pub(crate) const NAMES: u32 = 0x40;
pub(crate) const KEYSPACE: u32 = 0x80;
pub(crate) const NOW: u32 = 0x100;
/// The one flag of PREPARE.
const IN_KEYSPACE: u32 = 0x01;

/// QUERY: a statement as text.
#[derive(Debug, Clone)]
pub struct Query<'a> {
    /// The CQL text of the statement.
    pub text: &'a str,
    /// How to run it.
    pub parameters: QueryParameters<'a>,
}

/// EXECUTE: a statement that was prepared.
#[derive(Debug, Clone)]
pub struct Execute<'a> {
    /// The id that PREPARE was answered with.
    pub id: &'a [u8],
    /// How to run it.
    pub parameters: QueryParameters<'a>,
}

/// How to run a statement.
#[derive(Debug, Clone)]
pub struct QueryParameters<'a> {
    /// How many replicas must answer.
    pub consistency: Consistency,
    /// Bound values.
    pub values: Values<'a>,
    /// The client knows the columns of the result.
    pub skip_metadata: bool,
    /// Rows a page; `None` is all in one.
    pub page_size: Option<u32>,
    /// Where the page before ended.
    pub paging_state: Option<&'a [u8]>,
    /// Only conditional statements look at it, so any level may stand here.
    pub serial_consistency: Option<Consistency>,
    /// Write time, µs since the epoch; never `i64::MIN`.
    pub timestamp: Option<i64>,
    /// The keyspace of names without one, in place of that of USE.
    pub keyspace: Option<&'a str>,
    /// The second at which expiry is judged, in place of the node's; version 5.
    pub now: Option<i32>,
    /// Which columns the client of an EXECUTE expects, if its connection has such ids.
    pub metadata_id: Option<&'a [u8]>,
}

impl<'a> Query<'a> {
    pub(crate) fn read(reader: &mut Reader<'a>, version: Version) -> Result<Self, ProtocolError> {
        Ok(Self {
            text: reader.long_string("statement")?,
            parameters: QueryParameters::read(reader, version, false)?,
        })
    }
}

impl<'a> Execute<'a> {
    pub(crate) fn read(
        reader: &mut Reader<'a>,
        version: Version,
        has_metadata_id: bool,
    ) -> Result<Self, ProtocolError> {
        Ok(Self {
            id: reader.short_bytes("statement id")?,
            parameters: QueryParameters::read(reader, version, has_metadata_id)?,
        })
    }
}

/// PREPARE: a statement to keep.
#[derive(Debug, Clone, Copy)]
pub struct Prepare<'a> {
    /// The CQL text of the statement.
    pub text: &'a str,
    /// The keyspace of names without one, in place of that of USE; version 5.
    pub keyspace: Option<&'a str>,
}

impl<'a> Prepare<'a> {
    pub(crate) fn read(reader: &mut Reader<'a>, version: Version) -> Result<Self, ProtocolError> {
        let text = reader.long_string("statement")?;
        let has_keyspace =
            version.has_v5() && read_flags(reader, version, "prepare flags")? & IN_KEYSPACE != 0;
        let keyspace = has_keyspace
            .then(|| reader.string("keyspace"))
            .transpose()?;
        Ok(Self { text, keyspace })
    }
}

#[inline]
pub(crate) fn read_flags(
    reader: &mut Reader<'_>,
    version: Version,
    what: &'static str,
) -> Result<u32, ProtocolError> {
    if version.has_v5() {
        reader.int(what).map(i32::cast_unsigned)
    } else {
        reader.byte(what).map(u32::from)
    }
}

impl<'a> QueryParameters<'a> {
    #[inline(always)]
    fn read(
        reader: &mut Reader<'a>,
        version: Version,
        has_metadata_id: bool,
    ) -> Result<Self, ProtocolError> {
        let metadata_id = has_metadata_id
            .then(|| reader.short_bytes("result metadata id"))
            .transpose()?;
        let consistency = reader.consistency("consistency")?;
        let flags = read_flags(reader, version, "query flags")?;
        let values = match flags & VALUES {
            0 => Values::none(),
            _ => Values::read(reader, version, flags & NAMES != 0)?,
        };
        let page_size = match flags & PAGE_SIZE {
            0 => None,
            _ => match reader.int("page size")? {
                0 => return Err(ProtocolError::Rule("The page size cannot be 0".into())),
                // Below 0 is another way to ask for everything at once.
                rows => u32::try_from(rows).ok(),
            },
        };
        let paging_state = match flags & PAGING_STATE {
            0 => None,
            _ => reader.bytes("paging state")?,
        };
        let Tail {
            serial_consistency,
            timestamp,
            keyspace,
            now,
        } = Tail::read(reader, flags)?;
        Ok(Self {
            consistency,
            values,
            skip_metadata: flags & SKIP_METADATA != 0,
            page_size,
            paging_state,
            serial_consistency,
            timestamp,
            keyspace,
            now,
            metadata_id,
        })
    }
}

/// The fields with which QUERY, EXECUTE and BATCH may end.
pub(crate) struct Tail<'a> {
    pub(crate) serial_consistency: Option<Consistency>,
    pub(crate) timestamp: Option<i64>,
    pub(crate) keyspace: Option<&'a str>,
    pub(crate) now: Option<i32>,
}

impl<'a> Tail<'a> {
    #[inline(always)]
    pub(crate) fn read(reader: &mut Reader<'a>, flags: u32) -> Result<Self, ProtocolError> {
        let serial_consistency = match flags & SERIAL_CONSISTENCY {
            0 => None,
            _ => Some(reader.consistency("serial consistency")?),
        };
        let timestamp = match flags & TIMESTAMP {
            0 => None,
            _ => match reader.long("timestamp")? {
                i64::MIN => {
                    return Err(ProtocolError::Rule(
                        format!(
                            "Out of bound timestamp, must be in [{}, {}] (got {})",
                            i64::MIN + 1,
                            i64::MAX,
                            i64::MIN
                        )
                        .into(),
                    ));
                }
                micros => Some(micros),
            },
        };
        // Described for version 5; Cassandra takes it in every version.
        let keyspace = match flags & KEYSPACE {
            0 => None,
            _ => Some(reader.string("keyspace")?),
        };
        let now = match flags & NOW {
            0 => None,
            _ => Some(reader.int("now in seconds")?),
        };
        Ok(Self {
            serial_consistency,
            timestamp,
            keyspace,
            now,
        })
    }
}
