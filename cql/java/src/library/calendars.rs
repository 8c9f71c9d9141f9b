//! `Calendar`, `TimeZone` and `SimpleDateFormat`, and the conversions of `Date`.

use cql_types::days_of_month;

use crate::error::{Failure, ILLEGAL_ARGUMENT, Outcome};
use crate::library::row::{Constant, WholeText, sections};
use crate::library::times::check_english;
use crate::runtime::boxed::Boxed;
use crate::runtime::heap::{Heap, Native};
use crate::runtime::object::Object;
use crate::runtime::text::to_utf8;
use crate::time::calendar::{Calendar, EPOCH, clock, fields_of};
use crate::time::moment::{MILLI, Moment, year_length};
use crate::time::pattern::Format;
use crate::time::print::print;
use crate::time::scan::scan_legacy;
use crate::time::zone::{DEFAULT, Zone};
use crate::types::Class;
use crate::value::Value;

fn calendar(heap: &mut Heap, it: Value) -> Outcome<&mut Calendar> {
    heap.charge(40)?;
    heap.calendar_mut(it)
}

fn peek(heap: &mut Heap, it: Value) -> Outcome<i64> {
    calendar(heap, it)?.peek()
}

fn set_time(heap: &mut Heap, it: Value, millis: i64) -> Outcome<()> {
    let it = calendar(heap, it)?;
    Calendar::at(millis, it.zone).map(|new| *it = new)
}

fn present(heap: &Heap, zone: Zone) -> Outcome<Boxed> {
    heap.charge(20)?;
    Calendar::at(heap.now_millis, zone).map(Boxed::Calendar)
}

/// The numbers from the year on follow the class.
const NEW_AT: Native = |heap, arguments| {
    let mut fields = EPOCH;
    for (field, number) in fields.iter_mut().zip(arguments.iter().skip(1)) {
        *field = number.integer()?;
    }
    heap.add_boxed(Boxed::Calendar(Calendar::of(fields, DEFAULT)))
};

/// The numbers from the year on follow the calendar.
const SET_ALL: Native = |heap, arguments| {
    let it = calendar(heap, arguments.first().copied().unwrap_or_default())?;
    for (field, number) in [1, 2, 5, 11, 12, 13]
        .into_iter()
        .zip(arguments.iter().skip(1))
    {
        it.set(field, number.integer()?)?;
    }
    Ok(Value::Null)
};

/// The order of two calendars. Anything else is neither before nor after one.
fn order(heap: &mut Heap, a: Value, b: Value) -> Outcome<i32> {
    heap.calendar(a)?;
    if heap.is_instance(b, Class::Calendar) {
        Ok(peek(heap, a)?.cmp(&peek(heap, b)?) as i32)
    } else {
        Ok(0)
    }
}

fn date_format(heap: &Heap, pattern: &[u16]) -> Outcome<Boxed> {
    heap.charge(10 + 2 * pattern.len())?;
    Format::new(&to_utf8(pattern), true).map(Boxed::Format)
}

fn printed(heap: &Heap, format: Value, millis: i64) -> Outcome<String> {
    let format = heap.format(format)?;
    heap.charge(format.steps())?;
    print(format, clock(millis, format.zone.unwrap_or(DEFAULT))?)
}

/// A field of a `Date` in the default zone.
fn date_field(heap: &Heap, date: Value, field: i32) -> Outcome<i32> {
    heap.charge(40)?;
    Ok(Calendar::at(*heap.date(date)?, DEFAULT)?.get(field)? as i32)
}

