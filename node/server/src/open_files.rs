//! The limit of open files: raised at the start, and shared between clients and all else that the node opens.

use backend::directory::cached_files_under;
use rustix::io::Errno;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// For listeners, locks, compactions, REST and metrics.
const PER_NODE: u64 = 320;

/// For the segments of a shard's commit log, its runtime and its connections to other nodes.
const PER_SHARD: u64 = 32;

/// Clients that may be in the course of being told that there are too many.
const REFUSED_MAX: u64 = 64;

/// With fewer for each shard, a few applications reach the limit: drivers open a connection to each shard.
const CLIENTS_PER_SHARD_WANTED: u32 = 500;

/// How many sockets of clients may be open, so that storage always gets its files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ClientBudget {
    /// Connections that are served.
    pub(crate) served: u32,
    /// Those beyond, which get an error.
    pub(crate) refused: u32,
}

impl ClientBudget {
    /// Under the limit that the process has now.
    pub(crate) fn now(shards: u32) -> Self {
        Self::under(limit(), shards)
    }

    fn under(limit: u64, shards: u32) -> Self {
        // A share of large limits, because connections between nodes grow with the cluster.
        let own = (PER_NODE + PER_SHARD * u64::from(shards)).max(limit / 8);
        let reserved = own + cached_files_under(limit) as u64;
        let clients = limit.saturating_sub(reserved).max(limit / 4);
        let refused = (clients / 8).min(REFUSED_MAX);
        let count = |count: u64| u32::try_from(count).unwrap_or(u32::MAX);
        Self {
            served: count(clients - refused),
            refused: count(refused),
        }
    }
}

fn limit() -> u64 {
    getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX)
}

/// The outcome of [`raise_limit`], kept until there is a log.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RaisedLimit {
    was: u64,
    error: Option<Errno>,
}

/// Raises the soft limit to the hard one, which shells and systemd leave to servers. It must come before anything opens a file:
/// a runtime alone takes several descriptors.
pub(crate) fn raise_limit() -> RaisedLimit {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let raised = Rlimit {
        current: maximum,
        maximum,
    };
    let outcome = (current != maximum).then(|| setrlimit(Resource::Nofile, raised));
    RaisedLimit {
        was: current.unwrap_or(u64::MAX),
        error: outcome.and_then(Result::err),
    }
}

impl RaisedLimit {
    /// Logs the limit, and how many clients it leaves room for.
    pub(crate) fn log(self, shards: u32) {
        let (Self { was, error }, limit) = (self, limit());
        if let Some(error) = error {
            tracing::warn!(%error, "failed to raise the soft open file limit to the hard limit");
        }
        let clients = ClientBudget::under(limit, shards).served;
        if clients < CLIENTS_PER_SHARD_WANTED * shards {
            tracing::warn!(
                limit,
                was,
                clients,
                "the open file limit is low and restricts the number of client connections; raise it (ulimit -n, LimitNOFILE)"
            );
        } else {
            tracing::info!(limit, was, clients, "open file limit");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_limits_cover_all_uses_and_ten_terabytes() {
        for limit in [16_384, 65_536, 524_288, 1 << 30] {
            for shards in [1, 32, 256] {
                let ClientBudget { served, refused } = ClientBudget::under(limit, shards);
                let own = PER_NODE + PER_SHARD * u64::from(shards);
                let used = u64::from(served + refused) + own + cached_files_under(limit) as u64;
                assert!(used <= limit, "{limit} {shards}");
            }
        }
        assert!(cached_files_under(524_288) >= 40_000);
    }

    #[test]
    fn clients_leave_descriptors_for_storage() {
        for limit in [64, 256, 1_024, 4_096, 524_288, 1 << 30] {
            for shards in [1, 32, 256] {
                let ClientBudget { served, refused } = ClientBudget::under(limit, shards);
                let left = limit - u64::from(served + refused);
                assert!(served > 0 && refused > 0, "{limit} {shards}");
                assert!(
                    left >= cached_files_under(limit) as u64 + limit / 8,
                    "{limit} {shards}"
                );
            }
        }
    }
}
