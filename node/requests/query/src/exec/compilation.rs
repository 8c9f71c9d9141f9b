//! Compiles the patterns and function bodies of an admitted statement on an offload thread.

use std::sync::Arc;

use cql_plan::{CodeCache, DiagnosticCode};
use cql_protocol::ErrorBody;
use node_cluster::{ClusterFeature, ClusterState};

use super::offload::OffloadQueue;
use crate::failure;
use crate::statement::Statement;

/// Each item is a job of its own, so that the other work of the shard waits for one at most.
///
/// # Errors
/// `INVALID` if a definition does not compile, here or on a node of the previous release; `OVERLOADED`.
pub(super) async fn compile(
    statement: &Statement,
    cache: &CodeCache,
    state: &Arc<ClusterState>,
    offload: &OffloadQueue,
) -> Result<(), ErrorBody> {
    let Some(code) = statement.unready_code() else {
        return Ok(());
    };
    let mut next = Some(0);
    while let Some(position) = next {
        let (code, text) = (Arc::clone(code), Arc::clone(&statement.text));
        let (cache, state) = (cache.clone(), Arc::clone(state));
        let compiling = offload.run(move || {
            code.compile_next(position, &cache, &state.schema, &text)
                .map_err(|error| failure::plan(&error, &text))
        });
        next = compiling.await??;
    }
    let feature = ClusterFeature::DataFormat6;
    if code.defines_function() && !state.feature_enabled(feature) {
        let (code, state) = (Arc::clone(code), Arc::clone(state));
        let is_new = offload.run(move || code.defines_new_java(&state.schema));
        if is_new.await? {
            let message = format!(
                "the body uses Java that release 0.5 cannot run, and {}",
                feature.not_enabled()
            );
            return Err(failure::invalid(message).with_code(DiagnosticCode::Unsupported.as_str()));
        }
    }
    Ok(())
}
