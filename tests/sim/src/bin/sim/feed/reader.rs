//! A consumer that asks any node for pages of any size, and now and then restarts from a position that it has saved.

use std::ops::RangeInclusive;
use std::time::Duration;

use cql_protocol::ErrorCode;
use cql_types::Consistency::{One, Quorum};
use messina_sim::changes::{Page, Position};
use node_env::{Deadline, Rng as _, SeededRng};
use tokio::time::sleep;

use super::history::{Change, History};
use crate::world::TIMEOUT;

/// The pages of one turn, unless it catches up sooner.
const PAGES: usize = 4;

pub(super) struct Reader<'a> {
    history: &'a History<'a>,
    tokens: RangeInclusive<i64>,
    /// What it has got. On a strongly consistent table, a restart must give the same again.
    changes: Vec<Change>,
    /// The positions of all rows so far, each with the number of changes that it is behind.
    saved: Vec<(Position, usize)>,
}

impl<'a> Reader<'a> {
    pub(super) fn new(history: &'a History<'a>, tokens: RangeInclusive<i64>) -> Self {
        Self {
            history,
            tokens,
            changes: Vec::new(),
            saved: vec![(Position::default(), 0)],
        }
    }

    fn place(&self) -> &(Position, usize) {
        self.saved.last().unwrap()
    }

    pub(super) async fn act(&mut self, rng: &mut SeededRng) {
        if self.saved.len() > 1 && rng.one_in(3) {
            self.restart(rng);
        }
        for _ in 0..PAGES {
            let limit = [1, 2, 5, 20, 1_000][rng.index(5)];
            if !matches!(self.read(limit, rng).await, Ok(1..)) {
                break;
            }
        }
    }

    fn restart(&mut self, rng: &mut SeededRng) {
        // A restart from far back would fill the gaps that the test is looking for.
        let lost = 1 + rng.index((self.saved.len() - 1).min(12));
        self.saved.truncate(self.saved.len() - lost);
        if !self.history.world.variant.is_strong {
            self.changes.truncate(self.place().1);
        }
        self.history.world.count("restarts of readers");
    }

    /// Returns the number of rows with changes.
    async fn read(&mut self, limit: usize, rng: &mut SeededRng) -> Result<usize, String> {
        let world = self.history.world;
        let node = self.history.any_node(rng).ok_or("all nodes are down")?;
        let range = match self.tokens.clone().into_inner() {
            (i64::MIN, i64::MAX) => String::new(),
            (first, last) => format!(" AND token >= {first} AND token <= {last}"),
        };
        let (select, timeout) = (
            Page::select(&self.place().0),
            ["300ms", "600ms", "3s"][rng.index(3)],
        );
        let select = format!("{select}{range} LIMIT {limit} USING TIMEOUT {timeout}");
        let response = world
            .request_rows(node, [One, Quorum][rng.index(2)], &select)
            .await;
        let page = Page::parse(response.map_err(|error| {
            let is_final = matches!(
                error.code(),
                Some(ErrorCode::Invalid | ErrorCode::SyntaxError)
            );
            assert!(!is_final, "{select}: {error}");
            world.count("failed pages");
            error.to_string()
        })?);
        world.count("pages");
        let count = page.rows.len();
        self.consume(page);
        Ok(count)
    }

    fn consume(&mut self, page: Page) {
        if page.rows.is_empty() {
            self.save(page.end, self.place().1);
        }
        for group in page
            .rows
            .chunk_by(|a, b| a.0.transaction() == b.0.transaction())
        {
            let (rows, mut positions): (Vec<_>, Vec<_>) = group.iter().cloned().unzip();
            let (changes, before) = (self.history.changes(&rows), self.place().1);
            if self.history.world.variant.is_strong {
                self.history.check_transaction(&changes, &self.tokens);
                let position = &self.place().0;
                assert!(
                    position.micros() <= rows[0].micros(),
                    "{position} is followed by the earlier {rows:?}"
                );
            }
            let last = positions.pop().unwrap();
            let mut done = before;
            for (index, position) in positions.into_iter().enumerate() {
                // A write can be followed at once by its copy, which has a position of its own.
                if !self.history.world.variant.is_strong && position != self.place().0 {
                    done = before + rows[..=index].iter().filter(|row| row.is_last).count();
                }
                self.save(position, done);
            }
            self.save(last, before + changes.len());
            for (index, change) in (before..).zip(changes) {
                match self.changes.get(index) {
                    Some(known) => assert_eq!(*known, change, "the feed differs after a restart"),
                    None => self.changes.push(change),
                }
            }
        }
    }

    fn save(&mut self, position: Position, changes: usize) {
        let last = &self.place().0;
        assert!(
            last.micros() <= position.micros(),
            "the feed goes back from {last} to {position}"
        );
        self.saved.push((position, changes));
    }

    /// Reads the rest from a cluster that has acknowledged no write since `end`, and returns all changes.
    pub(super) async fn finish(mut self, end: i64, rng: &mut SeededRng) -> Vec<Change> {
        let (deadline, is_strong) = (
            Deadline::after(TIMEOUT),
            self.history.world.variant.is_strong,
        );
        if self.saved.len() > 1 && rng.one_in(2) {
            self.restart(rng);
        }
        loop {
            let response = self.read([5, 20, 1_000][rng.index(3)], rng).await;
            assert!(
                !deadline.has_passed(),
                "the feed does not end: {response:?}"
            );
            match response {
                Ok(0) if is_strong || self.place().0.micros() > end => break,
                Ok(1..) => {}
                Ok(0) | Err(_) => sleep(Duration::from_secs(1)).await,
            }
        }
        assert_eq!(
            self.place().1,
            self.changes.len(),
            "the feed is shorter after a restart"
        );
        self.changes
    }
}
