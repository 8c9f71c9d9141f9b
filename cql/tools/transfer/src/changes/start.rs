//! The position at which a reader begins.

use cql_types::{Uuid, timeuuid_micros};
use jiff::Timestamp;

use super::cli::Start;
use crate::fault::Fault;
use crate::feed::Feed;
use crate::feed::option::CdcOption;
use crate::feed::position::Position;

const MICROS: i64 = 1_000_000;
/// The first changes of a log can be so much older than it, by the delay of a write and the clocks of the nodes.
const SKEW_MICROS: i64 = 5 * MICROS;
const UNKNOWN: &str =
    "the feed has a position that this program cannot read; use the release that the cluster runs";

fn shown(micros: i64) -> String {
    Timestamp::from_microsecond(micros).map_or_else(|_| micros.to_string(), |time| time.to_string())
}

/// What is known of the log of a table now.
struct Log {
    now: Position,
    /// Since when it has captured all writes.
    begun_at: i64,
    ttl_micros: Option<i64>,
    wall_micros: i64,
}

impl Log {
    async fn load(feed: &Feed<'_>, id: Uuid) -> Result<Self, Fault> {
        let (cluster, now) = (feed.source.cluster, feed.now().await?);
        if now.table_id() != Some(id.as_bytes()) {
            return Err(Fault::Altered);
        }
        let ttl = CdcOption::load(cluster, &feed.source.table).await?.ttl();
        Ok(Self {
            begun_at: now.generation().ok_or_else(|| Fault::permanent(UNKNOWN))?,
            ttl_micros: ttl.map(|ttl| ttl.cast_signed().saturating_mul(MICROS)),
            wall_micros: cluster.environment.wall_micros().max(now.micros()),
            now,
        })
    }

    fn before(&self, micros: i64) -> Result<Position, Fault> {
        let micros = micros.max(self.begun_at.saturating_sub(SKEW_MICROS));
        (self.now.before(micros)).ok_or_else(|| Fault::permanent(UNKNOWN))
    }

    /// Why some changes since a time cannot be delivered.
    fn lacks(&self, micros: i64, created_at: Option<i64>) -> Option<String> {
        let (time, age) = (shown(micros), self.wall_micros - micros);
        if age < 0 {
            return Some(format!(
                "{time} is in the future; check its zone, or give --from now"
            ));
        }
        let remedy = "give a later time, --from start, or --snapshot";
        if let Some(ttl) = self.ttl_micros.filter(|ttl| age > *ttl) {
            return Some(format!(
                "{time} is older than the TTL of the CDC log, which keeps changes for {} s; {remedy}",
                ttl / MICROS
            ));
        }
        // A table that was created with its log has no earlier changes.
        (micros < self.begun_at && created_at != Some(self.begun_at)).then(|| {
            format!(
                "the CDC log has all changes only since {}, as when CDC was enabled or rows were restored then; {remedy}",
                shown(self.begun_at)
            )
        })
    }
}

/// The position that `--from` names.
pub(super) async fn position(feed: &Feed<'_>, id: Uuid, from: &Start) -> Result<Position, Fault> {
    match from {
        Start::Now => feed.now().await,
        Start::After(position) => Ok(position.clone()),
        Start::Time(micros) => {
            let log = Log::load(feed, id).await?;
            match log.lacks(*micros, timeuuid_micros(&id)) {
                Some(why) => Err(Fault::permanent(why)),
                None => log.before(*micros),
            }
        }
    }
}

/// The beginning of the log of a table that has appeared in the keyspace. The feed reports a gap if that has expired.
pub(super) async fn of_new_table(feed: &Feed<'_>, id: Uuid) -> Result<Position, Fault> {
    let log = Log::load(feed, id).await?;
    log.before(i64::MIN)
}
