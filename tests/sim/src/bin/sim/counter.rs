//! A counter has every acknowledged increment, no refused one, and none twice.
//!
//! Each increment of a counter is another power of two, so a total shows which ones it has.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;

use cql_protocol::ErrorCode;
use cql_types::Consistency::{self, All, Quorum};
use messina_tests::client::ClientError;
use node_env::{Rng as _, SeededRng};
use node_storage::SyncMode;

use crate::scenario::Workload;
use crate::update::{self, burst};
use crate::world::{Variant, World};

/// After so many increments the next partition is used.
const BITS: usize = 62;

/// Partitions take turns: one row, which replicas read in one poll; a static column; two rows, incremented by a batch.
const KINDS: usize = 3;

/// Sets of increments.
#[derive(Default, Clone, Copy)]
struct Increments {
    /// Sent, and not refused.
    possible: i64,
    acknowledged: i64,
    /// Acknowledged or read at QUORUM.
    on_quorum: i64,
}

#[derive(Default)]
pub(crate) struct Counters {
    sent: [Cell<usize>; KINDS],
    partitions: RefCell<BTreeMap<usize, Increments>>,
}

impl Counters {
    fn change<T>(&self, key: usize, change: impl FnOnce(&mut Increments) -> T) -> T {
        change(self.partitions.borrow_mut().entry(key).or_default())
    }

    fn key(&self, kind: usize) -> usize {
        self.sent[kind].get() / BITS * KINDS + kind
    }

    async fn increment(&self, world: &World, node: usize, kind: usize, level: Consistency) -> bool {
        let (key, bit) = (self.key(kind), 1_i64 << (self.sent[kind].get() % BITS));
        self.sent[kind].update(|sent| sent + 1);
        let row = |c| format!("UPDATE k.t SET n = n + {bit} WHERE p = {key} AND c = {c}");
        let statement = match kind {
            0 => row(0),
            1 => format!("UPDATE k.t SET s = s + {bit} WHERE p = {key}"),
            _ => format!("BEGIN COUNTER BATCH {}; {} APPLY BATCH", row(0), row(1)),
        };
        self.change(key, |known| known.possible |= bit);
        let response = world.request(node, level, &statement).await;
        self.change(key, |known| {
            match response.as_ref().map_err(ClientError::code) {
                Ok(_) => {
                    known.acknowledged |= bit;
                    known.on_quorum |= if level == Quorum { bit } else { 0 };
                }
                Err(None | Some(ErrorCode::WriteTimeout | ErrorCode::WriteFailure)) => {}
                Err(Some(_)) => known.possible &= !bit,
            }
        });
        response.is_ok()
    }

    async fn read(&self, world: &World, node: usize, key: usize, level: Consistency) -> bool {
        let least = self.change(key, |known| {
            known.on_quorum | if level == All { known.acknowledged } else { 0 }
        });
        let select = format!("SELECT s, n FROM k.t WHERE p = {key}");
        let Ok(cells) = world.request(node, level, &select).await else {
            return false;
        };
        let totals = Vec::from_iter(
            cells
                .into_iter()
                .map(|cell| i64::from_be_bytes(cell.try_into().unwrap())),
        );
        let total = totals.first().copied().unwrap_or(0);
        assert!(
            totals.iter().all(|other| *other == total),
            "a batch is torn: {totals:?}"
        );
        assert_eq!(least & !total, 0, "counter {key} has lost increments");
        self.change(key, |known| {
            assert_eq!(
                total & !known.possible,
                0,
                "counter {key} has increments that were refused, or has some twice"
            );
            known.on_quorum |= total;
        });
        true
    }
}

impl Workload for Counters {
    const COLUMNS: Option<&str> =
        Some("p int, c int, s counter STATIC, n counter, PRIMARY KEY (p, c)");

    /// In periodic mode a power loss takes increments, as it does other writes.
    fn variant(seed: u64) -> Variant {
        Variant {
            sync: SyncMode::Batch,
            ..update::variant(seed)
        }
    }

    async fn inject_fault(&self, kind: &str, world: &World, rng: &mut SeededRng) {
        update::inject_fault(kind, world, rng).await;
    }

    async fn act(&self, world: &World, node: usize, rng: &mut SeededRng) {
        let kind = rng.index(KINDS);
        burst(world, node, rng, async |node, rng| {
            match rng.below(6) {
                0 => self.read(world, node, self.key(kind), Quorum).await,
                1 | 2 => {
                    self.increment(world, node, kind, world.durable_level())
                        .await
                }
                _ => self.increment(world, node, kind, Quorum).await,
            };
        })
        .await;
    }

    async fn check(&self, world: &World) {
        for kind in 0..KINDS {
            assert!(
                self.increment(world, kind, kind, Quorum).await,
                "updates did not resume"
            );
        }
        let keys = Vec::from_iter(self.partitions.borrow().keys().copied());
        for key in keys {
            assert!(self.read(world, 0, key, All).await, "reads did not resume");
        }
    }
}
