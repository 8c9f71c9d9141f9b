//! Text files as editors save them: encodings, line ends, characters that look like others.
//!
//! Every file that people write by hand is read through [`decode`], so parsers see UTF-8 with LF line ends only.

mod markdown;

use std::fmt;

pub use markdown::plain_text;

const BYTE_ORDER_MARK: char = '\u{feff}';

/// What DOS editors (Ctrl-Z) and tools that write whole blocks (NUL) leave at the end of a file.
const PADDING: [char; 2] = ['\u{1a}', '\0'];

/// Line ends of mainframes and word processors: NEL, LS and PS.
const RARE_LINE_ENDS: [char; 3] = ['\u{85}', '\u{2028}', '\u{2029}'];

/// Why bytes are no text. Lines are counted from one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// They are in a legacy encoding, and nothing says in which.
    #[error(
        "line {line} is not UTF-8, but perhaps Latin-1 or Windows-1252: save the file as UTF-8"
    )]
    NotUtf8 {
        /// The first line that is not UTF-8.
        line: usize,
    },
    /// They begin as UTF-16 or UTF-32 and do not go on so.
    #[error(
        "it begins as UTF-16 or UTF-32, but is truncated or continues in another encoding: save the file as UTF-8"
    )]
    BrokenUnicode,
    /// There is a NUL in the text, or nothing but NULs.
    #[error(
        "line {line} has NUL bytes, so the file is damaged or mixes encodings: restore it, or save it as UTF-8"
    )]
    Nul {
        /// The line of the first one.
        line: usize,
    },
}

/// The [normalized](normalize) text of a file in UTF-8, UTF-16 or UTF-32, with or without a byte order mark.
///
/// # Errors
/// [`DecodeError`], whose text says what to do.
pub fn decode(bytes: &[u8]) -> Result<String, DecodeError> {
    // Without a mark, the NULs around a first character in ASCII tell the encoding, as in YAML.
    let text = match bytes {
        [0xff, 0xfe, 0, 0, ..] | [1..=0x7f, 0, 0, 0, ..] => utf32(bytes, u32::from_le_bytes),
        [0, 0, 0xfe, 0xff, ..] | [0, 0, 0, 1..=0x7f, ..] => utf32(bytes, u32::from_be_bytes),
        [0xff, 0xfe, ..] | [1..=0x7f, 0, ..] => utf16(bytes, u16::from_le_bytes),
        [0xfe, 0xff, ..] | [0, 1..=0x7f, ..] => utf16(bytes, u16::from_be_bytes),
        _ => utf8(bytes),
    }?;
    let normal = normalize(&text);
    match normal.split_once('\0') {
        Some((before, _)) => Err(DecodeError::Nul {
            line: last_line(before),
        }),
        // What a crash leaves of a file must not pass for an empty one.
        None if text.starts_with('\0') => Err(DecodeError::Nul { line: 1 }),
        None => Ok(normal),
    }
}

/// As [`decode`], for formats whose own encoding is Latin-1.
///
/// # Errors
/// As [`decode`], but never [`DecodeError::NotUtf8`].
pub fn decode_or_latin1(bytes: &[u8]) -> Result<String, DecodeError> {
    match decode(bytes) {
        Err(DecodeError::NotUtf8 { .. }) => {
            let bytes = bytes.strip_prefix(b"\xef\xbb\xbf").unwrap_or(bytes);
            let text: String = bytes.iter().copied().map(char::from).collect();
            decode(text.as_bytes())
        }
        decoded => decoded,
    }
}

/// The same text with LF line ends, without byte order marks and without padding at its end.
#[must_use]
pub fn normalize(text: &str) -> String {
    let body = text.trim_end_matches(|c| PADDING.contains(&c) || matches!(c, '\r' | '\n'));
    let tail = text.get(body.len()..).unwrap_or_default();
    let text = [body, &tail.replace(PADDING, "")].concat();
    // A file that was converted twice has CR CR LF.
    let mut lines: Vec<&str> = text.split('\n').collect();
    if let Some((_, ended)) = lines.split_last_mut() {
        for line in ended {
            *line = line.trim_end_matches('\r');
        }
    }
    // Beside the usual line ends, the rare ones are characters of a line.
    let has_usual_ends = body.contains(['\r', '\n']);
    let is_end = |c| c == '\r' || !has_usual_ends && RARE_LINE_ENDS.contains(&c);
    let lines = lines.into_iter().flat_map(|line| line.split(is_end));
    // Files that were joined have a mark each.
    let lines = lines.map(|line| line.trim_start_matches(BYTE_ORDER_MARK));
    lines.collect::<Vec<_>>().join("\n")
}

