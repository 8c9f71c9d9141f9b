//! What the health check says of a disk that is full, or almost.

use std::sync::Arc;

use node_env::{Deadline, offload};
use node_storage::DiskState;

use super::DISK_TIMEOUT;
use crate::context::MonitorContext;

const REMEDY: &str = "see docs/operations/disk-space.md";

/// The problem, and whether it keeps the node from writing.
pub(super) async fn problem(node: &MonitorContext) -> Option<(String, bool)> {
    let disk = node.storage.disk().status();
    let (free, writable) = (size(disk.free_bytes), size(disk.writable_bytes));
    let state = match disk.state {
        DiskState::Ok => return None,
        DiskState::Low => format!("is almost full: writes are rejected after another {writable}"),
        DiskState::Full => {
            format!("is full: {free} are free, and writes that add data are rejected")
        }
        DiskState::Exhausted => {
            format!("is full: {free} are free, and all writes are rejected, also deletes")
        }
    };
    let (directory, snapshots) = (disk.directory.display(), snapshots(node).await);
    Some((
        format!("The disk of {directory} {state}; {snapshots}; {REMEDY}"),
        disk.state >= DiskState::Full,
    ))
}

async fn snapshots(node: &MonitorContext) -> String {
    let subject = match node.snapshots.count() {
        0 => return "no snapshot holds space".to_owned(),
        1 => "1 snapshot holds".to_owned(),
        count => format!("{count} snapshots hold"),
    };
    let snapshots = Arc::clone(&node.snapshots);
    let measuring = offload(&node.env.spawn, "measure snapshots", move || {
        node_snapshot::held_bytes(&snapshots)
    });
    let held = match Deadline::after(DISK_TIMEOUT).run(measuring).await {
        Ok(Ok(Some(bytes @ 1..))) => size(bytes),
        Ok(_) | Err(_) => "space".to_owned(),
    };
    format!("{subject} {held}, which `messina nodetool clearsnapshot` frees")
}

fn size(bytes: u64) -> String {
    match bytes >> 20 {
        0..10_240 => format!("{:.1} MiB", bytes as f64 / f64::from(1 << 20)),
        mebibytes => format!("{} GiB", mebibytes >> 10),
    }
}
