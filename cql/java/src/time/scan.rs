//! Parses dates and times. A text that Java surely refuses throws, and one that it might read in some other way is unsupported.

use cql_types::days_of_month;

use crate::error::{DATE_TIME_PARSE, Failure, Outcome, PARSE};
use crate::time::calendar::{clock, fields_of, millis_of};
use crate::time::moment::{Moment, SECOND, date, time, weekday, within};
use crate::time::pattern::{Format, Part};
use crate::time::print::display_name;
use crate::time::zone::{DEFAULT, Zone, parse_offset};
use crate::types::Class;

struct Scanner<'t> {
    text: &'t str,
    rest: &'t str,
    format: &'t Format,
    /// Each by its letter. `X` is the offset in seconds, and `S` is in nanoseconds unless the format is a legacy one.
    fields: Vec<(char, i64)>,
    region: Option<Zone>,
}

fn is_numeric(part: &Part) -> bool {
    matches!(part, Part::Field('M', ..3))
        || matches!(part, Part::Field(letter, _) if "yudHhmsS".contains(*letter))
}

impl<'t> Scanner<'t> {
    fn read(format: &'t Format, text: &'t str) -> Outcome<Self> {
        let mut scanner = Self {
            text,
            rest: text,
            format,
            fields: Vec::new(),
            region: None,
        };
        let mut parts = &*format.parts;
        while let Some(part) = parts.split_off_first() {
            match *part {
                Part::Literal(char) => scanner.require(char)?,
                Part::Field(letter, count) if format.is_legacy => {
                    scanner.legacy_field(letter, count, parts)?
                }
                Part::Field(letter, count) => scanner.field(letter, count, parts)?,
                Part::IsoDate => scanner.iso_date()?,
                Part::IsoTime => scanner.iso_time(false)?,
                Part::IsoInstant => {
                    scanner.iso_date()?;
                    scanner.require('T')?;
                    scanner.iso_time(true)?;
                    scanner.iso_offset()?;
                }
                Part::IsoOffset { is_optional: true } if scanner.rest.is_empty() => {}
                Part::IsoOffset { .. } => scanner.iso_offset()?,
                Part::IsoRegion => {
                    if let Some(id) = scanner
                        .rest
                        .strip_prefix('[')
                        .and_then(|it| it.strip_suffix(']'))
                    {
                        scanner.region = Some(Zone::of(id).map_err(|_| scanner.unsure())?);
                        scanner.rest = "";
                    }
                }
            }
        }
        Ok(scanner)
    }

    fn mismatch(&self) -> Failure {
        if self.format.is_legacy {
            Failure::new(PARSE, format!("Unparseable date: \"{}\"", self.text)).with_exact_message()
        } else {
            Failure::new(
                DATE_TIME_PARSE,
                format!("Text '{}' could not be parsed", self.text),
            )
        }
    }

    fn unsure(&self) -> Failure {
        Failure::unsupported(format!("parsing {:?} with this format", self.text))
    }

    fn get(&self, letter: char) -> Option<i64> {
        self.fields.iter().find(|it| it.0 == letter).map(|it| it.1)
    }

    fn put(&mut self, letter: char, number: i64) -> Outcome<()> {
        if self.get(letter).is_some() {
            return Err(self.unsure());
        }
        self.fields.push((letter, number));
        Ok(())
    }

    fn eat(&mut self, char: char) -> bool {
        // The ISO formats ignore the case of `T` and `Z`.
        let is_iso = self.format.is_strict && !self.format.is_legacy;
        let rest = self
            .rest
            .strip_prefix(|it: char| it == char || is_iso && it.eq_ignore_ascii_case(&char));
        rest.inspect(|rest| self.rest = rest).is_some()
    }

    fn require(&mut self, char: char) -> Outcome<()> {
        if self.eat(char) {
            Ok(())
        } else {
            Err(self.mismatch())
        }
    }

    fn digits_ahead(&self) -> usize {
        self.rest
            .bytes()
            .take(300)
            .take_while(u8::is_ascii_digit)
            .count()
    }

