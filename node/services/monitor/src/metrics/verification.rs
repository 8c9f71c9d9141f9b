//! What the health check says of the background verification.

use node_storage::VerifyProblem;

use crate::context::MonitorContext;

/// Anybody may read the text, so it leaves the findings, which have keys, to the log.
pub(super) fn problem(node: &MonitorContext) -> Option<String> {
    let problem = match node.storage.verifier().problem()? {
        VerifyProblem::Damaged { files } => format!(
            "Verification keeps failing for {files} of the data files, which the log names; keep the node running, check its \
             disk, run `messina nodetool compact` and then `messina nodetool verify`, and replace it if those fail"
        ),
        VerifyProblem::Overdue { age, interval } => format!(
            "Verification is behind: some data has not been checked for {} s, although verify_interval_in_seconds is {}; raise \
             that option or background_work_limit_percent",
            age.as_secs(),
            interval.as_secs()
        ),
    };
    Some(format!(
        "{problem}; see docs/operations/repair.md#background-verification"
    ))
}
