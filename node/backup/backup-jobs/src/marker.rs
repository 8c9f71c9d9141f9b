//! Makes sure that the location is this cluster's before a job uses it.

use cql_types::Uuid;
use futures_util::future::BoxFuture;
use node_backup_format::Backups;
use node_cluster::backups::{BackupState, Marker, Step};
use node_repository::{Access, Error, Fault, Repository};
use node_snapshot::decode_document;

use crate::context::Node;
use crate::leader::{Stop, record};

const NAME: &str = "format-2/marker";
const BYTES_MAX: usize = 4_096;

/// Reads the marker of a location, if it has one.
pub fn read_marker(repository: Repository) -> BoxFuture<'static, Result<Option<Marker>, Error>> {
    Box::pin(async move {
        let Some(bytes) = repository.get(NAME, BYTES_MAX).await? else {
            return Ok(None);
        };
        let marker = decode_document::<Marker>(&bytes).map(Some);
        marker.map_err(|error| repository.error(Fault::Damaged, NAME, error))
    })
}

/// The schedule is not suspended for this, so that it goes on by itself once the directory is back.
fn vanished(error: &Error) -> Stop {
    Stop::Failed(format!(
        "{error}; the schedule has used this location, so mount it again on every node, or run `messina backup schedule resume --take-over` if it was emptied on purpose"
    ))
}

/// Creates only a location that the schedule has not used, or a directory that is not mounted would become a new one.
async fn open(node: &Node, state: &BackupState) -> Result<Backups, Stop> {
    let access = if state.may_create() {
        Access::Create
    } else {
        Access::Write
    };
    match node.open_location(state, access).await {
        // A node that still had the location open may have archived into it under the deleted keyring.
        Err(error) if error.fault == Fault::Missing && state.is_taking_over => {
            Err(Stop::Failed(format!(
                "{error}; if the location was emptied on purpose, delete what has been written there since"
            )))
        }
        Err(error) if error.fault == Fault::Missing && !state.may_create() => Err(vanished(&error)),
        opened => opened.map_err(Stop::from),
    }
}

/// Opens the location, and writes the marker unless it has it. The marker of another cluster suspends the schedule.
pub(crate) async fn open_own(
    node: &Node,
    owner: Uuid,
    state: &BackupState,
) -> Result<Backups, Stop> {
    let backups = open(node, state).await?;
    if state.may_write() {
        return Ok(backups);
    }
    let found = match read_marker(backups.repository.clone()).await {
        Ok(None) if !state.may_create() => {
            let error = backups
                .repository
                .error(Fault::Missing, NAME, "it is missing");
            return Err(vanished(&error));
        }
        Ok(found) => found,
        Err(error) if error.fault == Fault::Damaged && state.is_taking_over => None,
        Err(error) if error.fault == Fault::Damaged => {
            return Err(Stop::Failed(format!(
                "{error}; if no other cluster uses the location, run `messina backup schedule resume --take-over`"
            )));
        }
        Err(error) => return Err(error.into()),
    };
    if !state.may_replace(found.as_ref()) {
        record(node, owner, Step::ForeignMarker(state.marker)).await?;
        return Err(Stop::Fenced);
    }
    backups.write(NAME, &state.marker).await?;
    record(node, owner, Step::MarkerWritten(state.marker)).await?;
    Ok(backups)
}