    fn number(&mut self, len: usize) -> Outcome<i64> {
        if len == 0 || len > self.digits_ahead() {
            return Err(self.mismatch());
        }
        let digits;
        (digits, self.rest) = self.rest.split_at(len);
        digits
            .parse()
            .ok()
            .filter(|_| len <= 9)
            .ok_or_else(|| self.unsure())
    }

    fn fixed(&mut self, letter: char, len: usize) -> Outcome<()> {
        let number = self.number(len)?;
        self.put(letter, number)
    }

    fn iso_date(&mut self) -> Outcome<()> {
        if self.rest.starts_with(['+', '-']) {
            return Err(self.unsure());
        }
        self.fixed('u', 4)?;
        self.require('-')?;
        self.fixed('M', 2)?;
        self.require('-')?;
        self.fixed('d', 2)
    }

    fn iso_time(&mut self, is_instant: bool) -> Outcome<()> {
        self.fixed('H', 2)?;
        self.require(':')?;
        self.fixed('m', 2)?;
        if !self.eat(':') {
            return if is_instant {
                Err(self.mismatch())
            } else {
                Ok(())
            };
        }
        self.fixed('s', 2)?;
        if is_instant && (self.get('H') == Some(24) || self.get('s') == Some(60)) {
            return Err(self.unsure());
        }
        match (self.eat('.'), self.digits_ahead().min(9)) {
            (false, _) => Ok(()),
            (true, 0) => Err(self.unsure()),
            (true, len) => self.fraction(len),
        }
    }

    fn fraction(&mut self, len: usize) -> Outcome<()> {
        let number = self.number(len)?;
        self.put('S', number * 10_i64.pow(9 - len as u32))
    }

    fn iso_offset(&mut self) -> Outcome<()> {
        self.offset('X', 3)?;
        if self.rest.starts_with(':') {
            Err(self.unsure())
        } else {
            Ok(())
        }
    }

    fn offset(&mut self, letter: char, count: usize) -> Outcome<()> {
        if letter == 'X' && self.eat('Z') {
            return self.put('X', 0);
        }
        if !self.rest.starts_with(['+', '-']) && (letter == 'X' || !self.format.is_legacy) {
            return Err(self.mismatch());
        }
        let has_minutes =
            !self.format.is_legacy && self.rest.as_bytes().get(3).is_some_and(u8::is_ascii_digit);
        let len = match (letter, count) {
            ('X' | 'x', 1) if !has_minutes => 3,
            ('X' | 'x', 3) => 6,
            _ => 5,
        };
        let (text, rest) = self
            .rest
            .split_at_checked(len)
            .ok_or_else(|| self.unsure())?;
        let offset = parse_offset(text).map_err(|_| self.unsure())?;
        self.rest = rest;
        self.put('X', offset)
    }

    /// Reads the name of a month, a day of the week or a half of the day.
    fn name(&mut self, letter: char, count: usize) -> Outcome<()> {
        let is_legacy = self.format.is_legacy;
        let (class, last) = if letter == 'M' {
            (Class::Month, 12)
        } else {
            (Class::DayOfWeek, 7)
        };
        let mut names = Vec::new();
        if letter == 'a' {
            names.extend([("AM".to_owned(), 0), ("PM".to_owned(), 12)]);
        } else {
            for is_full in [true, false]
                .into_iter()
                .filter(|it| is_legacy || *it == (count > 3))
            {
                names.extend((1..=last).map(|it| (display_name(class, it, is_full), it)));
            }
        }
        for (name, number) in names {
            if let Some((head, rest)) = self.rest.split_at_checked(name.len())
                && (head == name || is_legacy && head.eq_ignore_ascii_case(&name))
            {
                self.rest = rest;
                return self.put(letter, number);
            }
        }
        Err(if self.rest.is_ascii() {
            self.mismatch()
        } else {
            self.unsure()
        })
    }

