//! What a removal or an `ALTER KEYSPACE` would do. Each passes the checks of the real change, and nothing is proposed.

use cql_plan::{PreparedKind, prepare};
use cql_schema::Change;
use cql_syntax::parse_statement;
use node_api::{AdminError, DryRun, Removal, Stakes};
use node_group0::{preview_schema_change, sets_replication};
use node_topology::{OperationError, check_operation, removal_stakes, replication_stakes};

use super::{OperationContext, rejected, removal_request};

/// Returns what the change would do, and why it would be rejected.
pub fn dry_run(node: &OperationContext, change: &DryRun) -> Result<Stakes, AdminError> {
    match change {
        DryRun::RemoveNode(removal) => of_removal(node, removal),
        DryRun::Resize(names) => super::resize::dry_run(node, names),
        DryRun::AlterKeyspace(statement) => Ok(Stakes {
            effects: of_alter(node, statement)?,
            refusal: None,
        }),
    }
}

fn of_removal(node: &OperationContext, removal: &Removal) -> Result<Stakes, AdminError> {
    let ((operation, dead), state) = (removal_request(node, removal)?, node.published.load());
    let refusal = match check_operation(&state, &operation) {
        Ok(_) => None,
        Err(OperationError::Unforced(risks)) => Some(risks.join(". Also, ")),
        Err(error) => return Err(rejected(error)),
    };
    Ok(Stakes {
        effects: removal_stakes(&state, &dead),
        refusal,
    })
}

fn of_alter(node: &OperationContext, text: &str) -> Result<Vec<String>, AdminError> {
    let state = node.published.load();
    let statement = parse_statement(text).map_err(rejected)?;
    let prepared = prepare(&statement, &state.schema, None).map_err(rejected)?;
    let PreparedKind::Schema(change @ Change::AlterKeyspace(alter)) = &prepared.kind else {
        return Err(rejected("only an ALTER KEYSPACE can be previewed"));
    };
    let delta = preview_schema_change(change, &state).map_err(rejected)?;
    let name = alter.name.as_str();
    let keyspaces = state.schema.keyspace(name).zip(delta.schema.keyspace(name));
    let mut effects = Vec::from_iter(
        delta
            .warnings
            .iter()
            .map(|text| format!("Warning: {text}.")),
    );
    let Some((before, after)) = keyspaces.filter(|_| sets_replication(alter)) else {
        effects.push("The statement changes no replication.".to_owned());
        return Ok(effects);
    };
    let ongoing = state.topology.replication_changes.get(name);
    if let Some(ongoing) = ongoing.filter(|ongoing| ongoing.goal != after.replication) {
        effects.push(format!(
            "It replaces the running change {}.",
            ongoing.request
        ));
    }
    let stakes = replication_stakes(&state, before, &after.replication);
    effects.push(format!(
        "It adds {} tablet replicas to keyspace {name}.",
        stakes.additions
    ));
    effects.extend(
        stakes
            .deletions
            .iter()
            .map(|text| format!("It deletes {text}.")),
    );
    effects.push(if stakes.deletions.is_empty() {
        "It deletes no replica.".to_owned()
    } else {
        "Nodes with auto_snapshot keep what they delete as a snapshot, so the disk space is free only when that expires or is cleared.".to_owned()
    });
    let down = node.liveness.down.load();
    let awaited = down
        .iter()
        .copied()
        .filter(|host| !state.topology.is_excluded(*host));
    effects.extend(state.topology.format_addresses(awaited).map(|nodes| {
        format!("Tablets on these nodes, which are down, wait until they are back, replaced or removed: {nodes}.")
    }));
    Ok(effects)
}
