//! The proleptic Gregorian calendar: days since 1970-01-01, and their years, months and days.

/// Milliseconds of a day.
pub(crate) const MILLIS_PER_DAY: i64 = 86_400_000;

/// Nanoseconds of a day; a `time` is below.
pub(crate) const NANOS_PER_DAY: i64 = 86_400_000_000_000;

/// The same time of the same day so many months later, or of the last day of a shorter month.
pub(crate) fn months_later(millis: i64, months: i64) -> Option<i64> {
    let (year, month, day) = civil_from_days(millis.div_euclid(MILLIS_PER_DAY));
    let months = (year * 12 + month - 1).checked_add(months)?;
    let (year, month) = (months.div_euclid(12), months.rem_euclid(12) + 1);
    // Beyond it the days do not fit.
    if year.abs() > 1_000_000_000 {
        return None;
    }
    let days = days_from_civil(year, month, day.min(days_of_month(year, month)));
    days.checked_mul(MILLIS_PER_DAY)?
        .checked_add(millis.rem_euclid(MILLIS_PER_DAY))
}

/// How often the month changes between two moments.
pub(crate) fn months_between(start: i64, end: i64) -> i64 {
    let month = |millis: i64| {
        let (year, month, _) = civil_from_days(millis.div_euclid(MILLIS_PER_DAY));
        year * 12 + month
    };
    month(end) - month(start)
}

/// Days since 1970-01-01; the calendar is counted from March, so that the leap day ends a year.
#[must_use]
pub fn days_from_civil(year: i64, month: i64, day: i64) -> i64 {
    let year = if month <= 2 { year - 1 } else { year };
    let era = year.div_euclid(400);
    let year_of_era = year.rem_euclid(400);
    let day_of_year = (153 * ((month + 9) % 12) + 2) / 5 + day - 1;
    let day_of_era = year_of_era * 365 + year_of_era / 4 - year_of_era / 100 + day_of_year;
    era * 146_097 + day_of_era - 719_468
}

/// Year, month and day of days since 1970-01-01.
#[must_use]
pub fn civil_from_days(days: i64) -> (i64, i64, i64) {
    let days = days + 719_468;
    let era = days.div_euclid(146_097);
    let day_of_era = days.rem_euclid(146_097);
    let year_of_era =
        (day_of_era - day_of_era / 1_460 + day_of_era / 36_524 - day_of_era / 146_096) / 365;
    let day_of_year = day_of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
    let from_march = (5 * day_of_year + 2) / 153;
    let day = day_of_year - (153 * from_march + 2) / 5 + 1;
    let month = (from_march + 2) % 12 + 1;
    let year = year_of_era + era * 400 + i64::from(month <= 2);
    (year, month, day)
}

/// The length of a month, which counts from 1.
#[must_use]
pub const fn days_of_month(year: i64, month: i64) -> i64 {
    match month {
        4 | 6 | 9 | 11 => 30,
        2 if year % 4 == 0 && (year % 100 != 0 || year % 400 == 0) => 29,
        2 => 28,
        _ => 31,
    }
}
