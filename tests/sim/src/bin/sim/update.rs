//! What the workloads of conditional writes and counters share: variants by seed, outcomes, and faults of their own.

use std::cell::Cell;
use std::time::Duration;

use cql_protocol::{ErrorCode, ErrorKind, WriteType};
use cql_types::{Consistency, PartitionKey, ShardId};
use futures_util::future::join_all;
use messina_tests::client::ClientError;
use node_api::TabletMove;
use node_env::injection::{Action, Parameters, Times};
use node_env::{Rng as _, SeededRng};
use node_rpc::verb::{self, Verb};
use node_storage::SyncMode;
use tokio::time::{sleep, timeout};

use crate::faults::{self, die_at};
use crate::world::{Cells, Host, Variant, World, random_duration};

/// Commits and counter totals are ordinary writes.
const VERBS: [&Verb; 8] = [
    &verb::PAXOS_READ,
    &verb::PAXOS_PREPARE,
    &verb::PAXOS_PROPOSE,
    &verb::PAXOS_PROPOSE,
    &verb::CONDITIONAL_UPDATE,
    &verb::COUNTER_UPDATE,
    &verb::WRITE,
    &verb::WRITE,
];

/// One replica or three, and either commit log mode.
pub(crate) fn variant(seed: u64) -> Variant {
    let mut rng = SeededRng::new(seed).fork("variant");
    Variant {
        replication_factor: if rng.one_in(4) { 1 } else { 3 },
        sync: if rng.one_in(2) {
            SyncMode::Periodic(Duration::from_secs(10))
        } else {
            SyncMode::Batch
        },
        ..Variant::DEFAULT
    }
}

/// Whether a SERIAL read decides every earlier write with an unknown outcome. Nothing stops a request that is still on its way
/// to the only replica, or to a Raft leader.
pub(crate) fn reads_settle_writes(world: &World) -> bool {
    world.least_factor.get() > 1 && !world.variant.is_strong
}

pub(crate) fn commit_level(rng: &mut SeededRng) -> Consistency {
    [Consistency::Any, Consistency::One, Consistency::Quorum][rng.index(3)]
}

/// Orders the beginnings and ends of requests.
#[derive(Default)]
pub(crate) struct Ticks(Cell<i32>);

impl Ticks {
    pub(crate) fn next(&self) -> i32 {
        self.0.replace(self.0.get() + 1)
    }
}

/// What a client is told of a conditional write.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Outcome {
    Applied,
    /// With the cells that the conditions have found.
    NotApplied(Cells),
    /// It was not applied, and never will be.
    Failed,
    Unknown,
}

impl Outcome {
    /// The errors of a strongly consistent table are taken at their word.
    pub(crate) fn of_plain_write(response: Result<Cells, ClientError>) -> Self {
        match response {
            Ok(_) => Self::Applied,
            Err(error)
                if error.code().is_none()
                    || error.to_string().contains("may have been applied") =>
            {
                Self::Unknown
            }
            Err(_) => Self::Failed,
        }
    }

    pub(crate) fn of(response: Result<Cells, ClientError>) -> Self {
        let error = match response {
            Ok(cells) if cells[0] == [1] => return Self::Applied,
            Ok(mut cells) => {
                // Each row begins with `[applied]`.
                cells.retain(|cell| *cell != [0]);
                return Self::NotApplied(cells);
            }
            Err(ClientError::Stream(_)) => return Self::Unknown,
            Err(ClientError::Server(rejection)) => rejection.error,
            Err(other) => panic!("{other}"),
        };
        if let ErrorKind::WriteTimeout {
            write_type: WriteType::Simple,
            ..
        }
        | ErrorKind::WriteFailure {
            write_type: WriteType::Simple,
            ..
        } = error.kind
        {
            return Self::Applied;
        }
        if let ErrorKind::WriteFailure {
            write_type: WriteType::View,
            ..
        } = error.kind
        {
            return Self::Unknown;
        }
        assert_ne!(error.kind.code(), ErrorCode::ServerError, "{error:?}");
        if error.kind.code() == ErrorCode::WriteTimeout
            && !error.message.contains("timed out and was not applied")
        {
            Self::Unknown
        } else {
            Self::Failed
        }
    }
}

