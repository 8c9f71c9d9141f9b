//! The dates and times of `java.time`, which are all a count of nanoseconds on some clock.

use cql_types::{civil_from_days, days_from_civil, days_of_month};

use crate::error::{ARITHMETIC, DATE_TIME, Failure, Outcome, require};
use crate::time::zone::Zone;
use crate::types::Class;

pub(crate) const MILLI: i128 = 1_000_000;
pub(crate) const SECOND: i128 = 1_000 * MILLI;
pub(crate) const MINUTE: i128 = 60 * SECOND;
pub(crate) const HOUR: i128 = 60 * MINUTE;
pub(crate) const DAY: i128 = 24 * HOUR;
const YEAR_MAX: i64 = 999_999_999;
/// The first day of the year -999,999,999, and the last of 999,999,999.
const DAYS: std::ops::RangeInclusive<i128> = -365_243_219_162..=365_241_780_471;

#[derive(Debug, Clone, Copy)]
pub(crate) enum Unit {
    Nanos(i128),
    Days(i128),
    Months(i128),
}

impl Unit {
    /// In the order of the constants of `ChronoUnit`.
    pub(crate) const ALL: [Self; 13] = [
        Self::Nanos(1),
        Self::Nanos(1_000),
        Self::Nanos(MILLI),
        Self::Nanos(SECOND),
        Self::Nanos(MINUTE),
        Self::Nanos(HOUR),
        Self::Nanos(12 * HOUR),
        Self::Days(1),
        Self::Days(7),
        Self::Months(1),
        Self::Months(12),
        Self::Months(120),
        Self::Months(1_200),
    ];

    /// Its length, if that is at most a day.
    pub(crate) fn nanos(self) -> Outcome<i128> {
        match self {
            Self::Nanos(nanos) => Ok(nanos),
            Self::Days(1) => Ok(DAY),
            Self::Days(_) | Self::Months(_) => {
                Err(Failure::new(DATE_TIME, "the unit is longer than a day"))
            }
        }
    }
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Moment {
    pub(crate) class: Class,
    /// What its clock shows, in nanoseconds since 1970. A `LocalTime` stays on the first day.
    pub(crate) local: i128,
    /// Seconds east of Greenwich.
    pub(crate) offset: i64,
    pub(crate) zone: Zone,
}

pub(crate) fn exact<T: TryFrom<i128>>(number: i128) -> Outcome<T> {
    T::try_from(number).map_err(|_| Failure::new(ARITHMETIC, "overflow"))
}

/// Java's class of exception depends on which of its steps overflows.
fn out_of_range() -> Failure {
    Failure::new(
        DATE_TIME,
        "the year must be within 999,999,999 of the year 0",
    )
    .uncatchable()
}

pub(crate) fn within(name: &str, number: i64, least: i64, most: i64) -> Outcome<i64> {
    if (least..=most).contains(&number) {
        Ok(number)
    } else {
        Err(Failure::new(
            DATE_TIME,
            format!("Invalid value for {name} (valid values {least} - {most}): {number}"),
        ))
    }
}

/// The start of a valid date.
pub(crate) fn date(year: i64, month: i64, day: i64) -> Outcome<i128> {
    within("Year", year, -YEAR_MAX, YEAR_MAX)?;
    within("MonthOfYear", month, 1, 12)?;
    within("DayOfMonth", day, 1, days_of_month(year, month))?;
    Ok(i128::from(days_from_civil(year, month, day)) * DAY)
}

/// A valid time of day.
pub(crate) fn time(hour: i64, minute: i64, second: i64, nano: i64) -> Outcome<i128> {
    let minutes = within("HourOfDay", hour, 0, 23)? * 60 + within("MinuteOfHour", minute, 0, 59)?;
    let seconds = minutes * 60 + within("SecondOfMinute", second, 0, 59)?;
    Ok(i128::from(seconds) * SECOND + i128::from(within("NanoOfSecond", nano, 0, 999_999_999)?))
}

pub(crate) fn year_length(year: i64) -> i64 {
    337 + days_of_month(year, 2)
}

/// Monday is 1.
pub(crate) fn weekday(day: i64) -> i64 {
    (day + 3).rem_euclid(7) + 1
}

/// The year that a day belongs to, and its week in that year.
fn week_of(day: i64) -> (i64, i64) {
    let year = civil_from_days(day).0;
    (year, (day - days_from_civil(year, 1, 1)) / 7 + 1)
}

impl Moment {
    /// A value without a zone. It drops what its class lacks.
    pub(crate) fn local(class: Class, local: i128) -> Outcome<Self> {
        let local = match class {
            Class::LocalTime => local.rem_euclid(DAY),
            Class::IsoDate => local - local.rem_euclid(DAY),
            _ => local,
        };
        if !DAYS.contains(&local.div_euclid(DAY)) {
            return Err(out_of_range());
        }
        Ok(Self {
            class,
            local,
            offset: 0,
            zone: Zone::Offset(0),
        })
    }