    fn field(&mut self, letter: char, count: usize, following: &[Part]) -> Outcome<()> {
        match (letter, count) {
            ('M', 3..) | ('E' | 'a', _) => return self.name(letter, count),
            ('X' | 'x' | 'Z', _) => return self.offset(letter, count),
            ('S', _) => return self.fraction(count),
            _ if !is_numeric(&Part::Field(letter, count)) || self.rest.starts_with(['+', '-']) => {
                return Err(self.unsure());
            }
            ('y' | 'u', 2) => return self.number(2).and_then(|it| self.put(letter, 2_000 + it)),
            (_, 2) => return self.fixed(letter, 2),
            _ => {}
        }
        // A number of any width leaves their digits to the numbers of a fixed width that follow it.
        let mut reserved = 0;
        for part in following.iter().take_while(|it| is_numeric(it)) {
            match part {
                Part::Field('S', width) | Part::Field(_, width @ 2) => reserved += width,
                _ => return Err(self.unsure()),
            }
        }
        match self.digits_ahead().saturating_sub(reserved).max(count) {
            5.. if count == 4 => Err(self.mismatch()),
            len => self.fixed(letter, len),
        }
    }

    fn legacy_field(&mut self, letter: char, count: usize, following: &[Part]) -> Outcome<()> {
        let is_adjacent = matches!(following.first(), Some(Part::Field(..)));
        let is_number = is_numeric(&Part::Field(letter, count)) && letter != 'u';
        if self.rest.starts_with([' ', '\t']) && (is_adjacent || !is_number) {
            return Err(self.unsure());
        }
        self.rest = self.rest.trim_start_matches([' ', '\t']);
        match letter {
            'M' | 'E' | 'a' if !is_number => return self.name(letter, count),
            'X' | 'Z' => return self.offset(letter, count),
            _ if !is_number => return Err(self.unsure()),
            _ => {}
        }
        let mut len = self.digits_ahead();
        if following.first().is_some_and(is_numeric) {
            if self.rest.len() < count {
                return Err(self.mismatch());
            }
            len = len.min(count);
        } else if is_adjacent && len > count {
            return Err(self.unsure());
        }
        // Java also reads signs, exponents, NaN and the digits of other scripts.
        let after = self.rest.split_at(len).1;
        if after.starts_with(|it: char| it == 'E' || !it.is_ascii() && !it.is_alphabetic())
            || len == 0 && after.starts_with(['-', 'N'])
        {
            return Err(self.unsure());
        }
        self.fixed(
            if letter == 'y' && count <= 2 && len == 2 {
                'c'
            } else {
                letter
            },
            len,
        )
    }

    fn date(&self) -> Outcome<Option<i128>> {
        let year = match (self.get('y'), self.get('u')) {
            (Some(_), Some(_)) => return Err(self.unsure()),
            (Some(year), None) => Some(within("YearOfEra", year, 1, 999_999_999)?),
            (None, year) => year,
        };
        let (year, month, mut day) = match (year, self.get('M'), self.get('d')) {
            (Some(year), Some(month), Some(day)) => (year, month, day),
            (_, None | Some(1..=12), None | Some(1..=31)) => return Ok(None),
            _ => return Err(self.unsure()),
        };
        if !self.format.is_strict && day <= 31 {
            day = day.min(days_of_month(year, month));
        }
        let start = Moment::local(Class::IsoDate, date(year, month, day)?)?;
        if self.get('E').is_some_and(|it| it != weekday(start.day())) {
            return Err(self.mismatch());
        }
        Ok(Some(start.local))
    }

    fn time(&self) -> Outcome<Option<i128>> {
        let [minute, second, nano] = ['m', 's', 'S'].map(|it| self.get(it));
        let has_gap = minute.is_none() && second.is_some() || second.is_none() && nano.is_some();
        let hour = match (self.get('H'), self.get('h'), self.get('a')) {
            (None, None, None) if minute.or(second).or(nano).is_none() => return Ok(None),
            (Some(hour), None, None) if !has_gap && (hour != 24 || self.format.is_strict) => hour,
            (None, Some(hour), Some(half)) if !has_gap => {
                within("ClockHourOfAmPm", hour, 0, 12)? % 12 + half
            }
            _ => return Err(self.unsure()),
        };
        time(
            hour,
            minute.unwrap_or(0),
            second.unwrap_or(0),
            nano.unwrap_or(0),
        )
        .map(Some)
    }

