//! Decides by tablet whether a backup or restore can do without a replica.
//!
//! **A replica is left out only with a warning, and only while others have all its tokens.**

use std::cell::RefCell;
use std::collections::BTreeSet;

use node_snapshot::{
    Catalog, Id, SavedRange, SavedTable, StepError, covers, may_lose_quorum_writes,
};

use crate::cluster::{Cluster, ReadError};

/// The replicas that cannot be read.
#[derive(Default)]
pub(crate) struct Gaps {
    /// By table, host and first token.
    ranges: RefCell<BTreeSet<(Id, Id, i64)>>,
    /// A warning is given once for a table and a host; `None` stands for that of lost QUORUM writes.
    warned: RefCell<BTreeSet<(Id, Option<Id>)>>,
}

pub(crate) fn warn_of_quorum_writes(cluster: &Cluster<'_>, table: &SavedTable) {
    cluster.warn(&format!(
        "most replicas of a tablet of {} are left out, so even QUORUM writes and deletions may be missing",
        table.full_name()
    ));
}

impl Gaps {
    /// Leaves out a range, or says why the command cannot go on. A node that has not responded becomes absent.
    pub(crate) fn add_unread(
        &self,
        cluster: &Cluster<'_>,
        table: &SavedTable,
        range: &SavedRange,
        error: ReadError,
    ) -> Result<(), String> {
        let error = match error {
            ReadError::Replica(error) => error,
            ReadError::Other(why) => return Err(why),
        };
        let mut gaps = self.ranges.borrow_mut();
        gaps.insert((table.id, range.host, range.first));
        let replicas = table.ranges.iter();
        let (unread, mut others): (Vec<_>, Vec<_>) = replicas
            .filter(|other| other.first <= range.last && range.first <= other.last)
            .partition(|other| gaps.contains(&(table.id, other.host, other.first)));
        others.sort_by_key(|other| other.first);
        if !covers(others.iter().copied(), range.first, range.last) {
            return Err(format!(
                "{error}\nNo other replica has these rows of {}; --except leaves the table out.",
                table.full_name()
            ));
        }
        if let StepError::Transient(why) = &error {
            cluster.give_up(range.host, why);
        }
        let mut warned = self.warned.borrow_mut();
        if !cluster.is_absent(range.host) && warned.insert((table.id, Some(range.host))) {
            cluster.warn(&format!(
                "{error}; going on with the other replicas of {}, without the writes and deletions that only this one has",
                table.full_name()
            ));
        }
        let hosts =
            |ranges: &[&SavedRange]| BTreeSet::from_iter(ranges.iter().map(|one| one.host)).len();
        if may_lose_quorum_writes(hosts(&unread), hosts(&[&unread[..], &others].concat()))
            && warned.insert((table.id, None))
        {
            warn_of_quorum_writes(cluster, table);
        }
        Ok(())
    }

    /// Removes the ranges from a catalog, and returns their hosts.
    pub(crate) fn remove_from(&self, catalog: &mut Catalog) -> BTreeSet<Id> {
        let gaps = self.ranges.borrow();
        for table in &mut catalog.tables {
            table
                .ranges
                .retain(|range| !gaps.contains(&(table.id, range.host, range.first)));
        }
        gaps.iter().map(|(_, host, _)| *host).collect()
    }
}
