//! The view rows that seemed wrong in a scan, and their comparison with the base table.

use std::collections::BTreeMap;

use cql_mutation::{
    BaseRewrite, Difference, Mismatch, PrimaryKey, RowBuf, RowBuilder, ViewComparer,
};
use cql_types::HostId;
use node_env::{InjectedBugs, Injections, injected_bug};
use node_replica::truncation::request_truncation;

use super::error::ViewCheckError;
use super::replicas::{Replicas, RowVersions, merged};
use crate::injection_points::VIEW_CHECK_COMPARE;

/// What a suspect takes beside its keys, with the mismatches of a few replicas.
const SUSPECT_BYTES: usize = 1 << 10;

/// A view row that may be wrong.
pub(super) struct Suspect {
    pub(super) view: PrimaryKey,
    /// `None` if no base row can derive it.
    pub(super) base: Option<PrimaryKey>,
    /// Of the first comparison.
    pub(super) mismatches: Vec<(HostId, Mismatch)>,
}

impl Suspect {
    pub(super) const fn new(view: PrimaryKey, base: Option<PrimaryKey>) -> Self {
        Self {
            view,
            base,
            mismatches: Vec::new(),
        }
    }

    pub(super) fn byte_count(&self) -> usize {
        let keys = [&self.view].into_iter().chain(&self.base);
        let lengths = keys.map(|key| key.partition.as_bytes().len() + key.clustering.len());
        SUSPECT_BYTES + lengths.sum::<usize>()
    }
}

/// A view row as it should be, and as its replicas have it.
pub(super) struct Compared {
    derived: RowBuf,
    seen: Vec<(HostId, RowBuf)>,
    pub(super) mismatches: Vec<(HostId, Mismatch)>,
}

impl Compared {
    /// The difference of a replica that has not caught up since an earlier comparison.
    pub(super) fn lasting(&self, earlier: &[(HostId, Mismatch)]) -> Option<Difference> {
        let has_lasted = |(host, now): &&(HostId, Mismatch)| {
            let mut earlier = earlier.iter();
            earlier.any(|(other, then)| other == host && now.continues(then))
        };
        let (_, mismatch) = self.mismatches.iter().find(has_lasted)?;
        Some(mismatch.difference)
    }

    /// The row to write to all replicas, and whether they are right with it.
    pub(super) fn repair(&self, comparer: &ViewComparer) -> (RowBuf, bool) {
        self.repair_towards(comparer, &self.derived, self.derived.clone())
    }

    /// As [`Self::repair`], for the row `derived`. The repair includes `first`.
    fn repair_towards(
        &self,
        comparer: &ViewComparer,
        derived: &RowBuf,
        first: RowBuf,
    ) -> (RowBuf, bool) {
        let seen = || self.seen.iter().map(|(_, row)| row);
        let repair = seen().fold(first, |repair, row| {
            repair.merged(&comparer.repair(derived, row))
        });
        let is_right = |row: &RowBuf| {
            let repaired = row.merged(&repair);
            comparer.compare(derived, &repaired).is_none()
        };
        let is_repaired = seen().all(is_right);
        (repair, is_repaired)
    }
}

/// Reads both sides of suspects.
pub(super) struct SuspectReader<'r> {
    pub(super) replicas: &'r Replicas,
    pub(super) comparer: &'r ViewComparer,
    pub(super) injections: &'r Injections,
    pub(super) bugs: InjectedBugs,
}

