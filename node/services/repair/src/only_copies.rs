//! What the live nodes have reported of the writes at ANY that they have not delivered. Such a write is given up once a repair has
//! covered it, so it holds repair times back.
//!
//! In a large cluster nearly every tablet has a session of its own. So the sessions of one run share the reports, and a session's
//! repair time is no later than the oldest report that it uses.

use std::collections::BTreeMap;
use std::time::Duration;

use cql_types::{HostId, Seconds, Uuid};
use futures_util::future::join_all;
use node_env::Stopwatch;
use parking_lot::Mutex;

use crate::message::OnlyCopies;

/// A node is asked again after this time.
const AGE_MAX: Duration = Duration::from_secs(300);

/// The last report of each node, with the time since it was asked.
#[derive(Default)]
pub(crate) struct OnlyCopyReports(Mutex<BTreeMap<HostId, (Stopwatch, OnlyCopies)>>);

/// How far undelivered writes hold back the repair time of a session.
#[derive(Clone, Copy)]
pub(crate) struct Hold {
    /// No reported write began before this second.
    oldest: Option<i64>,
    /// The age of the oldest report when the session began. Later writes are not known.
    age_s: u64,
}

impl Hold {
    /// The latest repair time for a session that `began` then.
    pub(crate) fn limit(self, began: Seconds) -> Seconds {
        let reported = began.0.saturating_sub_unsigned(self.age_s);
        Seconds(self.oldest.map_or(reported, |oldest| oldest.min(reported)))
    }
}

impl OnlyCopyReports {
    /// Begins a run, which must cover the writes before it.
    pub(crate) fn clear(&self) {
        self.0.lock().clear();
    }

    /// Asks those of the `live` nodes that have no recent report. One that does not respond is passed by, or any node could keep
    /// all tombstones. Only the hints for a node that `is_relevant` count.
    pub(crate) async fn hold(
        &self,
        live: &[HostId],
        ask: impl AsyncFn(HostId) -> Option<OnlyCopies>,
        is_relevant: impl Fn(HostId) -> bool,
    ) -> Hold {
        // A copy, since other sessions replace reports while this one waits.
        let mut reports = self.0.lock().clone();
        reports.retain(|_, (asked, _)| asked.elapsed() < AGE_MAX);
        let ages = live
            .iter()
            .filter_map(|host| Some(reports.get(host)?.0.elapsed().as_secs()));
        let age_s = ages.max().unwrap_or(0);
        let missing = live.iter().copied();
        let missing = Vec::from_iter(missing.filter(|host| !reports.contains_key(host)));
        let calls = missing.into_iter().map(async |host| {
            let asked = Stopwatch::start();
            Some((host, (asked, ask(host).await?)))
        });
        let responses = Vec::from_iter(join_all(calls).await.into_iter().flatten());
        self.0.lock().extend(responses.clone());
        reports.extend(responses);
        let oldest = live.iter().filter_map(|host| match &reports.get(host)?.1 {
            None => Some(Seconds::MIN.0),
            Some(queues) => {
                let relevant = queues
                    .iter()
                    .filter(|(target, _)| is_relevant(HostId(Uuid::from_u128(*target))));
                relevant.map(|(_, second)| *second).min()
            }
        });
        Hold {
            oldest: oldest.min(),
            age_s,
        }
    }
}
