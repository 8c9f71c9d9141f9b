//! Checks that the objects of a node's parts can be read, before its backup counts as saved.

use std::collections::BTreeSet;

use futures_util::TryStreamExt as _;
use node_repository::{Error, StorageClass};
use node_snapshot::Id;

use crate::backup_id::BackupId;
use crate::backups::Backups;
use crate::extents::ExtentReader;
use crate::listing::{Pace, Window, report_work};
use crate::manifest::{Extent, PartRef};
use crate::names;

/// With more bad objects, no object of an earlier backup is trusted.
const OBJECTS_MAX: usize = 1 << 16;

/// So many reused extents that are most at risk are read, and as many others.
const SAMPLE: usize = 8;

/// The objects that a backup must not build on.
pub struct Distrusted {
    backup: BackupId,
    objects: BTreeSet<Id>,
    has_all_earlier: bool,
}

impl Distrusted {
    /// Begins with the objects in which a verification has found damage.
    ///
    /// # Errors
    /// The repository's.
    pub async fn load(backups: &Backups, host: Id, backup: BackupId) -> Result<Self, Error> {
        let mut this = Self {
            backup,
            objects: BTreeSet::new(),
            has_all_earlier: false,
        };
        let mut records = backups.repository.list(&names::damage_folder(host), None);
        while let Some(record) = records.try_next().await? {
            if let Some(object) = names::last_id(&record.name) {
                this.distrust(object);
            }
        }
        Ok(this)
    }

    fn distrust(&mut self, object: Id) {
        if self.objects.len() < OBJECTS_MAX {
            self.objects.insert(object);
        } else {
            self.has_all_earlier = true;
        }
    }

    /// Whether an extent must be uploaded again.
    #[must_use]
    pub fn refuses(&self, extent: &Extent) -> bool {
        self.objects.contains(&extent.object)
            || (self.has_all_earlier && BackupId::of_object(extent.object) < self.backup)
    }
}

fn keep_least<K: Ord>(sample: &mut BTreeSet<(K, Extent)>, rank: K, extent: Extent) {
    sample.insert((rank, extent));
    if sample.len() > SAMPLE {
        sample.pop_last();
    }
}

/// Returns whether a listing shows all objects of these parts as readable, and a sample of the reused ones is intact. Otherwise
/// it adds to `distrusted`.
///
/// # Errors
/// The repository's, unless only a data object is at fault.
pub async fn audit(
    backups: &Backups,
    host: Id,
    parts: &[PartRef],
    distrusted: &mut Distrusted,
    pace: Pace<'_>,
) -> Result<bool, Error> {
    let (mut at_risk, mut others) = (BTreeSet::new(), BTreeSet::new());
    let salt = Id::checksum(&distrusted.backup.millis().to_le_bytes()).0;
    let (mut after, mut is_whole) = (None, true);
    loop {
        let mut window = Window::list(backups, host, after).await?;
        for name in parts {
            let part = backups.part(host, name).await?;
            for extent in part.extents() {
                if !window.spans(extent.object) {
                    continue;
                }
                let listed = window.find(extent.object);
                let class = listed
                    .filter(|listed| listed.bytes >= extent.end())
                    .map(|listed| listed.class);
                match class {
                    None | Some(StorageClass::Archive) => {
                        distrusted.distrust(extent.object);
                        is_whole = false;
                    }
                    // Lifecycle rules take the oldest objects first, and extents order by their age.
                    Some(class) if BackupId::of_object(extent.object) < distrusted.backup => {
                        keep_least(&mut at_risk, class, *extent);
                        keep_least(&mut others, extent.checksum.0 ^ salt, *extent);
                    }
                    Some(StorageClass::Other | StorageClass::Standard) => {}
                }
            }
            report_work(pace, name.bytes as u64).await;
        }
        after = window.last;
        if after.is_none() {
            break;
        }
    }
    let mut sample = BTreeSet::from_iter(at_risk.into_iter().map(|(_, extent)| extent));
    sample.extend(others.into_iter().map(|(_, extent)| extent));
    let reader = ExtentReader::new(backups);
    for extent in &sample {
        if let Err(error) = reader.read(host, extent).await {
            if !error.fault.is_of_object() {
                return Err(error);
            }
            // If a small sample has one such object, there are probably many.
            distrusted.has_all_earlier = true;
            return Ok(false);
        }
    }
    Ok(is_whole)
}
