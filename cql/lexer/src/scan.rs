//! Finds one token after the other.
//!
//! Written by hand, in one pass over the bytes. Comments and white space vanish.

mod lenient;

use std::marker::PhantomData;

use crate::Span;
use crate::error::{LexError, LexErrorKind};
use crate::token::{Keywords, Symbol, Token, TokenKind};

/// The place in a text up to which tokens were read.
pub struct Lexer<'a, K> {
    text: &'a str,
    bytes: &'a [u8],
    at: usize,
    keywords: PhantomData<K>,
}

#[expect(
    clippy::inline_always,
    reason = "the lenient mode is a second caller, which would cost the server calls for each token"
)]
impl<'a, K: Keywords> Lexer<'a, K> {
    /// Starts at the beginning; `None` for a text of 4 GiB or more, which spans cannot address.
    pub fn new(text: &'a str) -> Option<Self> {
        u32::try_from(text.len()).is_ok().then_some(Self {
            text,
            bytes: text.as_bytes(),
            at: 0,
            keywords: PhantomData,
        })
    }

    fn peek(&self, ahead: usize) -> Option<u8> {
        self.bytes.get(self.at + ahead).copied()
    }

    fn rest(&self, ahead: usize) -> &[u8] {
        self.bytes.get(self.at + ahead..).unwrap_or(&[])
    }

    /// The next token; [`TokenKind::End`] behind the last.
    ///
    /// # Errors
    /// The next characters are no token of CQL.
    #[inline(always)]
    pub fn next_token(&mut self) -> Result<Token<K>, LexError> {
        self.skip_blanks()?;
        let start = self.at;
        let (kind, length) = match self.peek(0) {
            None => (TokenKind::End, 0),
            Some(b'a'..=b'z' | b'A'..=b'Z') => self.word(),
            Some(b'0'..=b'9') => self.number(),
            Some(b'\'') => (
                TokenKind::String,
                self.quoted(b'\'', LexErrorKind::UnterminatedString)?,
            ),
            Some(b'"') => {
                let length = self.quoted(b'"', LexErrorKind::UnterminatedName)?;
                if length == 2 {
                    return Err(self.fail(LexErrorKind::EmptyName, 2));
                }
                (TokenKind::QuotedName, length)
            }
            Some(b'$') if self.peek(1) == Some(b'$') => match find(self.rest(2), b"$$") {
                Some(inside) => (TokenKind::DollarString, inside + 4),
                None => return Err(self.fail(LexErrorKind::UnterminatedDollarString, 2)),
            },
            Some(byte) => self.symbol(byte)?,
        };
        self.at += length;
        Ok(Token {
            kind,
            span: self.span(start, self.at),
        })
    }

    /// Moves past white space, punctuation and words without making tokens of them, and returns the
    /// offset that it has reached.
    ///
    /// It stops at the start of a token or comment: before all that may be a constant, a minus
    /// sign, a quoted name or a mistake, and before each word for which `is_wanted` holds.
    #[inline]
    pub fn skip_to_constant(&mut self, is_wanted: impl Fn(&[u8]) -> bool) -> usize {
        loop {
            match self.peek(0) {
                Some(b' ' | b'\t' | b'\n' | b'\r' | 0x0c) => self.at += 1,
                // The second character of `..`, `<=`, `>=` and `+=` is skipped in the same way.
                Some(
                    b'(' | b')' | b'[' | b']' | b'{' | b'}' | b',' | b';' | b':' | b'.' | b'?'
                    | b'=' | b'<' | b'>' | b'+' | b'*' | b'%',
                ) => self.at += 1,
                Some(first @ (b'a'..=b'z' | b'A'..=b'Z')) => {
                    let rest = self.rest(0);
                    let length = word_length(rest);
                    // Durations and uuids can start with a letter.
                    if first == b'P'
                        || uuid_prefix(rest).is_some()
                        || is_wanted(rest.get(..length).unwrap_or(&[]))
                    {
                        return self.at;
                    }
                    self.at += length;
                }
                Some(_) | None => return self.at,
            }
        }
    }

