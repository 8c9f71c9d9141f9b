//! The dates and times of `java.time`. `IsoDate` stands for its `LocalDate`.

use cql_types::{days_from_civil, days_of_month};

use crate::constants;
use crate::error::{Failure, Outcome};
use crate::library::row::{Constant, WholeText, sections};
use crate::runtime::boxed::Boxed;
use crate::runtime::equality::compare;
use crate::runtime::heap::Heap;
use crate::runtime::text::to_utf8;
use crate::time::moment::{
    DAY, HOUR, MILLI, MINUTE, Moment, SECOND, Unit, date, exact, time, weekday, within, year_length,
};
use crate::time::pattern::{Format, Part};
use crate::time::print::print;
use crate::time::scan::scan;
use crate::time::zone::{DEFAULT, Zone};
use crate::types::Class;
use crate::value::Value;

const T: Part = Part::Literal('T');
const OFFSET: Part = Part::IsoOffset { is_optional: false };
const ANY_OFFSET: Part = Part::IsoOffset { is_optional: true };

/// The format of a class's own `parse`.
fn iso(class: Class) -> Format {
    Format::iso(match class {
        Class::Instant => &[Part::IsoInstant],
        Class::IsoDate => &[Part::IsoDate],
        Class::LocalTime => &[Part::IsoTime],
        Class::LocalDateTime => &[Part::IsoDate, T, Part::IsoTime],
        Class::OffsetDateTime => &[Part::IsoDate, T, Part::IsoTime, OFFSET],
        _ => &[Part::IsoDate, T, Part::IsoTime, OFFSET, Part::IsoRegion],
    })
}

/// The arguments are a text, and perhaps a formatter.
fn parse(heap: &mut Heap, arguments: &[Value], class: Class) -> Outcome<Value> {
    let text = heap.text(arguments.first().copied().unwrap_or_default())?;
    let format = arguments
        .get(1)
        .map_or_else(|| Ok(iso(class)), |it| heap.format(*it).cloned())?;
    heap.charge(format.steps() + text.len())?;
    let moment = scan(&format, &to_utf8(text), class)?;
    heap.add_boxed(Boxed::Moment(moment))
}

/// The time of the statement. The argument, if any, is a zone.
fn now(heap: &mut Heap, arguments: &[Value], class: Class) -> Outcome<Value> {
    let zone = arguments
        .first()
        .map_or(Ok(&DEFAULT), |it| heap.zone_id(*it))?;
    let moment = Moment::at(class, i128::from(heap.now_millis) * MILLI, *zone)?;
    heap.add_boxed(Boxed::Moment(moment))
}

/// `of`. Its arguments are the numbers from the year or the hour on, or a local value in one or two parts, and then a zone.
fn of(heap: &mut Heap, arguments: &[Value], class: Class) -> Outcome<Value> {
    heap.charge(20)?;
    let (mut numbers, mut local, mut zone) = (Vec::new(), 0, None);
    for argument in arguments {
        match (*argument, heap.boxed(*argument)) {
            (Value::Int(it), _) => numbers.push(i64::from(it)),
            (Value::Constant(_, month), _) => numbers.push(i64::from(month) + 1),
            (_, Some(Boxed::ZoneId(it))) => zone = Some(*it),
            _ => local += heap.moment(*argument)?.local,
        }
    }
    let mut rest = &*numbers;
    if class != Class::LocalTime
        && let [year, month, day, tail @ ..] = rest
    {
        (local, rest) = (date(*year, *month, *day)?, tail);
    }
    let [hour, minute, second, nano] = [0, 1, 2, 3].map(|it| rest.get(it).copied().unwrap_or(0));
    local += time(hour, minute, second, nano)?;
    let moment = zone.map_or_else(
        || Moment::local(class, local),
        |it| Moment::zoned(class, local, it, None),
    )?;
    heap.add_boxed(Boxed::Moment(moment))
}

macro_rules! for_classes {
    ($($function:ident $($name:ident $class:ident)*;)*) => {$($(
        const $name: crate::runtime::heap::Native = |heap, arguments| $function(heap, arguments, Class::$class);
    )*)*};
}

