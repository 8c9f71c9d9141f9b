//! Whether a node has the space for the rows of an import, or of a snapshot that copies them.

use std::sync::Arc;

use node_cluster::NodeLoad;
use node_env::offload;

use crate::error::StepError;
use crate::store::Snapshots;

/// Clients are left so many times the bytes of a step, but no more than streams leave them. So a large restore stops well before
/// the disk is full, and a small one works wherever clients can write.
const HEADROOM_FACTOR: u64 = 4;

/// Says why the node cannot store so many bytes. Blocks.
pub(crate) fn check_disk(snapshots: &Snapshots, bytes: u64) -> Result<(), String> {
    let (storage, files) = (&snapshots.storage, &snapshots.env.files);
    let headroom = bytes
        .saturating_mul(HEADROOM_FACTOR)
        .min(NodeLoad::RESERVE_BYTES / 2);
    let needed = storage.disk().margin_bytes() + headroom + bytes;
    match files.available_space(storage.data_directory()) {
        Ok(free) if free < needed => Err(format!(
            "the disk has only {} MiB left, and this needs {} MiB; clear other snapshots or add space",
            free >> 20,
            needed.div_ceil(1 << 20)
        )),
        Ok(_) | Err(_) if storage.disk().is_full() => {
            Err("the disk is full; clear other snapshots or add space".to_owned())
        }
        // If the file system does not tell, the write itself does.
        Ok(_) | Err(_) => Ok(()),
    }
}

/// Why the node cannot import so many bytes, if it cannot.
pub(crate) async fn lack_of_space(
    snapshots: &Arc<Snapshots>,
    bytes: u64,
) -> Result<Option<String>, StepError> {
    let node = Arc::clone(snapshots);
    let check = move || check_disk(&node, bytes).err();
    Ok(offload(&snapshots.env.spawn, "check the free space", check).await?)
}