    #[expect(
        clippy::cast_possible_truncation,
        reason = "`new` refuses texts longer than a u32 can count"
    )]
    fn span(&self, start: usize, end: usize) -> Span {
        debug_assert!(end <= self.bytes.len());
        Span::new(start as u32, end as u32)
    }

    fn fail(&self, kind: LexErrorKind, length: usize) -> LexError {
        LexError {
            kind,
            span: self.span(self.at, self.at + length),
        }
    }

    #[inline(always)]
    fn skip_blanks(&mut self) -> Result<(), LexError> {
        loop {
            match (self.peek(0), self.peek(1)) {
                (Some(b' ' | b'\t' | b'\n' | b'\r' | 0x0c), _) => self.at += 1,
                (Some(b'-'), Some(b'-')) | (Some(b'/'), Some(b'/')) => {
                    let rest = self.rest(0);
                    let line = rest.iter().position(|byte| matches!(byte, b'\n' | b'\r'));
                    self.at += line.unwrap_or(rest.len());
                }
                (Some(b'/'), Some(b'*')) => match find(self.rest(2), b"*/") {
                    Some(inside) => self.at += inside + 4,
                    None => return Err(self.fail(LexErrorKind::UnterminatedComment, 2)),
                },
                _ => return Ok(()),
            }
        }
    }

    /// The length of a quoted text, its quotes included; a doubled quote does not end it.
    fn quoted(&self, quote: u8, open: LexErrorKind) -> Result<usize, LexError> {
        let mut length = 1;
        loop {
            let rest = self.text.get(self.at + length..).unwrap_or("");
            let Some(found) = rest.find(char::from(quote)) else {
                return Err(self.fail(open, 1));
            };
            length += found + 1;
            if self.peek(length) != Some(quote) {
                return Ok(length);
            }
            length += 1;
        }
    }

    #[inline(always)]
    fn word(&self) -> (TokenKind<K>, usize) {
        let rest = self.rest(0);
        if let Some(length) = uuid_length(rest) {
            return (TokenKind::Uuid, length);
        }
        let length = word_length(rest);
        let word = rest.get(..length).unwrap_or(&[]);
        // Only in capitals: `p1d` is a name.
        if word.first() == Some(&b'P') {
            if let Some(length) = alternative_iso_length(rest) {
                return (TokenKind::Duration, length);
            }
            if is_iso_duration(word) {
                return (TokenKind::Duration, length);
            }
        }
        (TokenKind::Word(K::lookup(word)), length)
    }

    #[inline(always)]
    fn number(&self) -> (TokenKind<K>, usize) {
        let rest = self.rest(0);
        if let Some(length) = uuid_length(rest) {
            return (TokenKind::Uuid, length);
        }
        if rest.first() == Some(&b'0') && matches!(rest.get(1), Some(b'x' | b'X')) {
            let digits = hex_digits(rest.get(2..).unwrap_or(&[]));
            return (TokenKind::Blob, digits + 2);
        }
        let mut length = count(Some(rest), u8::is_ascii_digit);
        let mut kind = TokenKind::Integer;
        if rest.get(length) == Some(&b'.') && rest.get(length + 1) != Some(&b'.') {
            kind = TokenKind::Float;
            length += 1 + count(rest.get(length + 1..), u8::is_ascii_digit);
        }
        if matches!(rest.get(length), Some(b'e' | b'E')) {
            let sign = usize::from(matches!(rest.get(length + 1), Some(b'+' | b'-')));
            let digits = count(rest.get(length + 1 + sign..), u8::is_ascii_digit);
            if digits > 0 {
                return (TokenKind::Float, length + 1 + sign + digits);
            }
        }
        if kind == TokenKind::Integer
            && let Some(duration) = unit_duration_length(rest)
        {
            return (TokenKind::Duration, duration);
        }
        (kind, length)
    }

    #[inline(always)]
    fn symbol(&self, byte: u8) -> Result<(TokenKind<K>, usize), LexError> {
        let (symbol, length) = match (byte, self.peek(1)) {
            (b'(', _) => (Symbol::LeftParen, 1),
            (b')', _) => (Symbol::RightParen, 1),
            (b'[', _) => (Symbol::LeftBracket, 1),
            (b']', _) => (Symbol::RightBracket, 1),
            (b'{', _) => (Symbol::LeftBrace, 1),
            (b'}', _) => (Symbol::RightBrace, 1),
            (b',', _) => (Symbol::Comma, 1),
            (b';', _) => (Symbol::Semicolon, 1),
            (b':', _) => (Symbol::Colon, 1),
            (b'.', Some(b'.')) => (Symbol::DotDot, 2),
            (b'.', _) => (Symbol::Dot, 1),
            (b'?', _) => (Symbol::Question, 1),
            (b'=', _) => (Symbol::Equal, 1),
            (b'!', Some(b'=')) | (b'<', Some(b'>')) => (Symbol::NotEqual, 2),
            (b'<', Some(b'=')) => (Symbol::LessOrEqual, 2),
            (b'<', _) => (Symbol::Less, 1),
            (b'>', Some(b'=')) => (Symbol::GreaterOrEqual, 2),
            (b'>', _) => (Symbol::Greater, 1),
            (b'+', Some(b'=')) => (Symbol::PlusEqual, 2),
            (b'+', _) => (Symbol::Plus, 1),
            (b'-', Some(b'=')) => (Symbol::MinusEqual, 2),
            (b'-', _) => (Symbol::Minus, 1),
            (b'*', _) => (Symbol::Star, 1),
            (b'/', _) => (Symbol::Slash, 1),
            (b'%', _) => (Symbol::Percent, 1),
            _ => {
                let rest = self.text.get(self.at..).unwrap_or("");
                let character = rest.chars().next().unwrap_or(char::REPLACEMENT_CHARACTER);
                let kind = LexErrorKind::UnknownCharacter(character);
                return Err(self.fail(kind, character.len_utf8()));
            }
        };
        Ok((TokenKind::Symbol(symbol), length))
    }
}

/// Whether lenient lexing takes the text for a number.
pub(crate) fn starts_number(text: &str) -> bool {
    text.starts_with(|c: char| c.is_ascii_digit() || c == '-')
}

