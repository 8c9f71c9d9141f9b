//! The storage classes of objects, which S3 lists and the library drops.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use serde::Deserialize;

/// So many keys are the pages of 32 listings that run at once.
const KEYS_MAX: usize = 32_000;

/// In ascending order of the chance that a file can be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum StorageClass {
    /// It can be read only for some days after a request to restore it.
    Archive,
    /// Only a read tells: `ARCHIVE` differs between vendors, and `INTELLIGENT_TIERING` between files.
    Other,
    /// It can be read at once.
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

/// The keys of the latest pages that have another class than the standard one.
#[derive(Debug, Default)]
struct Recent {
    newer: BTreeMap<String, StorageClass>,
    older: BTreeMap<String, StorageClass>,
}

/// Carries the classes of the pages of listings from the HTTP client to the readers of those pages.
#[derive(Clone, Debug, Default)]
pub(crate) struct ListedClasses(Arc<Mutex<Recent>>);

impl ListedClasses {
    /// The library reports a page that is malformed.
    pub(crate) fn record(&self, page: &[u8]) {
        let listing: Listing = quick_xml::de::from_reader(page).unwrap_or_default();
        let mut recent = self.0.lock();
        if recent.newer.len() >= KEYS_MAX {
            recent.older = std::mem::take(&mut recent.newer);
        }
        for object in listing.contents {
            recent.older.remove(&object.key);
            match StorageClass::named(&object.storage_class) {
                StorageClass::Standard => recent.newer.remove(&object.key),
                class @ (StorageClass::Archive | StorageClass::Other) => {
                    recent.newer.insert(object.key, class)
                }
            };
        }
    }

    /// The class of a key of the bucket that is on a recent page.
    pub(crate) fn get(&self, key: &str) -> StorageClass {
        let recent = self.0.lock();
        let class = recent.newer.get(key).or_else(|| recent.older.get(key));
        class.copied().unwrap_or(StorageClass::Standard)
    }
}