/// Runs a request through this node, and now and then up to three more through any nodes at the same time.
pub(crate) async fn burst(
    world: &World,
    node: usize,
    rng: &mut SeededRng,
    request: impl AsyncFn(usize, &mut SeededRng),
) {
    let mut requests = vec![(node, SeededRng::new(rng.next_u64()))];
    if rng.one_in(3) {
        for _ in 0..=rng.below(3) {
            requests.push((
                rng.index(world.hosts().len()),
                SeededRng::new(rng.next_u64()),
            ));
        }
    }
    requests.retain(|(node, _)| world.host(*node).shared().is_some());
    join_all(requests.into_iter().map(async |(node, mut rng)| {
        sleep(Duration::from_millis(rng.below(4))).await;
        request(node, &mut rng).await;
    }))
    .await;
}

/// Half of the faults are the common ones.
pub(crate) async fn inject_fault(kind: &str, world: &World, rng: &mut SeededRng) {
    if kind != "all" || rng.one_in(2) {
        return faults::inject(kind, world, false, rng).await;
    }
    let (victim, form) = (rng.index(world.hosts().len()), rng.below(12));
    let (host, verb) = (&world.host(victim), VERBS[rng.index(VERBS.len())]);
    tracing::info!(victim, form, verb.name, "injecting update fault");
    match form {
        0 | 3 => die_at(host, verb, rng).await,
        1 | 4 | 5 => {
            // Others may get what this node has not synced.
            host.stall.hold(Duration::from_secs(1));
            sleep(random_duration(rng, 900)).await;
            host.kill();
        }
        6 if rng.one_in(2) => world.hosts().iter().for_each(|host| host.kill()),
        6 | 7 => move_tablets(host, rng).await,
        _ => disturb_verb(world, verb, rng).await,
    }
}

/// For a while, most nodes lose or delay the messages of one verb.
pub(crate) async fn disturb_verb(world: &World, verb: &Verb, rng: &mut SeededRng) {
    let point = if rng.one_in(2) {
        verb.send_point
    } else {
        verb.receive_point
    };
    let mut guards = Vec::new();
    for node in world.serving() {
        let action = match rng.below(4) {
            0 => continue,
            1 => Action::Delay(random_duration(rng, 50)),
            _ => Action::Fail,
        };
        guards.push(
            node.env
                .injections
                .enable_within(point.name, action, Times::Always, Parameters::new())
                .unwrap(),
        );
    }
    sleep(random_duration(rng, 2_500)).await;
}

/// Gives the tablets of the first few partitions to the next shard.
pub(crate) async fn move_tablets(host: &Host, rng: &mut SeededRng) {
    let Some(node) = host.shared() else { return };
    let state = node.published.load();
    let Some(table) = state.schema.table("k", "t") else {
        return;
    };
    let (id, shards) = (state.local.host_id, state.local.shards);
    for key in 0..3_i32 {
        let token = table.token(&PartitionKey::from_components(&[&key.to_be_bytes()]).unwrap());
        let from = state
            .tablets
            .get(table.id)
            .and_then(|map| map.shard_on(id, shards, token));
        let Some(from) = from.filter(|_| shards > 1) else {
            continue;
        };
        let wanted = TabletMove {
            keyspace: "k".to_owned(),
            table: "t".to_owned(),
            token,
            from: (id, from),
            to: (id, ShardId((from.0 + 1) % shards)),
        };
        // A node that is killed meanwhile never responds.
        let moved = timeout(Duration::from_secs(1), messina::move_tablet(&node, &wanted)).await;
        tracing::info!(?moved, key, "moved tablet");
        sleep(random_duration(rng, 200)).await;
    }
}
