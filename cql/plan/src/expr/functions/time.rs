//! Times: the present, conversions, and the beginning of a span.

use cql_types::{CqlDuration, CqlType, Uuid, timeuuid_max, timeuuid_micros, timeuuid_min};

use super::function::{Function, FunctionResult, Invocation, ParameterType, ReturnType};
use crate::error::PlanError;

const DAY_MS: i64 = 86_400_000;

/// The serialized form of 1970-01-01.
const DATE_ZERO: i64 = 1 << 31;

const TIMESTAMP: ParameterType = ParameterType::Is(CqlType::Timestamp);

const TIMEUUID: ParameterType = ParameterType::Is(CqlType::TimeUuid);

const DATE: ParameterType = ParameterType::Is(CqlType::Date);

const TIME: ParameterType = ParameterType::Is(CqlType::Time);

const DURATION: ParameterType = ParameterType::Is(CqlType::Duration);

const NEW_TIMESTAMP: ReturnType = ReturnType::Is(CqlType::Timestamp);

const NEW_DATE: ReturnType = ReturnType::Is(CqlType::Date);

const NEW_BIGINT: ReturnType = ReturnType::Is(CqlType::BigInt);

const NEW_TIMEUUID: ReturnType = ReturnType::Is(CqlType::TimeUuid);

/// The constant `'now'`, too.
pub(crate) static CURRENT_TIMESTAMP: Function =
    Function::new(&["current_timestamp"], &[], NEW_TIMESTAMP, now_ms);

const TO_TIMESTAMP: &[&str] = &["to_timestamp", "totimestamp"];
const TO_DATE: &[&str] = &["to_date", "todate"];
const TO_UNIX: &[&str] = &["to_unix_timestamp", "tounixtimestamp"];
const FLOOR: &[&str] = &["floor"];

pub(super) static TABLE: &[Function] = &[
    Function::new(
        &["current_timestamp", "currenttimestamp"],
        &[],
        NEW_TIMESTAMP,
        now_ms,
    ),
    Function::new(&["current_date", "currentdate"], &[], NEW_DATE, today),
    Function::new(
        &["current_time", "currenttime"],
        &[],
        ReturnType::Is(CqlType::Time),
        time_of_day,
    ),
    Function::new(
        &["min_timeuuid", "mintimeuuid"],
        &[TIMESTAMP],
        NEW_TIMEUUID,
        first_id,
    ),
    Function::new(
        &["max_timeuuid", "maxtimeuuid"],
        &[TIMESTAMP],
        NEW_TIMEUUID,
        last_id,
    ),
    Function::new(TO_TIMESTAMP, &[TIMEUUID], NEW_TIMESTAMP, to_ms),
    Function::new(TO_TIMESTAMP, &[DATE], NEW_TIMESTAMP, to_ms),
    Function::new(TO_DATE, &[TIMEUUID], NEW_DATE, to_date),
    Function::new(TO_DATE, &[TIMESTAMP], NEW_DATE, to_date),
    // Cassandra had these up to version 4, and ScyllaDB has them.
    Function::new(&["dateof"], &[TIMEUUID], NEW_TIMESTAMP, to_ms),
    Function::new(&["unixtimestampof"], &[TIMEUUID], NEW_BIGINT, to_ms),
    Function::new(TO_UNIX, &[TIMEUUID], NEW_BIGINT, to_ms),
    Function::new(TO_UNIX, &[TIMESTAMP], NEW_BIGINT, to_ms),
    Function::new(TO_UNIX, &[DATE], NEW_BIGINT, to_ms),
    Function::new(FLOOR, &[TIMESTAMP, DURATION], NEW_TIMESTAMP, floor_ms),
    Function::new(
        FLOOR,
        &[TIMESTAMP, DURATION, TIMESTAMP],
        NEW_TIMESTAMP,
        floor_ms,
    ),
    Function::new(FLOOR, &[TIMEUUID, DURATION], NEW_TIMESTAMP, floor_ms),
    Function::new(
        FLOOR,
        &[TIMEUUID, DURATION, TIMESTAMP],
        NEW_TIMESTAMP,
        floor_ms,
    ),
    Function::new(FLOOR, &[DATE, DURATION], NEW_DATE, floor_date),
    Function::new(FLOOR, &[DATE, DURATION, DATE], NEW_DATE, floor_date),
    Function::new(
        FLOOR,
        &[TIME, DURATION],
        ReturnType::Is(CqlType::Time),
        floor_time,
    ),
];

/// Whether a later first argument never gives an earlier result, so that rows with equal results are neighbours.
pub(crate) fn is_monotonic(function: &Function) -> bool {
    [FLOOR, TO_DATE, TO_TIMESTAMP, TO_UNIX].contains(&function.names)
}

