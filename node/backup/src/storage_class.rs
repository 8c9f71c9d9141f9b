//! The storage classes of chunks, which S3 lists and the library drops.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use node_snapshot::Id;
use serde::Deserialize;

/// In ascending order of the chance that a file can be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum StorageClass {
    /// It can be read only for some days after a request to restore it.
    Archive,
    /// Only a read tells: `ARCHIVE` differs between vendors, and `INTELLIGENT_TIERING` between files.
    Other,
    Standard,
}

impl StorageClass {
    fn named(name: &str) -> Self {
        match &*name.trim().to_ascii_uppercase() {
            "" | "STANDARD" => Self::Standard,
            "GLACIER" | "DEEP_ARCHIVE" | "COLDARCHIVE" | "DEEPCOLDARCHIVE" => Self::Archive,
            _ => Self::Other,
        }
    }
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Listing {
    contents: Vec<Object>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Object {
    key: String,
    storage_class: String,
}

/// Carries the classes of one page of a listing from the HTTP client to the reader of that page.
#[derive(Clone, Debug, Default)]
pub(crate) struct ListedClasses(Arc<Mutex<BTreeMap<Id, StorageClass>>>);

impl ListedClasses {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<Id, StorageClass>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The library reports a page that is malformed.
    pub(crate) fn record(&self, page: &[u8]) {
        let listing: Listing = quick_xml::de::from_reader(page).unwrap_or_default();
        *self.lock() = BTreeMap::from_iter(listing.contents.iter().filter_map(|object| {
            let id = Id::try_from(object.key.rsplit('/').next()?.to_owned()).ok()?;
            Some((id, StorageClass::named(&object.storage_class)))
        }));
    }

    /// Of a chunk on the latest page. A directory has no classes.
    pub(crate) fn get(&self, id: Id) -> StorageClass {
        self.lock()
            .get(&id)
            .copied()
            .unwrap_or(StorageClass::Standard)
    }
}
