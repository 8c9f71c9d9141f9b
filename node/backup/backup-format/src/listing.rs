//! The data objects of a node, a bounded window at a time.

use futures_util::TryStreamExt as _;
use node_repository::{Error, StorageClass};
use node_snapshot::Id;

use crate::backups::Backups;
use crate::names;

/// Deleting an object counts as the work of reading so many bytes.
pub(crate) const REQUEST_BYTES: u64 = 256;

/// Is told of work in about the bytes that it has taken, and returns how long to pause.
pub type Pace<'p> = &'p dyn Fn(u64) -> std::time::Duration;

pub(crate) struct Listed {
    pub(crate) id: Id,
    pub(crate) bytes: u64,
    pub(crate) class: StorageClass,
    pub(crate) is_used: bool,
}

/// All objects of a node between two IDs.
pub(crate) struct Window {
    after: Option<Id>,
    /// Where the next window begins; `None` in the last.
    pub(crate) last: Option<Id>,
    pub(crate) objects: Vec<Listed>,
}

impl Window {
    pub(crate) async fn list(
        backups: &Backups,
        host: Id,
        after: Option<Id>,
    ) -> Result<Self, Error> {
        let (folder, start) = (
            names::data_folder(host),
            after.map(|id| names::data(host, id)),
        );
        let mut listing = backups.repository.list(&folder, start.as_deref());
        let (mut objects, mut last) = (Vec::<Listed>::new(), None);
        while let Some(object) = listing.try_next().await? {
            let id = names::last_id(&object.name);
            let Some(id) = id.filter(|id| names::data(host, *id) == object.name) else {
                continue;
            };
            if Some(id) <= after {
                continue;
            }
            objects.push(Listed {
                id,
                bytes: object.bytes,
                class: object.class,
                is_used: false,
            });
            if objects.len() >= backups.window {
                last = Some(id);
                break;
            }
        }
        // A server that lists out of order, or an object twice, must not make a used one look unused.
        objects.sort_unstable_by_key(|object| object.id);
        objects.dedup_by_key(|object| object.id);
        Ok(Self {
            after,
            last,
            objects,
        })
    }

    /// Whether an object would be in this window.
    pub(crate) fn spans(&self, id: Id) -> bool {
        self.after < Some(id) && self.last.is_none_or(|last| id <= last)
    }

    pub(crate) fn find(&mut self, id: Id) -> Option<&mut Listed> {
        let index = self.objects.binary_search_by_key(&id, |one| one.id).ok()?;
        self.objects.get_mut(index)
    }
}

/// Reports work, and pauses if that is due.
pub(crate) async fn report_work(pace: Pace<'_>, bytes: u64) {
    let pause = pace(bytes);
    if !pause.is_zero() {
        tokio::time::sleep(pause).await;
    }
}
