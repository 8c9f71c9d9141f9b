//! The view rows that seemed wrong in a scan, and their comparison with the base table.

use std::collections::BTreeMap;

use cql_mutation::{Difference, Mismatch, PrimaryKey, RowBuf, RowBuilder, ViewComparer};
use cql_types::HostId;
use node_env::{InjectedBugs, Injections, injected_bug};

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
        let seen = || self.seen.iter().map(|(_, row)| row);
        let repair = seen().fold(self.derived.clone(), |repair, row| {
            repair.merged(&comparer.repair(&self.derived, row))
        });
        let is_right = |row: &RowBuf| {
            let repaired = row.merged(&repair);
            comparer.compare(&self.derived, &repaired).is_none()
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
