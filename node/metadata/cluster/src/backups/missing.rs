//! The warning of a backup that lacks rows. It names only tables, so health may show it without a login.

use super::state::GoodBackup;

/// The state keeps the warnings as one text, which release 0.5 shows too. This one comes first, and `;` ends it.
const LACKS_ROWS: &str = "rows are missing, since no replica of some tablets could be saved, in ";

/// The warning names at most so many tables.
const NAMED_MAX: usize = 8;

/// The first warning of a backup that lacks rows of these tables, if there are any.
#[must_use]
pub fn missing_rows_warning(tables: &[&str]) -> Option<String> {
    let (named, others) = tables.split_at(tables.len().min(NAMED_MAX));
    let more = match others.len() {
        0 => String::new(),
        count => format!(", and {count} more"),
    };
    (!named.is_empty()).then(|| format!("{LACKS_ROWS}{}{more}", named.join(", ")))
}

impl GoodBackup {
    /// The tables of which it lacks rows, as its warning lists them.
    #[must_use]
    pub fn incomplete_tables(&self) -> Option<&str> {
        let rest = self.warning.as_deref()?.strip_prefix(LACKS_ROWS)?;
        rest.split(';').next()
    }
}
