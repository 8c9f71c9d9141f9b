//! Columns of results and of bind variables.

use std::sync::OnceLock;

use bytes::{BufMut, Bytes, BytesMut};
use cql_types::{CqlType, length_u32};
use sha2::digest::consts::U16;
use sha2::{Digest as _, Sha256};

use crate::type_option;
use crate::version::Version;
use crate::write;

pub(crate) const GLOBAL_TABLE: u32 = 1;
pub(crate) const HAS_MORE_PAGES: u32 = 2;
pub(crate) const NO_METADATA: u32 = 4;
pub(crate) const METADATA_CHANGED: u32 = 8;
/// The flag in the metadata of a prepared conditional statement, for clients that asked for it.
pub const LWT_MARK: u32 = 0x8000_0000;

/// One column or bind variable.
#[derive(Debug, Clone, Copy)]
pub struct ColumnSpec<'a> {
    /// Keyspace of the table.
    pub keyspace: &'a str,
    /// Table.
    pub table: &'a str,
    /// The column's name or its alias.
    pub name: &'a str,
    /// The type of its cells.
    pub ty: &'a CqlType,
}

/// Columns in their encoded form, made once for a statement and copied into every answer.
#[derive(Debug, Clone)]
pub struct ColumnsMetadata {
    count: u32,
    flags: u32,
    newest: Bytes,
    /// For versions 3 and 4, if these differ.
    older: Option<[Bytes; 2]>,
    /// Statements that are not prepared never need it.
    id: OnceLock<[u8; 16]>,
}

impl ColumnsMetadata {
    /// Encodes columns.
    #[must_use]
    pub fn new(columns: &[ColumnSpec<'_>]) -> Self {
        let same_table = match columns.split_first() {
            Some((first, rest)) => rest
                .iter()
                .all(|other| (other.keyspace, other.table) == (first.keyspace, first.table)),
            None => false,
        };
        let differs = columns
            .iter()
            .any(|column| type_option::depends_on_version(column.ty));
        Self {
            count: length_u32(columns.len()),
            flags: if same_table { GLOBAL_TABLE } else { 0 },
            newest: encode(columns, same_table, Version::V5),
            older: differs.then(|| {
                [Version::V3, Version::V4].map(|version| encode(columns, same_table, version))
            }),
            id: OnceLock::new(),
        }
    }

    /// Bytes that it takes.
    #[must_use]
    pub fn encoded_bytes(&self) -> usize {
        self.newest.len() + self.older.iter().flatten().map(Bytes::len).sum::<usize>()
    }

    /// How many columns.
    #[must_use]
    pub fn count(&self) -> u32 {
        self.count
    }

    /// Stands for the names and types; the same on every node.
    #[must_use]
    pub fn id(&self) -> &[u8; 16] {
        self.id
            .get_or_init(|| Sha256::digest(&self.newest).split::<U16>().0.into())
    }

    fn bytes(&self, version: Version) -> &Bytes {
        match (version, &self.older) {
            (Version::V3, Some([older, _])) | (Version::V4, Some([_, older])) => older,
            _ => &self.newest,
        }
    }
}

fn encode(columns: &[ColumnSpec<'_>], same_table: bool, version: Version) -> Bytes {
    // Enough for usual names and types.
    let mut out = BytesMut::with_capacity(columns.len().min(1) * 48 + columns.len() * 16);
    if let (true, Some(first)) = (same_table, columns.first()) {
        write::string(&mut out, first.keyspace);
        write::string(&mut out, first.table);
    }
    for column in columns {
        if !same_table {
            write::string(&mut out, column.keyspace);
            write::string(&mut out, column.table);
        }
        write::string(&mut out, column.name);
        type_option::write_type(&mut out, column.ty, version);
    }
    out.freeze()
}

/// Whether an answer describes its columns.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Described {
    /// The client has their names and types.
    No,
    /// It is sent them.
    Yes,
    /// It has others, and is sent these with their id.
    AsChanged,
}

/// Everything before the rows of a result.
#[derive(Debug, Clone, Copy)]
pub struct RowsMetadata<'a> {
    /// Names and types, encoded once for all answers.
    pub columns: &'a ColumnsMetadata,
    /// Whether the client is sent them.
    pub described: Described,
    /// Where the next page begins; `None` on the last one.
    pub paging_state: Option<&'a [u8]>,
}

impl RowsMetadata<'_> {
    pub(crate) fn write(&self, out: &mut BytesMut, version: Version) {
        let mut flags = match self.described {
            Described::No => NO_METADATA,
            Described::Yes => self.columns.flags,
            Described::AsChanged => self.columns.flags | METADATA_CHANGED,
        };
        if self.paging_state.is_some() {
            flags |= HAS_MORE_PAGES;
        }
        let flags_and_count = (u64::from(flags) << 32) | u64::from(self.columns.count);
        out.extend_from_slice(&flags_and_count.to_be_bytes());
        if let Some(state) = self.paging_state {
            write::bytes(out, state);
        }
        if self.described == Described::AsChanged {
            write::short_bytes(out, self.columns.id());
        }
        if self.described != Described::No {
            out.put_slice(self.columns.bytes(version));
        }
    }
}

/// The answer to PREPARE.
#[derive(Debug, Clone, Copy)]
pub struct Prepared<'a> {
    /// Id for EXECUTE.
    pub id: &'a [u8],
    /// Bind variables.
    pub variables: &'a ColumnsMetadata,
    /// Which variables are the columns of the partition key, in key order; empty if not all are bound.
    /// Not for version 3.
    pub partition_key: &'a [u16],
    /// Columns of the result; `None` if there is none.
    pub result: Option<&'a ColumnsMetadata>,
    /// The statement is conditional; told to clients that asked for this mark.
    pub is_lwt: bool,
}

impl Prepared<'_> {
    pub(crate) fn write(
        &self,
        out: &mut BytesMut,
        version: Version,
        lwt_mark: bool,
        has_metadata_id: bool,
    ) {
        write::short_bytes(out, self.id);
        if has_metadata_id {
            write::short_bytes(out, self.result.map_or(&[0; 16], |columns| columns.id()));
        }
        let mark = if self.is_lwt && lwt_mark { LWT_MARK } else { 0 };
        out.put_u32(self.variables.flags | mark);
        out.put_u32(self.variables.count);
        if version.has_v4() {
            let indexes = self
                .partition_key
                .get(..65_535)
                .unwrap_or(self.partition_key);
            out.put_i32(write::int(indexes.len()));
            for index in indexes {
                out.put_u16(*index);
            }
        }
        out.put_slice(self.variables.bytes(version));
        match self.result {
            Some(columns) => RowsMetadata {
                columns,
                described: Described::Yes,
                paging_state: None,
            }
            .write(out, version),
            None => {
                out.put_u32(NO_METADATA);
                out.put_u32(0);
            }
        }
    }
}
