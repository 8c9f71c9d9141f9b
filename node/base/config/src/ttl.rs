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

/// The seconds between two scans for expired rows. ScyllaDB takes fractions, which are rounded up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TtlPeriod(pub u32);

impl OptionValue for TtlPeriod {
    const KIND: &'static str = "SECONDS";

    fn from_text(text: &str) -> Result<Self, String> {
        let seconds = text.trim().parse().ok().filter(|one: &f64| *one >= 0.0);
        let whole = seconds.and_then(|one| one.ceil().max(1.0).to_string().parse().ok());
        whole
            .map(Self)
            .ok_or_else(|| format!("expected a number of seconds from 0 to {}", u32::MAX))
    }

    fn to_text(&self) -> String {
        self.0.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_period_is_rounded_up_to_whole_seconds() {
        let parse = |text| TtlPeriod::from_text(text).ok().map(|period| period.0);
        assert_eq!(
            ["0", "0.5", "1.1", "60"].map(parse),
            [1, 1, 2, 60].map(Some)
        );
        assert_eq!(["", "-1", "NaN", "inf", "1e10", "1h"].map(parse), [None; 6]);
    }
}
