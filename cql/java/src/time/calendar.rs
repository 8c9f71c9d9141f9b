//! `GregorianCalendar`, which is lenient, and whose weeks are those of the United States.

use cql_types::{days_from_civil, days_of_month};

use crate::error::{Failure, Outcome};
use crate::time::moment::{DAY, HOUR, MILLI, MINUTE, Moment, SECOND, weekday};
use crate::time::zone::Zone;
use crate::types::Class;

/// The year, the month from 0, the day, the hour, the minute, the second and the millisecond. Each may overflow.
pub(crate) type Fields = [i64; 7];

pub(crate) const EPOCH: Fields = [1970, 0, 1, 0, 0, 0, 0];

/// Java switches to the Julian calendar in 1582.
fn check_year(year: i64) -> Outcome<()> {
    if (1583..200_000_000).contains(&year) {
        Ok(())
    } else {
        Err(Failure::unsupported(
            "a Calendar or DateFormat outside the years 1583 to 199,999,999, unlike java.time,",
        ))
    }
}

/// What the clock of a zone shows.
pub(crate) fn clock(millis: i64, zone: Zone) -> Outcome<Moment> {
    let moment = Moment::at(Class::ZonedDateTime, i128::from(millis) * MILLI, zone)?;
    check_year(moment.civil().0).map(|()| moment)
}

pub(crate) fn fields_of(moment: Moment) -> Fields {
    let ((year, month, day), millis) = (moment.civil(), (moment.time() / MILLI) as i64);
    [
        year,
        month - 1,
        day,
        millis / 3_600_000,
        millis / 60_000 % 60,
        millis / 1_000 % 60,
        millis % 1_000,
    ]
}

/// Of two moments with the same local time it is the later one.
pub(crate) fn millis_of(fields: Fields, zone: Zone) -> Outcome<i64> {
    let [year, month, day, hour, minute, second, milli] = fields;
    let year = year + month.div_euclid(12);
    check_year(year)?;
    let day = days_from_civil(year, month.rem_euclid(12) + 1, 1) + day - 1;
    let parts = [
        (day, DAY),
        (hour, HOUR),
        (minute, MINUTE),
        (second, SECOND),
        (milli, MILLI),
    ];
    let local: i128 = parts
        .into_iter()
        .map(|(count, size)| i128::from(count) * size)
        .sum();
    let [_, offset] = zone.offsets_of(local.div_euclid(SECOND) as i64)?;
    let millis = (local / MILLI) as i64 - offset * 1_000;
    clock(millis, zone).map(|_| millis)
}

/// How the day or the hour was last given. Java picks among rival fields by their age, which is modelled only for one kind at a time.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Source {
    Computed,
    Set,
    /// By the day of the week or year, or by the hour of the half day.
    Derived,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Calendar {
    pub(crate) zone: Zone,
    fields: Fields,
    /// `None` after a field was set.
    millis: Option<i64>,
    day: Source,
    hour: Source,
    /// Whether the day was derived when only the time was last read. A new zone brings that back.
    was_derived: bool,
}

fn unsupported_field(method: &str, field: i32) -> Failure {
    Failure::unsupported(format!("Calendar.{method} of the field {field}"))
}

impl Calendar {
    pub(crate) fn at(millis: i64, zone: Zone) -> Outcome<Self> {
        let fields = fields_of(clock(millis, zone)?);
        Ok(Self {
            zone,
            fields,
            millis: Some(millis),
            day: Source::Computed,
            hour: Source::Computed,
            was_derived: false,
        })
    }

    pub(crate) fn of(fields: Fields, zone: Zone) -> Self {
        Self {
            zone,
            fields,
            millis: None,
            day: Source::Set,
            hour: Source::Set,
            was_derived: false,
        }
    }

    /// Its time, without normalizing the fields.
    pub(crate) fn peek(self) -> Outcome<i64> {
        self.millis
            .map_or_else(|| millis_of(self.fields, self.zone), Ok)
    }

    pub(crate) fn millis(&mut self) -> Outcome<i64> {
        if self.millis.is_none() {
            let was_derived = self.day == Source::Derived;
            self.complete()?;
            self.was_derived = was_derived;
        }
        self.peek()
    }

