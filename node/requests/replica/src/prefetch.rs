//! How far a page reads ahead. A [wave](crate::wave) takes as many keys or ranges as are likely to fit into the page, judging
//! by those that it has read so far. Pure.

use cql_mutation::{PageLimit, Partitions, ReadCommand};

use crate::read_routing::ReadPart;
use crate::wave::{Outcome, VISITS_MAX, WaveSize};

/// The most keys of the first wave, which knows nothing of their partitions.
const FIRST_KEYS_MAX: u64 = 256;

/// The most keys of a wave. Those of this shard may all be looked up in one poll.
const KEYS_MAX: u64 = 1_024;

/// The most keys of one request, so that storage copies them from its memtables in one round.
const REQUEST_KEYS_MAX: u64 = 128;

/// A wave is at most so many times as large as the one before.
const GROWTH: u64 = 4;

/// What a page has learned about its parts. Sizes count keys, or ranges.
pub(crate) struct Prefetch {
    /// The limits of the whole page.
    page: PageLimit,
    /// The largest size of the next wave.
    size: u64,
    /// The size of the parts that the page has read.
    done: u64,
    /// The number of parts that are read alone before the next wave.
    pause: u64,
    /// The pause after the next wave that is of no use.
    backoff: u64,
}

impl Prefetch {
    /// For a page with these limits.
    pub(crate) fn new(command: &ReadCommand, page: PageLimit) -> Self {
        let (size, pause) = match command.partitions {
            // Most keys have a row, so a low limit needs few of them.
            Partitions::Keys(_) => {
                let rows = page.rows.min(command.rows_left());
                (rows.min(page.visits / 4).clamp(1, FIRST_KEYS_MAX), 0)
            }
            // The first range shows whether one is enough.
            Partitions::Range { .. } => (GROWTH, 1),
        };
        Self {
            page,
            size,
            done: 0,
            // The rest of a part that an earlier page has begun says little about the others.
            pause: if command.resume.is_some() { 2 } else { pause },
            backoff: 2,
        }
    }

    /// The size of the next wave, or `None` if the next part is read alone. `left` remains of the page, the wave must stay
    /// below `room`, and a response ends after so many `visits`.
    pub(crate) fn next_wave(
        &mut self,
        left: PageLimit,
        room: PageLimit,
        visits: u64,
    ) -> Option<WaveSize> {
        if self.pause > 0 {
            self.pause -= 1;
            return None;
        }
        let size = self.size;
        self.size = (size * GROWTH).min(KEYS_MAX);
        let fitting = |space: u64, used: u64| {
            let scaled = space.saturating_sub(1).saturating_mul(self.done);
            scaled.checked_div(used).unwrap_or(u64::MAX)
        };
        let visited = self.page.visits - left.visits;
        let total = size
            .min(fitting(room.rows, self.page.rows - left.rows))
            .min(fitting(room.bytes, self.page.bytes - left.bytes))
            .min(fitting(room.visits.min(VISITS_MAX), visited));
        (total > 1).then(|| WaveSize {
            total,
            request: fitting(visits, visited).min(REQUEST_KEYS_MAX),
        })
    }

    /// Whether the page has a limit of visits.
    pub(crate) fn counts_visits(&self) -> bool {
        self.page.visits != u64::MAX
    }

    /// Notes a part that is read alone.
    pub(crate) fn note_part(&mut self, part: &ReadPart) {
        if part.resume.is_none() {
            self.done += part.size();
        }
    }

    /// Notes how a wave has ended, and the size of the parts that it has completed.
    pub(crate) fn note_wave(&mut self, outcome: Outcome, size: u64) {
        self.done += size;
        match outcome {
            Outcome::Complete => {}
            Outcome::Cut if size > 0 => (self.size, self.pause) = (size, 1),
            Outcome::Cut => {
                self.size = self.size.div_ceil(GROWTH * GROWTH);
                self.pause = self.backoff;
                self.backoff = self.backoff.saturating_mul(2);
            }
            Outcome::Indivisible { fitting } => {
                // One part is read alone first, so the same wave would reach too far again.
                (self.size, self.pause) = (fitting.div_ceil(2).max(1), self.backoff / 2);
                self.backoff = self.backoff.saturating_mul(2);
            }
            Outcome::Late => self.pause = u64::MAX,
        }
    }
}