for_classes! {
    parse PARSE_INSTANT Instant PARSE_DATE IsoDate PARSE_TIME LocalTime PARSE_LOCAL LocalDateTime PARSE_OFFSET OffsetDateTime PARSE_ZONED ZonedDateTime;
    now INSTANT_NOW Instant DATE_NOW IsoDate TIME_NOW LocalTime LOCAL_NOW LocalDateTime OFFSET_NOW OffsetDateTime ZONED_NOW ZonedDateTime;
    of DATE_OF IsoDate TIME_OF LocalTime LOCAL_OF LocalDateTime OFFSET_OF OffsetDateTime ZONED_OF ZonedDateTime;
}

fn int(moment: Moment, field: &str) -> Outcome<i32> {
    moment.field(field).map(|it| it as i32)
}

/// Adds a `Duration` or a `Period` with a sign.
fn plus_amount(heap: &Heap, mut moment: Moment, amount: Value, sign: i128) -> Outcome<Moment> {
    let parts = match heap.period(amount) {
        Ok(&[years, months, days]) => [
            (i128::from(years) * 12 + i128::from(months), Unit::Months(1)),
            (days.into(), Unit::Days(1)),
        ],
        Err(_) => [
            (*heap.duration(amount)?, Unit::Nanos(1)),
            (0, Unit::Days(1)),
        ],
    };
    // A zone is consulted once, after the months and the days.
    let zoned = (moment.has_zone() && heap.period(amount).is_ok()).then_some(moment);
    if zoned.is_some() {
        moment = moment.to(Class::LocalDateTime)?;
    }
    for (count, unit) in parts.into_iter().filter(|it| it.0 != 0) {
        moment = moment.plus(count * sign, unit)?;
    }
    zoned.map_or(Ok(moment), |it| it.with_local(moment.local))
}

fn until(start: Moment, end: Moment, unit: Unit) -> Outcome<i64> {
    let count = start.until(end, unit)?;
    if start.class == Class::Instant
        && matches!(unit, Unit::Nanos(1_000))
        && i64::try_from(count * 1_000).is_err()
    {
        return Err(Failure::unsupported(
            "counting the microseconds between instants that are 292 years apart",
        ));
    }
    exact(count)
}

/// Replaces the part of the time of day that counts `size` up to `count`.
fn with_time(moment: Moment, new: i32, size: i128, count: i64) -> Outcome<Moment> {
    let change = i128::from(within("the field", new.into(), 0, count - 1)?)
        - moment.time() / size % i128::from(count);
    moment.with_local(moment.local + change * size)
}

fn with_day(moment: Moment, day: i64) -> Outcome<Moment> {
    moment.with_local(i128::from(day) * DAY + moment.time())
}

/// An adjuster is a kind times eight, plus a day of the week from 0.
fn adjuster(kind: u8, day: u8) -> Value {
    Value::Constant(Class::TemporalAdjuster, kind * 8 + day)
}

fn adjusted(moment: Moment, adjuster: u8) -> Outcome<Moment> {
    let ((year, month, _), today) = (moment.civil(), moment.day());
    let ahead = i64::from(adjuster % 8) + 1 - weekday(today);
    with_day(
        moment,
        match adjuster / 8 {
            0 => days_from_civil(year, month, 1),
            1 => days_from_civil(year, month, days_of_month(year, month)),
            2 => days_from_civil(year, 1, 1),
            3 => days_from_civil(year, 12, 31),
            4 => today + ahead.rem_euclid(7),
            5 => today + (ahead - 1).rem_euclid(7) + 1,
            6 => today - (-ahead).rem_euclid(7),
            _ => today - (-ahead - 1).rem_euclid(7) - 1,
        },
    )
}

/// Java's names are English only for these locales.
pub(super) fn check_english((class, index): (Class, u8)) -> Outcome<()> {
    if constants::name(class, index) == "ROOT" {
        return Err(Failure::unsupported(
            "Locale.ROOT for dates, unlike Locale.US,",
        ));
    }
    Ok(())
}

fn printed(heap: &Heap, formatter: Value, moment: Moment) -> Outcome<String> {
    let format = heap.format(formatter)?;
    heap.charge(format.steps())?;
    print(format, moment)
}

fn formatter(heap: &Heap, pattern: &[u16]) -> Outcome<Boxed> {
    heap.charge(10 + 2 * pattern.len())?;
    Format::new(&to_utf8(pattern), false).map(Boxed::Format)
}

