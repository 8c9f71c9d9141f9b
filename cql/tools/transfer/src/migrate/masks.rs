//! With which masks a copy goes on. A read fails if it may hold any other.

use clap::ArgMatches;

use crate::error::{Error, say};
use crate::source::Cluster;
use crate::table::{Table, is_list};

/// Reports a copy that takes masks for values, which its comparison could not notice.
#[derive(Clone, Copy)]
pub(crate) struct MaskCheck<'a>(&'a ArgMatches);

impl<'a> MaskCheck<'a> {
    pub(super) const fn new(matches: &'a ArgMatches) -> Self {
        Self(matches)
    }

    pub(super) async fn run(self, clusters: [&Cluster; 2], table: &Table) -> Result<(), Error> {
        if self.0.get_flag("allow-masked") {
            return Ok(());
        }
        // Lists and counters get what the target lacks, so the copy must read its values too.
        let reads_target = table.has_counters() || table.columns.iter().any(is_list);
        for (cluster, is_target) in clusters.into_iter().zip([false, true]) {
            let Some(masked) = cluster.masked(&table.keyspace, &table.name).await? else {
                continue;
            };
            let mut covered = table.columns.iter().filter(|column| masked.covers(column));
            let may_double =
                table.has_counters() || covered.any(|column| column.is_key() || is_list(column));
            let is_copied = !is_target || reads_target;
            let why = &masked.why;
            if self.0.get_flag("reconcile") {
                return Err(format!(
                    "{why}; log in with a role that has UNMASK, or --exclude the table"
                )
                .into());
            }
            if is_copied && self.0.get_flag("follow")
                || is_target && reads_target && masked.is_certain && may_double
            {
                return Err(format!(
                    "{why}; log in with a role that has UNMASK, --exclude the table, \
                     or pass --allow-masked to copy whatever the role sees"
                )
                .into());
            }
            // Scripts for 0.4 can copy masks on purpose, or log in without naming a role.
            if cluster.masks.accept(&masked) {
                let effect = if is_target {
                    "masks are compared in place of the target's values. If you do not want that, grant UNMASK"
                } else {
                    "masks are copied and compared in place of the values. \
                     If you do not want that, grant UNMASK, truncate the target's table and copy again"
                };
                say(&format!("WARNING: {why}; without UNMASK, {effect}"));
            }
        }
        Ok(())
    }
}
