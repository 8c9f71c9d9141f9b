//! Rejects the reads and writes that a node of an older release would not understand.
//!
//! A cluster never disables a feature, so one check when a statement is planned suffices.

use cql_plan::{DiagnosticCode, Prepared, PreparedKind, ReadPlan, WritePlan};
use cql_protocol::ErrorBody;
use node_cluster::{ClusterFeature, ClusterState};

use crate::failure;

pub(crate) fn check(prepared: &Prepared, state: &ClusterState) -> Result<(), ErrorBody> {
    require(
        prepared.calls_coalesce,
        ClusterFeature::ExtendedTransactions,
        state,
    )?;
    check_plan(&prepared.kind, state)
}

fn require(is_used: bool, feature: ClusterFeature, state: &ClusterState) -> Result<(), ErrorBody> {
    if !is_used || state.feature_enabled(feature) {
        return Ok(());
    }
    Err(failure::invalid(feature.not_enabled()).with_code(DiagnosticCode::Unsupported.as_str()))
}

fn check_plan(kind: &PreparedKind, state: &ClusterState) -> Result<(), ErrorBody> {
    let require = |is_used, feature| require(is_used, feature, state);
    let read = |plan: &ReadPlan| {
        require(plan.has_null_tests(), ClusterFeature::NullFilters)?;
        require(plan.serves_copies(), ClusterFeature::StandbyTables)?;
        require(plan.excludes_indexes(), ClusterFeature::IndexHints)
    };
    let write = |plan: &WritePlan| {
        require(plan.calculates(), ClusterFeature::ConditionalArithmetic)?;
        require(plan.tests_not_null(), ClusterFeature::ExtendedTransactions)
    };
    match kind {
        PreparedKind::Read(plan) => read(plan),
        PreparedKind::Write(plan) => write(plan),
        PreparedKind::Batch(batch) => batch.statements.iter().try_for_each(|plan| write(plan)),
        // Its coordinator does the calculations.
        PreparedKind::Transaction(plan) => {
            let is_extended = plan.is_extended() || plan.writes().any(WritePlan::tests_not_null);
            require(is_extended, ClusterFeature::ExtendedTransactions)?;
            plan.reads().try_for_each(read)
        }
        PreparedKind::Explain(plan) => check_plan(&plan.explained, state),
        PreparedKind::SchemaBatch(_) => require(true, ClusterFeature::SchemaBatches),
        PreparedKind::Schema(_)
        | PreparedKind::Use(_)
        | PreparedKind::Truncate(..)
        | PreparedKind::PruneView(_)
        | PreparedKind::Nothing
        | PreparedKind::Access
        | PreparedKind::Describe(_) => Ok(()),
    }
}
