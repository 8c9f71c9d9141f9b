//! Text forms of `timestamp`, `date` and `time`, on the proleptic Gregorian calendar.
//!
//! ```text
//! timestamp  2011-02-03[zone], -0044-03-15, +12345-02-03
//!            2011-2-3(T| )4:05[:06[.789…]][zone]           or milliseconds since the epoch
//! date       2011-02-03, -0044-03-15, +12345-02-03         or days, 2^31 being 1970-01-01
//! time       4:05:06[.123456789], with blanks around it    or nanoseconds since midnight
//! zone       Z, +01, +0100, +01:00, ' Europe/Berlin', ' CET'; without one: UTC
//! ```
//!
//! The 31st of a shorter month in a timestamp is the last day of that month.

mod zone;

use std::fmt::Write as _;

use crate::calendar::{
    MILLIS_PER_DAY, NANOS_PER_DAY, civil_from_days, days_from_civil, days_of_month,
};
use crate::error::ValueError;
use zone::Zone;

/// The serialized form of 1970-01-01.
const DATE_EPOCH: i64 = 1 << 31;

/// Milliseconds since the Unix epoch; digits beyond milliseconds are dropped.
pub(crate) fn parse_timestamp(text: &str) -> Result<i64, ValueError> {
    let error = |what: &'static str| ValueError::text("timestamp", text, what);
    if is_integer(text) {
        return text.parse().map_err(|_| error("does not fit in 64 bits"));
    }
    let moment = Scan(text).date_and_time().or_else(|| Scan(text).midnight());
    let Some((local, zone)) = moment.and_then(|(local, rest)| Some((local, Zone::parse(rest)?)))
    else {
        return Err(error(
            "expected yyyy-mm-dd[(T| )hh:mm[:ss[.fff]]][+hhmm| region] or milliseconds",
        ));
    };
    zone.instant(local.days, local.seconds)
        .and_then(|seconds| seconds.checked_mul(1_000)?.checked_add(local.millis))
        .ok_or_else(|| error("out of range"))
}

/// The serialized form: days, 2^31 being 1970-01-01.
pub(crate) fn parse_date(text: &str) -> Result<u32, ValueError> {
    let error = |what: &'static str| ValueError::text("date", text, what);
    if is_integer(text) {
        return text
            .parse()
            .map_err(|_| error("days must be within 0..4294967295"));
    }
    let mut scan = Scan(text);
    match (scan.iso_date(), scan.0) {
        (Some((year, month, day)), "") if day <= days_of_month(year, month) => {
            u32::try_from(days_from_civil(year, month, day) + DATE_EPOCH)
                .map_err(|_| error("must be within -5877641-06-23..+5881580-07-11"))
        }
        _ => Err(error("expected yyyy-mm-dd or days")),
    }
}

/// Nanoseconds since midnight.
pub(crate) fn parse_time(text: &str) -> Result<i64, ValueError> {
    let error = || {
        ValueError::text(
            "time",
            text,
            "expected hh:mm:ss[.fffffffff] or nanoseconds within 0..86399999999999",
        )
    };
    if is_integer(text) {
        let nanos = text.parse().map_err(|_| error())?;
        return match nanos {
            0..NANOS_PER_DAY => Ok(nanos),
            _ => Err(error()),
        };
    }
    clock_time(text.trim_matches(|c| c <= ' ')).ok_or_else(error)
}

fn clock_time(text: &str) -> Option<i64> {
    let (hours, rest) = text.split_once(':')?;
    let (minutes, seconds) = rest.split_once(':')?;
    let below = |digits: &str, end: i64| {
        let number = digits.parse().ok()?;
        (0..end).contains(&number).then_some(number)
    };
    let (seconds, nanos) = match seconds.split_once('.') {
        None => (seconds, 0),
        Some((seconds, digits)) => (seconds, fraction(digits).filter(|_| !digits.is_empty())?),
    };
    let seconds = (below(hours, 24)? * 60 + below(minutes, 60)?) * 60 + below(seconds, 60)?;
    Some(seconds * 1_000_000_000 + nanos)
}

/// Nanoseconds of up to nine digits behind a point.
fn fraction(digits: &str) -> Option<i64> {
    if digits.len() > 9 || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    format!("{digits:0<9}").parse().ok()
}

