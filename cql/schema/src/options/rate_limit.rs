//! `per_partition_rate_limit`: how many requests one partition may get in a second.

use std::num::NonZeroU32;

use cql_spec::options::RATE_LIMIT_KEYS;

use super::OptionMap;

/// The most requests of each kind for one partition and second; `None` is any number.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct RateLimit {
    /// Pages that are read by the partition's key.
    pub reads: Option<NonZeroU32>,
    /// Statements that write to it.
    pub writes: Option<NonZeroU32>,
}

impl RateLimit {
    /// The name of the property, and its key among the `extensions` of a table.
    pub const NAME: &str = "per_partition_rate_limit";

    pub(crate) fn to_map(self) -> OptionMap {
        RATE_LIMIT_KEYS
            .into_iter()
            .zip([self.reads, self.writes])
            .filter_map(|(key, most)| Some((key.to_owned(), most?.to_string())))
            .collect()
    }

    /// As it is stored: two `int`, 0 for no limit. `None` if there is none at all.
    #[must_use]
    pub fn to_bytes(self) -> Option<Vec<u8>> {
        (self != Self::default()).then(|| {
            [self.reads, self.writes]
                .map(|most| most.map_or(0, NonZeroU32::get).to_be_bytes())
                .concat()
        })
    }

    /// From [`RateLimit::to_bytes`]; what is not there is no limit.
    #[must_use]
    pub fn from_bytes(bytes: &[u8]) -> Self {
        let [reads, writes] = [0, 1]
            .map(|index| NonZeroU32::new(u32::from_be_bytes(*bytes.as_chunks().0.get(index)?)));
        Self { reads, writes }
    }
}
