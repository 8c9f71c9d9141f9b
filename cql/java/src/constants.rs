//! The constants of enums and of classes that are used like them. A value holds its index.

use crate::types::Class;

const MONTHS: &str =
    "JANUARY FEBRUARY MARCH APRIL MAY JUNE JULY AUGUST SEPTEMBER OCTOBER NOVEMBER DECEMBER";

/// Each class with the type and the names of its constants.
pub(crate) const CONSTANTS: &[(Class, Class, &str)] = &[
    (Class::Month, Class::Month, MONTHS),
    (
        Class::DayOfWeek,
        Class::DayOfWeek,
        "MONDAY TUESDAY WEDNESDAY THURSDAY FRIDAY SATURDAY SUNDAY",
    ),
    (
        Class::ChronoUnit,
        Class::ChronoUnit,
        "NANOS MICROS MILLIS SECONDS MINUTES HOURS HALF_DAYS DAYS WEEKS MONTHS YEARS DECADES CENTURIES",
    ),
    (
        Class::ChronoField,
        Class::ChronoField,
        "NANO_OF_SECOND MILLI_OF_SECOND SECOND_OF_MINUTE SECOND_OF_DAY MINUTE_OF_HOUR MINUTE_OF_DAY \
        HOUR_OF_DAY DAY_OF_WEEK DAY_OF_MONTH DAY_OF_YEAR MONTH_OF_YEAR YEAR",
    ),
    (
        Class::IsoFields,
        Class::TemporalField,
        "QUARTER_OF_YEAR WEEK_OF_WEEK_BASED_YEAR WEEK_BASED_YEAR",
    ),
    (Class::TextStyle, Class::TextStyle, "FULL SHORT"),
    (Class::Locale, Class::Locale, "US ENGLISH ROOT"),
];

/// The `int` constants of `Calendar`, in runs with the number of the first.
pub(crate) const CALENDAR_CONSTANTS: &[(i32, &str)] = &[
    (
        0,
        "ERA YEAR MONTH WEEK_OF_YEAR WEEK_OF_MONTH DAY_OF_MONTH DAY_OF_YEAR DAY_OF_WEEK DAY_OF_WEEK_IN_MONTH AM_PM HOUR \
        HOUR_OF_DAY MINUTE SECOND MILLISECOND",
    ),
    (5, "DATE"),
    (0, "AM PM"),
    (
        1,
        "SUNDAY MONDAY TUESDAY WEDNESDAY THURSDAY FRIDAY SATURDAY",
    ),
    (0, MONTHS),
];

/// The names of the constants of a type.
pub(crate) fn names(ty: Class) -> impl Iterator<Item = &'static str> {
    CONSTANTS
        .iter()
        .filter(move |it| it.1 == ty)
        .flat_map(|it| it.2.split(' '))
}

pub(crate) fn name(ty: Class, index: u8) -> &'static str {
    names(ty).nth(index.into()).unwrap_or_default()
}
