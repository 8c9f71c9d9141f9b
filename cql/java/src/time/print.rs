//! The texts of dates, times and amounts of time. Names are English.

use crate::constants;
use crate::error::{DATE_TIME, Failure, Outcome, require};
use crate::time::moment::{HOUR, MINUTE, Moment, SECOND};
use crate::time::pattern::{Format, Part};
use crate::time::zone::{Zone, offset_text};
use crate::types::Class;

/// The name of a month or a day of the week, which count from 1.
pub(crate) fn display_name(class: Class, number: i64, is_full: bool) -> String {
    let name = constants::name(class, (number - 1) as u8);
    let letters = name.chars().take(if is_full { name.len() } else { 3 });
    String::from_iter(letters.enumerate().map(|(index, it)| {
        if index == 0 {
            it
        } else {
            it.to_ascii_lowercase()
        }
    }))
}

/// A year that exceeds its width gets a plus.
fn signed_year(year: i64, width: usize) -> String {
    let sign = match year {
        ..0 => "-",
        10_000.. if width == 4 => "+",
        _ => "",
    };
    format!("{sign}{:0width$}", year.abs())
}

fn date_text(moment: Moment) -> String {
    let (year, month, day) = moment.civil();
    format!("{}-{month:02}-{day:02}", signed_year(year, 4))
}

/// A point and digits in groups of a size, without the groups of zeros at the end.
fn fraction(nanos: i128, group: usize) -> String {
    let digits = format!("{nanos:09}");
    match digits.trim_end_matches('0').len().next_multiple_of(group) {
        0 => String::new(),
        len => format!(".{digits:.len$}"),
    }
}

fn time_text(time: i128, needs_seconds: bool, group: usize) -> String {
    let text = format!("{:02}:{:02}", time / HOUR, time % HOUR / MINUTE);
    if time % MINUTE == 0 && !needs_seconds {
        return text;
    }
    format!(
        "{text}:{:02}{}",
        time % MINUTE / SECOND,
        fraction(time % SECOND, group)
    )
}

fn region_text(moment: Moment) -> String {
    match moment.zone {
        Zone::Offset(_) => String::new(),
        zone @ (Zone::Named(..) | Zone::Region(..)) => format!("[{}]", zone.id()),
    }
}

/// `toString`.
pub(crate) fn moment_text(moment: Moment) -> String {
    let (date, time) = (
        date_text(moment),
        time_text(moment.time(), moment.class == Class::Instant, 3),
    );
    match moment.class {
        Class::IsoDate => date,
        Class::LocalTime => time,
        Class::LocalDateTime => format!("{date}T{time}"),
        _ => format!(
            "{date}T{time}{}{}",
            offset_text(moment.offset),
            region_text(moment)
        ),
    }
}

fn amounts(parts: impl IntoIterator<Item = (i128, char)>) -> String {
    String::from_iter(
        parts
            .into_iter()
            .filter(|(count, _)| *count != 0)
            .map(|(count, unit)| format!("{count}{unit}")),
    )
}

pub(crate) fn duration_text(nanos: i128) -> String {
    let (head, rest) = (
        amounts([(nanos / HOUR, 'H'), (nanos % HOUR / MINUTE, 'M')]),
        nanos % MINUTE,
    );
    if rest == 0 && nanos != 0 {
        return format!("PT{head}");
    }
    let sign = if rest < 0 { "-" } else { "" };
    format!(
        "PT{head}{sign}{}{}S",
        rest.abs() / SECOND,
        fraction(rest.abs() % SECOND, 1)
    )
}

pub(crate) fn period_text(period: [i32; 3]) -> String {
    if period == [0; 3] {
        return "P0D".to_owned();
    }
    format!(
        "P{}",
        amounts(period.map(i128::from).into_iter().zip(['Y', 'M', 'D']))
    )
}

