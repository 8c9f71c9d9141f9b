//! A workload of transactions in CQL, with its checks. The simulator and the tests of real processes each bring their own [`Client`].
//!
//! | Part | Must hold |
//! |---|---|
//! | Appends to lists | The history is strictly serializable |
//! | Transfers between accounts | The sum stays the same, and each acknowledged transfer is in both accounts |
//! | [`Holds`], which run by themselves | The history is strictly serializable, although cells expire |
//! | [`Pairs`], which run by themselves too | A statement under a constraint changes both of its partitions or none |
//! | Users with unique names | The index and the view never differ from their base |
//!
//! A violation is a panic.

mod bank;
mod context;
mod holds;
mod lists;
mod pairs;
mod users;

use std::collections::BTreeMap;
use std::rc::Rc;

use node_env::{Rng as _, SeededRng};

use bank::Bank;
use context::Context;
pub use context::{COLUMNS, Client, Failure, Response, Rows, Setup, insist};
pub use holds::Holds;
use lists::Lists;
pub use pairs::Pairs;
use users::Users;

/// Counts the transactions and logged batches that are known to have written several rows.
pub const COMMITS: &str = context::COMMITS;

/// The requests of all clients, and what they were told.
pub struct Workload {
    context: Rc<Context>,
    lists: Lists,
    bank: Bank,
    users: Option<Users>,
}

impl Workload {
    /// Each `generation` has rows of its own, which for lists and accounts lie in the same partitions.
    #[must_use]
    pub fn new(setup: Setup, generation: i32) -> Self {
        let context = Rc::new(Context::new(setup, generation));
        Self {
            lists: Lists::new(Rc::clone(&context)),
            bank: Bank::new(Rc::clone(&context)),
            users: setup.has_users.then(|| Users::new(Rc::clone(&context))),
            context,
        }
    }

    /// Opens the accounts. The tables must exist.
    pub async fn begin(&self, client: &dyn Client) {
        self.bank.open(client).await;
    }

    /// Runs one random request, or a few that depend on each other.
    pub async fn act(&self, client: &dyn Client, rng: &mut SeededRng) {
        match (rng.below(12), &self.users) {
            (0 | 1, _) => self.bank.transfer(client, rng).await,
            (2, _) => self.bank.audit(client).await,
            (3..=6, Some(users)) => users.act(client, rng).await,
            _ => self.lists.act(client, rng).await,
        }
    }

    /// Runs a random transfer.
    pub async fn transfer(&self, client: &dyn Client, rng: &mut SeededRng) {
        self.bank.transfer(client, rng).await;
    }

    /// Returns a time that is after all requests and responses so far, and before all later ones.
    #[must_use]
    pub fn now(&self) -> u64 {
        self.context.tick()
    }

    /// Returns how often each kind of request has succeeded, and how many have failed.
    #[must_use]
    pub fn counts(&self) -> BTreeMap<&'static str, u64> {
        self.context.counts.borrow().clone()
    }

    /// Checks the history so far. From now on only progress is required, because the cluster may lose writes.
    pub fn allow_losses(&self) {
        self.lists.check_history();
        self.context.is_checked.set(false);
    }

    /// Whether the cluster may have lost writes.
    #[must_use]
    pub fn allows_losses(&self) -> bool {
        !self.context.is_checked.get()
    }

    /// Requires that every partition can be written and read, and checks everything. No other request may be running.
    pub async fn finish(&self, client: &dyn Client) {
        self.lists.finish(client).await;
        self.bank.finish(client).await;
        if let Some(users) = &self.users {
            users.finish(client).await;
        }
    }

    /// Checks a restored copy of the tables, after [`Self::finish`]. It must have each transaction wholly or not at all, and all
    /// that were acknowledged before the time `since`.
    pub async fn check_copy(&self, client: &dyn Client, since: u64) {
        self.lists.check_copy(client, since).await;
        self.bank.check_copy(client, since).await;
        if let Some(users) = &self.users {
            users.finish(client).await;
        }
    }
}
