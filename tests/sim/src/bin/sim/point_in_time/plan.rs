//! What a seed does. It follows from the seed alone, so a search can skip the seeds that cannot meet its bug.

use node_env::{Rng as _, SeededRng};

/// What happens to the cluster while it archives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Event {
    Columns,
    Truncation,
    Drop,
    Join,
    Moves,
    Kill,
    PowerLoss,
    Replacement,
    Isolation,
    FullSpools,
    Undelivered,
}

const EVENTS: [(Event, &str); 11] = [
    (Event::Columns, "columns"),
    (Event::Truncation, "truncation"),
    (Event::Drop, "drop"),
    (Event::Join, "join"),
    (Event::Moves, "moves"),
    (Event::Kill, "kill"),
    (Event::PowerLoss, "power-loss"),
    (Event::Replacement, "replacement"),
    (Event::Isolation, "isolation"),
    (Event::FullSpools, "full-spools"),
    (Event::Undelivered, "undelivered"),
];

/// Where the rows are restored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Target {
    SameCluster,
    NewCluster,
    /// A new cluster, which also gets the last time that the first one has archived.
    AfterDestruction,
}

#[derive(Debug)]
pub(crate) struct Plan {
    pub(crate) seed: u64,
    pub(crate) nodes: u8,
    pub(crate) events: [Event; 3],
    pub(crate) target: Target,
    /// No clock is further from the true time.
    pub(crate) skew_micros: i64,
    pub(crate) interval_seconds: u32,
    pub(crate) has_outage: bool,
    pub(crate) has_view: bool,
    pub(crate) is_encrypted: bool,
}

impl Plan {
    pub(crate) fn of(seed: u64) -> Self {
        let mut rng = SeededRng::new(seed).fork("point in time");
        let events = [(); 3].map(|()| EVENTS[rng.index(EVENTS.len())].0);
        // A tablet can move only to a node that lacks it, and only such a node has the only copy of a write in a hint.
        let needs_spare = events.contains(&Event::Moves) || events.contains(&Event::Undelivered);
        Self {
            seed,
            nodes: 3 + u8::from(rng.one_in(4) || needs_spare),
            events,
            target: match rng.below(4) {
                0 => Target::NewCluster,
                1 => Target::AfterDestruction,
                _ => Target::SameCluster,
            },
            skew_micros: [0, 0, 100_000, 2_000_000][rng.index(4)],
            interval_seconds: [60, 86_400][rng.index(2)],
            has_outage: rng.one_in(3),
            has_view: rng.one_in(4),
            // `Machine::choose_keyring` takes the same seeds.
            is_encrypted: seed % 3 == 2,
        }
    }

    pub(crate) fn has(&self, event: Event) -> bool {
        self.events.contains(&event)
    }

    /// Each word of `--with`, and whether this plan has it.
    fn marked_words(&self) -> Vec<(&'static str, bool)> {
        let mut words = Vec::from(EVENTS.map(|(event, word)| (word, self.has(event))));
        words.extend([
            ("same-cluster", self.target == Target::SameCluster),
            ("new-cluster", self.target != Target::SameCluster),
            ("destruction", self.target == Target::AfterDestruction),
            ("skew", self.skew_micros > 0),
            ("location-outage", self.has_outage),
            ("view", self.has_view),
            ("encryption", self.is_encrypted),
        ]);
        words
    }

    pub(crate) fn vocabulary() -> Vec<&'static str> {
        let words = Self::of(0).marked_words();
        words.into_iter().map(|(word, _)| word).collect()
    }

    pub(crate) fn has_all(&self, wanted: &[&str]) -> bool {
        let words = self.marked_words();
        let is_there = |word: &str| words.iter().any(|one| one.1 && one.0 == word);
        wanted.iter().copied().all(is_there)
    }
}