sections! {
    Date {
        "static This from(Instant)" => |h, it: Moment| {
            i64::try_from(it.local.div_euclid(MILLI)).map(Object::Date).map_err(|_| Failure::new(ILLEGAL_ARGUMENT, "overflow"))
        };
        "Instant toInstant()" => |h, it: Value| Moment::local(Class::Instant, i128::from(*h.date(it)?) * MILLI);
        "int getYear()" => |h, it: Value| date_field(h, it, 1)? - 1900;
        "int getMonth()" => |h, it: Value| date_field(h, it, 2);
        "int getDate()" => |h, it: Value| date_field(h, it, 5);
        "int getDay()" => |h, it: Value| date_field(h, it, 7)? - 1;
        "int getHours()" => |h, it: Value| date_field(h, it, 11);
        "int getMinutes()" => |h, it: Value| date_field(h, it, 12);
        "int getSeconds()" => |h, it: Value| date_field(h, it, 13);
    }
    TimeZone {
        "static This getDefault()" => |h| Boxed::TimeZone(DEFAULT);
        "static This getTimeZone(String)" => |h, id: WholeText| {
            h.charge(40 + id.len())?;
            Zone::of_legacy(&to_utf8(id)).map(Boxed::TimeZone)
        };
        "static This getTimeZone(ZoneId)" => |h, zone: Zone| {
            h.charge(40)?;
            match zone {
                Zone::Offset(0) => Ok(DEFAULT),
                Zone::Offset(_) => Zone::of_legacy(&format!("GMT{}", zone.id())),
                Zone::Named(..) | Zone::Region(..) => Zone::of_legacy(&zone.id()),
            }.map(Boxed::TimeZone)
        };
        "String getID()" => |h, it: Value| h.time_zone(it)?.id();
        "ZoneId toZoneId()" => |h, it: Value| *h.time_zone(it)?;
        "int getOffset(long)" => |h, it: Value, millis: i64| {
            h.charge(10)?;
            h.time_zone(it)?.offset_at(millis.div_euclid(1_000))? as i32 * 1_000
        };
    }
    Calendar, GregorianCalendar {
        "static Calendar getInstance()" => |h| present(h, DEFAULT);
        "static Calendar getInstance(Locale)" => |h, locale: Constant| check_english(locale).and_then(|()| present(h, DEFAULT));
        "static Calendar getInstance(TimeZone, Locale)" => |h, zone: Value, locale: Constant| {
            check_english(locale)?;
            present(h, *h.time_zone(zone)?)
        };
        "static Calendar getInstance(TimeZone)" => |h, zone: Value| present(h, *h.time_zone(zone)?);
    }
    GregorianCalendar {
        "new This()" => |h| present(h, DEFAULT);
        "new This(TimeZone)" => |h, _: Class, zone: Value| present(h, *h.time_zone(zone)?);
        "new This(int, int, int)" | "new This(int, int, int, int, int)" | "new This(int, int, int, int, int, int)" => NEW_AT;
    }
    Calendar {
        "int get(int)" => |h, it: Value, field: i32| calendar(h, it)?.get(field)? as i32;
        "void set(int, int)" => |h, it: Value, field: i32, new: i32| calendar(h, it)?.set(field, new.into());
        "void set(int, int, int)" | "void set(int, int, int, int, int)" | "void set(int, int, int, int, int, int)" => SET_ALL;
        "void add(int, int)" => |h, it: Value, field: i32, count: i32| calendar(h, it)?.add(field, count.into());
        "void clear()" => |h, it: Value| calendar(h, it).map(|it| *it = Calendar::of(EPOCH, it.zone));
        "Date getTime()" => |h, it: Value| Object::Date(calendar(h, it)?.millis()?);
        "long getTimeInMillis()" => |h, it: Value| calendar(h, it)?.millis();
        "Instant toInstant()" => |h, it: Value| Moment::local(Class::Instant, i128::from(calendar(h, it)?.millis()?) * MILLI);
        "void setTime(Date)" => |h, it: Value, date: Value| h.date(date).copied().and_then(|millis| set_time(h, it, millis));
        "void setTimeInMillis(long)" => |h, it: Value, millis: i64| set_time(h, it, millis);
        "TimeZone getTimeZone()" => |h, it: Value| Boxed::TimeZone(h.calendar(it)?.zone);
        "void setTimeZone(TimeZone)" => |h, it: Value, zone: Value| {
            let zone = *h.time_zone(zone).map_err(Failure::uncatchable)?;
            h.calendar_mut(it)?.set_zone(zone);
        };
        "int getActualMaximum(int)" => |h, it: Value, field: i32| {
            let [year, month, ..] = fields_of(clock(peek(h, it)?, h.calendar(it)?.zone)?);
            match field {
                5 => days_of_month(year, month + 1) as i32,
                6 => year_length(year) as i32,
                _ => return Err(Failure::unsupported(format!("Calendar.getActualMaximum of the field {field}"))),
            }
        };
        "boolean before(Object)" => |h, a: Value, b: Value| order(h, a, b)? < 0;
        "boolean after(Object)" => |h, a: Value, b: Value| order(h, a, b)? > 0;
        "int compareTo(This)" => |h, a: Value, b: Value| order(h, a, b.non_null()?);
    }
    SimpleDateFormat {
        "new This(String)" => |h, _: Class, pattern: WholeText| date_format(h, pattern);
        "new This(String, Locale)" => |h, _: Class, pattern: WholeText, locale: Constant| check_english(locale).and_then(|()| date_format(h, pattern));
    }
    DateFormat {
        "String format(Date)" => |h, it: Value, date: Value| printed(h, it, *h.date(date)?);
        "String format(Long)" => |h, it: Value, millis: Value| {
            h.format(it)?;
            printed(h, it, millis.integer().map_err(|it| it.narrowed(ILLEGAL_ARGUMENT))?)
        };
        "Date parse(String)" => |h, it: Value, text: WholeText| {
            let format = h.format(it)?;
            h.charge(format.steps() + text.len())?;
            scan_legacy(format, &to_utf8(text), h.now_millis).map(Object::Date)
        };
        "void setTimeZone(TimeZone)" => |h, it: Value, zone: Value| h.format_mut(it)?.zone = Some(*h.time_zone(zone).map_err(Failure::uncatchable)?);
        "void setLenient(boolean)" => |h, it: Value, is_lenient: bool| h.format_mut(it)?.is_strict = !is_lenient;
    }
}
