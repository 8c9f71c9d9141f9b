//! Why the nodes that a new node asks for its cluster do not answer, and when that ends its start.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use node_env::Deadline;

/// How long a seed with another cluster name is tolerated while others may still lead to the right cluster. A new seed that has
/// the wrong name itself stops before that.
const OTHER_NAME_TIMEOUT: Duration = Duration::from_secs(10);

/// Why a node has not answered.
pub(super) struct SeedFailure {
    pub(super) why: String,
    pub(super) has_other_name: bool,
}

/// The failures of the last round of questions.
#[derive(Default)]
pub(super) struct SeedFailures {
    last: BTreeMap<SocketAddr, SeedFailure>,
    /// Set while some node has another cluster name.
    give_up_at: Option<Deadline>,
}

impl SeedFailures {
    /// Takes the failures of a round that has found no cluster. `has_other_leads` says whether a node has answered, or a name has
    /// yet to be resolved. The error is why waiting is of no use.
    pub(super) fn record(
        &mut self,
        round: BTreeMap<SocketAddr, SeedFailure>,
        has_other_leads: bool,
    ) -> Result<(), String> {
        self.last = round;
        let Some(foreign) = self.last.values().find(|one| one.has_other_name) else {
            self.give_up_at = None;
            return Ok(());
        };
        let give_up_at = self
            .give_up_at
            .get_or_insert_with(|| Deadline::after(OTHER_NAME_TIMEOUT));
        let is_hopeless = !has_other_leads && self.last.values().all(|one| one.has_other_name);
        if is_hopeless || give_up_at.has_passed() {
            return Err(foreign.why.clone());
        }
        Ok(())
    }

    /// Each node with its reason.
    pub(super) fn describe(&self) -> impl Iterator<Item = String> {
        let failures = self.last.iter();
        failures.map(|(address, failure)| format!("node {address} ({})", failure.why))
    }
}