    /// What the clock of a zone shows at an instant.
    pub(crate) fn at(class: Class, instant: i128, zone: Zone) -> Outcome<Self> {
        let offset = zone.offset_at(
            instant
                .div_euclid(SECOND)
                .try_into()
                .map_err(|_| out_of_range())?,
        )?;
        let local = Self::local(class, instant + i128::from(offset) * SECOND)?;
        Ok(match class {
            Class::ZonedDateTime => Self {
                offset,
                zone,
                ..local
            },
            Class::OffsetDateTime => Self {
                offset,
                zone: Zone::Offset(offset),
                ..local
            },
            _ => local,
        })
    }

    /// When the clock of a zone shows a time. If it does so twice, that is at the preferred offset, or else the first time.
    pub(crate) fn zoned(
        class: Class,
        local: i128,
        zone: Zone,
        preferred: Option<i64>,
    ) -> Outcome<Self> {
        let [first, second] =
            zone.offsets_of(Self::local(Class::LocalDateTime, local)?.second())?;
        let offset = if preferred == Some(second) {
            second
        } else {
            first
        };
        Self::at(class, local - i128::from(offset) * SECOND, zone)
    }

    pub(crate) fn has_date(self) -> bool {
        !matches!(self.class, Class::Instant | Class::LocalTime)
    }

    pub(crate) fn has_time(self) -> bool {
        !matches!(self.class, Class::Instant | Class::IsoDate)
    }

    pub(crate) fn has_zone(self) -> bool {
        matches!(self.class, Class::ZonedDateTime | Class::OffsetDateTime)
    }

    pub(crate) fn is_instant(self) -> bool {
        self.has_zone() || self.class == Class::Instant
    }

    pub(crate) fn instant(self) -> i128 {
        self.local - i128::from(self.offset) * SECOND
    }

    fn second(self) -> i64 {
        self.local.div_euclid(SECOND) as i64
    }

    pub(crate) fn day(self) -> i64 {
        self.second().div_euclid(86_400)
    }

    pub(crate) fn civil(self) -> (i64, i64, i64) {
        civil_from_days(self.day())
    }

    pub(crate) fn time(self) -> i128 {
        self.local.rem_euclid(DAY)
    }

    /// The year and the week in the United States, where a week belongs to the year of its Saturday.
    pub(crate) fn american_week(self) -> (i64, i64) {
        week_of(self.day() + 6 - weekday(self.day()) % 7)
    }

    pub(crate) fn with_local(self, local: i128) -> Outcome<Self> {
        if self.has_zone() {
            Self::zoned(self.class, local, self.zone, Some(self.offset))
        } else {
            Self::local(self.class, local)
        }
    }

    /// The same time in another month, on its last day if it is too short.
    pub(crate) fn with_month(self, year: i64, month: i64) -> Outcome<Self> {
        self.with_local(
            date(year, month, self.civil().2.min(days_of_month(year, month)))? + self.time(),
        )
    }

    /// `from` of a class.
    pub(crate) fn to(self, class: Class) -> Outcome<Self> {
        let target = Self { class, ..self };
        let fits = if target.is_instant() {
            self.is_instant() && (self.has_zone() || class == Class::Instant)
        } else {
            (self.has_date() || !target.has_date()) && (self.has_time() || !target.has_time())
        };
        if !fits {
            return Err(Failure::new(
                DATE_TIME,
                format!(
                    "Unable to obtain {} from {}",
                    class.name(),
                    self.class.name()
                ),
            ));
        }
        match class {
            Class::Instant => Self::local(class, self.instant()),
            _ if target.has_zone() => Self::at(class, self.instant(), self.zone),
            _ => Self::local(class, self.local),
        }
    }

