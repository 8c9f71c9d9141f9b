//! The options file: a mapping from names to values, with line numbers.

use std::collections::BTreeMap;
use std::fmt;

use cql_text::Lookalike;
use serde::Deserialize;
use serde::de::{DeserializeOwned, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_saphyr::granit_parser::{Event, Parser};
use serde_saphyr::{NonFiniteFloatPolicy, Spanned};

/// Bytes of an options file that we are prepared to read.
pub const FILE_BYTES_MAX: usize = 1 << 20;

/// A value in the file.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Node {
    Null,
    /// What YAML takes for a number or a boolean. Only the type of its option knows whether it is one.
    Plain {
        /// As it is written: `010`, `no`.
        text: String,
        /// What YAML makes of it: `10`, `false`.
        canonical: String,
    },
    Text(String),
    List(Vec<Node>),
    Map(Vec<(String, Node)>),
}

impl Node {
    /// A single value as it is written; `None` for lists, mappings and nothing.
    pub(crate) fn scalar_text(&self) -> Option<String> {
        match self {
            Self::Plain { text, .. } | Self::Text(text) => Some(text.clone()),
            Self::Null | Self::List(_) | Self::Map(_) => None,
        }
    }

    /// The same for options that are no texts: numbers and booleans in their one spelling.
    pub(crate) fn canonical_text(&self) -> Option<String> {
        match self {
            Self::Plain { canonical, .. } => Some(canonical.clone()),
            other => other.scalar_text(),
        }
    }

    /// The same value with all numbers and booleans in their one spelling.
    pub(crate) fn retyped(&self) -> Self {
        match self {
            Self::Plain { canonical, .. } => Self::Text(canonical.clone()),
            Self::List(items) => Self::List(items.iter().map(Self::retyped).collect()),
            Self::Map(entries) => {
                let entries = entries.iter();
                Self::Map(
                    entries
                        .map(|(key, value)| (key.clone(), value.retyped()))
                        .collect(),
                )
            }
            Self::Null | Self::Text(_) => self.clone(),
        }
    }

    /// The value of a key in a mapping.
    pub(crate) fn get(&self, key: &str) -> Option<&Self> {
        match self {
            Self::Map(entries) => entries
                .iter()
                .find(|(name, _)| name == key)
                .map(|(_, value)| value),
            Self::Null | Self::Plain { .. } | Self::Text(_) | Self::List(_) => None,
        }
    }

    /// For error messages.
    pub(crate) fn describe(&self) -> &'static str {
        match self {
            Self::Null => "null",
            Self::Plain { canonical, .. } if canonical.parse::<bool>().is_ok() => "a boolean",
            Self::Plain { .. } => "a number",
            Self::Text(_) => "a string",
            Self::List(_) => "a list",
            Self::Map(_) => "a mapping",
        }
    }
}

impl fmt::Display for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Null => f.write_str("null"),
            Self::List(items) => {
                let items: Vec<String> = items.iter().map(ToString::to_string).collect();
                write!(f, "[{}]", items.join(", "))
            }
            Self::Map(entries) => {
                let entries: Vec<String> = entries
                    .iter()
                    .map(|(name, value)| format!("{name}: {value}"))
                    .collect();
                write!(f, "{{{}}}", entries.join(", "))
            }
            Self::Plain { text, .. } | Self::Text(text) => f.write_str(text),
        }
    }
}

/// A value as the parser gives it, which tells where numbers and booleans stand, but not how they are written.
enum Parsed {
    Null,
    Canonical(String),
    Text(String),
    List(Vec<Spanned<Parsed>>),
    Map(Vec<(String, Spanned<Parsed>)>),
}

fn as_written(parsed: Spanned<Parsed>, source: &str) -> Node {
    match parsed.value {
        Parsed::Null => Node::Null,
        Parsed::Canonical(canonical) => {
            let span = parsed.defined.span();
            let written = || {
                let start = usize::try_from(span.byte_offset()?).ok()?;
                source
                    .get(start..)?
                    .get(..usize::try_from(span.byte_len()?).ok()?)
            };
            // Only a tag makes a number of what stands in quotes, and then a number is meant.
            let text = written().filter(|text| !text.contains(['"', '\'', '\n']));
            let text = text.unwrap_or(&canonical).to_owned();
            if is_wide_with_radix(&text, &canonical) {
                Node::Text(text)
            } else {
                Node::Plain { text, canonical }
            }
        }
        Parsed::Text(text) => Node::Text(text),
        Parsed::List(items) => Node::List(
            items
                .into_iter()
                .map(|item| as_written(item, source))
                .collect(),
        ),
        Parsed::Map(entries) => {
            let entries = entries.into_iter();
            Node::Map(
                entries
                    .map(|(key, value)| (key, as_written(value, source)))
                    .collect(),
            )
        }
    }
}

