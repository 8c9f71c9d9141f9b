//! Has every node try a location, before it gets a schedule.

use std::hash::{BuildHasher as _, RandomState};
use std::time::Duration;

use node_nodetool::remote::BackupSettings;
use node_repository::Location;
use node_snapshot::{CheckPhase, LocationCheck, Member, Step};

use crate::cluster::Cluster;

/// An error names so many nodes.
const NAMED_MAX: usize = 5;

/// Returns whether a node has found the location foreign, and the errors of the nodes.
async fn ask(
    cluster: &Cluster<'_>,
    members: &[Member],
    check: &LocationCheck,
    phase: CheckPhase,
) -> Result<(bool, Vec<String>), String> {
    let step = Step::CheckLocation(LocationCheck {
        phase,
        ..check.clone()
    });
    let (mut is_foreign, mut errors) = (false, Vec::new());
    for (_, response) in cluster
        .on_each_within::<bool>(Duration::ZERO, members, step)
        .await?
    {
        match response {
            Ok(found) => is_foreign |= found,
            Err(error) => errors.push(error.to_string()),
        }
    }
    Ok((is_foreign, errors))
}

fn refusal(mut errors: Vec<String>) -> String {
    let more = errors.len().saturating_sub(NAMED_MAX);
    errors.truncate(NAMED_MAX);
    errors.extend((more > 0).then(|| format!("and {more} more nodes")));
    format!(
        "the schedule is not set, because not every node can use the location:\n{}\nFix that and repeat the command, or pass --no-check to set the schedule all the same.",
        errors.join("\n")
    )
}

/// Creates the location, and leaves no test file in it.
pub(crate) async fn run(
    cluster: &Cluster<'_>,
    settings: &BackupSettings,
    takes_over: bool,
) -> Result<(), String> {
    let location = Location {
        url: settings.location.clone(),
        endpoint: settings.endpoint.clone(),
        is_virtual_hosted: settings.virtual_hosted,
        region: settings.region.clone(),
    };
    location.check()?;
    let check = LocationCheck {
        url: location.url,
        endpoint: location.endpoint,
        is_virtual_hosted: location.is_virtual_hosted,
        region: location.region,
        unique: RandomState::new().hash_one(std::process::id()),
        phase: CheckPhase::Begin,
    };
    let (down, live): (Vec<Member>, Vec<Member>) = cluster
        .catch_up()
        .await?
        .into_iter()
        .partition(|member| member.is_down);
    for member in down {
        cluster.warn(&format!(
            "node {} is down, so it is not known whether it can use the location",
            member.address
        ));
    }
    let first = live.get(..1).ok_or("no node is up")?;
    let (is_foreign, errors) = ask(cluster, first, &check, CheckPhase::Begin).await?;
    if !errors.is_empty() {
        return Err(refusal(errors));
    }
    let tried = ask(cluster, &live, &check, CheckPhase::Access).await;
    // If the file stays, nobody reads it.
    let _is_deleted = ask(cluster, first, &check, CheckPhase::End).await;
    let (_, errors) = tried?;
    if !errors.is_empty() {
        return Err(refusal(errors));
    }
    if is_foreign && !takes_over {
        return Err("the schedule is not set, because another cluster or an earlier schedule has used the location; choose another one, or pass --take-over if no other cluster uses it now, which also puts the backups there under the new retention".to_owned());
    }
    Ok(())
}