impl SuspectReader<'_> {
    /// One result for each suspect; `None` if they are too long to be read together.
    pub(super) async fn compare(
        &self,
        suspects: &[Suspect],
    ) -> Result<Option<Vec<Compared>>, ViewCheckError> {
        let (seen, derived);
        if injected_bug!(self.bugs, ReadBaseBeforeView) {
            derived = self.derive(suspects).await?;
            self.injections.pass(VIEW_CHECK_COMPARE).await?;
            seen = self.read_view(suspects).await?;
        } else {
            seen = self.read_view(suspects).await?;
            self.injections.pass(VIEW_CHECK_COMPARE).await?;
            derived = self.derive(suspects).await?;
        }
        let Some((seen, derived)) = seen.zip(derived) else {
            return Ok(None);
        };
        let compared = suspects.iter().zip(derived).map(|(suspect, derived)| {
            let seen = seen.get(&suspect.view).cloned().unwrap_or_default();
            let mismatches = seen
                .iter()
                .filter_map(|(host, row)| Some((*host, self.comparer.compare(&derived, row)?)));
            Compared {
                mismatches: mismatches.collect(),
                derived,
                seen,
            }
        });
        Ok(Some(compared.collect()))
    }

    /// Writes again what a lost write shadows of a base row, and returns the row that then repairs its materialized view.
    /// If that would not repair the view, it writes nothing.
    pub(super) async fn rewrite_base(
        &self,
        suspect: &Suspect,
        compared: &Compared,
    ) -> Result<Option<RowBuf>, ViewCheckError> {
        let (comparer, table) = (self.comparer, self.comparer.base());
        let truncation = request_truncation(&self.replicas.local.state(), [table.id]);
        let rows = self.replicas.lookup(table, suspect.base.iter()).await?;
        let Some((key, versions)) = rows.and_then(|mut rows| rows.pop_first()) else {
            return Ok(None);
        };
        let derive = |row: &RowBuf| {
            let mut rows = comparer.derive(&key, row.clone()).rows;
            rows.remove(&suspect.view)
                .filter(|row| comparer.is_live(row))
        };
        let (base, clock) = (merged(&versions), &self.replicas.clock);
        let Some(derived) = derive(&base) else {
            return Ok(None);
        };
        let seen = Vec::from_iter(compared.seen.iter().map(|(_, row)| row.clone()));
        let now = clock.expiry_seconds();
        let rewrite = BaseRewrite::new(comparer.view(), base.as_ref(), &derived, &seen, now);
        // A cell with a time in the future would shadow the next writes of clients.
        if rewrite.base.as_ref().max_timestamp() > Some(clock.write_time()) {
            return Ok(None);
        }
        // The whole row, so that no replica is left with a part of it.
        let base = base.merged(&rewrite.base);
        let Some(derived) = derive(&base) else {
            return Ok(None);
        };
        let first = derived.merged(&rewrite.view);
        let (repair, is_repaired) = compared.repair_towards(comparer, &derived, first);
        if !is_repaired {
            return Ok(None);
        }
        self.replicas
            .write(table, vec![(key, base)], truncation)
            .await?;
        Ok(Some(repair))
    }

    /// What each view replica has of them.
    pub(super) async fn read_view(
        &self,
        suspects: &[Suspect],
    ) -> Result<Option<RowVersions>, ViewCheckError> {
        let keys = suspects.iter().map(|suspect| &suspect.view);
        self.replicas.lookup(self.comparer.view(), keys).await
    }

    /// The row that the base table derives for each of them, which may be dead or empty.
    pub(super) async fn derive(
        &self,
        suspects: &[Suspect],
    ) -> Result<Option<Vec<RowBuf>>, ViewCheckError> {
        let keys = suspects.iter().filter_map(|suspect| suspect.base.as_ref());
        let Some(base) = self.replicas.lookup(self.comparer.base(), keys).await? else {
            return Ok(None);
        };
        let mut derived = BTreeMap::from_iter(suspects.iter().map(|suspect| {
            let keys = (suspect.base.as_ref(), suspect.view.clone());
            (keys, RowBuilder::new().finish())
        }));
        for (key, versions) in &base {
            for (view, row) in self.comparer.derive(key, merged(versions)).rows {
                if let Some(wanted) = derived.get_mut(&(Some(key), view)) {
                    *wanted = row;
                }
            }
        }
        let row_of = |suspect: &Suspect| {
            let row = derived.get(&(suspect.base.as_ref(), suspect.view.clone()));
            row.cloned().unwrap_or_else(|| RowBuilder::new().finish())
        };
        Ok(Some(suspects.iter().map(row_of).collect()))
    }
}
