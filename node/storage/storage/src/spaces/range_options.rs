//! The table options `compaction`, `compression` and `bloom_filter_fp_chance`, as options of the engine's key ranges.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::atomic::{AtomicBool, Ordering};

use backend::{CompactionStrategy, Compression, RangeHooks, RangeOptions};
use cql_schema::TableOptions;
use cql_types::{Space, Token};
use parking_lot::{Mutex, RwLock};

use super::repair_marks::RepairMarks;
use super::tablets::{TabletBoundaries, position_of};
use crate::layout::key::{SpaceToken, first_key};

/// What an engine may know of the node's key space.
#[derive(Default)]
pub(crate) struct KeyRanges {
    pub(crate) tablets: TabletBoundaries,
    pub(crate) repair_marks: RepairMarks,
    /// The options of each space that has a table.
    spaces: Mutex<BTreeMap<Space, RangeOptions>>,
    /// The spaces at which the options change. Those before the first have the defaults.
    changes: RwLock<BTreeMap<Space, RangeOptions>>,
    is_ready: AtomicBool,
}

fn range_options(table: &TableOptions) -> RangeOptions {
    let (mut options, fanout) = (RangeOptions::default(), table.compaction_fanout());
    options.compaction = match table.compaction_window_seconds() {
        _ if !table.is_compaction_enabled() => CompactionStrategy::Disabled,
        Some(window_seconds) => CompactionStrategy::TimeWindow {
            fanout,
            window_seconds,
        },
        None => CompactionStrategy::Tiered { fanout },
    };
    options.compression = match table.zstd_level() {
        Some(level) => Compression::Zstd { level },
        None if table.is_compressed() => Compression::Lz4,
        None => Compression::None,
    };
    options.block_bytes = table.chunk_bytes();
    options.filter_false_positive_rate = table.bloom_filter_fp_chance;
    options
}

impl KeyRanges {
    /// Takes the options of some spaces from their tables; returns whether those of any key have changed.
    pub(crate) fn define<'a>(
        &self,
        tables: impl Iterator<Item = (Space, &'a TableOptions)>,
    ) -> bool {
        let (mut spaces, mut is_changed) = (self.spaces.lock(), false);
        for (space, table) in tables.filter(|(space, _)| *space < Space::DYNAMIC_END) {
            let options = range_options(table);
            if spaces.insert(space, options) != Some(options) {
                is_changed |= self.publish(&spaces, space);
            }
        }
        is_changed
    }

    /// Says that the options and tablets of all tables have been given.
    pub(crate) fn set_ready(&self) {
        self.is_ready.store(true, Ordering::SeqCst);
    }

    /// Forgets spaces that are dead.
    pub(crate) fn forget(&self, dead: &[Space]) {
        self.tablets.forget(dead);
        let mut spaces = self.spaces.lock();
        for space in dead {
            if spaces.remove(space).is_some() {
                self.publish(&spaces, *space);
            }
        }
    }

    /// A space without a table has no rows, so it follows the one before it. Many small tables with equal options thus share
    /// their SSTables, whatever was dropped between them.
    ///
    /// It follows a change of the space `at`, which can concern only the spaces up to the next one.
    fn publish(&self, spaces: &BTreeMap<Space, RangeOptions>, at: Space) -> bool {
        let previous = spaces.range(..at).next_back();
        let next = spaces.range((Bound::Excluded(at), Bound::Unbounded)).next();
        let window = (
            previous.map_or(Bound::Unbounded, |(space, _)| Bound::Excluded(*space)),
            next.map_or(Bound::Unbounded, |(space, _)| Bound::Included(*space)),
        );
        let last = spaces.last_key_value().filter(|_| next.is_none());
        let after_last = last.map(|(last, _)| (Space(last.0 + 1), RangeOptions::default()));
        let near = spaces.range(window);
        let near = near.map(|(space, options)| (*space, *options));
        let mut current = previous.map_or_else(RangeOptions::default, |(_, options)| *options);
        let mut changes = Vec::from_iter(near.chain(after_last));
        changes.retain(|(_, options)| std::mem::replace(&mut current, *options) != *options);
        let mut published = self.changes.write();
        let old = Vec::from_iter(published.extract_if(window, |_, _| true));
        published.extend(changes.iter().copied());
        old != changes
    }
}

impl RangeHooks for KeyRanges {
    fn split_key(&self, first: &[u8], middle: &[u8], last: &[u8]) -> Option<Vec<u8>> {
        self.tablets.load().split_key(first, middle, last)
    }

    fn is_ready(&self) -> bool {
        self.is_ready.load(Ordering::SeqCst)
    }