sections! {
    Instant, IsoDate, LocalTime, LocalDateTime, OffsetDateTime, ZonedDateTime {
        "int compareTo(This)" => |h, a: Value, b: Value| compare(h, a, b);
        "boolean isBefore(This)" => |h, a: Moment, b: Moment| a.instant() < b.instant();
        "boolean isAfter(This)" => |h, a: Moment, b: Moment| a.instant() > b.instant();
        "int get(TemporalField)" => |h, it: Moment, (class, index): Constant| int(it, constants::name(class, index));
        "This plus(long, ChronoUnit)" => |h, it: Moment, count: i64, unit: Unit| it.plus(count.into(), unit);
        "This minus(long, ChronoUnit)" => |h, it: Moment, count: i64, unit: Unit| it.plus(-i128::from(count), unit);
        "This plus(TemporalAmount)" => |h, it: Moment, amount: Value| plus_amount(h, it, amount, 1);
        "This minus(TemporalAmount)" => |h, it: Moment, amount: Value| plus_amount(h, it, amount, -1);
        "long until(Temporal, ChronoUnit)" => |h, it: Moment, end: Moment, unit: Unit| until(it, end, unit);
    }
    IsoDate, LocalTime, LocalDateTime, OffsetDateTime, ZonedDateTime {
        "String format(DateTimeFormatter)" => |h, it: Moment, format: Value| printed(h, format, it);
    }
    IsoDate, LocalDateTime, OffsetDateTime, ZonedDateTime {
        "boolean isEqual(This)" => |h, a: Moment, b: Moment| a.instant() == b.instant();
        "int getYear()" => |h, it: Moment| int(it, "YEAR");
        "int getMonthValue()" => |h, it: Moment| int(it, "MONTH_OF_YEAR");
        "Month getMonth()" => |h, it: Moment| Value::Constant(Class::Month, it.civil().1 as u8 - 1);
        "int getDayOfMonth()" => |h, it: Moment| int(it, "DAY_OF_MONTH");
        "int getDayOfYear()" => |h, it: Moment| int(it, "DAY_OF_YEAR");
        "DayOfWeek getDayOfWeek()" => |h, it: Moment| Value::Constant(Class::DayOfWeek, weekday(it.day()) as u8 - 1);
        "This plusYears(long)" => |h, it: Moment, count: i64| it.plus(count.into(), Unit::Months(12));
        "This plusMonths(long)" => |h, it: Moment, count: i64| it.plus(count.into(), Unit::Months(1));
        "This plusWeeks(long)" => |h, it: Moment, count: i64| it.plus(count.into(), Unit::Days(7));
        "This plusDays(long)" => |h, it: Moment, count: i64| it.plus(count.into(), Unit::Days(1));
        "This minusYears(long)" => |h, it: Moment, count: i64| it.plus(count.into(), Unit::Months(-12));
        "This minusMonths(long)" => |h, it: Moment, count: i64| it.plus(count.into(), Unit::Months(-1));
        "This minusWeeks(long)" => |h, it: Moment, count: i64| it.plus(count.into(), Unit::Days(-7));
        "This minusDays(long)" => |h, it: Moment, count: i64| it.plus(count.into(), Unit::Days(-1));
        "This withYear(int)" => |h, it: Moment, year: i32| it.with_month(year.into(), it.civil().1);
        "This withMonth(int)" => |h, it: Moment, month: i32| it.with_month(it.civil().0, month.into());
        "This withDayOfMonth(int)" => |h, it: Moment, day: i32| it.with_local(date(it.civil().0, it.civil().1, day.into())? + it.time());
        "This withDayOfYear(int)" => |h, it: Moment, day: i32| {
            let year = it.civil().0;
            with_day(it, days_from_civil(year, 1, 1) + within("DayOfYear", day.into(), 1, year_length(year))? - 1)
        };
        "This with(TemporalAdjuster)" => |h, it: Moment, (_, adjuster): Constant| adjusted(it, adjuster);
        "This with(DayOfWeek)" => |h, it: Moment, (_, day): Constant| with_day(it, it.day() + i64::from(day) + 1 - weekday(it.day()));
    }
    Instant, LocalTime, LocalDateTime, OffsetDateTime, ZonedDateTime {
        "int getNano()" => |h, it: Moment| int(it, "NANO_OF_SECOND");
        "This plusSeconds(long)" => |h, it: Moment, count: i64| it.plus(count.into(), Unit::Nanos(SECOND));
        "This plusNanos(long)" => |h, it: Moment, count: i64| it.plus(count.into(), Unit::Nanos(1));
        "This minusSeconds(long)" => |h, it: Moment, count: i64| it.plus(count.into(), Unit::Nanos(-SECOND));
        "This minusNanos(long)" => |h, it: Moment, count: i64| it.plus(count.into(), Unit::Nanos(-1));
        "This truncatedTo(ChronoUnit)" => |h, it: Moment, unit: Unit| it.with_local(it.local - it.time() % unit.nanos()?);
    }
    LocalTime, LocalDateTime, OffsetDateTime, ZonedDateTime {
        "int getHour()" => |h, it: Moment| int(it, "HOUR_OF_DAY");
        "int getMinute()" => |h, it: Moment| int(it, "MINUTE_OF_HOUR");
        "int getSecond()" => |h, it: Moment| int(it, "SECOND_OF_MINUTE");
        "This plusHours(long)" => |h, it: Moment, count: i64| it.plus(count.into(), Unit::Nanos(HOUR));
        "This plusMinutes(long)" => |h, it: Moment, count: i64| it.plus(count.into(), Unit::Nanos(MINUTE));
        "This minusHours(long)" => |h, it: Moment, count: i64| it.plus(count.into(), Unit::Nanos(-HOUR));
        "This minusMinutes(long)" => |h, it: Moment, count: i64| it.plus(count.into(), Unit::Nanos(-MINUTE));
        "This withHour(int)" => |h, it: Moment, new: i32| with_time(it, new, HOUR, 24);
        "This withMinute(int)" => |h, it: Moment, new: i32| with_time(it, new, MINUTE, 60);
        "This withSecond(int)" => |h, it: Moment, new: i32| with_time(it, new, SECOND, 60);
        "This withNano(int)" => |h, it: Moment, new: i32| with_time(it, new, 1, 1_000_000_000);
    }
    LocalDateTime, OffsetDateTime, ZonedDateTime {
        "IsoDate toLocalDate()" => |h, it: Moment| it.to(Class::IsoDate);
        "LocalTime toLocalTime()" => |h, it: Moment| it.to(Class::LocalTime);
    }
    OffsetDateTime, ZonedDateTime {
        "LocalDateTime toLocalDateTime()" => |h, it: Moment| it.to(Class::LocalDateTime);
        "Instant toInstant()" => |h, it: Moment| it.to(Class::Instant);
        "long toEpochSecond()" => |h, it: Moment| it.instant().div_euclid(SECOND) as i64;
        "ZoneOffset getOffset()" => |h, it: Moment| Zone::Offset(it.offset);
    }
    Instant {
        "static This EPOCH" => |h| Moment::local(Class::Instant, 0);
        "static This now()" => INSTANT_NOW;
        "static This parse(CharSequence)" => PARSE_INSTANT;
        "static This from(TemporalAccessor)" => |h, it: Moment| it.to(Class::Instant);
        "static This ofEpochMilli(long)" => |h, count: i64| Moment::local(Class::Instant, i128::from(count) * MILLI);
        "static This ofEpochSecond(long)" | "static This ofEpochSecond(long, long)" => |h, count: i64, nanos: Value| {
            Moment::local(Class::Instant, i128::from(count) * SECOND + i128::from(nanos.integer().unwrap_or(0)))
        };
        "long getEpochSecond()" => |h, it: Moment| it.local.div_euclid(SECOND) as i64;
        "long toEpochMilli()" => |h, it: Moment| exact::<i64>(it.local.div_euclid(MILLI));
        "This plusMillis(long)" => |h, it: Moment, count: i64| it.plus(count.into(), Unit::Nanos(MILLI));
        "This minusMillis(long)" => |h, it: Moment, count: i64| it.plus(count.into(), Unit::Nanos(-MILLI));
        "ZonedDateTime atZone(ZoneId)" => |h, it: Moment, zone: Zone| Moment::at(Class::ZonedDateTime, it.local, zone);
        "OffsetDateTime atOffset(ZoneOffset)" => |h, it: Moment, zone: Zone| Moment::at(Class::OffsetDateTime, it.local, zone);
    }
    IsoDate {
        "static This now()" | "static This now(ZoneId)" => DATE_NOW;
        "static This parse(CharSequence)" | "static This parse(CharSequence, DateTimeFormatter)" => PARSE_DATE;
        "static This from(TemporalAccessor)" => |h, it: Moment| it.to(Class::IsoDate);
        "static This of(int, int, int)" | "static This of(int, Month, int)" => DATE_OF;
        "static This ofEpochDay(long)" => |h, day: i64| Moment::local(Class::IsoDate, i128::from(day) * DAY);
        "static This ofInstant(Instant, ZoneId)" => |h, it: Moment, zone: Zone| Moment::at(Class::IsoDate, it.local, zone);
        "long toEpochDay()" => |h, it: Moment| it.day();
        "boolean isLeapYear()" => |h, it: Moment| year_length(it.civil().0) == 366;
        "int lengthOfMonth()" => |h, it: Moment| days_of_month(it.civil().0, it.civil().1) as i32;
        "int lengthOfYear()" => |h, it: Moment| year_length(it.civil().0) as i32;
        "LocalDateTime atStartOfDay()" | "LocalDateTime atTime(LocalTime)" => LOCAL_OF;
        "ZonedDateTime atStartOfDay(ZoneId)" => ZONED_OF;
        "LocalDateTime atTime(int, int)" | "LocalDateTime atTime(int, int, int)" => |h, it: Moment, hour: i32, minute: i32, second: Option<i32>| {
            Moment::local(Class::LocalDateTime, it.local + time(hour.into(), minute.into(), second.unwrap_or(0).into(), 0)?)
        };
    }
    LocalTime {
        "static This MIDNIGHT" | "static This MIN" => |h| Moment::local(Class::LocalTime, 0);
        "static This NOON" => |h| Moment::local(Class::LocalTime, 12 * HOUR);
        "static This MAX" => |h| Moment::local(Class::LocalTime, -1);
        "static This now()" | "static This now(ZoneId)" => TIME_NOW;
        "static This parse(CharSequence)" | "static This parse(CharSequence, DateTimeFormatter)" => PARSE_TIME;
        "static This of(int, int)" | "static This of(int, int, int)" | "static This of(int, int, int, int)" => TIME_OF;
        "static This ofNanoOfDay(long)" => |h, count: i64| Moment::local(Class::LocalTime, within("NanoOfDay", count, 0, DAY as i64 - 1)?.into());
        "static This ofSecondOfDay(long)" => |h, count: i64| {
            Moment::local(Class::LocalTime, i128::from(within("SecondOfDay", count, 0, 86_399)?) * SECOND)
        };
        "long toNanoOfDay()" => |h, it: Moment| it.local as i64;
        "int toSecondOfDay()" => |h, it: Moment| int(it, "SECOND_OF_DAY");
        "LocalDateTime atDate(IsoDate)" => LOCAL_OF;
    }
    LocalDateTime {
        "static This now()" | "static This now(ZoneId)" => LOCAL_NOW;
        "static This parse(CharSequence)" | "static This parse(CharSequence, DateTimeFormatter)" => PARSE_LOCAL;
        "static This from(TemporalAccessor)" => |h, it: Moment| it.to(Class::LocalDateTime);
        "static This of(IsoDate, LocalTime)" | "static This of(int, int, int, int, int)" | "static This of(int, int, int, int, int, int)"
            | "static This of(int, int, int, int, int, int, int)" | "static This of(int, Month, int, int, int)"
            | "static This of(int, Month, int, int, int, int)" => LOCAL_OF;
        "static This ofInstant(Instant, ZoneId)" => |h, it: Moment, zone: Zone| Moment::at(Class::LocalDateTime, it.local, zone);
        "static This ofEpochSecond(long, int, ZoneOffset)" => |h, second: i64, nano: i32, zone: Zone| {
            Moment::at(Class::LocalDateTime, time(0, 0, 0, nano.into())? + i128::from(second) * SECOND, zone)
        };
        "ZonedDateTime atZone(ZoneId)" => ZONED_OF;
        "OffsetDateTime atOffset(ZoneOffset)" => OFFSET_OF;
        "Instant toInstant(ZoneOffset)" => |h, it: Moment, zone: Zone| Moment::local(Class::Instant, it.local - i128::from(zone.offset_at(0)?) * SECOND);
        "long toEpochSecond(ZoneOffset)" => |h, it: Moment, zone: Zone| it.local.div_euclid(SECOND) as i64 - zone.offset_at(0)?;
    }
    OffsetDateTime {
        "static This now()" | "static This now(ZoneId)" => OFFSET_NOW;
        "static This parse(CharSequence)" | "static This parse(CharSequence, DateTimeFormatter)" => PARSE_OFFSET;
        "static This of(LocalDateTime, ZoneOffset)" | "static This of(int, int, int, int, int, int, int, ZoneOffset)" => OFFSET_OF;
        "static This ofInstant(Instant, ZoneId)" | "This withOffsetSameInstant(ZoneOffset)"
            => |h, it: Moment, zone: Zone| Moment::at(Class::OffsetDateTime, it.instant(), zone);
        "ZonedDateTime atZoneSameInstant(ZoneId)" => |h, it: Moment, zone: Zone| Moment::at(Class::ZonedDateTime, it.instant(), zone);
        "ZonedDateTime toZonedDateTime()" => |h, it: Moment| it.to(Class::ZonedDateTime);
    }
    ZonedDateTime {
        "static This now()" | "static This now(ZoneId)" => ZONED_NOW;
        "static This parse(CharSequence)" | "static This parse(CharSequence, DateTimeFormatter)" => PARSE_ZONED;
        "static This of(LocalDateTime, ZoneId)" | "static This of(IsoDate, LocalTime, ZoneId)"
            | "static This of(int, int, int, int, int, int, int, ZoneId)" => ZONED_OF;
        "static This ofInstant(Instant, ZoneId)" | "This withZoneSameInstant(ZoneId)"
            => |h, it: Moment, zone: Zone| Moment::at(Class::ZonedDateTime, it.instant(), zone);
        "This withZoneSameLocal(ZoneId)" => |h, it: Moment, zone: Zone| Moment { zone, ..it }.with_local(it.local);
        "ZoneId getZone()" => |h, it: Moment| it.zone;
        "OffsetDateTime toOffsetDateTime()" => |h, it: Moment| it.to(Class::OffsetDateTime);
    }
    ChronoUnit {
        "long between(Temporal, Temporal)" => |h, unit: Unit, start: Moment, end: Moment| until(start, end, unit);
    }
    TemporalAdjusters {
        "static TemporalAdjuster firstDayOfMonth()" => |h| adjuster(0, 0);
        "static TemporalAdjuster lastDayOfMonth()" => |h| adjuster(1, 0);
        "static TemporalAdjuster firstDayOfYear()" => |h| adjuster(2, 0);
        "static TemporalAdjuster lastDayOfYear()" => |h| adjuster(3, 0);
        "static TemporalAdjuster nextOrSame(DayOfWeek)" => |h, (_, day): Constant| adjuster(4, day);
        "static TemporalAdjuster next(DayOfWeek)" => |h, (_, day): Constant| adjuster(5, day);
        "static TemporalAdjuster previousOrSame(DayOfWeek)" => |h, (_, day): Constant| adjuster(6, day);
        "static TemporalAdjuster previous(DayOfWeek)" => |h, (_, day): Constant| adjuster(7, day);
    }
    DateTimeFormatter {
        "static This ISO_INSTANT" => |h| Boxed::Format(iso(Class::Instant));
        "static This ISO_LOCAL_DATE" => |h| Boxed::Format(iso(Class::IsoDate));
        "static This ISO_LOCAL_TIME" => |h| Boxed::Format(iso(Class::LocalTime));
        "static This ISO_LOCAL_DATE_TIME" => |h| Boxed::Format(iso(Class::LocalDateTime));
        "static This ISO_OFFSET_DATE_TIME" => |h| Boxed::Format(iso(Class::OffsetDateTime));
        "static This ISO_ZONED_DATE_TIME" => |h| Boxed::Format(iso(Class::ZonedDateTime));
        "static This ISO_DATE" => |h| Boxed::Format(Format::iso(&[Part::IsoDate, ANY_OFFSET]));
        "static This ISO_DATE_TIME" => |h| Boxed::Format(Format::iso(&[Part::IsoDate, T, Part::IsoTime, ANY_OFFSET, Part::IsoRegion]));
        "static This ofPattern(String)" => |h, pattern: WholeText| formatter(h, pattern);
        "static This ofPattern(String, Locale)" => |h, pattern: WholeText, locale: Constant| check_english(locale).and_then(|()| formatter(h, pattern));
        "This withZone(ZoneId)" => |h, it: Value, zone: Value| {
            let zone = if zone.is_null() { None } else { Some(*h.zone_id(zone)?) };
            Boxed::Format(Format { zone, ..h.format(it)?.clone() })
        };
        "String format(TemporalAccessor)" => |h, it: Value, moment: Moment| printed(h, it, moment);
    }
}
