//! The injection points of the coordinator.

use node_env::InjectionPoint;

pub(crate) const STORE_HINTS: InjectionPoint =
    InjectionPoint::new("hints_store", "hints are about to be written to the disk");

pub(crate) const BATCH_LOGGED: InjectionPoint = InjectionPoint::new(
    "batch_logged",
    "other nodes have the entry of a batch, and nothing of it is written yet",
);

pub(crate) const REMOVE_BATCH: InjectionPoint = InjectionPoint::new(
    "storage_proxy_fail_remove_from_batchlog",
    "a batch is written, and other nodes are about to remove its entry",
);

pub(crate) const REPLAY_ROUND: InjectionPoint = InjectionPoint::new(
    "skip_batch_replay",
    "a node is about to look for batches that others have left",
);

pub(crate) const REPLAY_BATCH: InjectionPoint = InjectionPoint::new(
    "storage_proxy_fail_replay_batch",
    "a batch that was left is about to be written",
);

pub(crate) const ALL: [InjectionPoint; 5] = [
    STORE_HINTS,
    BATCH_LOGGED,
    REMOVE_BATCH,
    REPLAY_ROUND,
    REPLAY_BATCH,
];