/// Beyond 64 bits, only decimal digits are a number. Hexadecimal ones are more likely a key.
fn is_wide_with_radix(text: &str, canonical: &str) -> bool {
    let prefix = text.trim_start_matches(['+', '-']).get(..2);
    matches!(prefix, Some("0x" | "0X" | "0o" | "0O" | "0b" | "0B"))
        && canonical.parse::<i64>().is_err()
        && canonical.parse::<u64>().is_err()
}

struct ParsedVisitor;

impl<'de> Visitor<'de> for ParsedVisitor {
    type Value = Parsed;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value")
    }

    fn visit_unit<E>(self) -> Result<Parsed, E> {
        Ok(Parsed::Null)
    }

    fn visit_none<E>(self) -> Result<Parsed, E> {
        Ok(Parsed::Null)
    }

    fn visit_some<D: Deserializer<'de>>(self, deserializer: D) -> Result<Parsed, D::Error> {
        Parsed::deserialize(deserializer)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Parsed, E> {
        Ok(Parsed::Canonical(value.to_string()))
    }

    fn visit_i64<E>(self, value: i64) -> Result<Parsed, E> {
        Ok(Parsed::Canonical(value.to_string()))
    }

    fn visit_u64<E>(self, value: u64) -> Result<Parsed, E> {
        Ok(Parsed::Canonical(value.to_string()))
    }

    // Without these two, the error would repeat the digits, which may be a password.
    fn visit_i128<E>(self, value: i128) -> Result<Parsed, E> {
        Ok(Parsed::Canonical((value as f64).to_string()))
    }

    fn visit_u128<E>(self, value: u128) -> Result<Parsed, E> {
        Ok(Parsed::Canonical((value as f64).to_string()))
    }

    fn visit_f64<E>(self, value: f64) -> Result<Parsed, E> {
        Ok(Parsed::Canonical(value.to_string()))
    }

    fn visit_str<E>(self, value: &str) -> Result<Parsed, E> {
        Ok(Parsed::Text(value.to_owned()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Parsed, A::Error> {
        let mut list = Vec::new();
        while let Some(item) = items.next_element()? {
            list.push(item);
        }
        Ok(Parsed::List(list))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Parsed, A::Error> {
        let mut map = Vec::new();
        while let Some(entry) = entries.next_entry()? {
            map.push(entry);
        }
        Ok(Parsed::Map(map))
    }
}

impl<'de> Deserialize<'de> for Parsed {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(ParsedVisitor)
    }
}

/// One entry of the file.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Entry {
    pub(crate) name: String,
    pub(crate) value: Node,
    /// Counted from one.
    pub(crate) line: u64,
}

/// Reads a file: its entries in the order of their lines. An empty file has none.
pub(crate) fn parse(file: impl AsRef<[u8]>) -> Result<Vec<Entry>, String> {
    if file.as_ref().len() > FILE_BYTES_MAX {
        return Err(format!(
            "file is too large; at most {FILE_BYTES_MAX} bytes are allowed"
        ));
    }
    let text = cql_text::decode(file.as_ref()).map_err(|error| error.to_string())?;
    if is_blank(&text) {
        return Ok(Vec::new());
    }
    let text = with_standard_tags(&text)?;
    let read: BTreeMap<String, Spanned<Parsed>> =
        from_str(&text).map_err(|error| explained(&text, &error))?;
    let mut entries: Vec<Entry> = read
        .into_iter()
        .map(|(name, spanned)| Entry {
            name,
            line: spanned.referenced.line(),
            value: as_written(spanned, &text),
        })
        .collect();
    entries.sort_by_key(|entry| entry.line);
    Ok(entries)
}

/// Whether no line, as LF ends them, says anything.
pub(crate) fn is_blank(text: &str) -> bool {
    let mut lines = text.lines().map(str::trim);
    lines.all(|line| line.is_empty() || line.starts_with('#') || line == "---")
}

/// Reads a value as it could stand in the file behind a name.
pub(crate) fn parse_value(text: &str) -> Result<Node, String> {
    if text.len() > FILE_BYTES_MAX {
        return Err(format!("value is larger than {FILE_BYTES_MAX} bytes"));
    }
    let text = cql_text::normalize(text);
    if is_blank(&text) {
        return Ok(Node::Null);
    }
    let text = with_standard_tags(&text)?;
    let parsed = from_str(&text).map_err(|error| error.without_snippet().to_string())?;
    Ok(as_written(parsed, &text))
}

/// The tags that mean the same with one `!` as with two. The parser knows only the latter, and ignores the former.
const STANDARD_TAGS: [&str; 7] = ["binary", "bool", "float", "int", "null", "str", "timestamp"];

/// The text with `!!binary` for `!binary`, and so on. Its lines stay where they are.
fn with_standard_tags(text: &str) -> Result<String, String> {
    let (mut out, mut rest) = (String::with_capacity(text.len()), text);
    // What is no YAML is reported when the result is read.
    for (event, span) in Parser::new_from_str(text).map_while(Result::ok) {
        let Event::Scalar {
            value,
            tag: Some(tag),
            ..
        } = event
        else {
            continue;
        };
        let local = tag.suffix_in_namespace("!");
        let is_local = local.is_some();
        let name = local.or_else(|| tag.suffix_in_namespace("tag:yaml.org,2002:"));
        let Some(name) = name.filter(|name| STANDARD_TAGS.contains(&name.trim_start_matches('!')))
        else {
            continue;
        };
        let (start, bare) = (
            span.tag_start().unwrap_or(span.start),
            name.trim_start_matches('!'),
        );
        let line = start.line();
        if bare == "null" && !matches!(&*value, "" | "~" | "null" | "Null" | "NULL") {
            return Err(format!(
                "line {line}: a value follows the tag `null`; remove the value to mean null, or else the tag"
            ));
        }
        if !is_local && bare == name {
            continue;
        }
        let at = start
            .byte_offset()
            .and_then(|at| at.checked_sub(text.len() - rest.len()));
        let parts = at.and_then(|at| rest.split_at_checked(at));
        let written = format!("!{bare}");
        let Some((before, after)) = parts.filter(|(_, after)| after.starts_with(&written)) else {
            return Err(format!("line {line}: write the tag as `!!{bare}`"));
        };
        out.push_str(before);
        out.push('!');
        rest = after;
    }
    Ok(out + rest)
}

fn from_str<T: DeserializeOwned>(text: &str) -> Result<T, serde_saphyr::Error> {
    // `12e45678` is a fine name.
    let options =
        serde_saphyr::options! { non_finite_float_policy: NonFiniteFloatPolicy::PassThrough };
    serde_saphyr::from_str_with_options(text, options)
}

/// Why a text is no options file: the commonest mistakes in our words, everything else in the parser's.
fn explained(text: &str, error: &serde_saphyr::Error) -> String {
    let mut seen: BTreeMap<&str, u64> = BTreeMap::new();
    let stopped_at = error.location().map(|location| location.line());
    for (number, line) in (1..).zip(text.lines()) {
        if let Some(mistake) = mistake(line, stopped_at == Some(number)) {
            return format!("line {number}: {mistake}");
        }
        if let Some((name, _)) = line
            .split_once(':')
            .filter(|_| line.starts_with(is_of_name))
            && let Some(before) = seen.insert(name.trim_end(), number)
        {
            return format!(
                "duplicate key {name} on lines {before} and {number}; remove one of them"
            );
        }
    }
    let error = error.without_snippet();
    if matches!(error, serde_saphyr::Error::MultipleDocuments { .. }) {
        return "a `---` in the middle of the file begins a second document; remove that line"
            .to_owned();
    }
    let said = error.to_string();
    let hint = if said.contains("mapping values are not allowed") {
        "; indent the line like its neighbours, or quote a value that contains `: `"
    } else {
        ""
    };
    said.replace("<input>", "the file") + hint
}

fn is_of_name(c: char) -> bool {
    c.is_alphanumeric() || c == '_'
}

/// What is wrong with a line, in a file that the parser refuses. Values are not repeated: they may be secrets.
fn mistake(line: &str, has_stopped_parser: bool) -> Option<String> {
    let content = line.trim_start_matches([' ', '\t']);
    if content.is_empty() || content.starts_with('#') && !has_stopped_parser {
        return None;
    }
    if line.trim_start_matches(' ').starts_with('\t') {
        return Some("YAML does not allow tabs for indentation; use spaces".to_owned());
    }
    if content.starts_with("```") {
        return Some("``` is Markdown, not YAML: remove the line".to_owned());
    }
    let entry = content.strip_prefix("- ").unwrap_or(content);
    let (name, rest) = entry.split_at(entry.find(|c| !is_of_name(c)).unwrap_or(entry.len()));
    let value = rest.trim_start_matches(' ').strip_prefix(':');
    let after_name = value.unwrap_or(rest).chars().next().and_then(Lookalike::of);
    if let Some(found) = after_name.or(Lookalike::first_in(line).filter(|_| has_stopped_parser)) {
        return Some(format!("contains {found}"));
    }
    // Further in, `db1:7000` may be a value.
    let is_entry = line.starts_with(is_of_name) || has_stopped_parser && !name.is_empty();
    match value {
        Some(value) if is_entry && !value.is_empty() && !value.starts_with([' ', '\t']) => {
            Some(format!("missing space after the colon of `{name}:`"))
        }
        None if line.starts_with(is_of_name) && !line.contains(": ") && !line.ends_with(':') => {
            Some(format!("missing colon after the name; write `{name}: ...`"))
        }
        Some(_) | None => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_know_their_lines() {
        let text = "# comment\nb: 1\n\na:\n  - x\n  - {y: 2.5}\nc: yes\nd:\ne: '7'\n";
        let entries = parse(text).unwrap();
        let shown: Vec<String> = entries
            .iter()
            .map(|entry| {
                format!(
                    "{} {} = {} ({})",
                    entry.line,
                    entry.name,
                    entry.value,
                    entry.value.describe()
                )
            })
            .collect();
        assert_eq!(shown.first().unwrap(), "2 b = 1 (a number)");
        assert!(
            shown
                .iter()
                .any(|line| line.ends_with("a = [x, {y: 2.5}] (a list)")),
            "{shown:?}"
        );
        assert!(
            shown.iter().any(|line| line.ends_with("d = null (null)")),
            "{shown:?}"
        );
        assert!(
            shown.iter().any(|line| line.ends_with("e = 7 (a string)")),
            "{shown:?}"
        );
    }

    fn value_of(written: &str) -> Node {
        let mut entries = parse(format!("é: !str é\na: {written}\n")).unwrap();
        let value = entries.pop().unwrap().value;
        assert_eq!(parse_value(written).unwrap(), value, "{written}");
        value
    }

    fn plain(text: &str, canonical: &str) -> Node {
        Node::Plain {
            text: text.to_owned(),
            canonical: canonical.to_owned(),
        }
    }

    #[test]
    fn integers_beyond_64_bits_keep_their_digits() {
        for (text, canonical) in [
            ("100000000000000000001", "100000000000000000000"),
            ("-100000000000000000001", "-100000000000000000000"),
            ("0x10", "16"),
        ] {
            assert_eq!(value_of(text), plain(text, canonical));
        }
        let key = "0x10000000000000001";
        assert_eq!(value_of(key), Node::Text(key.to_owned()));
    }

    #[test]
    fn standard_tags_need_only_one_exclamation_mark() {
        let text = |text: &str| Node::Text(text.to_owned());
        for (written, value) in [
            ("!binary aGk=", text("hi")),
            ("!!binary aGk=", text("hi")),
            ("!str", text("")),
            ("!str 010", text("010")),
            ("!int '5'", plain("5", "5")),
            ("!bool 'true'", plain("true", "true")),
            ("!null", Node::Null),
            ("[!str 1, !str 2]", Node::List(vec![text("1"), text("2")])),
            ("'!binary aGk='", text("!binary aGk=")),
            ("!other x", text("x")),
        ] {
            assert_eq!(value_of(written), value, "{written}");
        }
    }

    #[test]
    fn a_tag_that_cannot_keep_its_meaning_is_refused_without_its_value() {
        for (tag, remedy) in [
            ("!null", "remove the value"),
            ("!!null", "remove the value"),
            ("!<!binary>", "write the tag as `!!binary`"),
        ] {
            let error = parse(format!("a: 1\nb: {tag} secret\n")).unwrap_err();
            assert!(error.starts_with("line 2: "), "{error}");
            assert!(
                error.contains(remedy) && !error.contains("secret"),
                "{error}"
            );
        }
    }

    #[test]
    fn what_is_no_mapping_is_refused() {
        assert_eq!(parse("# nothing\n").unwrap(), []);
        assert!(parse("- a\n- b\n").is_err());
        assert!(parse("a: [1\n").is_err());
        assert_eq!(
            parse("a: 1\n\na: 2\n").unwrap_err(),
            "duplicate key a on lines 1 and 3; remove one of them"
        );
        assert_eq!(
            parse("smp 2\n").unwrap_err(),
            "line 1: missing colon after the name; write `smp: ...`"
        );
        assert!(
            parse("a".repeat(FILE_BYTES_MAX + 1))
                .unwrap_err()
                .contains("at most")
        );
    }
}
