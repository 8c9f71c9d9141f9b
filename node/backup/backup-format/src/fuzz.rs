//! The fuzz target of manifests and names.

use node_snapshot::Id;

use crate::backup_id::BackupId;
use crate::damage::Damage;
use crate::manifest::{NodeManifest, Part, Root};
use crate::retention::Retention;
use crate::{names, restore};

/// Reads any bytes as each document and name.
///
/// # Panics
/// A name that is accepted is not written as it was read.
pub fn fuzz_manifests(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    if let Ok(root) = serde_json::from_str::<Root>(&text) {
        let _ = (root.bytes(), names::root(root.id));
    }
    if let Ok(part) = serde_json::from_str::<Part>(&text) {
        for extent in part.extents() {
            let _ = (extent.end(), BackupId::of_object(extent.object).to_string());
        }
    }
    let manifest = serde_json::from_str::<NodeManifest>(&text).unwrap_or_default();
    for part in manifest.parts {
        let name = names::part(Id(1), &part);
        assert_eq!(
            names::parse_part(Id(1), &name, part.bytes as u64),
            Some(part)
        );
    }
    drop(serde_json::from_str::<Retention>(&text));
    drop(serde_json::from_str::<Damage>(&text));
    drop(restore::Request::decode(&text));
    drop(restore::Status::decode_all(&text));
    drop(restore::parse_time(&text).map(restore::time_text));
    let _ = names::parse_part(Id(1), &format!("{}/{text}", names::manifests(Id(1))), 0);
    let _ = names::parse_follows(&format!("{}/{text}", names::CLUSTER));
    assert!(BackupId::parse(&text).is_none_or(|id| id.to_string() == text));
}
