//! `BEGIN SCHEMA BATCH ... APPLY BATCH`.

use super::StatementKind;
use crate::Spanned;

/// Schema statements that take effect together.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SchemaBatch {
    /// The UUID of `IF VERSION`, in lower case.
    pub version: Option<Spanned<Box<str>>>,
    /// Each begins with CREATE, ALTER, DROP, COMMENT or SECURITY.
    pub statements: Vec<Spanned<StatementKind>>,
}