/// `2011-02-03T04:05:06.789Z`; outside of years 1 to 9999 the milliseconds.
pub(crate) fn timestamp_literal(millis: i64) -> String {
    match civil_from_days(millis.div_euclid(MILLIS_PER_DAY)) {
        (1..=9999, ..) => format!("'{}'", timestamp_text(millis)),
        _ => millis.to_string(),
    }
}

/// `2011-02-03T04:05:06.789Z`; years before the first are counted backwards without a sign.
pub(crate) fn timestamp_text(millis: i64) -> String {
    let (year, month, day) = civil_from_days(millis.div_euclid(MILLIS_PER_DAY));
    let of_day = millis.rem_euclid(MILLIS_PER_DAY);
    let (seconds, millis) = (of_day / 1000, of_day % 1000);
    let (hour, minute, second) = (seconds / 3600, seconds / 60 % 60, seconds % 60);
    let year = if year <= 0 { 1 - year } else { year };
    let sign = if year > 9999 { "+" } else { "" };
    format!("{sign}{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}.{millis:03}Z")
}

/// `2011-02-03`, `-0044-03-15`, `+12345-02-03`.
pub(crate) fn date_text(date: u32) -> String {
    let (year, month, day) = civil_from_days(i64::from(date) - DATE_EPOCH);
    let sign = match year {
        ..0 => "-",
        0..=9999 => "",
        _ => "+",
    };
    format!("{sign}{:04}-{month:02}-{day:02}", year.abs())
}

/// `04:05:06.000000789`.
pub(crate) fn time_text(nanos: i64) -> String {
    let (seconds, nanos) = (nanos / 1_000_000_000, nanos % 1_000_000_000);
    let mut out = String::new();
    // Writing to a string cannot fail.
    let _ = write!(
        out,
        "{:02}:{:02}:{:02}.{nanos:09}",
        seconds / 3600,
        seconds / 60 % 60,
        seconds % 60
    );
    out
}

fn is_integer(text: &str) -> bool {
    let digits = text.strip_prefix('-').unwrap_or(text);
    !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit())
}

/// A local time.
struct Local {
    /// Since 1970-01-01.
    days: i64,
    /// Of the day; a whole day for `24:00`.
    seconds: i64,
    /// Of the second.
    millis: i64,
}

/// The rest of the text.
struct Scan<'a>(&'a str);

impl<'a> Scan<'a> {
    /// A date alone, and what follows it.
    fn midnight(mut self) -> Option<(Local, &'a str)> {
        let (year, month, day) = self.iso_date()?;
        let local = Local {
            days: days_from_civil(year, month, day.min(days_of_month(year, month))),
            seconds: 0,
            millis: 0,
        };
        Some((local, self.0))
    }

    /// Fields of any width, and what follows them.
    fn date_and_time(mut self) -> Option<(Local, &'a str)> {
        let year = self
            .number()
            .filter(|year| (1..=999_999_999).contains(year))?;
        let month = self.after('-').filter(|month| (1..=12).contains(month))?;
        let day = self.after('-').filter(|day| (1..=31).contains(day))?;
        let hour = self.after('T').or_else(|| self.after(' '))?;
        let minute = self.after(':').filter(|minute| *minute < 60)?;
        let (mut second, mut millis) = (0, 0);
        if self.0.starts_with(':') {
            second = self.after(':').filter(|second| *second < 60)?;
            if let Some(rest) = self.0.strip_prefix('.') {
                let (digits, rest) = rest.split_at(digits_len(rest));
                millis = fraction(digits)? / 1_000_000;
                self.0 = rest;
            }
        }
        let last_midnight = hour == 24 && (minute, second, millis) == (0, 0, 0);
        if hour > 23 && !last_midnight {
            return None;
        }
        let local = Local {
            days: days_from_civil(year, month, day.min(days_of_month(year, month)))
                + i64::from(last_midnight),
            seconds: (hour % 24 * 60 + minute) * 60 + second,
            millis,
        };
        Some((local, self.0))
    }

