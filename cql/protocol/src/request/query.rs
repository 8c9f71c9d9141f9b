//! QUERY and EXECUTE, and the parameters they share.

use cql_types::Consistency;

use crate::error::ProtocolError;
use crate::read::Reader;
use crate::request::values::Values;
use crate::version::Version;

pub(crate) const VALUES: u8 = 0x01;
pub(crate) const SKIP_METADATA: u8 = 0x02;
pub(crate) const PAGE_SIZE: u8 = 0x04;
pub(crate) const PAGING_STATE: u8 = 0x08;
pub(crate) const SERIAL_CONSISTENCY: u8 = 0x10;
pub(crate) const TIMESTAMP: u8 = 0x20;
pub(crate) const NAMES: u8 = 0x40;
pub(crate) const KEYSPACE: u8 = 0x80;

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
}

impl<'a> Query<'a> {
    pub(crate) fn read(reader: &mut Reader<'a>, version: Version) -> Result<Self, ProtocolError> {
        Ok(Self {
            text: reader.long_string("statement")?,
            parameters: QueryParameters::read(reader, version)?,
        })
    }
}

impl<'a> Execute<'a> {
    pub(crate) fn read(reader: &mut Reader<'a>, version: Version) -> Result<Self, ProtocolError> {
        Ok(Self {
            id: reader.short_bytes("statement id")?,
            parameters: QueryParameters::read(reader, version)?,
        })
    }
}

impl<'a> QueryParameters<'a> {
    #[inline]
    fn read(reader: &mut Reader<'a>, version: Version) -> Result<Self, ProtocolError> {
        let consistency = reader.consistency("consistency")?;
        let flags = reader.byte("query flags")?;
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
        })
    }
}

/// The fields with which QUERY, EXECUTE and BATCH may end.
pub(crate) struct Tail<'a> {
    pub(crate) serial_consistency: Option<Consistency>,
    pub(crate) timestamp: Option<i64>,
    pub(crate) keyspace: Option<&'a str>,
}

impl<'a> Tail<'a> {
    pub(crate) fn read(reader: &mut Reader<'a>, flags: u8) -> Result<Self, ProtocolError> {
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
        Ok(Self {
            serial_consistency,
            timestamp,
            keyspace,
        })
    }
}
