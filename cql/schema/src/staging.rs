//! The names of staging tables, into which `messina restore --missing-rows` loads the saved rows that it compares.
//!
//! Such a table has no masks, so only superusers may use it. No backup, archive or automatic snapshot has it.

use crate::change::Change;
use crate::error::SchemaError;

/// A staging table is named by this and 32 hexadecimal digits. No release lets a client put a hyphen into the name of a table.
pub const STAGING_PREFIX: &str = "messina-staging-";

/// Whether a table of this name is a staging table.
#[must_use]
pub fn is_staging_name(name: &str) -> bool {
    name.strip_prefix(STAGING_PREFIX)
        .is_some_and(|id| id.len() == 32 && id.bytes().all(|digit| digit.is_ascii_hexdigit()))
}

/// Checks the change of a client.
///
/// # Errors
/// It creates a staging table.
pub fn check_not_staging(change: &Change) -> Result<(), SchemaError> {
    if matches!(change, Change::CreateTable(create) if is_staging_name(&create.name)) {
        return Err(SchemaError::invalid(
            "only `messina restore --missing-rows` creates a staging table; name a table with letters, digits and underscores",
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_prefix_alone_does_not_take_a_table_out_of_backups() {
        let names = ["7f".repeat(16), "7f".repeat(15), "xy".repeat(16)];
        let found = names.map(|id| is_staging_name(&format!("{STAGING_PREFIX}{id}")));
        assert_eq!(found, [true, false, false]);
    }

    #[test]
    fn no_name_that_is_open_to_clients_is_that_of_a_staging_table() {
        assert!(crate::names::check_table(STAGING_PREFIX).is_err());
    }
}
