//! The amounts, zones and enums of `java.time`. `IsoDuration` stands for its `Duration`.

use crate::constants;
use crate::error::{ARITHMETIC, Failure, ILLEGAL_ARGUMENT, Outcome, require};
use crate::library::row::{Constant, Nanos, Period, WholeText, sections};
use crate::library::times::check_english;
use crate::runtime::boxed::Boxed;
use crate::runtime::equality::compare;
use crate::runtime::heap::Heap;
use crate::runtime::text::to_utf8;
use crate::time::moment::{DAY, HOUR, MILLI, MINUTE, Moment, SECOND, Unit, exact, within};
use crate::time::print::display_name;
use crate::time::zone::{DEFAULT, Zone, checked_offset, parse_offset};
use crate::types::Class;
use crate::value::Value;

fn seconds(nanos: i128) -> Outcome<i64> {
    exact(nanos.div_euclid(SECOND))
}

fn duration(nanos: i128) -> Outcome<Boxed> {
    seconds(nanos).map(|_| Boxed::Duration(nanos))
}

fn plus(nanos: i128, count: i64, size: i128) -> Outcome<Boxed> {
    // Java converts the count to seconds first.
    seconds(i128::from(count) * size.abs())?;
    duration(nanos + i128::from(count) * size)
}

fn period_between(start: Moment, end: Moment) -> Outcome<Boxed> {
    let months = start.until(end, Unit::Months(1))?;
    let (first, last) = (start.civil().2, end.civil().2);
    let days = if end.local >= start.local && last < first {
        end.day() - start.plus(months, Unit::Months(1))?.day()
    } else if end.local < start.local && last > first {
        last - first - cql_types::days_of_month(end.civil().0, end.civil().1)
    } else {
        last - first
    };
    Ok(Boxed::Period([
        exact(months / 12)?,
        (months % 12) as i32,
        days as i32,
    ]))
}

fn zone_text(heap: &Heap, id: &[u16]) -> Outcome<String> {
    heap.charge(40 + id.len()).map(|()| to_utf8(id))
}

fn numbered(class: Class, number: i32) -> Outcome<Value> {
    let number = within(
        class.name(),
        number.into(),
        1,
        constants::names(class).count() as i64,
    )?;
    Ok(Value::Constant(class, number as u8 - 1))
}

fn named(heap: &Heap, class: Class, name: &[u16]) -> Outcome<Value> {
    let name = zone_text(heap, name)?;
    let index = constants::names(class).position(|it| it == name);
    index
        .map(|it| Value::Constant(class, it as u8))
        .ok_or_else(|| Failure::new(ILLEGAL_ARGUMENT, format!("No enum constant {name}")))
}

fn rotated((class, index): (Class, u8), by: i128) -> Value {
    Value::Constant(
        class,
        (i128::from(index) + by).rem_euclid(constants::names(class).count() as i128) as u8,
    )
}

