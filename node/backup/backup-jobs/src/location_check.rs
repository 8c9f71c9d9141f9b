//! Finds out whether this node may and can use a location, before that gets a schedule.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::TryStreamExt as _;
use futures_util::future::BoxFuture;
use node_cluster::ClusterState;
use node_cluster::backups::BackupState;
use node_env::{Deadline, Published};
use node_repository::{Access, Error, Fault, Location, Repositories, Repository};
use node_snapshot::{CheckPhase, LocationCheck, LocationChecker, StepError};

use crate::marker::read_marker;

const FOLDER: &str = "format-2/checks";
const CONTENT: &[u8] = b"a test of this location\n";

/// It leaves time for the retries of one request, whose error says more.
const TIMEOUT: Duration = Duration::from_secs(90);

/// Takes the steps of a check with the credentials and keys of a node.
pub fn location_checker(
    repositories: Repositories,
    states: Arc<Published<ClusterState>>,
) -> LocationChecker {
    Box::new(move |check| within_timeout(repositories.clone(), states.load(), check))
}

fn within_timeout(
    repositories: Repositories,
    state: Arc<ClusterState>,
    check: LocationCheck,
) -> BoxFuture<'static, Result<bool, StepError>> {
    let checking: BoxFuture<'static, Result<bool, Error>> =
        Box::pin(take_step(repositories, state, check));
    Box::pin(async move {
        match Deadline::after(TIMEOUT).run(checking).await {
            Ok(result) => result.map_err(|error| StepError::Permanent(error.message)),
            Err(_) => Err(StepError::Permanent(format!(
                "the location has not responded within {} s; check the network, or the mount of the directory",
                TIMEOUT.as_secs()
            ))),
        }
    })
}

async fn take_step(
    repositories: Repositories,
    state: Arc<ClusterState>,
    check: LocationCheck,
) -> Result<bool, Error> {
    let location = Location {
        url: check.url,
        endpoint: check.endpoint,
        is_virtual_hosted: check.is_virtual_hosted,
        region: check.region,
    };
    let shared = format!("{FOLDER}/{:016x}", check.unique);
    match check.phase {
        CheckPhase::Begin => {
            let repository = repositories.open(&location, Access::Create).await?;
            let is_foreign = is_foreign(&repository, &state).await?;
            repository.put(&shared, Bytes::from_static(CONTENT)).await?;
            Ok(is_foreign)
        }
        CheckPhase::Access => {
            let own = format!("{shared}-{}", state.local.host_id.0);
            match try_access(&repositories, &location, &shared, &own).await {
                Ok(()) => Ok(false),
                Err(error) if error.fault == Fault::Missing => Err(Error::new(
                    error.fault,
                    format!(
                        "it does not see what another node has written there, so mount one directory on all nodes under the same path, or give them the same S3 server ({error})"
                    ),
                )),
                Err(error) => Err(error),
            }
        }
        CheckPhase::End => {
            let repository = repositories.open(&location, Access::Write).await?;
            repository.delete(&shared).await.map(|()| false)
        }
    }
}

/// Whether the marker of the location would suspend a schedule that is set now.
async fn is_foreign(repository: &Repository, state: &ClusterState) -> Result<bool, Error> {
    let found = match read_marker(repository.clone()).await {
        Ok(Some(found)) => found,
        Ok(None) => return Ok(false),
        Err(error) if error.fault == Fault::Damaged => return Ok(true),
        Err(error) => return Err(error),
    };
    // The leader may have changed the marker since this state, so only the lineage is compared.
    let own = BackupState::from_tables(&state.system_cache).ok().flatten();
    Ok(own.is_none_or(|own| own.suspension.is_some() || own.marker.lineage != found.lineage))
}

/// Sends each kind of request that the jobs need.
async fn try_access(
    repositories: &Repositories,
    location: &Location,
    shared: &str,
    own: &str,
) -> Result<(), Error> {
    let repository = repositories.open(location, Access::Write).await?;
    repository.get_existing(shared, CONTENT.len()).await?;
    repository.put(own, Bytes::from_static(CONTENT)).await?;
    let mut objects = repository.list(FOLDER, None);
    let listed = objects.try_next().await;
    repository.delete(own).await?;
    listed.map(drop)
}
