//! The views and indexes that are not rebuilt yet after a restore or a copy, and those whose builds rows have stopped.

use cql_schema::{Table, ViewKind};
use node_api::DataProblem;
use node_cluster::{ClusterState, ViewRebuild};
use node_env::ColdSort as _;

use super::words;

const FOLLOW_BUILD: &str = "follow it with `messina nodetool tasks list view_build`";

fn name(view: &Table) -> String {
    match view.view.as_ref().map(|view| &view.kind) {
        Some(ViewKind::Index { name, .. } | ViewKind::Unique { name, .. }) => {
            format!("{}.{name}", view.keyspace)
        }
        Some(ViewKind::Materialized(_)) | None => words::full_name(view),
    }
}

/// Those whose restore or copy has not ended are a part of its problem.
pub(super) fn rebuild_problems(state: &ClusterState) -> Vec<DataProblem> {
    let (mut violated, mut running) = (Vec::new(), Vec::new());
    let (mut violated_new, mut awaits_repair) = (Vec::new(), false);
    let (mut after_copy, mut stopped) = (Vec::new(), Vec::new());
    for view in state.views() {
        let base = view.view.as_ref();
        let base = base.and_then(|view| state.schema.table_by_id(view.base));
        if base.is_some_and(|base| base.is_being_copied()) {
            continue;
        }
        let is_followed = base.is_some_and(|base| base.is_followed());
        stopped.extend(state.has_large_row(view.id).then(|| name(view)));
        awaits_repair |= state
            .tokens_awaiting_repair(view.id)
            .iter()
            .next()
            .is_some();
        match state.view_rebuild(view.id) {
            // The indexes of a followed table refuse nobody.
            Some(ViewRebuild::Violated) if is_followed => violated_new.push(name(view)),
            Some(ViewRebuild::Running) if is_followed => after_copy.push(name(view)),
            Some(ViewRebuild::Violated) => violated.push(name(view)),
            Some(ViewRebuild::Running) => running.push(name(view)),
            None if state.view_violation(view.id).is_some() => violated_new.push(name(view)),
            Some(ViewRebuild::AwaitsRestore) | None => {}
        }
    }
    let list = |mut names: Vec<String>| {
        names.cold_sort();
        (!names.is_empty()).then(|| words::tables(names.into_iter()))
    };
    // Anyone may read health, so it names no row.
    let restored = list(violated).map(|names| {
        format!("Restored rows violate the unique index {names}: it refuses writes to its columns")
    });
    let new = list(violated_new).map(|names| {
        format!("Rows violate the unique index {names}: it is not built, and can admit further duplicates")
    });
    let texts = Vec::from_iter(restored.into_iter().chain(new));
    let violated = (!texts.is_empty()).then(|| DataProblem {
        kind: "unique_index_violated".to_owned(),
        subject: String::new(),
        text: texts.join(". "),
        remedy: "delete the rows that the column violation of system.messina_view_builds names, or set their values to null; the build then ends by itself".to_owned(),
    });
    let remedy = if awaits_repair {
        "that restore was abandoned, so the rebuild waits for a repair of its table; run `messina nodetool repair` if automatic repairs are off"
    } else {
        FOLLOW_BUILD
    };
    let running = list(running).map(|names| DataProblem {
        kind: "view_rebuild".to_owned(),
        subject: String::new(),
        text: format!(
            "The rebuild of {names} after a restore is not finished: views lack rows, and unique indexes refuse writes to their columns"
        ),
        remedy: remedy.to_owned(),
    });
    let after_copy = list(after_copy).map(|names| DataProblem {
        kind: "view_rebuild".to_owned(),
        subject: "standby".to_owned(),
        text: format!("The build of {names} after the copy to the standby is not finished"),
        remedy: FOLLOW_BUILD.to_owned(),
    });
    let stopped = list(stopped).map(|names| DataProblem {
        kind: "view_build_stopped".to_owned(),
        subject: String::new(),
        text: format!(
            "The build of {names} has stopped at a row that is too large for a transaction"
        ),
        remedy: "shorten or delete the row whose token the column violation of system.messina_view_builds names; the build then ends by itself".to_owned(),
    });
    let all = [violated, stopped, running, after_copy];
    all.into_iter().flatten().collect()
}
