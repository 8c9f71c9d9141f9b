//! Permissions, memberships and service levels change through all nodes at once, and sessions that stay open notice.
//!
//! A look comes after a change that its node has answered, or after a read barrier; one order must explain all changes and looks.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cql_protocol::ErrorCode;
use cql_types::Consistency::One;
use messina_sim::machine::Client;
use messina_tests::client::cheap_hash;
use node_env::{Rng as _, SeededRng};
use todc_utils::Specification;

use crate::scenario::{Workload, assert_linearizable};
use crate::world::{World, may_have_applied, until};

/// What turns each off, what turns it on, and what `ann` can do only while it is on.
const SWITCHES: [[&str; 3]; 3] = [
    [
        "REVOKE SELECT ON system.truncated FROM ann",
        "GRANT SELECT ON system.truncated TO ann",
        "SELECT * FROM system.truncated",
    ],
    [
        "REVOKE staff FROM ann",
        "GRANT staff TO ann",
        "SELECT * FROM system.role_members",
    ],
    [
        "DROP SERVICE LEVEL IF EXISTS s",
        "CREATE SERVICE LEVEL IF NOT EXISTS s",
        "LIST SERVICE LEVEL s",
    ],
];

#[derive(Default)]
pub(crate) struct Permissions {
    time: Cell<i32>,
    histories: [RefCell<Vec<(i32, i32, Operation)>>; SWITCHES.len()],
    /// Those of `ann` that nobody uses now, by node.
    sessions: RefCell<BTreeMap<usize, Client>>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Operation {
    /// With a number of its own.
    Set(bool, i32),
    /// With that of the change that the node had answered before.
    Observed(bool, Option<i32>),
}

impl Specification for Permissions {
    /// Whether it is on, and the changes that are made.
    type State = (bool, BTreeSet<i32>);
    type Operation = Operation;

    fn init() -> Self::State {
        Self::State::default()
    }

    fn apply(operation: &Operation, state @ (is_on, made): &Self::State) -> (bool, Self::State) {
        match *operation {
            Operation::Set(new, number) => (true, (new, made | &[number].into())),
            Operation::Observed(seen, after) => (
                seen == *is_on && after.is_none_or(|number| made.contains(&number)),
                state.clone(),
            ),
        }
    }
}

impl Permissions {
    fn now(&self) -> i32 {
        self.time.replace(self.time.get() + 1)
    }

    async fn change_and_observe(
        &self,
        world: &World,
        node: usize,
        switch: usize,
        change: Option<bool>,
    ) -> Option<()> {
        let (host, history, open) = (
            &world.host(node),
            &self.histories[switch],
            self.sessions.borrow_mut().remove(&node),
        );
        let mut session = match open {
            Some(session) => session,
            None => host.log_in(switch, "ann").await.ok()?,
        };
        let began = self.now();
        if let Some(new) = change {
            match world
                .request(node, One, SWITCHES[switch][usize::from(new)])
                .await
            {
                Ok(_) => history
                    .borrow_mut()
                    .push((began, self.now(), Operation::Set(new, began))),
                Err(error) => {
                    history
                        .borrow_mut()
                        .extend(may_have_applied(&error).then_some((
                            began,
                            i32::MAX,
                            Operation::Set(new, began),
                        )));
                    return None;
                }
            }
        } else {
            host.shared()?
                .group0
                .read_barrier(Duration::from_secs(2))
                .await
                .ok()?;
        }
        let is_on = match session
            .query(SWITCHES[switch][2])
            .await
            .map_err(|error| error.code())
        {
            Ok(_) => true,
            Err(Some(ErrorCode::Unauthorized | ErrorCode::Invalid)) => false,
            Err(_) => return None,
        };
        history.borrow_mut().push((
            began,
            self.now(),
            Operation::Observed(is_on, change.map(|_| began)),
        ));
        self.sessions.borrow_mut().insert(node, session);
        Some(())
    }
}

impl Workload for Permissions {
    const COLUMNS: Option<&str> = None;
    const HAS_LOGINS: bool = true;
    const THINK_TIME_MS: u64 = 1_200;

    async fn prepare(&self, world: &World) {
        let ann = format!(
            "CREATE USER ann WITH HASHED PASSWORD '{}'",
            cheap_hash("ann")
        );
        for statement in [
            &*ann,
            "CREATE ROLE staff",
            "GRANT SELECT ON system.role_members TO staff",
            "GRANT DESCRIBE ON ALL SERVICE LEVELS TO ann",
        ] {
            world.request(0, One, statement).await.unwrap();
        }
    }

    async fn act(&self, world: &World, node: usize, rng: &mut SeededRng) {
        self.change_and_observe(
            world,
            node,
            rng.index(SWITCHES.len()),
            [Some(false), Some(true), None][rng.index(3)],
        )
        .await;
    }

    async fn check(&self, world: &World) {
        for (switch, history) in self.histories.iter().enumerate() {
            for node in 0..world.hosts().len() {
                until(
                    "a permission check completes",
                    Duration::from_secs(1),
                    async || {
                        self.change_and_observe(world, node, switch, None)
                            .await
                            .is_some()
                    },
                )
                .await;
            }
            assert_linearizable::<Self>(&history.take());
        }
    }
}
