//! Chooses the member from which a snapshot's rows are copied, and has it flush them.
//!
//! Every member that has applied the snapshot's index has its rows. So a follower that is nearer
//! than the leader is asked first, and the rows reach another data center only once.

use std::time::Duration;

use cql_types::HostId;
use node_cluster::{ClusterFeature, Tablet};
use node_env::Deadline;
use node_raft::MemberId;
use node_rpc::{Peer, Peers, verb};
use node_streaming::TabletCopy;

use crate::context::Context;
use crate::envelope::peer;
use crate::membership::member_of;
use crate::operation::{FlushRequest, Operation, Refusal};
use crate::request::{self, Header};

pub(crate) const FLUSH_TIMEOUT: Duration = Duration::from_secs(30);

/// A follower learns of a commit with the next entry or heartbeat, so it is asked several times.
const FOLLOWER_ATTEMPTS: u32 = 10;
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// A member that may have the rows of a snapshot.
pub(crate) struct CopySource {
    pub(crate) copy: TabletCopy,
    peer: Peer,
    flush: FlushRequest,
}

impl CopySource {
    /// The leader that offers the snapshot with this index, and that `copy` names.
    pub(crate) fn leader(copy: TabletCopy, index: u64, cx: &Context) -> Option<Self> {
        Some(Self {
            copy,
            peer: peer(&cx.state, copy.source)?,
            flush: FlushRequest { index, log: None },
        })
    }

    /// The nearest live replica, if it is nearer than this leader.
    pub(crate) fn nearer_follower(&self, tablet: &Tablet, cx: &Context) -> Option<Self> {
        let (topology, local) = (&cx.state.topology, cx.state.local.host_id);
        // A node without the feature would not check whose log the index belongs to.
        if !topology.feature_enabled(ClusterFeature::StreamComparison) {
            return None;
        }
        let distance = |host: HostId| topology.distance(local, host);
        let nearest = (tablet.replicas.iter())
            .filter(|one| one.host != local && cx.is_up(one.host))
            .min_by_key(|one| distance(one.host))
            .filter(|one| distance(one.host) < distance(self.copy.source))?;
        Some(Self {
            copy: TabletCopy {
                source: nearest.host,
                source_member: member_of(tablet, nearest).map(MemberId::get)?,
                ..self.copy
            },
            peer: peer(&cx.state, nearest.host)?,
            flush: FlushRequest {
                log: Some((self.copy.group, self.copy.first)),
                ..self.flush
            },
        })
    }

    /// Whether it has applied the snapshot's entries, and has them in its engine. A stream reads
    /// only that.
    pub(crate) async fn has_flushed(&self, peers: &Peers, header: Header) -> bool {
        let operation = Operation::Flush(self.flush);
        let body = request::encode(header, self.copy.last, &operation);
        let mut attempts = self.flush.log.map_or(1, |_| FOLLOWER_ATTEMPTS);
        let deadline = Deadline::after(FLUSH_TIMEOUT);
        loop {
            let call = peers.call(self.peer, &verb::TABLET_OPERATION, &body, deadline);
            let Ok(response) = call.await else {
                return false;
            };
            attempts -= 1;
            match request::decode_response(&response, &operation) {
                Ok(_) => return true,
                Err(Refusal::Retry(_)) if attempts > 0 => {}
                Err(Refusal::Retry(_) | Refusal::NoRoom(_) | Refusal::Failed(_)) => return false,
            }
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }
}
