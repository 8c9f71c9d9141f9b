//! `tablets`: how many tablets a table has at least.

use cql_spec::options::tablets::{COUNT, EXPECTED_SIZE, PER_SHARD};

use super::OptionMap;

/// Lower bounds for the tablet count of a table; the largest one counts.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub struct TabletOptions {
    /// In all, from 1 to [`TabletOptions::LARGE_COUNT_MAX`].
    pub min_count: Option<u32>,
    /// Replicas for each shard, on average; above 0 and at most [`TabletOptions::LARGE_COUNT_MAX`].
    pub min_per_shard: Option<f64>,
    /// The GiB that one copy of the table will have.
    pub expected_gb: Option<u64>,
}

impl TabletOptions {
    /// The name of the property.
    pub const NAME: &str = "tablets";

    /// The most tablets of a table in a small cluster, and the most that release 0.4 can read in
    /// these options.
    pub const COUNT_MAX: u32 = 1 << 14;

    /// The most tablets of a table in any cluster.
    pub const LARGE_COUNT_MAX: u32 = 1 << 20;

    /// Whether a count is above [`TabletOptions::COUNT_MAX`].
    #[must_use]
    pub fn has_large_count(self) -> bool {
        self.min_count > Some(Self::COUNT_MAX) || self.min_per_shard > Some(Self::COUNT_MAX.into())
    }

    /// Reads the map form; 0 is the same as no value. Earlier releases accepted any map, so what is invalid is left out with a
    /// warning.
    pub fn from_map(map: &OptionMap, warnings: &mut Vec<String>) -> Self {
        let mut options = Self::default();
        for (key, value) in map {
            let whole = value.trim().parse::<u64>().ok();
            let fraction = value.trim().parse::<f64>().ok();
            let fraction = fraction.filter(|number| number.is_finite() && *number >= 0.0);
            match (key.as_str(), whole, fraction) {
                (COUNT, Some(count), _) => {
                    let count = u32::try_from(count).unwrap_or(u32::MAX);
                    options.min_count = (count > 0).then_some(count.min(Self::LARGE_COUNT_MAX));
                }
                (PER_SHARD, _, Some(count)) => {
                    options.min_per_shard =
                        (count > 0.0).then_some(count.min(Self::LARGE_COUNT_MAX.into()));
                }
                (EXPECTED_SIZE, Some(size), _) => {
                    options.expected_gb = (size > 0).then_some(size);
                    continue;
                }
                (COUNT | PER_SHARD | EXPECTED_SIZE, ..) => {
                    let kind = if key == PER_SHARD { "" } else { "whole " };
                    warnings.push(format!(
                        "the tablets option '{key}' is ignored: it must be a {kind}number from 0, found '{value}'"
                    ));
                    continue;
                }
                _ => {
                    warnings.push(format!(
                        "the tablets option '{key}' is unknown and ignored; there are '{COUNT}', '{PER_SHARD}' and '{EXPECTED_SIZE}'"
                    ));
                    continue;
                }
            }
            if fraction > Some(Self::LARGE_COUNT_MAX.into()) {
                warnings.push(format!(
                    "the tablets option '{key}' is lowered from {value} to {}, the most tablets of a table: every node keeps \
                     all of them in memory",
                    Self::LARGE_COUNT_MAX
                ));
            }
        }
        options
    }

    /// As it is stored and described; empty if nothing is set.
    #[must_use]
    pub fn to_map(self) -> OptionMap {
        let values = [
            (COUNT, self.min_count.map(|count| count.to_string())),
            (PER_SHARD, self.min_per_shard.map(|count| count.to_string())),
            (EXPECTED_SIZE, self.expected_gb.map(|size| size.to_string())),
        ];
        values
            .into_iter()
            .filter_map(|(key, value)| Some((key.to_owned(), value?)))
            .collect()
    }
}
