//! Schema batches.

use std::fmt::{self, Display, Formatter};

use crate::ast::SchemaBatch;

impl Display for SchemaBatch {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str("BEGIN SCHEMA BATCH")?;
        if let Some(version) = &self.version {
            write!(f, " IF VERSION = {}", version.node)?;
        }
        for statement in &self.statements {
            write!(f, " {};", statement.node)?;
        }
        f.write_str(" APPLY BATCH")
    }
}
