//! Notices tablet transitions that make no progress. Only its receiver can tell a stalled stream from a long one.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cql_types::Uuid;
use parking_lot::Mutex;
use serde_json::Value;
use system_tables::types::TabletStage;

use crate::context::MonitorContext;

/// A transition without progress for so many seconds is stalled.
pub(super) const STALLED_SECONDS: u64 = 20;

struct Observed {
    /// The stage of the move, and the bytes that it has streamed.
    progress: (TabletStage, u64),
    since: Duration,
    idle_seconds: u64,
}

/// The transitions that this node can judge. Clones share them.
#[derive(Clone, Default)]
pub struct MoveProgress(Arc<Mutex<BTreeMap<Uuid, Observed>>>);

impl MoveProgress {
    pub(super) fn observe(&self, node: &MonitorContext) {
        let (state, now, down) = (
            node.published.load(),
            node.env.clock.monotonic(),
            node.liveness.down.load(),
        );
        let (streams, reported) = (node.streams.active(), node.group0.reports().progress.load());
        let mut observed = self.0.lock();
        let transitions =
            state
                .tablets
                .transitions()
                .filter_map(|(table, _, tablet, transition)| {
                    let receivers = tablet.stream_plan(&state.topology).receivers;
                    let is_streaming = matches!(
                        transition.stage,
                        TabletStage::Streaming | TabletStage::RebuildRepair
                    );
                    let is_waiting_for_others =
                        receivers.len() > 1 && reported.streamed.contains(&transition.id);
                    let bytes = if !is_streaming
                        || receivers.is_empty()
                        || receivers.iter().any(|host| down.contains(host))
                    {
                        0
                    } else if receivers.contains(&state.local.host_id) && !is_waiting_for_others {
                        let map = state.tablets.get(table)?;
                        let own = streams.iter().filter(|stream| {
                            stream.table == table
                                && map.index(stream.last) == map.index(tablet.last_token)
                        });
                        // One that is queued progresses with those before it.
                        own.map(|stream| stream.bytes)
                            .reduce(u64::wrapping_add)
                            .unwrap_or_else(|| node.streams.received_bytes())
                    } else {
                        return None;
                    };
                    let progress = (transition.stage, bytes);
                    let before = observed
                        .get(&transition.id)
                        .filter(|before| before.progress == progress);
                    let since = before.map_or(now, |before| before.since);
                    // Samples are some milliseconds off their times.
                    let idle_seconds =
                        (now.saturating_sub(since) + Duration::from_millis(500)).as_secs();
                    Some((
                        transition.id,
                        Observed {
                            progress,
                            since,
                            idle_seconds,
                        },
                    ))
                });
        *observed = transitions.collect();
    }

    /// The transitions that have made no progress for too long.
    pub fn stalled(&self) -> Vec<Uuid> {
        let observed = self.0.lock();
        observed
            .iter()
            .filter(|(_, one)| one.idle_seconds >= STALLED_SECONDS)
            .map(|(id, _)| *id)
            .collect()
    }

    pub(super) fn report(&self) -> Value {
        self.0
            .lock()
            .iter()
            .map(|(id, one)| (id.to_string(), one.idle_seconds))
            .collect()
    }
}