#[inline]
fn find(haystack: &[u8], needle: &[u8]) -> Option<usize> {
    haystack
        .windows(needle.len())
        .position(|window| window == needle)
}

/// How many bytes from the start are of a class.
#[inline]
fn count(bytes: Option<&[u8]>, class: fn(&u8) -> bool) -> usize {
    let bytes = bytes.unwrap_or(&[]);
    bytes
        .iter()
        .position(|byte| !class(byte))
        .unwrap_or(bytes.len())
}

/// How many hexadecimal digits the bytes start with; a blob may have millions, so many are looked at together.
#[inline]
fn hex_digits(bytes: &[u8]) -> usize {
    let is_hex = |chunk: &&[u8]| {
        let digits = chunk.iter().map(u8::is_ascii_hexdigit);
        digits.fold(true, |all, one| all & one)
    };
    let whole: usize = bytes.chunks(64).take_while(is_hex).map(<[u8]>::len).sum();
    whole + count(bytes.get(whole..), u8::is_ascii_hexdigit)
}

#[inline]
fn word_length(bytes: &[u8]) -> usize {
    count(Some(bytes), |byte| {
        byte.is_ascii_alphanumeric() || *byte == b'_'
    })
}

/// `Some(36)` if the bytes start with a uuid.
#[inline]
fn uuid_length(bytes: &[u8]) -> Option<usize> {
    let length = uuid_prefix(bytes)?;
    let ends = bytes.get(length).is_none_or(|b| !b.is_ascii_alphanumeric());
    ends.then_some(length)
}

/// As [`uuid_length`], whatever follows.
#[inline]
pub(crate) fn uuid_prefix(bytes: &[u8]) -> Option<usize> {
    const LENGTH: usize = 36;
    if bytes.get(8) != Some(&b'-') {
        return None;
    }
    let candidate = bytes.get(..LENGTH)?;
    let well_formed = candidate.iter().enumerate().all(|(at, byte)| match at {
        8 | 13 | 18 | 23 => *byte == b'-',
        _ => byte.is_ascii_hexdigit(),
    });
    well_formed.then_some(LENGTH)
}

/// The length of `1y2mo3w4d5h6m7s8ms9us10ns`, if the bytes start with one and no letter follows it.
#[inline]
fn unit_duration_length(bytes: &[u8]) -> Option<usize> {
    // Longer units first where one starts with another.
    const UNITS: [&[u8]; 12] = [
        b"mo",
        b"ms",
        b"us",
        b"ns",
        "\u{b5}s".as_bytes(),
        "\u{3bc}s".as_bytes(),
        b"y",
        b"w",
        b"d",
        b"h",
        b"m",
        b"s",
    ];
    let mut length = 0;
    loop {
        let digits = count(bytes.get(length..), u8::is_ascii_digit);
        if digits == 0 {
            break;
        }
        let rest = bytes.get(length + digits..)?;
        let starts = |unit: &&&[u8]| {
            rest.get(..unit.len())
                .is_some_and(|start| start.eq_ignore_ascii_case(unit))
        };
        length += digits + UNITS.iter().find(starts)?.len();
    }
    let ends = bytes
        .get(length)
        .is_none_or(|byte| !byte.is_ascii_alphabetic() && *byte != b'_');
    (length > 0 && ends).then_some(length)
}

/// Whether the whole word is `P3W` or of the form `P1Y2M3DT4H5M6S`.
#[inline]
fn is_iso_duration(word: &[u8]) -> bool {
    let Some((b'P', mut rest)) = word.split_first() else {
        return false;
    };
    let mut units: &[u8] = b"YMD";
    let mut in_time = false;
    let mut any = false;
    if let [digits @ .., b'W'] = rest {
        return !digits.is_empty() && digits.iter().all(u8::is_ascii_digit);
    }
    while let Some(first) = rest.first() {
        if *first == b'T' && !in_time {
            in_time = true;
            units = b"HMS";
            rest = rest.get(1..).unwrap_or(&[]);
            if rest.is_empty() {
                return false;
            }
            continue;
        }
        let digits = count(Some(rest), u8::is_ascii_digit);
        let unit = rest.get(digits);
        let Some(place) = units.iter().position(|known| Some(known) == unit) else {
            return false;
        };
        if digits == 0 {
            return false;
        }
        any = true;
        units = units.get(place + 1..).unwrap_or(&[]);
        rest = rest.get(digits + 1..).unwrap_or(&[]);
    }
    any
}

/// The length of `P0001-02-03T04:05:06`, if the bytes start with one.
#[inline]
fn alternative_iso_length(bytes: &[u8]) -> Option<usize> {
    const FORM: &[u8] = b"P0000-00-00T00:00:00";
    let candidate = bytes.get(..FORM.len())?;
    let fits = candidate.iter().zip(FORM).all(|(byte, form)| match form {
        b'0' => byte.is_ascii_digit(),
        other => byte == other,
    });
    let ends = bytes
        .get(FORM.len())
        .is_none_or(|byte| !byte.is_ascii_alphanumeric());
    (fits && ends).then_some(FORM.len())
}
