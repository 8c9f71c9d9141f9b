//! Transfers between accounts. An account has its balance in `v`, and the IDs of its transfers in `l`.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use list_append::Outcome;
use node_env::{Rng as _, SeededRng};

use super::context::{COMMITS, Client, Context, Row, choose, elements, insist, int, transaction};

/// The table, partition and row of each account.
const ROWS: [(usize, i32, i32); 4] = [(0, 10, 0), (0, 11, 0), (0, 12, 0), (1, 13, 0)];
const ACCOUNTS: usize = ROWS.len();

/// It is so low that some transfers lack the funds.
const OPENING_BALANCE: i32 = 100;
const AMOUNT_MAX: u64 = 60;

#[derive(Debug)]
struct Transfer {
    from: usize,
    to: usize,
    amount: i32,
    outcome: Outcome,
}

pub(super) struct Bank {
    context: Rc<Context>,
    accounts: [Row; ACCOUNTS],
    transfers: RefCell<BTreeMap<u64, Transfer>>,
}

impl Bank {
    pub(super) fn new(context: Rc<Context>) -> Self {
        Self {
            accounts: ROWS.map(|row| context.row(row)),
            transfers: RefCell::default(),
            context,
        }
    }

    pub(super) async fn open(&self, client: &dyn Client) {
        let deposit = format!("v = {OPENING_BALANCE}");
        let writes = self.accounts.map(|account| account.update(&deposit));
        let once = transaction(&self.accounts[..1], Some("r0.v IS NULL"), &writes);
        insist(client, &once).await;
    }

    pub(super) async fn transfer(&self, client: &dyn Client, rng: &mut SeededRng) {
        let (id, pair) = (self.context.tick(), choose(rng, 2, ACCOUNTS));
        let amount = i32::try_from(rng.between(1, AMOUNT_MAX)).unwrap();
        let record = |outcome| {
            let transfer = Transfer {
                from: pair[0],
                to: pair[1],
                amount,
                outcome,
            };
            self.transfers.borrow_mut().insert(id, transfer);
        };
        let (from, to) = (self.accounts[pair[0]], self.accounts[pair[1]]);
        let mut writes = vec![
            from.update(&format!("v -= {amount}, l = l + [{id}]")),
            to.update(&format!("v += {amount}, l = l + [{id}]")),
        ];
        if let Some(table) = self.context.setup.scratch_table.filter(|_| rng.one_in(2)) {
            writes.push(Row { table, ..from }.update("v = 0"));
        }
        let statement = transaction(&[from], Some(&format!("r0.v >= {amount}")), &writes);
        record(Outcome::Unknown);
        let (mut outcome, response) = self.context.send(client, "transfers", &statement).await;
        match response {
            Ok(rows) if int(&rows[0][0]) < Some(amount) => outcome = Outcome::Aborted,
            Ok(_) => self.context.count(COMMITS),
            Err(_) => {}
        }
        record(outcome);
    }

    pub(super) async fn audit(&self, client: &dyn Client) {
        let (start, select) = (self.context.tick(), transaction(&self.accounts, None, &[]));
        if let (_, Ok(rows)) = self.context.send(client, "audits", &select).await {
            self.check(&rows[0], start);
        }
    }

    pub(super) async fn finish(&self, client: &dyn Client) {
        self.check_copy(client, self.context.tick()).await;
    }

    /// It also writes each account, which no lock may prevent.
    pub(super) async fn check_copy(&self, client: &dyn Client, since: u64) {
        let writes = self.accounts.map(|account| account.update("v += 0"));
        let rows = insist(client, &transaction(&self.accounts, None, &writes)).await;
        self.check(&rows[0], since);
    }

    /// Takes `v` and `l` of each account, which must have the transfers that were acknowledged before the time `since`.
    fn check(&self, cells: &[Option<Vec<u8>>], since: u64) {
        let balances = Vec::from_iter(cells.chunks(2).filter_map(|cells| int(&cells[0])));
        let ledgers = Vec::from_iter(cells.chunks(2).map(|cells| elements(&cells[1])));
        let mut expected = [OPENING_BALANCE; ACCOUNTS];
        self.context.require(
            balances.iter().sum::<i32>() == expected.iter().sum::<i32>(),
            format_args!("the sum of {balances:?} has changed, after the transfers {ledgers:?}"),
        );
        for (id, transfer) in self.transfers.borrow().iter() {
            let times_in =
                |account: usize| ledgers[account].iter().filter(|one| *one == id).count();
            let times = [transfer.from, transfer.to].map(times_in);
            let allowed = match transfer.outcome {
                Outcome::Committed(end) if end < since => 1..=1,
                Outcome::Committed(_) | Outcome::Unknown => 0..=1,
                Outcome::Aborted => 0..=0,
            };
            self.context.require(
                times[0] == times[1] && allowed.contains(&times[0]),
                format_args!("at {since}, {id} is {times:?} times in its accounts: {transfer:?}"),
            );
            if times[0] == 1 {
                expected[transfer.from] -= transfer.amount;
                expected[transfer.to] += transfer.amount;
            }
        }
        self.context.require(
            balances == expected && balances.iter().all(|balance| *balance >= 0),
            format_args!("the balances are {balances:?}, and {ledgers:?} give {expected:?}"),
        );
    }
}