    fn resolve(&self, class: Class) -> Outcome<Moment> {
        let is_instant = *self.format.parts == [Part::IsoInstant];
        if is_instant && class != Class::Instant {
            return Err(self.unsure());
        }
        let local = match (class, self.date()?, self.time()?) {
            (Class::IsoDate, Some(local), _) | (Class::LocalTime, _, Some(local)) => {
                return Moment::local(class, local);
            }
            (_, Some(date), Some(time)) => date + time,
            _ => return Err(self.mismatch()),
        };
        let (offset, zone) = (self.get('X'), self.region.or(self.format.zone));
        match (class, offset, zone) {
            (Class::LocalDateTime, ..) => Moment::local(class, local),
            (Class::ZonedDateTime, Some(offset), Some(zone)) => {
                Moment::at(class, local - i128::from(offset) * SECOND, zone)
            }
            (_, Some(offset), _) => {
                Moment::zoned(Class::ZonedDateTime, local, Zone::Offset(offset), None)?.to(class)
            }
            (Class::ZonedDateTime | Class::Instant, None, Some(zone)) => {
                Moment::zoned(Class::ZonedDateTime, local, zone, None)?.to(class)
            }
            (_, None, Some(_)) => Err(self.unsure()),
            (_, None, None) => Err(self.mismatch()),
        }
    }
}

/// `parse` of a class of `java.time`.
pub(crate) fn scan(format: &Format, text: &str, class: Class) -> Outcome<Moment> {
    let scanner = Scanner::read(format, text)?;
    if !scanner.rest.is_empty() {
        return Err(scanner.mismatch());
    }
    scanner
        .resolve(class)
        .map_err(|it| it.narrowed(DATE_TIME_PARSE))
}

/// `SimpleDateFormat.parse`, which ignores what follows the date.
pub(crate) fn scan_legacy(format: &Format, text: &str, now_millis: i64) -> Outcome<i64> {
    let scanner = Scanner::read(format, text)?;
    let get = |letter, default| scanner.get(letter).unwrap_or(default);
    if scanner.rest.len() == text.len() {
        return Err(scanner.mismatch());
    }
    let year = match (scanner.get('c'), scanner.get('y')) {
        (None, year) => year.unwrap_or(1970),
        // Two digits mean a year from 80 before the present one, and in that year the day decides.
        (Some(digits), year) => {
            let first = clock(now_millis, DEFAULT)?.civil().0 - 80;
            match (digits - first).rem_euclid(100) {
                later @ 1.. if year.is_none() => first + later,
                _ => return Err(scanner.unsure()),
            }
        }
    };
    let hour = match (scanner.get('H'), scanner.get('h'), get('a', 0)) {
        (Some(hour), None, _) if scanner.get('a').is_none() => hour,
        (None, Some(0 | 13..), _) if format.is_strict => return Err(scanner.mismatch()),
        (None, None | Some(12), half) => half,
        (None, Some(hour), half) => hour + half,
        _ => return Err(scanner.unsure()),
    };
    if scanner.get('E').is_some() && (format.is_strict || scanner.get('d').is_none()) {
        return Err(scanner.unsure());
    }
    let fields = [
        year,
        get('M', 1) - 1,
        get('d', 1),
        hour,
        get('m', 0),
        get('s', 0),
        get('S', 0),
    ];
    let zone = scanner
        .get('X')
        .map(Zone::Offset)
        .or(format.zone)
        .unwrap_or(DEFAULT);
    if format.is_strict
        && scanner
            .get('X')
            .is_some_and(|it| !(-13 * 3_600..=14 * 3_600).contains(&it))
    {
        return Err(scanner.unsure());
    }
    let millis = millis_of(fields, zone)?;
    if format.is_strict && fields_of(clock(millis, zone)?) != fields {
        return Err(scanner.mismatch());
    }
    Ok(millis)
}
