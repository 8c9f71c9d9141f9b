//! The conversions of tables that wait for something.

use node_api::DataProblem;
use node_cluster::ClusterState;

use super::words;

pub(super) fn conversion_problems(state: &ClusterState) -> impl Iterator<Item = DataProblem> {
    state.tablets.converting().filter_map(|id| {
        let reason = state.conversion(id)?.reason.as_ref()?;
        let name = words::full_name(state.schema.table_by_id(id)?);
        Some(DataProblem {
            kind: "conversion_waiting".to_owned(),
            text: format!("The conversion of {name} to a strongly consistent table waits, because {reason}"),
            subject: name,
            remedy: "it goes on by itself afterwards, and ALTER TABLE ... WITH transactional_mode = 'off' cancels it".to_owned(),
        })
    })
}
