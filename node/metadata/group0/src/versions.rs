//! The capabilities of a version of the program.

/// The versions that a node says it has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Versions {
    /// The release version, which drivers branch on.
    pub release: &'static str,
    /// Of CQL.
    pub cql: &'static str,
    /// Of the native protocol.
    pub protocol: u8,
    /// The names of the features that it supports; none is used until all nodes support it.
    pub features: &'static [&'static str],
}
