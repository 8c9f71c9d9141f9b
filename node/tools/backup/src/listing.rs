//! Asks a node what the schedule's location has, so that the command needs neither its path nor its keys.

use node_backup_format::restore::{Action, Listed, decode};
use node_nodetool::remote::BackupSchedule;
use node_repository::Location;

use crate::cluster::Cluster;
use crate::dispatch::{NodeLocation, restore_step};

pub(crate) fn location_of(schedule: &BackupSchedule) -> NodeLocation {
    NodeLocation {
        place: Location {
            url: schedule.location.clone(),
            endpoint: schedule.endpoint.clone(),
            is_virtual_hosted: schedule.virtual_hosted,
            region: schedule.region.clone(),
        },
        is_unencrypted: false,
    }
}

/// The backups that nodes have taken, the oldest first.
pub(crate) async fn backups(
    cluster: &Cluster<'_>,
    location: &NodeLocation,
) -> Result<Vec<Listed>, String> {
    let response = cluster.step::<String>(restore_step(location, Action::List));
    let response = response.await.map_err(|why| {
        format!("the node cannot list the backups: {why}; `messina backup list LOCATION` reads them itself")
    })?;
    Ok(decode(&response)?)
}
