//! The objects that are large or rare, and refer to no others.

use std::sync::Arc;

use cql_types::CqlType;

use crate::error::{Failure, Outcome};
use crate::regex::search::{Match, Regex};
use crate::time::calendar::Calendar;
use crate::time::moment::{Moment, compare_nanos};
use crate::time::pattern::Format;
use crate::time::print::{duration_text, moment_text, period_text};
use crate::time::zone::Zone;
use crate::types::Class;

#[derive(Debug, Clone)]
pub(crate) enum Boxed {
    Moment(Moment),
    /// A `java.time.Duration`, in nanoseconds.
    Duration(i128),
    /// Years, months and days.
    Period([i32; 3]),
    ZoneId(Zone),
    TimeZone(Zone),
    Format(Format),
    Calendar(Calendar),
    Joiner(Joiner),
    /// The state of the generator.
    Random(i64),
    Pattern(Arc<Regex>),
    Matcher(Matcher),
    Throwable(Throwable),
    /// A `TupleType` or `UserType`.
    RecordType(CqlType),
}

#[derive(Debug, Clone)]
pub(crate) struct Joiner {
    pub(crate) delimiter: Vec<u16>,
    pub(crate) suffix: Vec<u16>,
    /// The prefix and the elements.
    pub(crate) text: Vec<u16>,
    pub(crate) has_elements: bool,
    pub(crate) if_empty: Option<Vec<u16>>,
}

impl Joiner {
    pub(crate) fn pieces(&self) -> [&[u16]; 2] {
        match &self.if_empty {
            Some(text) if !self.has_elements => [text, &[]],
            Some(_) | None => [&self.text, &self.suffix],
        }
    }
}

#[derive(Debug, Clone)]
pub(crate) struct Matcher {
    pub(crate) regex: Arc<Regex>,
    pub(crate) text: Vec<u16>,
    pub(crate) found: Option<Match>,
    /// Where `find` begins; `None` after a failure, where that depends on the version of Java.
    pub(crate) next: Option<usize>,
}

#[derive(Debug, Clone)]
pub(crate) struct Throwable {
    pub(crate) class: Class,
    pub(crate) message: Option<Vec<u16>>,
    /// Whether the message is Java's, which is rare for one of the library.
    pub(crate) is_exact: bool,
    /// Whether Java may have thrown a subclass that a body can name.
    pub(crate) is_vague: bool,
}

impl Throwable {
    pub(crate) fn check_message(&self) -> Outcome<()> {
        if self.is_exact {
            return Ok(());
        }
        Err(Failure::refusal(format!(
            "the body reads a message that Java words differently; it has caught {}",
            self.failure()
        )))
    }

    /// `toString`, even if that is not exact.
    pub(crate) fn text(&self) -> Vec<u16> {
        let mut text = Vec::from_iter(self.class.full_name().encode_utf16());
        if let Some(message) = &self.message {
            text.extend(": ".encode_utf16().chain(message.iter().copied()));
        }
        text
    }

    pub(crate) fn failure(&self) -> Failure {
        match &self.message {
            Some(message) => Failure::new(
                self.class.full_name(),
                String::from_utf16_lossy(message.get(..4_000).unwrap_or(message)),
            ),
            None => Failure::bare(self.class.full_name()),
        }
    }
}

impl Boxed {
    pub(crate) fn class(&self) -> Class {
        match self {
            Self::Moment(it) => it.class,
            Self::Duration(_) => Class::IsoDuration,
            Self::Period(_) => Class::Period,
            Self::ZoneId(Zone::Offset(_)) => Class::ZoneOffset,
            Self::ZoneId(_) => Class::ZoneId,
            Self::TimeZone(_) => Class::TimeZone,
            Self::Format(it) if it.is_legacy => Class::SimpleDateFormat,
            Self::Format(_) => Class::DateTimeFormatter,
            Self::Calendar(_) => Class::GregorianCalendar,
            Self::Joiner(_) => Class::StringJoiner,
            Self::Random(_) => Class::Random,
            Self::Pattern(_) => Class::Pattern,
            Self::Matcher(_) => Class::Matcher,
            Self::Throwable(it) => it.class,
            Self::RecordType(CqlType::Tuple(_)) => Class::TupleType,
            Self::RecordType(_) => Class::UserType,
        }
    }

    pub(crate) fn bytes(&self) -> usize {
        size_of::<Self>()
            + match self {
                Self::Format(it) => size_of_val(&*it.parts),
                Self::Joiner(it) => {
                    2 * (it.delimiter.len()
                        + it.suffix.len()
                        + it.text.len()
                        + it.if_empty.as_ref().map_or(0, Vec::len))
                }
                Self::Pattern(it) => it.bytes,
                Self::Matcher(it) => 2 * it.text.len() + 8 * it.regex.groups as usize,
                Self::Throwable(it) => 2 * it.message.as_ref().map_or(0, Vec::len),
                _ => 0,
            }
    }

    /// `toString`, if it is supported.
    pub(crate) fn text(&self) -> Outcome<Option<Vec<u16>>> {
        let text = match self {
            Self::Moment(it) => moment_text(*it),
            Self::Duration(it) => duration_text(*it),
            Self::Period(it) => period_text(*it),
            Self::ZoneId(it) => it.id(),
            Self::Joiner(it) => return Ok(Some(it.pieces().concat())),
            Self::Throwable(it) => return it.check_message().map(|()| Some(it.text())),
            _ => return Ok(None),
        };
        Ok(Some(text.encode_utf16().collect()))
    }

    /// `equals` for two objects that are not the same.
    pub(crate) fn equals(&self, other: &Self) -> Outcome<bool> {
        Ok(match (self, other) {
            _ if self.class() != other.class() => false,
            (Self::Period(a), Self::Period(b)) => a == b,
            (Self::ZoneId(a), Self::ZoneId(b)) => a.id() == b.id(),
            (Self::TimeZone(_) | Self::Calendar(_) | Self::RecordType(_) | Self::Format(_), _) => {
                return Err(Failure::unsupported(format!(
                    "{}.equals",
                    self.class().name()
                )));
            }
            _ => self.compare(other) == Some(0),
        })
    }

    /// It agrees with [`Boxed::equals`].
    pub(crate) fn hash(&self) -> i32 {
        let number = match self {
            Self::Moment(Moment { local: it, .. }) | Self::Duration(it) => *it,
            Self::Period(it) => it.iter().fold(0, |sum, it| sum * 1_021 + i128::from(*it)),
            _ => 0,
        };
        (number % 2_147_483_647) as i32
    }

    pub(crate) fn compare(&self, other: &Self) -> Option<i32> {
        match (self, other) {
            (Self::Moment(a), Self::Moment(b)) if a.class == b.class => Some(a.compare(*b)),
            (Self::Duration(a), Self::Duration(b)) => Some(compare_nanos(*a, *b)),
            _ => None,
        }
    }
}