fn last_line(text: &str) -> usize {
    text.split('\n').count()
}

fn utf8(bytes: &[u8]) -> Result<String, DecodeError> {
    match bytes.utf8_chunks().next() {
        None => Ok(String::new()),
        Some(chunk) if chunk.invalid().is_empty() => Ok(chunk.valid().to_owned()),
        Some(chunk) => Err(DecodeError::NotUtf8 {
            line: last_line(&normalize(chunk.valid())),
        }),
    }
}

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<String, DecodeError> {
    let units: Vec<u16> = units(bytes)?.map(unit).collect();
    // Two letters of ASCII in each unit after the last line end: a shell has appended to the file.
    let mut last_line = units
        .rsplit(|unit| *unit == 0x0a)
        .next()
        .into_iter()
        .flatten();
    let is_appended = bytes.ends_with(b"\n")
        && units.last() != Some(&0x0a)
        && last_line.all(|unit| !unit.to_le_bytes().contains(&0));
    let text = String::from_utf16(&units).ok().filter(|_| !is_appended);
    text.ok_or(DecodeError::BrokenUnicode)
}

fn utf32(bytes: &[u8], unit: fn([u8; 4]) -> u32) -> Result<String, DecodeError> {
    let text: Option<String> = units(bytes)?.map(unit).map(char::from_u32).collect();
    text.ok_or(DecodeError::BrokenUnicode)
}

fn units<const N: usize>(bytes: &[u8]) -> Result<impl Iterator<Item = [u8; N]>, DecodeError> {
    let (units, rest) = bytes.as_chunks();
    let is_padding = |byte: &u8| PADDING.contains(&char::from(*byte));
    if rest.iter().all(is_padding) {
        Ok(units.iter().copied())
    } else {
        Err(DecodeError::BrokenUnicode)
    }
}

/// A character that word processors and web pages put in place of a plain one, or that cannot be seen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lookalike {
    /// The character itself.
    pub character: char,
    /// What was probably meant; `None` if nothing.
    pub plain: Option<char>,
    name: &'static str,
}

impl Lookalike {
    /// `None` for a character that is what it looks like.
    #[must_use]
    pub fn of(character: char) -> Option<Self> {
        let (name, plain) = match character {
            '\u{2018}'..='\u{201b}' => ("a typographic quote", Some('\'')),
            '\u{201c}'..='\u{201f}' | '«' | '»' => ("a typographic quote", Some('"')),
            '\u{2010}'..='\u{2015}' | '\u{2212}' => ("a typographic dash", Some('-')),
            '\u{a0}' | '\u{2007}' | '\u{202f}' => ("a no-break space", Some(' ')),
            '\u{2000}'..='\u{200a}' | '\u{205f}' | '\u{3000}' => ("a typographic space", Some(' ')),
            '\u{ff01}'..='\u{ff5e}' => (
                "a full-width character",
                char::from_u32(u32::from(character) - 0xfee0),
            ),
            '\u{ad}'
            | '\u{200b}'
            | '\u{200e}'
            | '\u{200f}'
            | '\u{2028}'..='\u{202e}'
            | '\u{2060}'
            | BYTE_ORDER_MARK => ("an invisible character", None),
            '\t' | '\n' | '\r' => return None,
            _ if character.is_control() => ("a control character", None),
            _ => return None,
        };
        Some(Self {
            character,
            plain,
            name,
        })
    }

    /// The first one in a text.
    #[must_use]
    pub fn first_in(text: &str) -> Option<Self> {
        text.chars().find_map(Self::of)
    }
}

/// What it is, and what to do: `a no-break space (U+00A0): write a plain space`.
impl fmt::Display for Lookalike {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} (U+{:04X}): ", self.name, u32::from(self.character))?;
        match self.plain {
            Some(' ') => f.write_str("write a plain space"),
            Some(plain) => write!(f, "write a plain {plain}"),
            None => f.write_str("remove it"),
        }
    }
}
