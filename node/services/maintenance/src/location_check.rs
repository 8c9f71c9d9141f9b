//! Has every node try a location, before it gets a schedule.

use cql_types::HostId;
use node_api::AdminError;
use node_repository::Location;
use node_snapshot::{
    CheckPhase, Id, LimitedRequest, Limits, LocationCheck, Message, QueuedStep, Step, StepError,
};
use tokio::sync::mpsc;

use crate::local_snapshots::{SnapshotContext, admin_error, step};

/// An error names so many nodes.
const NAMED_MAX: usize = 5;

/// With this limit, a step does not wait for a node that goes down.
const STALL_SECONDS: u32 = 90;

const FOREIGN: &str = "the schedule is not set, because another cluster or an earlier schedule has used the location; \
    choose another one, or pass --take-over (take_over=true in REST) if no other cluster uses it now, \
    which also puts the backups there under the new retention";

const NO_TABLES: &str = "the location is not taken over, because this cluster has no tables: an empty backup would become the newest, \
    and a retention could delete the others; restore the data first, or set the schedule with both --take-over and --no-check \
    (take_over=true and no_check=true in REST)";

/// Refuses a take-over by a cluster whose restore has failed or was forgotten.
pub(crate) fn check_has_tables(node: &SnapshotContext) -> Result<(), AdminError> {
    if node.published.load().user_tablets().next().is_none() {
        let why = NO_TABLES.to_owned();
        return Err(AdminError::Rejected { why });
    }
    Ok(())
}

/// Returns whether a node has found the location foreign. It fails with the errors of the nodes.
async fn ask(
    steps: &mpsc::Sender<QueuedStep>,
    hosts: &[Id],
    check: &LocationCheck,
    phase: CheckPhase,
) -> Result<bool, AdminError> {
    let request = LimitedRequest {
        hosts: hosts.to_vec(),
        step: Step::CheckLocation(LocationCheck {
            phase,
            ..check.clone()
        }),
        limits: Limits {
            stall_seconds: Some(STALL_SECONDS),
            ..Limits::default()
        },
    };
    let response = step(steps.clone(), request.encode(&[])).await?;
    let response = Message::<Result<Vec<Result<bool, StepError>>, StepError>>::decode(response);
    let (mut is_foreign, mut errors) = (false, Vec::new());
    for result in response.map_err(admin_error)?.value.map_err(admin_error)? {
        match result {
            Ok(found) => is_foreign |= found,
            Err(error) => errors.push(error.to_string()),
        }
    }
    if errors.is_empty() {
        return Ok(is_foreign);
    }
    let more = errors.len().saturating_sub(NAMED_MAX);
    errors.truncate(NAMED_MAX);
    errors.extend((more > 0).then(|| format!("and {more} more nodes")));
    Err(AdminError::Rejected {
        why: format!(
            "the schedule is not set, because not every node can use the location:\n{}\n\
             Fix that and try again, or pass --no-check (no_check=true in REST) to set the schedule all the same.",
            errors.join("\n")
        ),
    })
}

fn live_members(node: &SnapshotContext) -> Vec<Id> {
    let (state, down) = (node.published.load(), node.liveness.down.load());
    let topology = &state.topology;
    let is_live = |host: &HostId| {
        topology.is_member(*host) && !topology.is_excluded(*host) && !down.contains(host)
    };
    let hosts = topology.present().map(|(host, _)| host).filter(is_live);
    hosts.map(|host| Id::from(host.0)).collect()
}

/// Creates the location, and leaves no test file in it. It does not ask the nodes that are down.
pub(crate) async fn check_on_all_nodes(
    node: &SnapshotContext,
    steps: &mpsc::Sender<QueuedStep>,
    location: Location,
    takes_over: bool,
) -> Result<(), AdminError> {
    let check = LocationCheck {
        url: location.url,
        endpoint: location.endpoint,
        is_virtual_hosted: location.is_virtual_hosted,
        region: location.region,
        unique: node.env.clock.request_time().0.unsigned_abs(),
        phase: CheckPhase::Begin,
    };
    let live = live_members(node);
    let Some(first) = live.get(..1) else {
        let why = "no member of the cluster is up; see `nodetool status`".to_owned();
        return Err(AdminError::Failed { why });
    };
    // The error of a node suggests --no-check, which skips the other refusals too, so they come first.
    let begun = ask(steps, first, &check, CheckPhase::Begin).await;
    if takes_over && let (Err(refusal), Err(error)) = (check_has_tables(node), &begun) {
        let why = format!("{refusal}\nIn addition, {error}");
        return Err(AdminError::Rejected { why });
    }
    let is_foreign = begun?;
    let tried = ask(steps, &live, &check, CheckPhase::Access).await;
    // If the file stays, nobody reads it.
    let _is_deleted = ask(steps, first, &check, CheckPhase::End).await;
    if is_foreign {
        if !takes_over {
            let why = FOREIGN.to_owned();
            return Err(AdminError::Rejected { why });
        }
        check_has_tables(node)?;
    }
    tried.map(drop)
}
