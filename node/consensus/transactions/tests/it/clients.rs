//! Clients that mix transactions with plain reads and writes, and note what they are told.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use cql_types::{TableId, Token};
use list_append::{Key, Outcome, Transaction, Value};
use node_transactions::{Attempt, Decision, Partition, TransactionId, commit, finish, lock_all};
use tokio::time::timeout;

use crate::leader::List;
use crate::requests::{self, Requests};
use crate::world::{KEYS, World};

const OPERATIONS: usize = 30;

type Reads = Vec<(Key, List)>;

/// The keys of a transaction, each with the value that it appends, if any.
type Plan = BTreeMap<Key, Option<Value>>;

fn token(key: Key) -> Token {
    Token(key.cast_signed())
}

fn evaluate(plan: &Plan, rows: Vec<List>) -> (Reads, Vec<Option<List>>) {
    let appended = |(value, list): (&Option<Value>, &List)| Some([list, &[(*value)?][..]].concat());
    let writes = Vec::from_iter(plan.values().zip(&rows).map(appended));
    (Vec::from_iter(plan.keys().copied().zip(rows)), writes)
}

async fn transact(world: &Rc<World>, plan: &Plan) -> Result<Reads, Outcome> {
    let table = TableId::default();
    let partitions = plan.keys().map(|key| Partition {
        table,
        token: token(*key),
    });
    let id = TransactionId(world.next().into());
    let mut requests = Requests::new(world, id, partitions.collect());
    let written = plan.iter().filter(|(_, value)| value.is_some());
    requests.written.extend(written.map(|(key, _)| token(*key)));
    let lifetime = if world.fails(12) {
        world.below(40)
    } else {
        1 << 20
    };
    let running = async {
        let Some((held, rows)) = lock_all(&requests, &requests.partitions).await else {
            return (Attempt::Failed, Reads::new());
        };
        let (reads, writes) = evaluate(plan, rows);
        (commit(&requests, held, writes).await, reads)
    };
    let (event, decision, result) = match timeout(Duration::from_millis(lifetime), running).await {
        Ok((Attempt::Written, reads)) => ("written", None, Ok(reads)),
        Ok((Attempt::Read, reads)) => ("read", None, Ok(reads)),
        Ok((Attempt::Committed(time), reads)) => {
            ("committed", Some(Decision::Commit(time)), Ok(reads))
        }
        Ok((Attempt::Failed, _)) => ("failed", None, Err(Outcome::Aborted)),
        Ok((Attempt::Aborted, _)) => ("aborted", Some(Decision::Abort), Err(Outcome::Aborted)),
        Ok((Attempt::Unknown, _)) => ("unknown", None, Err(Outcome::Unknown)),
        Err(_) => ("crashed", None, Err(Outcome::Unknown)),
    };
    world.count(event);
    if let Some(decision) = decision.filter(|_| !world.fails(10)) {
        world.spawn(async move { finish(&requests, &requests.partitions, decision, || {}).await });
    }
    result
}

async fn execute(world: &Rc<World>, plan: Plan) -> Outcome {
    let start = world.next();
    let is_plain = plan.len() == 1 && world.below(3) != 0;
    let result = match plan.first_key_value().filter(|_| is_plain) {
        Some((key, Some(value))) => {
            let appended = requests::append(world, token(*key), *value).await;
            appended.map(|()| Reads::new()).ok_or(Outcome::Unknown)
        }
        Some((key, None)) => {
            let list = requests::read(world, token(*key)).await;
            list.map(|list| vec![(*key, list)]).ok_or(Outcome::Unknown)
        }
        None => transact(world, &plan).await,
    };
    let (outcome, reads) = match result {
        Ok(reads) => (Outcome::Committed(world.next()), reads),
        Err(outcome) => (outcome, Reads::new()),
    };
    let appends = plan
        .into_iter()
        .filter_map(|(key, value)| Some((key, value?)));
    let appends = appends.collect();
    let transaction = Transaction {
        start,
        outcome,
        reads,
        appends,
    };
    world.history.borrow_mut().push(transaction);
    outcome
}

pub(crate) async fn run(world: &Rc<World>) {
    for _ in 0..OPERATIONS {
        let (keys, is_read_only) = ([1, 1, 1, 2, 2, 3][world.index(6)], world.below(3) == 0);
        let plan = Plan::from_iter((0..keys).map(|_| {
            let appends = !is_read_only && world.below(3) != 0;
            (
                world.below(KEYS.cast_unsigned()),
                appends.then(|| world.next()),
            )
        }));
        execute(world, plan).await;
    }
}

pub(crate) async fn read_all(world: &Rc<World>) {
    let plan = Plan::from_iter((0..KEYS.cast_unsigned()).map(|key| (key, None)));
    assert!(matches!(execute(world, plan).await, Outcome::Committed(_)));
}
