//! Where a test can delay or fail the steps of transactions, on the node that receives them.

use node_env::InjectionPoint;

use crate::transaction::step::Step;

const BEFORE_LOCK: InjectionPoint = InjectionPoint::new(
    "transaction_before_lock",
    "a replica has received a transaction's request for a lock; a failure is retried",
);
const BEFORE_PREPARE: InjectionPoint = InjectionPoint::new(
    "transaction_before_prepare",
    "a replica has received the prepare of a transaction, or its only write; a failure is retried",
);
const BEFORE_QUERY: InjectionPoint = InjectionPoint::new(
    "transaction_before_query",
    "a replica is asked for the status of a transaction; a failure is retried",
);
const BEFORE_RESOLVE: InjectionPoint = InjectionPoint::new(
    "transaction_before_resolve",
    "a replica has received the outcome of a transaction; a failure is retried",
);

pub(crate) const ALL: [InjectionPoint; 4] =
    [BEFORE_LOCK, BEFORE_PREPARE, BEFORE_QUERY, BEFORE_RESOLVE];

pub(crate) const fn before(step: &Step) -> Option<InjectionPoint> {
    match step {
        Step::Lock(_) => Some(BEFORE_LOCK),
        Step::Write(..) | Step::Prepare(..) => Some(BEFORE_PREPARE),
        Step::Query(_) => Some(BEFORE_QUERY),
        Step::Resolve(_) => Some(BEFORE_RESOLVE),
        Step::Read(..)
        | Step::Release(_)
        | Step::Pause(_)
        | Step::AwaitWrites(_)
        | Step::Confirm(_)
        | Step::Forget { .. } => None,
    }
}
