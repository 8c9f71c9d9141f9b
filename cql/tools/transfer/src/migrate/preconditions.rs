//! What `--reconcile` checks before it compares, because its corrections would otherwise destroy data.

use std::time::Duration;

use crate::error::Error;
use crate::masks::Masked;
use crate::source::Cluster;

pub(super) async fn check(
    clusters: [&Cluster; 2],
    tables: &[(&str, String)],
    max_write_delay: Duration,
) -> Result<(), Error> {
    for cluster in clusters {
        check_clock(cluster, max_write_delay).await?;
        check_masks(cluster, tables).await?;
    }
    Ok(())
}

/// A correction from a clock that is ahead would hide the application's next writes.
async fn check_clock(cluster: &Cluster, limit: Duration) -> Result<(), Error> {
    let now = || cluster.environment.wall_micros() / 1_000;
    let sent = now();
    let times: Vec<(i64,)> = cluster
        .query("SELECT toUnixTimestamp(now()) FROM system.local", ())
        .await?;
    let (theirs,) = times
        .first()
        .ok_or_else(|| cluster.blame(&"system.local is empty"))?;
    let skew = least_skew(sent, *theirs, now());
    if skew > limit {
        return Err(format!(
            "nothing was changed, because the clocks of this machine and the {} are {:.1} seconds apart, \
             which is more than --max-write-delay; synchronize them",
            cluster.name,
            skew.as_secs_f64()
        ).into());
    }
    Ok(())
}

/// The node has read its clock at some millisecond between the other two, so a slow answer is no skew.
fn least_skew(sent: i64, theirs: i64, received: i64) -> Duration {
    Duration::from_millis(theirs.abs_diff(theirs.max(sent).min(received)))
}

async fn check_masks(cluster: &Cluster, tables: &[(&str, String)]) -> Result<(), Error> {
    for (keyspace, name) in tables {
        if let Some(Masked { why, .. }) = cluster.masked(keyspace, name).await? {
            return Err(format!(
                "nothing was changed, because {why}; log in with a role that has UNMASK, or --exclude the table"
            )
            .into());
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_time_outside_the_request_is_skew() {
        let skews = [400, 5_000, 9_300].map(|theirs| least_skew(1_000, theirs, 9_000).as_millis());
        assert_eq!(skews, [600, 0, 300]);
    }
}
