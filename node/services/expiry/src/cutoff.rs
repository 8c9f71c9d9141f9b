//! Which expiration times have surely passed.

use cql_mutation::{CellRef, ColumnRef, RowRef};
use cql_schema::Column;
use cql_types::{CqlType, Seconds};
use node_env::{Env, injected_bug};

use crate::error::ExpiryError;

/// Clocks that differ by at most this many seconds agree.
pub(crate) const SKEW_SECONDS: u32 = 10;

/// A time that lies further back is probably a duration or in the wrong unit, so its row stays.
const AGE_MAX_SECONDS: u32 = 5 * 365 * 86_400;

/// What the TTL column says of a row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verdict {
    Live,
    Expired,
    TooOld,
}

/// A second that the clocks of all nodes that agree have reached.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Cutoff(pub(crate) Seconds);

impl Cutoff {
    /// Goes by the time of tombstone purging, because a deletion cannot be taken back either.
    pub(crate) fn now(env: &Env) -> Result<Self, ExpiryError> {
        let clock = &env.clock;
        if injected_bug!(env.bugs, ExpireByUnprovenClock) {
            return Ok(Self(clock.expiry_seconds()));
        }
        let lead = clock.lead().filter(|_| clock.is_checked());
        let lead = lead.ok_or(ExpiryError::UncheckedClock)?;
        let proven = clock.purge_seconds();
        // A scan by an old time would be safe, but it would leave its rows for a whole period.
        if proven < clock.expiry_seconds().before(SKEW_SECONDS) {
            return Err(ExpiryError::UnstableClock);
        }
        // Saturating loses nothing, because the lead is capped at the skew below.
        let lead = u32::try_from(lead.unsigned_abs().div_ceil(1_000_000)).unwrap_or(u32::MAX);
        Ok(Self(proven.before(lead.min(SKEW_SECONDS))))
    }

    pub(crate) fn judge(self, ty: &CqlType, value: &[u8]) -> Verdict {
        let number = value.try_into().map(i64::from_be_bytes);
        let number = number.or_else(|_| value.try_into().map(|int| i32::from_be_bytes(int).into()));
        let per_second = if *ty == CqlType::Timestamp { 1_000 } else { 1 };
        let in_unit = |Seconds(seconds)| seconds.saturating_mul(per_second);
        match number {
            Ok(time) if time < in_unit(self.0.before(AGE_MAX_SECONDS)) => Verdict::TooOld,
            Ok(time) if time <= in_unit(self.0) => Verdict::Expired,
            Ok(_) | Err(_) => Verdict::Live,
        }
    }
}

/// Whether a row with this value in its TTL column is deleted at the second `now`.
#[must_use]
pub fn has_expired(ty: &CqlType, value: &[u8], now: Seconds) -> bool {
    Cutoff(now).judge(ty, value) == Verdict::Expired
}

/// The cell and the value of the TTL column in a row of a read result, unless it is null.
pub(crate) fn ttl_cell<'r>(row: RowRef<'r>, column: &Column) -> Option<(CellRef<'r>, &'r [u8])> {
    match row.cell(column.number)? {
        ColumnRef::Simple(cell) => Some((cell, cell.live_value(Seconds::MIN)?)),
        ColumnRef::Complex(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::Verdict::{Expired, Live, TooOld};
    use super::*;

    #[test]
    fn only_a_plausible_time_in_the_past_expires() {
        let now = 1_800_000_000;
        let (cutoff, oldest) = (Cutoff(Seconds(now)), now - i64::from(AGE_MAX_SECONDS));
        let judge = |ty, time: i64| cutoff.judge(&ty, &time.to_be_bytes());
        let seconds = [i64::MIN, 0, oldest - 1, oldest, now, now + 1, i64::MAX];
        assert_eq!(
            seconds.map(|time| judge(CqlType::BigInt, time)),
            [TooOld, TooOld, TooOld, Expired, Expired, Live, Live]
        );
        assert_eq!(
            [now, now * 1_000, now * 1_000 + 1].map(|time| judge(CqlType::Timestamp, time)),
            [TooOld, Expired, Live]
        );
        let ints = [-1, 1_800_000_000, i32::MAX];
        assert_eq!(
            ints.map(|time| cutoff.judge(&CqlType::Int, &time.to_be_bytes())),
            [TooOld, Expired, Live]
        );
        assert_eq!(cutoff.judge(&CqlType::Int, &[]), Live);
    }
}
