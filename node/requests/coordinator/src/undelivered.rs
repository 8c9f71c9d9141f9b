//! Finds the writes that a base backup needs beside its snapshots: batchlog entries, and the hints that are only copies.

use std::rc::Rc;

use futures_util::future::LocalBoxFuture;
use node_replica::UndeliveredScan;
use tokio::sync::mpsc;

use crate::coordinator::Coordinator;

/// Runs one scan at a time, over the tables of all shards. It ends when the queue is closed.
pub fn serve_undelivered(
    coordinator: &Coordinator,
    mut scans: mpsc::Receiver<UndeliveredScan>,
) -> LocalBoxFuture<'static, ()> {
    let batchlog = Rc::clone(coordinator.batchlog());
    let hints = Rc::clone(coordinator.hints());
    Box::pin(async move {
        while let Some(pages) = scans.recv().await {
            let scanning = Box::pin(async {
                batchlog.scan_entries(&pages).await?;
                hints.scan_only_copies(&pages).await
            });
            let scanned = tokio::select! {
                biased;
                () = pages.closed() => continue,
                scanned = scanning => scanned,
            };
            let end = scanned.map(|()| None).map_err(|error| error.to_string());
            drop(pages.send(end).await);
        }
    })
}