fn now_ms(given: &Invocation<'_>) -> FunctionResult {
    Ok(Some(bigint(given.ctx.node_time.div_euclid(1_000))))
}

fn today(given: &Invocation<'_>) -> FunctionResult {
    Ok(Some(date(given.ctx.node_time.div_euclid(1_000))))
}

fn time_of_day(given: &Invocation<'_>) -> FunctionResult {
    let micros = given.ctx.node_time.rem_euclid(DAY_MS * 1_000);
    Ok(Some(bigint(micros * 1_000)))
}

fn first_id(given: &Invocation<'_>) -> FunctionResult {
    Ok(given
        .millis(0)
        .map(|ms| timeuuid_min(ms).as_bytes().to_vec()))
}

fn last_id(given: &Invocation<'_>) -> FunctionResult {
    Ok(given
        .millis(0)
        .map(|ms| timeuuid_max(ms).as_bytes().to_vec()))
}

/// The result of `to_timestamp` and of `to_unix_timestamp`: the same bytes.
fn to_ms(given: &Invocation<'_>) -> FunctionResult {
    Ok(given.millis(0).map(bigint))
}

fn to_date(given: &Invocation<'_>) -> FunctionResult {
    Ok(given.millis(0).map(date))
}

fn floor_ms(given: &Invocation<'_>) -> FunctionResult {
    let Some((millis, span)) = given.millis(0).zip(given.span(1)) else {
        return Ok(None);
    };
    if span.nanos % 1_000_000 != 0 {
        return Err(precision_error(span, "1 millisecond"));
    }
    let start = given.millis(2).unwrap_or(0);
    Ok(Some(bigint(floor(millis, span, start)?)))
}

fn floor_date(given: &Invocation<'_>) -> FunctionResult {
    let Some((millis, span)) = given.millis(0).zip(given.span(1)) else {
        return Ok(None);
    };
    if span.nanos != 0 {
        return Err(precision_error(span, "1 day"));
    }
    let start = given.millis(2).unwrap_or(0);
    Ok(Some(date(floor(millis, span, start)?)))
}

fn floor_time(given: &Invocation<'_>) -> FunctionResult {
    let Some((nanos, span)) = given.fixed(0).map(i64::from_be_bytes).zip(given.span(1)) else {
        return Ok(None);
    };
    if span.months != 0 || span.days != 0 || span.nanos >= DAY_MS * 1_000_000 {
        return Err(PlanError::invalid(
            "For time values, the floor can only be computed for durations smaller than a day",
        ));
    }
    let floor = match span.nanos {
        ..0 => return Err(negative()),
        0 => nanos,
        width => nanos - nanos % width,
    };
    Ok(Some(bigint(floor)))
}

/// The beginning of the span in which a moment lies; the first span begins at `start`.
fn floor(millis: i64, span: CqlDuration, start: i64) -> Result<i64, PlanError> {
    if span.months < 0 || span.days < 0 || span.nanos < 0 {
        return Err(negative());
    }
    if span == CqlDuration::default() {
        return Ok(millis);
    }
    if millis < start {
        return Err(PlanError::invalid(
            "The floor function starting time is greater than the provided time",
        ));
    }
    span.floor(millis, start)
        .ok_or_else(|| PlanError::invalid("the times passed to floor are too far apart"))
}

fn negative() -> PlanError {
    PlanError::invalid("Negative durations are not supported by the floor function")
}

fn precision_error(span: CqlDuration, least: &str) -> PlanError {
    PlanError::invalid(format!(
        "The floor cannot be computed for the {span} duration as precision is below {least}"
    ))
}

impl Invocation<'_> {
    /// Milliseconds since the epoch of a timeuuid, a timestamp or a date.
    pub(super) fn millis(&self, index: usize) -> Option<i64> {
        let bytes = self.value(index)?;
        match self.ty(index) {
            CqlType::Date => {
                let days = u32::from_be_bytes(bytes.try_into().ok()?);
                Some((i64::from(days) - DATE_ZERO) * DAY_MS)
            }
            CqlType::TimeUuid => {
                let uuid = Uuid::from_slice(bytes).ok()?;
                Some(timeuuid_micros(&uuid)?.div_euclid(1_000))
            }
            _ => Some(i64::from_be_bytes(bytes.try_into().ok()?)),
        }
    }

    fn span(&self, index: usize) -> Option<CqlDuration> {
        CqlDuration::from_bytes(self.value(index)?).ok()
    }
}

fn bigint(number: i64) -> Vec<u8> {
    number.to_be_bytes().to_vec()
}

/// The day of a moment, before 1970 the next one unless it is midnight; days beyond those of the type wrap around.
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "as in the ecosystem"
)]
pub(super) fn date(millis: i64) -> Vec<u8> {
    let days = millis / DAY_MS + DATE_ZERO;
    (days as u32).to_be_bytes().to_vec()
}