    /// A field by the name of its constant.
    pub(crate) fn field(self, name: &str) -> Outcome<i64> {
        let (day, time) = (self.day(), self.time() as i64);
        let (year, month, day_of_month) = self.civil();
        let (second, nano) = (time / 1_000_000_000, time % 1_000_000_000);
        let iso_week = || week_of(day + 4 - weekday(day));
        let (is_supported, number) = match name {
            "NANO_OF_SECOND" => (self.class != Class::IsoDate, nano),
            "MILLI_OF_SECOND" => (self.class != Class::IsoDate, nano / 1_000_000),
            "SECOND_OF_MINUTE" => (self.has_time(), second % 60),
            "SECOND_OF_DAY" => (self.has_time(), second),
            "MINUTE_OF_HOUR" => (self.has_time(), second / 60 % 60),
            "MINUTE_OF_DAY" => (self.has_time(), second / 60),
            "HOUR_OF_DAY" => (self.has_time(), second / 3_600),
            "DAY_OF_WEEK" => (self.has_date(), weekday(day)),
            "DAY_OF_MONTH" => (self.has_date(), day_of_month),
            "DAY_OF_YEAR" => (self.has_date(), day - days_from_civil(year, 1, 1) + 1),
            "MONTH_OF_YEAR" => (self.has_date(), month),
            "YEAR" => (self.has_date(), year),
            "QUARTER_OF_YEAR" => (self.has_date(), (month + 2) / 3),
            "WEEK_BASED_YEAR" => (self.has_date(), iso_week().0),
            "WEEK_OF_WEEK_BASED_YEAR" => (self.has_date(), iso_week().1),
            _ => (false, 0),
        };
        if is_supported {
            Ok(number)
        } else {
            Err(Failure::new(
                DATE_TIME,
                format!("Unsupported field: {name}"),
            ))
        }
    }

    /// An instant counts days as time.
    fn supported(self, unit: Unit) -> Outcome<Unit> {
        if self.class == Class::Instant {
            return unit.nanos().map(Unit::Nanos);
        }
        let is_supported = if matches!(unit, Unit::Nanos(_)) {
            self.has_time()
        } else {
            self.has_date()
        };
        require(is_supported, DATE_TIME, "Unsupported unit").map(|()| unit)
    }

    pub(crate) fn plus(self, count: i128, unit: Unit) -> Outcome<Self> {
        match self.supported(unit)? {
            Unit::Nanos(size) if self.has_zone() => {
                Self::at(self.class, self.instant() + count * size, self.zone)
            }
            Unit::Nanos(size) => Self::local(self.class, self.local + count * size),
            Unit::Days(size) => self.with_local(self.local + count * size * DAY),
            Unit::Months(size) => {
                let (year, month, _) = self.civil();
                let months = i128::from(year * 12 + month - 1) + count * size;
                let year = i64::try_from(months.div_euclid(12))
                    .ok()
                    .filter(|it| (-YEAR_MAX..=YEAR_MAX).contains(it));
                self.with_month(
                    year.ok_or_else(out_of_range)?,
                    months.rem_euclid(12) as i64 + 1,
                )
            }
        }
    }

    /// The whole units up to another moment.
    pub(crate) fn until(self, end: Self, unit: Unit) -> Outcome<i128> {
        let mut end = end.to(self.class)?;
        if self.has_zone() {
            end = Self::at(self.class, end.instant(), self.zone)?;
        }
        Ok(match self.supported(unit)? {
            // Two instants lose their fractions of a millisecond first.
            Unit::Nanos(MILLI) if self.class == Class::Instant => {
                end.local.div_euclid(MILLI) - self.local.div_euclid(MILLI)
            }
            Unit::Nanos(size) => (end.instant() - self.instant()) / size,
            Unit::Days(size) => (end.local - self.local) / (size * DAY),
            Unit::Months(size) => {
                let last = self.day() + ((end.local - self.local) / DAY) as i64;
                let place = |(year, month, day): (i64, i64, i64)| (year * 12 + month) * 32 + day;
                i128::from(place(civil_from_days(last)) - place(self.civil())) / (32 * size)
            }
        })
    }

    /// `compareTo` for one class, with the very number that Java returns.
    pub(crate) fn compare(self, other: Self) -> i32 {
        let local = || {
            let (a, b) = (self.civil(), other.civil());
            let time = self.time().cmp(&other.time()) as i64;
            [a.0 - b.0, a.1 - b.1, a.2 - b.2, time]
                .into_iter()
                .find(|it| *it != 0)
                .unwrap_or(0) as i32
        };
        if !self.is_instant() || self.class == Class::OffsetDateTime && self.offset == other.offset
        {
            return local();
        }
        match compare_nanos(self.instant(), other.instant()) {
            0 if self.local == other.local => {
                let (a, b) = (self.zone.id(), other.zone.id());
                let first = a.bytes().zip(b.bytes()).find(|(a, b)| a != b);
                first.map_or(a.len() as i32 - b.len() as i32, |(a, b)| {
                    i32::from(a) - i32::from(b)
                })
            }
            0 => local(),
            order => order,
        }
    }
}

/// The order of the seconds, or else the difference of their fractions.
pub(crate) fn compare_nanos(a: i128, b: i128) -> i32 {
    match a.div_euclid(SECOND).cmp(&b.div_euclid(SECOND)) as i32 {
        0 => (a - b) as i32,
        order => order,
    }
}
