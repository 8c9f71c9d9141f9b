//! The names that generated code uses.

pub use std::collections::{BTreeMap, BTreeSet};
pub use std::fmt::{Display, Formatter, Result as FmtResult};
pub use std::net::IpAddr;
pub use std::ops::RangeBounds;

pub use cql_types::{
    ComponentOrder, CqlDuration, CqlType, Partitioner, Uuid, ValueError, WriteTime,
};

// A further type here could collide with a declared one, so generated code names these through their module.
pub use crate::borrowed;
pub use crate::cells::{CellReader, CellWriter, RowCells, StaticCells};
pub use crate::change::{Change, Stamp};
pub use crate::counter::Increment;
pub use crate::declaration::{
    ColumnDeclaration, KeyspaceDeclaration, TableDeclaration, TypeDeclaration,
};
pub use crate::error::TableError;
pub use crate::fields::{FieldReader, FieldWriter};
pub use crate::home::{Distributed, Group0, Local, ShardLocal, Virtual};
pub use crate::keys::{KeyColumns, KeyReader, KeyWriter, NoClustering};
pub use crate::read::{Partition, Rows, TableReader};
pub use crate::table::{AnyTable, Table};
pub use crate::value::{Date, FromCql, Serialized, Time, Timestamp, ToCql, unknown_value};
