//! Statements that change two partitions under a constraint. Each must change both or none.

use std::cell::{Cell, RefCell};

use node_env::{Rng as _, SeededRng};

use super::context::{Client, Failure, insist, int};

const TABLE: &str = "k.pairs";

/// The first partition of a pair always has so much more than the second, so that only one of them violates the constraint.
const DIFFERENCE: i32 = 1_000;

/// It is so low that many debits are refused.
const OPENING_BALANCE: i32 = 10;
const AMOUNT_MAX: u64 = 8;

/// Each of the two clients of a round sends so many statements.
const REQUESTS: usize = 6;

/// The pairs of partitions, of which each round has a new one.
pub struct Pairs {
    rounds: Cell<i32>,
}

/// What the clients of a round were told.
struct Round {
    first: i32,
    /// The amounts that were added, and those that may have been.
    applied: Cell<i32>,
    unknown: RefCell<Vec<i32>>,
}

impl Round {
    async fn run_client(&self, client: &dyn Client, seed: u64) {
        let (mut rng, first) = (SeededRng::new(seed), self.first);
        for _ in 0..REQUESTS {
            let size = i32::try_from(rng.between(1, AMOUNT_MAX)).unwrap();
            let (sign, amount) = if rng.one_in(3) {
                ('+', size)
            } else {
                ('-', -size)
            };
            let second = first + 1;
            let update =
                format!("UPDATE {TABLE} SET v = v {sign} {size} WHERE p IN ({first}, {second})");
            match client.run(&update).await {
                Ok(_) => self.applied.set(self.applied.get() + amount),
                Err(Failure::Invalid(why)) => assert!(
                    amount < 0 && why.contains("constraint"),
                    "{update} is refused: {why}"
                ),
                Err(Failure::NotApplied(_)) => {}
                Err(Failure::Unknown(_)) => self.unknown.borrow_mut().push(amount),
            }
            self.read(client).await;
        }
    }

    /// Checks the pair, and returns the balance of its second partition.
    async fn read(&self, client: &dyn Client) -> Option<i32> {
        let (first, second) = (self.first, self.first + 1);
        let select = format!(
            "BEGIN TRANSACTION LET a = (SELECT v FROM {TABLE} WHERE p = {first}); \
             LET b = (SELECT v FROM {TABLE} WHERE p = {second}); SELECT a.v, b.v; COMMIT TRANSACTION"
        );
        let rows = client.run(&select).await.ok()?;
        let (high, low) = (int(&rows[0][0]).unwrap(), int(&rows[0][1]).unwrap());
        assert!(
            low >= 0 && high == low + DIFFERENCE,
            "the partitions {first} and {second} have {high} and {low}"
        );
        Some(low)
    }

    /// The balance must be the sum of what was acknowledged, and of some of the statements with an unknown outcome.
    fn check_balance(&self, balance: i32) {
        let mut possible = vec![OPENING_BALANCE + self.applied.get()];
        for amount in self.unknown.borrow().iter() {
            let with = Vec::from_iter(possible.iter().map(|sum| sum + amount));
            possible.extend(with);
        }
        assert!(
            possible.contains(&balance),
            "the partition {} has {balance}, and none of {possible:?}",
            self.first + 1
        );
    }
}

impl Pairs {
    /// Creates their table. The keyspace `k` must exist.
    pub async fn create(client: &dyn Client) -> Self {
        let create = format!(
            "CREATE TABLE IF NOT EXISTS {TABLE} (p int PRIMARY KEY, v int CHECK v >= 0) \
             WITH transactional_mode = 'full'"
        );
        insist(client, &create).await;
        Self {
            rounds: Cell::new(0),
        }
    }

    /// Opens a pair, and has several clients change and read it. It may be cancelled.
    ///
    /// # Panics
    /// A statement has changed only one partition, or its outcome is not what its client was told.
    pub async fn run_round(&self, client: &dyn Client, rng: &mut SeededRng) {
        let first = 2 * self.rounds.replace(self.rounds.get() + 1);
        for (p, v) in [
            (first, OPENING_BALANCE + DIFFERENCE),
            (first + 1, OPENING_BALANCE),
        ] {
            let open = format!("UPDATE {TABLE} SET v = {v} WHERE p = {p}");
            if client.run(&open).await.is_err() {
                return;
            }
        }
        let round = Round {
            first,
            applied: Cell::new(0),
            unknown: RefCell::default(),
        };
        let [a, b] = [(); 2].map(|()| round.run_client(client, rng.next_u64()));
        tokio::join!(a, b);
        if let Some(balance) = round.read(client).await {
            round.check_balance(balance);
        }
    }
}
