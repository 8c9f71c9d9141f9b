//! Names in CQL text: when they need quotes.

use std::borrow::Cow;

use cql_spec::reserved::RESERVED_WORDS;

/// A name as it must stand in CQL text: in double quotes unless it is a plain lower-case word.
#[must_use]
pub fn quoted(name: &str) -> Cow<'_, str> {
    let mut bytes = name.bytes();
    let plain = bytes.next().is_some_and(|first| first.is_ascii_lowercase())
        && bytes.all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'_')
        && RESERVED_WORDS.binary_search(&name).is_err();
    if plain {
        Cow::Borrowed(name)
    } else {
        Cow::Owned(format!("\"{}\"", name.replace('"', "\"\"")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_plain_names_go_without_quotes() {
        assert!(RESERVED_WORDS.is_sorted());
        assert_eq!(quoted("plain_1"), "plain_1");
        assert_eq!(quoted("Upper"), "\"Upper\"");
        assert_eq!(quoted("1st"), "\"1st\"");
        assert_eq!(quoted("table"), "\"table\"");
        assert_eq!(quoted("true"), "\"true\"");
        assert_eq!(quoted("p1d"), "p1d");
        assert_eq!(quoted("P1D"), "\"P1D\"");
        assert_eq!(quoted("a\"b"), "\"a\"\"b\"");
        assert_eq!(quoted(""), "\"\"");
    }
}
