//! The injection points of the coordinator.

use node_env::Point;

pub(crate) const STORE_HINTS: Point =
    Point::new("hints_store", "hints are about to be written to the disk");

pub(crate) const BATCH_LOGGED: Point = Point::new(
    "batch_logged",
    "other nodes have the entry of a batch, and nothing of it is written yet",
);

pub(crate) const REMOVE_BATCH: Point = Point::new(
    "storage_proxy_fail_remove_from_batchlog",
    "a batch is written, and other nodes are about to remove its entry",
);

pub(crate) const REPLAY_ROUND: Point = Point::new(
    "skip_batch_replay",
    "a node is about to look for batches that others have left",
);

pub(crate) const REPLAY_BATCH: Point = Point::new(
    "storage_proxy_fail_replay_batch",
    "a batch that was left is about to be written",
);

pub(crate) const ALL: [Point; 5] = [
    STORE_HINTS,
    BATCH_LOGGED,
    REMOVE_BATCH,
    REPLAY_ROUND,
    REPLAY_BATCH,
];