    /// Year, month and a day of up to 31. The year has four digits, or more behind a sign.
    fn iso_date(&mut self) -> Option<(i64, i64, i64)> {
        let unsigned = self.0.strip_prefix(['-', '+']).unwrap_or(self.0);
        let (negative, positive) = (self.0.starts_with('-'), self.0.starts_with('+'));
        let year_len = digits_len(unsigned);
        let fits = match year_len {
            4 => !positive,
            5..=9 => negative || positive,
            _ => false,
        };
        if !fits {
            return None;
        }
        self.0 = unsigned;
        let year = self.number().filter(|year| !negative || *year > 0)?;
        let mut two_digits = || {
            let rest = self.0.strip_prefix('-')?;
            self.0 = rest;
            self.number().filter(|_| digits_len(rest) == 2)
        };
        let month = two_digits().filter(|month| (1..=12).contains(month))?;
        let day = two_digits().filter(|day| (1..=31).contains(day))?;
        Some((if negative { -year } else { year }, month, day))
    }

    /// A number behind a separator; reads nothing if the separator is not there.
    fn after(&mut self, separator: char) -> Option<i64> {
        self.0 = self.0.strip_prefix(separator)?;
        self.number()
    }

    fn number(&mut self) -> Option<i64> {
        let (digits, rest) = self.0.split_at(digits_len(self.0));
        self.0 = rest;
        digits.parse().ok()
    }
}

