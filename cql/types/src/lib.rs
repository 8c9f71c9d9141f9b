//! CQL types: values, validation, ordering, literals, wire form, order-preserving key encoding, tokens.
//!
//! Everything here is pure: bytes or text in, bytes, text or a verdict out.
//! A value travels as its *serialized bytes* (the form of the native protocol and of stored cells)
//! together with a [`CqlType`]; the tree form [`Value`] exists for literals, tests and tools.
//!
//! ```text
//!  literal text ──parse_scalar──►┐                     ┌──►compare, to_literal
//!  bound bytes  ──validate──────►├─ serialized bytes ──┤
//!  Value        ──encode────────►┘                     ├──►encode_clustering ─► memcmp-ordered key
//!                                                      └──►PartitionKey ─► Partitioner ─► Token
//! ```
//!
//! # Invariants
//! * No function panics on any input bytes; sizes found in the input are checked before use.
//! * [`validate`], [`compare`], [`encode_clustering`], [`Partitioner::token`] and
//!   [`PartitionKey::from_components`] allocate nothing beyond their output
//!   (`varint` and `decimal` values above 16 bytes excepted, where [`compare`] and the encoder do arithmetic).
//! * Recursion follows the type, never the value, and a type is at most [`MAX_TYPE_DEPTH`] deep.
//! * Two values are equal under [`compare`] exactly if their clustering encodings are the same bytes.

// This crate is part of the stable API.
#![warn(missing_docs)]

mod bound;
mod calendar;
mod cdc_stream;
mod collections;
mod compare;
mod consistency;
mod controls;
mod custom;
mod decimal;
mod duration;
mod error;
mod id;
mod identifier;
pub mod json;
mod key;
mod length;
mod literal;
mod location;
mod normalize;
mod partition_key;
mod partitioner;
mod temporal;
mod text;
mod time;
mod token;
mod ty;
mod type_name;
mod validate;
mod value;
mod varint;
mod vint;

pub use bound::Bound;
pub use calendar::{civil_from_days, days_from_civil, days_of_month};
pub use cdc_stream::CdcStream;
pub use collections::{
    ListIter, MapIter, TupleIter, VectorIter, push_count, push_element, push_vector_element,
};
pub use compare::compare;
pub use consistency::{Consistency, SerialConsistency};
pub use controls::escape_controls;
pub use cql_spec::reserved::RESERVED_WORDS;
pub use custom::parse_custom;
pub use decimal::{DIGITS_MAX, Decimal, can_calculate, product};
pub use duration::CqlDuration;
pub use error::ValueError;
pub use id::{
    HostId, TableId, Uuid, compare_timeuuid, compare_uuid, table_id_for, timeuuid_from,
    timeuuid_from_order, timeuuid_max, timeuuid_micros, timeuuid_min, timeuuid_order,
};
pub use identifier::quoted;
pub use key::{
    BoundKind, ClusteringDecoder, NumberClustering, bound_bytes, canonical, decode_bound,
    decode_clustering, decode_partition_key, decode_partition_key_into, decode_value,
    encode_clustering, encode_clustering_prefix, encode_partition_key, encode_value, is_exact,
    is_lossless, split_partition_key,
};
pub use length::{length_u32, length_usize};
pub use literal::{parse_scalar, parse_scalar_into, to_literal};
pub use location::{ShardId, Space};
pub use normalize::normalize;
pub use partition_key::{Components, KeyError, MAX_KEY_BYTES, PartitionKey, key_component};
pub use partitioner::Partitioner;
pub use text::to_text;
pub use time::{Seconds, WriteTime};
pub use token::{Token, decode_token, encode_token};
pub use ty::{ComponentOrder, CqlType, MAX_TYPE_DEPTH, MAX_TYPE_PARTS, UdtType};
pub use type_name::{
    ResolveUdt, TypeParseError, is_reversed, java_class_name, parse_java_class_name, parse_type,
};
pub use validate::validate;
pub use value::{Value, decode, encode};
