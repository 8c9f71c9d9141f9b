//! The injection points of the coordinator.

use node_env::InjectionPoint;

pub(crate) const VIEW_CHECK_COMPARE: InjectionPoint = InjectionPoint::new(
    "view_check_compare",
    "a view check has read suspect view rows, and is about to read their base rows",
);

pub(crate) const STORE_HINTS: InjectionPoint =
    InjectionPoint::new("hints_store", "hints are about to be written to disk");

pub(crate) const BATCH_LOGGED: InjectionPoint = InjectionPoint::new(
    "batch_logged",
    "the batchlog entry is stored on other nodes, and no mutation is written yet",
);

pub(crate) const REMOVE_BATCH: InjectionPoint = InjectionPoint::new(
    "storage_proxy_fail_remove_from_batchlog",
    "a batch is written, and its batchlog entry is about to be removed from other nodes",
);

pub(crate) const REPLAY_ROUND: InjectionPoint = InjectionPoint::new(
    "skip_batch_replay",
    "a periodic batchlog replay is about to start",
);

pub(crate) const REPLAY_BATCH: InjectionPoint = InjectionPoint::new(
    "storage_proxy_fail_replay_batch",
    "a batchlog entry is about to be replayed",
);

pub(crate) const SEND_VIEW_UPDATE: InjectionPoint = InjectionPoint::new(
    "view_update_send",
    "a pending view update is durable, and about to be sent; a failure postpones it",
);
pub(crate) const BUILD_VIEW_PAGE: InjectionPoint = InjectionPoint::new(
    "view_build_step",
    "the build of a view is about to read a page of its base table; a failure is retried",
);

pub(crate) const ALL: [InjectionPoint; 8] = [
    VIEW_CHECK_COMPARE,
    SEND_VIEW_UPDATE,
    BUILD_VIEW_PAGE,
    STORE_HINTS,
    BATCH_LOGGED,
    REMOVE_BATCH,
    REPLAY_ROUND,
    REPLAY_BATCH,
];