    fn next_watched_sequence(&self, start: &[u8], end: Option<&[u8]>, above: u64) -> Option<u64> {
        // An end lies at the first token of the next tablet, whose mark does not count.
        let before = |end: SpaceToken| {
            let token = Token(end.token().0.saturating_sub(1));
            SpaceToken::new(end.space(), token)
        };
        let last = end.map(position_of).map(before);
        self.repair_marks
            .next_sequence(position_of(start), last, above)
    }

    fn options(&self, key: &[u8]) -> (RangeOptions, Option<Vec<u8>>) {
        let (space, changes) = (position_of(key).space(), self.changes.read());
        let options = changes.range(..=space).next_back();
        let next = changes
            .range((Bound::Excluded(space), Bound::Unbounded))
            .next();
        (
            options.map_or_else(RangeOptions::default, |(_, options)| *options),
            next.map(|(space, _)| first_key(SpaceToken::new(*space, Token::MIN))),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(
        class: &str,
        compaction: &[(&str, &str)],
        compression: &[(&str, &str)],
    ) -> TableOptions {
        let mut table = TableOptions::default();
        let class = format!("org.apache.cassandra.db.compaction.{class}CompactionStrategy");
        table.compaction.insert("class".to_owned(), class);
        for (map, pairs) in [
            (&mut table.compaction, compaction),
            (&mut table.compression, compression),
        ] {
            for (key, value) in pairs {
                map.insert((*key).to_owned(), (*value).to_owned());
            }
        }
        table
    }

    #[test]
    fn the_compaction_option_sets_the_strategy() {
        let tiered = |fanout| CompactionStrategy::Tiered { fanout };
        let windows = |window_seconds| CompactionStrategy::TimeWindow {
            fanout: 4,
            window_seconds,
        };
        let hours = [
            ("compaction_window_unit", "HOURS"),
            ("compaction_window_size", "6"),
        ];
        let cases: [(_, &[_], _); 10] = [
            ("SizeTiered", &[("min_threshold", "8")], tiered(8)),
            ("SizeTiered", &[("min_threshold", "1000")], tiered(32)),
            (
                "SizeTiered",
                &[("enabled", "FALSE")],
                CompactionStrategy::Disabled,
            ),
            ("Leveled", &[], tiered(2)),
            ("Unified", &[], tiered(4)),
            ("Unified", &[("scaling_parameters", "T6, L4")], tiered(6)),
            ("Unified", &[("scaling_parameters", "3")], tiered(5)),
            ("Unified", &[("scaling_parameters", "L10")], tiered(2)),
            ("TimeWindow", &[], windows(86_400)),
            ("TimeWindow", &hours, windows(21_600)),
        ];
        for (class, options, strategy) in cases {
            assert_eq!(
                range_options(&table(class, options, &[])).compaction,
                strategy
            );
        }
    }

    #[test]
    fn the_compression_option_sets_the_blocks() {
        assert_eq!(
            range_options(&TableOptions::default()),
            RangeOptions::default()
        );
        let cases = [
            ("Zstd", "16", Compression::Zstd { level: 3 }, None),
            ("Snappy", "4", Compression::Lz4, Some(4_096)),
            ("Noop", "1048576", Compression::None, Some(256 << 10)),
        ];
        for (class, chunk, compression, block_bytes) in cases {
            let class = format!("org.apache.cassandra.io.compress.{class}Compressor");
            let given = [("class", &class[..]), ("chunk_length_in_kb", chunk)];
            let options = range_options(&table("SizeTiered", &[], &given));
            assert_eq!(
                (options.compression, options.block_bytes),
                (compression, block_bytes)
            );
        }
    }

    #[test]
    fn neighbouring_tables_with_equal_options_are_one_range() {
        let (ranges, usual) = (KeyRanges::default(), TableOptions::default());
        let leveled = table("Leveled", &[], &[]);
        let tables = [(2_000, &usual), (2_001, &leveled), (2_005, &leveled)];
        let define = || {
            ranges.define(
                tables
                    .into_iter()
                    .map(|(space, table)| (Space(space), table)),
            )
        };
        assert_eq!([define(), define()], [true, false]);
        let start = |space| first_key(SpaceToken::new(Space(space), Token::MIN));
        let (default, own) = (RangeOptions::default(), range_options(&leveled));
        assert_eq!(ranges.options(&[]), (default, Some(start(2_001))));
        assert_eq!(ranges.options(&start(2_001)), (own, Some(start(2_006))));
        assert_eq!(ranges.options(&start(2_006)), (default, None));
        ranges.forget(&[Space(2_001), Space(2_005)]);
        assert_eq!(ranges.options(&[]), (default, None));
    }
}