    /// The fields stay as they are until they are read, and the week and the half of the day may be unknown.
    pub(crate) fn set_zone(&mut self, zone: Zone) {
        (self.zone, self.hour) = (zone, Source::Set);
        if self.day == Source::Computed {
            self.day = if self.was_derived {
                Source::Derived
            } else {
                Source::Set
            };
        }
    }

    fn complete(&mut self) -> Outcome<Moment> {
        let millis = self.peek()?;
        *self = Self::at(millis, self.zone)?;
        clock(millis, self.zone)
    }

    pub(crate) fn get(&mut self, field: i32) -> Outcome<i64> {
        let moment = self.complete()?;
        let [year, month, day, hour, minute, second, milli] = self.fields;
        Ok(match field {
            0 => 1,
            1 => year,
            2 => month,
            3 => moment.american_week().1,
            4 => (day - 1 + weekday(moment.day() - day + 1) % 7) / 7 + 1,
            5 => day,
            6 => moment.field("DAY_OF_YEAR")?,
            7 => weekday(moment.day()) % 7 + 1,
            8 => (day - 1) / 7 + 1,
            9 => hour / 12,
            10 => hour % 12,
            11 => hour,
            12 => minute,
            13 => second,
            14 => milli,
            _ => return Err(unsupported_field("get", field)),
        })
    }

    pub(crate) fn set(&mut self, field: i32, value: i64) -> Outcome<()> {
        let [year, month, day, hour, minute, second, milli] = &mut self.fields;
        match (field, self.day, self.hour) {
            (1, Source::Computed | Source::Set, _) => (*year, self.day) = (value, Source::Set),
            (2, Source::Computed | Source::Set, _) => (*month, self.day) = (value, Source::Set),
            (5, Source::Computed | Source::Set, _) => (*day, self.day) = (value, Source::Set),
            (6, Source::Computed | Source::Set, _) => {
                (*month, *day, self.day) = (0, value, Source::Derived)
            }
            (7, Source::Computed, _) if (1..=7).contains(&value) => {
                *day += value - 1 - weekday(days_from_civil(*year, *month + 1, *day)) % 7;
                self.day = Source::Derived;
            }
            (10, _, Source::Computed) => {
                (*hour, self.hour) = (*hour / 12 * 12 + value, Source::Derived)
            }
            (11, ..) => (*hour, self.hour) = (value, Source::Set),
            (12, ..) => *minute = value,
            (13, ..) => *second = value,
            (14, ..) => *milli = value,
            (1 | 2 | 5..=7 | 10, ..) => {
                return Err(Failure::unsupported(
                    "setting rival fields of a Calendar, without get() between them,",
                ));
            }
            _ => return Err(unsupported_field("set", field)),
        }
        self.millis = None;
        Ok(())
    }

    pub(crate) fn add(&mut self, field: i32, count: i64) -> Outcome<()> {
        if count == 0 {
            return Ok(());
        }
        let (start, zone) = (self.complete()?, self.zone);
        let later = |size: i64| self.peek().map(|it| it + count * size);
        let millis = match field {
            1 | 2 => {
                let [year, month, day, ..] = &mut self.fields;
                let months = *year * 12 + *month + count * if field == 1 { 12 } else { 1 };
                (*year, *month) = (months.div_euclid(12), months.rem_euclid(12));
                *day = days_of_month(*year, *month + 1).min(*day);
                (self.millis, self.day) = (None, Source::Set);
                return check_year(*year);
            }
            3..=8 => {
                let days = if matches!(field, 5..=7) { 1 } else { 7 };
                let plain = later(days * 86_400_000)?;
                // The time of day stays across a change of the offset, unless that would change the day.
                let adjusted = plain + (start.offset - clock(plain, zone)?.offset) * 1_000;
                if clock(adjusted, zone)?.day() == start.day() + count * days {
                    adjusted
                } else {
                    plain
                }
            }
            10 | 11 => later(3_600_000)?,
            12 => later(60_000)?,
            13 => later(1_000)?,
            14 => later(1)?,
            _ => return Err(unsupported_field("add", field)),
        };
        Self::at(millis, zone).map(|it| *self = it)
    }
}