fn zone_field(moment: Moment, letter: char, count: usize, is_legacy: bool) -> Outcome<String> {
    require(
        moment.has_zone(),
        DATE_TIME,
        "Unsupported field: OffsetSeconds",
    )?;
    let (sign, minutes) = (
        if moment.offset < 0 { '-' } else { '+' },
        moment.offset.abs() / 60,
    );
    let (hours, minutes) = (minutes / 60, minutes % 60);
    Ok(match (letter, count, moment.zone) {
        ('V', ..) if moment.class == Class::OffsetDateTime => {
            return Err(Failure::new(DATE_TIME, "Unable to extract ZoneId"));
        }
        ('V', _, zone) | ('z', _, zone @ Zone::Named("UTC" | "GMT", _)) => zone.id(),
        ('z', ..) => {
            return Err(Failure::unsupported(
                "z for the name of a region, unlike Z and X,",
            ));
        }
        _ if moment.offset % 60 != 0 => {
            return Err(Failure::unsupported(
                "an offset with seconds in a date pattern",
            ));
        }
        ('X', ..) if moment.offset == 0 => "Z".to_owned(),
        ('X' | 'x', 1, _) if is_legacy || minutes == 0 => format!("{sign}{hours:02}"),
        ('X' | 'x', 3, _) => format!("{sign}{hours:02}:{minutes:02}"),
        _ => format!("{sign}{hours:02}{minutes:02}"),
    })
}

fn field(moment: Moment, letter: char, count: usize, is_legacy: bool) -> Outcome<String> {
    let number = match letter {
        'X' | 'x' | 'Z' | 'z' | 'V' => return zone_field(moment, letter, count, is_legacy),
        'u' if is_legacy => moment.field("DAY_OF_WEEK")?,
        'y' | 'u' | 'Y' => {
            let year = match (letter, moment.field("YEAR")?) {
                ('y', year @ ..1) => 1 - year,
                ('Y', _) => moment.american_week().0,
                (_, year) => year,
            };
            match count {
                2 => year.abs() % 100,
                _ if is_legacy => year,
                _ => return Ok(signed_year(year, count)),
            }
        }
        'M' if count > 2 => {
            return Ok(display_name(
                Class::Month,
                moment.field("MONTH_OF_YEAR")?,
                count > 3,
            ));
        }
        'E' => {
            return Ok(display_name(
                Class::DayOfWeek,
                moment.field("DAY_OF_WEEK")?,
                count > 3,
            ));
        }
        'a' => {
            return Ok(if moment.field("HOUR_OF_DAY")? < 12 {
                "AM"
            } else {
                "PM"
            }
            .to_owned());
        }
        'M' => moment.field("MONTH_OF_YEAR")?,
        'Q' => moment.field("QUARTER_OF_YEAR")?,
        'w' => moment.field("YEAR").map(|_| moment.american_week().1)?,
        'd' => moment.field("DAY_OF_MONTH")?,
        'D' => moment.field("DAY_OF_YEAR")?,
        'H' => moment.field("HOUR_OF_DAY")?,
        'k' => (moment.field("HOUR_OF_DAY")? + 23) % 24 + 1,
        'K' => moment.field("HOUR_OF_DAY")? % 12,
        'h' => (moment.field("HOUR_OF_DAY")? + 11) % 12 + 1,
        'm' => moment.field("MINUTE_OF_HOUR")?,
        's' => moment.field("SECOND_OF_MINUTE")?,
        _ if is_legacy => moment.field("MILLI_OF_SECOND")?,
        _ => moment.field("NANO_OF_SECOND")? / 10_i64.pow(9 - count as u32),
    };
    Ok(format!("{number:0count$}"))
}

pub(crate) fn print(format: &Format, mut moment: Moment) -> Outcome<String> {
    match format.zone {
        Some(zone) if moment.is_instant() => {
            moment = Moment::at(Class::ZonedDateTime, moment.instant(), zone)?
        }
        Some(_)
            if format
                .parts
                .iter()
                .any(|it| matches!(it, Part::Field('V', _) | Part::IsoOffset { .. })) =>
        {
            return Err(Failure::unsupported(
                "printing the zone of a formatter for a local date or time",
            ));
        }
        Some(_) | None => {}
    }
    let texts = format.parts.iter().map(|part| {
        Ok(match *part {
            Part::Literal(char) => char.to_string(),
            Part::Field(letter, count) => field(moment, letter, count, format.is_legacy)?,
            Part::IsoDate => date_text(moment.to(Class::IsoDate)?),
            Part::IsoTime => time_text(moment.to(Class::LocalTime)?.time(), true, 1),
            Part::IsoInstant => moment_text(moment.to(Class::Instant)?),
            Part::IsoOffset { is_optional: true } if !moment.has_zone() => String::new(),
            Part::IsoOffset { .. } => offset_text(moment.to(Class::OffsetDateTime)?.offset),
            Part::IsoRegion => region_text(moment),
        })
    });
    texts.collect()
}
