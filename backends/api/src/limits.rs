//! The size limits of keys and values.

/// The longest key, in bytes; the shortest has one byte.
pub const MAX_KEY_BYTES: usize = 65_535;

/// The longest value, in bytes; the shortest is empty.
pub const MAX_VALUE_BYTES: usize = 256 * 1024 * 1024;