sections! {
    IsoDuration {
        "static This ZERO" => |h| Boxed::Duration(0);
        "static This between(Temporal, Temporal)" => |h, start: Moment, end: Moment| duration(start.until(end, Unit::Nanos(1))?);
        "static This of(long, ChronoUnit)" => |h, count: i64, unit: Unit| plus(0, count, unit.nanos()?);
        "static This ofDays(long)" => |h, count: i64| plus(0, count, DAY);
        "static This ofHours(long)" => |h, count: i64| plus(0, count, HOUR);
        "static This ofMinutes(long)" => |h, count: i64| plus(0, count, MINUTE);
        "static This ofSeconds(long)" => |h, count: i64| plus(0, count, SECOND);
        "static This ofSeconds(long, long)" => |h, count: i64, nanos: i64| plus(nanos.into(), count, SECOND);
        "static This ofMillis(long)" => |h, count: i64| plus(0, count, MILLI);
        "static This ofNanos(long)" => |h, count: i64| plus(0, count, 1);
        "int compareTo(This)" => |h, a: Value, b: Value| compare(h, a, b);
        "boolean isZero()" => |h, it: Nanos| it == 0;
        "boolean isNegative()" => |h, it: Nanos| it < 0;
        "long getSeconds()" | "long toSeconds()" => |h, it: Nanos| seconds(it);
        "int getNano()" => |h, it: Nanos| it.rem_euclid(SECOND) as i32;
        "long toDays()" | "long toDaysPart()" => |h, it: Nanos| seconds(it)? / 86_400;
        "long toHours()" => |h, it: Nanos| seconds(it)? / 3_600;
        "long toMinutes()" => |h, it: Nanos| seconds(it)? / 60;
        "long toMillis()" => |h, it: Nanos| exact::<i64>(it / MILLI);
        "long toNanos()" => |h, it: Nanos| exact::<i64>(it);
        "int toHoursPart()" => |h, it: Nanos| (seconds(it)? / 3_600 % 24) as i32;
        "int toMinutesPart()" => |h, it: Nanos| (seconds(it)? / 60 % 60) as i32;
        "int toSecondsPart()" => |h, it: Nanos| (seconds(it)? % 60) as i32;
        "int toMillisPart()" => |h, it: Nanos| (it.rem_euclid(SECOND) / MILLI) as i32;
        "This abs()" => |h, it: Nanos| duration(it.abs());
        "This negated()" => |h, it: Nanos| duration(-it);
        "This plus(This)" => |h, a: Nanos, b: Nanos| duration(a + b);
        "This minus(This)" => |h, a: Nanos, b: Nanos| duration(a - b);
        "This plusDays(long)" => |h, it: Nanos, count: i64| plus(it, count, DAY);
        "This plusHours(long)" => |h, it: Nanos, count: i64| plus(it, count, HOUR);
        "This plusMinutes(long)" => |h, it: Nanos, count: i64| plus(it, count, MINUTE);
        "This plusSeconds(long)" => |h, it: Nanos, count: i64| plus(it, count, SECOND);
        "This plusMillis(long)" => |h, it: Nanos, count: i64| plus(it, count, MILLI);
        "This plusNanos(long)" => |h, it: Nanos, count: i64| plus(it, count, 1);
        "This minusDays(long)" => |h, it: Nanos, count: i64| plus(it, count, -DAY);
        "This minusHours(long)" => |h, it: Nanos, count: i64| plus(it, count, -HOUR);
        "This minusMinutes(long)" => |h, it: Nanos, count: i64| plus(it, count, -MINUTE);
        "This minusSeconds(long)" => |h, it: Nanos, count: i64| plus(it, count, -SECOND);
        "This multipliedBy(long)" => |h, it: Nanos, by: i64| duration(it.saturating_mul(by.into()));
        "This dividedBy(long)" => |h, it: Nanos, by: i64| {
            require(by != 0, ARITHMETIC, "Cannot divide by zero")?;
            duration(it / i128::from(by))
        };
    }
    Period {
        "static This between(IsoDate, IsoDate)" => |h, start: Moment, end: Moment| period_between(start, end);
        "static This of(int, int, int)" => |h, years: i32, months: i32, days: i32| Boxed::Period([years, months, days]);
        "static This ofYears(int)" => |h, count: i32| Boxed::Period([count, 0, 0]);
        "static This ofMonths(int)" => |h, count: i32| Boxed::Period([0, count, 0]);
        "static This ofWeeks(int)" => |h, count: i32| Boxed::Period([0, 0, exact(i128::from(count) * 7)?]);
        "static This ofDays(int)" => |h, count: i32| Boxed::Period([0, 0, count]);
        "int getYears()" => |h, [years, _, _]: Period| years;
        "int getMonths()" => |h, [_, months, _]: Period| months;
        "int getDays()" => |h, [_, _, days]: Period| days;
        "long toTotalMonths()" => |h, [years, months, _]: Period| i64::from(years) * 12 + i64::from(months);
        "boolean isZero()" => |h, it: Period| it == [0; 3];
        "boolean isNegative()" => |h, it: Period| it.iter().any(|it| *it < 0);
    }
    IsoDate {
        "Period until(This)" => |h, start: Moment, end: Moment| period_between(start, end);
    }
    ZoneId {
        "static This of(String)" => |h, id: WholeText| Zone::of(&zone_text(h, id)?);
        "static This systemDefault()" => |h| DEFAULT;
        "String getId()" => |h, it: Zone| it.id();
    }
    ZoneOffset {
        "static This UTC" => |h| Zone::Offset(0);
        "static This of(String)" => |h, id: WholeText| parse_offset(&zone_text(h, id)?).map(Zone::Offset);
        "static This ofHours(int)" => |h, hours: i32| checked_offset(i64::from(hours) * 3_600).map(Zone::Offset);
        "static This ofTotalSeconds(int)" => |h, count: i32| checked_offset(count.into()).map(Zone::Offset);
        "int getTotalSeconds()" => |h, it: Zone| it.offset_at(0)? as i32;
    }
    DayOfWeek {
        "static This of(int)" => |h, number: i32| numbered(Class::DayOfWeek, number);
        "static This valueOf(String)" => |h, name: WholeText| named(h, Class::DayOfWeek, name);
    }
    Month {
        "static This of(int)" => |h, number: i32| numbered(Class::Month, number);
        "static This valueOf(String)" => |h, name: WholeText| named(h, Class::Month, name);
    }
    DayOfWeek, Month {
        "int getValue()" => |h, (_, index): Constant| i32::from(index) + 1;
        "int ordinal()" => |h, (_, index): Constant| i32::from(index);
        "String name()" => |h, (class, index): Constant| constants::name(class, index).to_owned();
        "int compareTo(This)" => |h, a: Value, b: Value| compare(h, a, b);
        "This plus(long)" => |h, it: Constant, count: i64| rotated(it, count.into());
        "This minus(long)" => |h, it: Constant, count: i64| rotated(it, -i128::from(count));
        "String getDisplayName(TextStyle, Locale)" => |h, (class, index): Constant, (_, style): Constant, locale: Constant| {
            check_english(locale).map(|()| display_name(class, i64::from(index) + 1, style == 0))
        };
    }
}
