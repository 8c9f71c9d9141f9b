//! `tombstone_gc`: when the tombstones of a table may be purged.

use cql_spec::options::tombstone_gc::{DELAY, MODE, MODE_NAMES};
use cql_spec::options::{Rule, defaults};

use super::OptionMap;
use super::property::Reader;
use super::rule::check_all;
use crate::error::SchemaError;

/// The modes of [`MODE_NAMES`]. A stored mode is its position here, from 1.
const MODES: [TombstoneGcMode; 4] = [
    TombstoneGcMode::Timeout,
    TombstoneGcMode::Repair,
    TombstoneGcMode::Immediate,
    TombstoneGcMode::Disabled,
];

/// What a tombstone waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TombstoneGcMode {
    /// `gc_grace_seconds` and a repair: the default.
    TimeoutAndRepair,
    /// `gc_grace_seconds`, as in Cassandra.
    Timeout,
    /// A repair, before which hints and the batchlog are flushed.
    Repair,
    /// Nothing.
    Immediate,
    /// It is never purged.
    Disabled,
}

/// The option `tombstone_gc`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TombstoneGc {
    /// What a tombstone waits for.
    pub mode: TombstoneGcMode,
    /// A repair covers the writes that began so many seconds before it, which allows for clock skew and writes in flight.
    pub propagation_delay_s: u32,
}

impl Default for TombstoneGc {
    fn default() -> Self {
        Self {
            mode: TombstoneGcMode::TimeoutAndRepair,
            propagation_delay_s: defaults::PROPAGATION_DELAY_IN_SECONDS,
        }
    }
}

impl TombstoneGc {
    /// The name of the property, and its key among the `extensions` of a table.
    pub const NAME: &str = "tombstone_gc";

    pub(super) fn parse(
        property: Reader<'_>,
        warnings: &mut Vec<String>,
    ) -> Result<Self, SchemaError> {
        let (map, default) = (property.map()?, Self::default());
        let named = MODES
            .into_iter()
            .zip(MODE_NAMES)
            .find(|(_, name)| map.get(MODE).is_some_and(|given| given == name));
        let mode = named.map_or(default.mode, |(mode, _)| mode);
        match check_all(
            property,
            &map,
            Self::NAME,
            &[&[(MODE, Rule::Word(&MODE_NAMES)), (DELAY, Rule::Whole(0))]],
        ) {
            // Released versions accept anything beside this mode.
            Err(error) if mode == TombstoneGcMode::Timeout => {
                warnings.push(format!("ignored: {error}"))
            }
            checked => checked?,
        }
        let delay = map.get(DELAY).and_then(|text| text.parse().ok());
        Ok(Self {
            mode,
            propagation_delay_s: delay.unwrap_or(default.propagation_delay_s),
        })
    }

    /// Whether no tombstone is purged before a repair has covered it.
    #[must_use]
    pub const fn awaits_repair(self) -> bool {
        !matches!(
            self.mode,
            TombstoneGcMode::Timeout | TombstoneGcMode::Immediate
        )
    }

    /// The least age in seconds of a tombstone that is purged.
    #[must_use]
    pub const fn grace_s(self, gc_grace_seconds: u32) -> u32 {
        match self.mode {
            TombstoneGcMode::TimeoutAndRepair | TombstoneGcMode::Timeout => gc_grace_seconds,
            TombstoneGcMode::Repair | TombstoneGcMode::Immediate => 0,
            TombstoneGcMode::Disabled => u32::MAX,
        }
    }

    pub(crate) fn to_map(self) -> OptionMap {
        let named = MODES
            .into_iter()
            .zip(MODE_NAMES)
            .filter(|(mode, _)| *mode == self.mode);
        let mode = named.map(|(_, name)| (MODE.to_owned(), name.to_owned()));
        mode.chain([(DELAY.to_owned(), self.propagation_delay_s.to_string())])
            .collect()
    }

    /// As it is stored: a byte for the mode, and the delay as an `int`. `None` for the default.
    #[must_use]
    pub fn to_bytes(self) -> Option<Vec<u8>> {
        let number = (1..)
            .zip(MODES)
            .find(|(_, mode)| *mode == self.mode)
            .map_or(0, |(number, _)| number);
        (self != Self::default())
            .then(|| [&[number][..], &self.propagation_delay_s.to_be_bytes()].concat())
    }

    /// From [`TombstoneGc::to_bytes`]; `None` for other bytes.
    #[must_use]
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (number, delay) = bytes.split_first()?;
        let mode = match number.checked_sub(1) {
            None => TombstoneGcMode::TimeoutAndRepair,
            Some(index) => *MODES.get(usize::from(index))?,
        };
        Some(Self {
            mode,
            propagation_delay_s: u32::from_be_bytes(delay.try_into().ok()?),
        })
    }
}
