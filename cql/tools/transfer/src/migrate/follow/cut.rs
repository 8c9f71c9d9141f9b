//! Finds a consistent cut through the feeds of strongly consistent tables, without a clock.
//!
//! Each table has a frontier of its own, and that of an idle one stands still. A transaction that is below the highest
//! frontier in one table may be above the frontier of another, so those are asked again until none of them moves.

use futures_util::{StreamExt, TryStreamExt, stream};

use crate::fault::Fault;
use crate::feed::position::Position;
use crate::migrate::statements::REQUESTS;

/// Among many tables some one always moves, so after so many rounds the rest commit the time of their clocks.
const QUIET_ROUNDS: u32 = 3;

/// The frontiers, and the microsecond up to which they form a cut. It has every transaction that was committed before the call.
/// `frontier` asks a table, and is told whether to raise it first.
pub(super) async fn find(
    tables: usize,
    frontier: impl AsyncFn(usize, bool) -> Result<Position, Fault>,
) -> Result<(Vec<Position>, i64), Fault> {
    let ask = async |tables: Vec<usize>, raises| -> Result<Vec<(usize, Position)>, Fault> {
        let answers = stream::iter(tables).map(async |at| Ok((at, frontier(at, raises).await?)));
        answers.buffered(REQUESTS).try_collect().await
    };
    let first = ask(Vec::from_iter(0..tables), false).await?;
    let mut frontiers = Vec::from_iter(first.into_iter().map(|(_, position)| position));
    let time = frontiers.iter().map(Position::micros).max().unwrap_or(0);
    let mut rounds = 0;
    loop {
        let behind = frontiers.iter().enumerate();
        let behind = behind.filter_map(|(at, own)| (own.micros() < time).then_some(at));
        let mut has_moved = false;
        for (at, position) in ask(behind.collect(), rounds == QUIET_ROUNDS).await? {
            let own = frontiers.get_mut(at).expect("it was asked for");
            has_moved |= position.micros() != own.micros();
            *own = position;
        }
        if !has_moved {
            return Ok((frontiers, time));
        }
        rounds += 1;
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use super::*;

    #[tokio::test]
    async fn a_transaction_between_two_answers_is_in_the_cut_with_all_its_tables() {
        // The first table is ahead. A transaction at 20 writes to the others just after the second has answered again.
        let answers = RefCell::new([vec![50], vec![10, 10, 20, 20], vec![10, 20, 20, 20]]);
        let frontier = async |table: usize, _| {
            let time: i64 = answers.borrow_mut()[table].remove(0);
            Ok(Position([&[1][..], &time.to_be_bytes()].concat().into()))
        };
        let (frontiers, time) = find(3, frontier).await.unwrap();
        let times = Vec::from_iter(frontiers.iter().map(Position::micros));
        assert_eq!((times, time), (vec![50, 20, 20], 50));
    }
}