fn digits_len(text: &str) -> usize {
    text.bytes().take_while(u8::is_ascii_digit).count()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case("0", 0)]
    #[case("-1", -1)]
    #[case("1299038700000", 1_299_038_700_000)]
    #[case("2011-02-03 04:05+0000", 1_296_705_900_000)]
    #[case("2011-02-03 04:05", 1_296_705_900_000)]
    #[case("2011-02-03 04:05:00+0000", 1_296_705_900_000)]
    #[case("2011-02-03 04:05:00.000+0000", 1_296_705_900_000)]
    #[case("2011-02-03T04:05+00", 1_296_705_900_000)]
    #[case("2011-02-03T04:05:00.000Z", 1_296_705_900_000)]
    #[case("2011-02-03T05:05:00+01:00", 1_296_705_900_000)]
    #[case("2011-02-02 20:05 PST", 1_296_705_900_000)]
    #[case("2011-02-03 04:05:00.000 +0000", 1_296_705_900_000)]
    #[case("2011-2-3 4:5", 1_296_705_900_000)]
    #[case("2011-02-03 04:05:00.", 1_296_705_900_000)]
    #[case("2011-02-03 05:05 UTC+01:00", 1_296_705_900_000)]
    #[case("2011-02-03 05:35:15 +01:30:15", 1_296_705_900_000)]
    #[case("2011-02-02T24:00:00Z", 1_296_691_200_000)]
    #[case("2011-02-30", 1_298_851_200_000)]
    #[case("2011-02-30 00:00", 1_298_851_200_000)]
    #[case("-0044-03-15", -63_549_360_000_000)]
    #[case("2011-02-03T04:05:00.1Z", 1_296_705_900_100)]
    #[case("2011-02-03T04:05:00.1239999", 1_296_705_900_123)]
    #[case("2011-02-03", 1_296_691_200_000)]
    #[case("2011-02-03+0100", 1_296_687_600_000)]
    #[case("2011-02-03 GMT", 1_296_691_200_000)]
    #[case("1969-12-31T23:59:59.999Z", -1)]
    #[case("+12345-01-01", 327_403_382_400_000)]
    fn timestamps(#[case] text: &str, #[case] millis: i64) {
        assert_eq!(parse_timestamp(text), Ok(millis));
    }

    #[rstest]
    #[case("")]
    #[case("now")]
    #[case("NOW")]
    #[case("2011-02-32")]
    #[case("12345-01-01")]
    #[case("+2011-01-01")]
    #[case("-0000-01-01")]
    #[case("0-1-1 04:05")]
    #[case("+12345-01-01 04:05")]
    #[case("2011-02-03 04:05 utc")]
    #[case("2011-02-03 04:05 europe/berlin")]
    #[case("2011-02-03 04:05 +1")]
    #[case("2011-02-03 04:05  UTC")]
    #[case("2011-02-03 04:05+18:01")]
    #[case("2011-02-03 04:05+01:30:15")]
    #[case("2011-02-03 04:05 ")]
    #[case("2011-02-03 24:01")]
    #[case("2011-13-01")]
    #[case("2011-2-3")]
    #[case("11-02-03")]
    #[case("2011-02-03 04")]
    #[case("2011-02-03 04:05:")]
    #[case("2011-02-03 04:05:00.1234567890")]
    #[case("2011-02-03 04:05 XYZ")]
    #[case("2011-02-03 04:05+1")]
    #[case("2011-02-03 04:05+01:")]
    #[case("2011-02-03 04:05Zx")]
    #[case("999999999-01-01")]
    #[case("99999999999999999999")]
    #[case("2011-02-0µ")]
    fn other_timestamps_are_refused(#[case] text: &str) {
        assert!(parse_timestamp(text).is_err());
    }

    /// Local time, then the hour and minute in UTC.
    #[rstest]
    #[case("2011-07-03 04:05 PST", "2011-07-03T11:05")]
    #[case("2011-01-03 04:05 PDT", "2011-01-03T12:05")]
    #[case("2011-07-03 04:05 CET", "2011-07-03T02:05")]
    #[case("2011-07-03 04:05 EST", "2011-07-03T08:05")]
    #[case("2011-07-03 04:05 Central European Time", "2011-07-03T02:05")]
    #[case("2011-02-03 04:05 America/New_York", "2011-02-03T09:05")]
    #[case("2011-02-03 America/New_York", "2011-02-03T05:00")]
    // A skipped hour, and one that comes twice.
    #[case("2011-03-13 02:30 PST", "2011-03-13T10:30")]
    #[case("2011-11-06 01:30 PST", "2011-11-06T08:30")]
    #[case("1850-01-01 00:00 Europe/Berlin", "1849-12-31T23:06")]
    #[case("2500-07-01 12:00 America/New_York", "2500-07-01T16:00")]
    #[case("12345-07-01 12:00 America/New_York", "+12345-07-01T16:00")]
    fn regions_have_summer_time(#[case] text: &str, #[case] utc: &str) {
        let found = timestamp_text(parse_timestamp(text).unwrap());
        assert!(found.starts_with(utc), "{found}");
    }

    #[rstest]
    #[case("1970-01-01", 1 << 31)]
    #[case("1969-12-31", (1 << 31) - 1)]
    #[case("-5877641-06-23", 0)]
    #[case("+5881580-07-11", u32::MAX)]
    #[case("2000-02-29", (1 << 31) + 11_016)]
    fn dates(#[case] text: &str, #[case] date: u32) {
        assert_eq!(parse_date(text), Ok(date));
        assert_eq!(date_text(date), text);
        assert_eq!(parse_date(&date.to_string()), Ok(date));
    }

    #[test]
    fn other_dates_are_refused() {
        for text in [
            "",
            "-1",
            "4294967296",
            "-5877641-06-22",
            "+5881580-07-12",
            "5881580-07-11",
            "1970-1-1",
            "1900-02-29",
            "1970-01-01T00:00",
        ] {
            assert!(parse_date(text).is_err(), "{text}");
        }
    }

    #[test]
    fn times() {
        assert_eq!(parse_time("08:12:54"), Ok(29_574_000_000_000));
        assert_eq!(parse_time(" 8:12:54 "), Ok(29_574_000_000_000));
        assert_eq!(parse_time("1:2:3"), Ok(3_723_000_000_000));
        assert_eq!(parse_time("08:12:54.123"), Ok(29_574_123_000_000));
        assert_eq!(parse_time("08:12:54.123456789"), Ok(29_574_123_456_789));
        assert_eq!(parse_time("86399999999999"), Ok(NANOS_PER_DAY - 1));
        assert_eq!(time_text(29_574_123_456_789), "08:12:54.123456789");
        for text in [
            "",
            "08:12",
            "8: 12:54",
            "8:12:54.",
            "8:12:-4",
            "24:00:00",
            "08:12:54.1234567890",
            "86400000000000",
            "-1",
        ] {
            assert!(parse_time(text).is_err(), "{text}");
        }
    }

    #[test]
    fn the_year_before_the_first_is_not_taken_for_it() {
        assert_eq!(timestamp_literal(-62_135_596_800_001), "-62135596800001");
    }

    proptest! {
        #[test]
        fn every_moment_parses_back(millis: i64, date: u32, shift in 0..64_u32) {
            let millis = millis >> shift;
            prop_assert_eq!(parse_timestamp(timestamp_literal(millis).trim_matches('\'')), Ok(millis));
            prop_assert_eq!(parse_date(&date_text(date)), Ok(date));
        }
    }
}
