//! A time to live: ScyllaDB writes seconds, and Cassandra a duration with its unit.

use std::str::FromStr;

use crate::aliases::milliseconds;
use crate::value::OptionValue;

/// In seconds; 0 is for ever.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ttl(pub u32);

impl FromStr for Ttl {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let with_unit = || {
            let millis: u64 = milliseconds(text).ok()?.parse().ok()?;
            u32::try_from(millis.div_ceil(1_000)).ok()
        };
        let seconds = text.trim().parse().ok().or_else(with_unit);
        seconds
            .map(Self)
            .ok_or_else(|| "expected seconds, or a duration such as 90m, 12h or 30d".to_owned())
    }
}

impl OptionValue for Ttl {
    const KIND: &'static str = "DURATION";

    fn from_text(text: &str) -> Result<Self, String> {
        text.parse()
    }

    fn to_text(&self) -> String {
        self.0.to_string()
    }
}
