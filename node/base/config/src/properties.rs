//! Files of properties, as programs in Java have them.
//!
//! A property is a line `name=value`, `name: value` or `name value`. Lines that begin with `#` or `!` are comments, a backslash
//! at the end of a line joins the next one to it, and elsewhere it begins an escape such as `\u00e9`.

use std::str::Chars;

/// A property.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Property {
    pub(crate) name: String,
    /// Without spaces around it.
    pub(crate) value: String,
    /// Counted from one.
    pub(crate) line: u64,
}

/// Reads a file: its properties in their order.
pub(crate) fn parse(text: &str) -> Result<Vec<Property>, String> {
    let mut properties = Vec::new();
    let mut lines = (1..).zip(text.lines().map(str::trim_start));
    while let Some((line, begin)) = lines.next() {
        if begin.is_empty() || begin.starts_with(['#', '!']) {
            continue;
        }
        let mut whole = begin.to_owned();
        while is_continued(&whole) {
            whole.pop();
            whole.push_str(lines.next().map_or("", |(_, next)| next));
        }
        let (name, value) = split_property(&whole);
        let wrong = |why| format!("line {line}: {why}");
        properties.push(Property {
            name: unescaped(name).map_err(wrong)?,
            value: unescaped(value).map_err(wrong)?,
            line,
        });
    }
    Ok(properties)
}

/// Whether the last backslash stands for itself alone, and not behind another one.
fn is_continued(line: &str) -> bool {
    let backslashes = line.len() - line.trim_end_matches('\\').len();
    backslashes % 2 == 1
}

/// Name and value, still with their escapes.
fn split_property(line: &str) -> (&str, &str) {
    let mut escaped = false;
    let is_end = |c: char| {
        let ends = !escaped && (c.is_whitespace() || matches!(c, '=' | ':'));
        escaped = !escaped && c == '\\';
        ends
    };
    let end = line.find(is_end).unwrap_or(line.len());
    let (name, rest) = line.split_at(end);
    let rest = rest.trim_start();
    (name, rest.strip_prefix(['=', ':']).unwrap_or(rest).trim())
}

fn unescaped(text: &str) -> Result<String, &'static str> {
    let mut plain = String::with_capacity(text.len());
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        if c != '\\' {
            plain.push(c);
            continue;
        }
        match chars.next() {
            Some('t') => plain.push('\t'),
            Some('n') => plain.push('\n'),
            Some('r') => plain.push('\r'),
            Some('f') => plain.push('\u{c}'),
            Some('u') => plain.push(character(&mut chars)?),
            Some(other) => plain.push(other),
            // It was before a space at the end.
            None => {}
        }
    }
    Ok(plain)
}

/// The character whose code follows.
fn character(chars: &mut Chars<'_>) -> Result<char, &'static str> {
    let digits: String = chars.take(4).collect();
    let is_code = digits.len() == 4 && digits.bytes().all(|byte| byte.is_ascii_hexdigit());
    let code = u32::from_str_radix(&digits, 16).ok();
    code.filter(|_| is_code)
        .and_then(char::from_u32)
        .ok_or("expected four hexadecimal digits after \\u")
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case::equals("dc=DC1", "dc", "DC1")]
    #[case::spaces("  dc = DC 1  ", "dc", "DC 1")]
    #[case::colon("dc: DC1", "dc", "DC1")]
    #[case::space("dc DC1", "dc", "DC1")]
    #[case::nothing("dc", "dc", "")]
    #[case::separator_in_value("dc=a=b:c", "dc", "a=b:c")]
    #[case::separator_in_name("a\\=b\\ c=d", "a=b c", "d")]
    #[case::joined("dc=D\\\n   C1", "dc", "DC1")]
    #[case::joined_with_nothing("dc=DC1\\", "dc", "DC1")]
    #[case::backslash("dc=a\\\\", "dc", "a\\")]
    #[case::escapes("dc=\\u00e9t\\u00E9\\tx\\y", "dc", "été\txy")]
    fn a_line_is_a_property(#[case] text: &str, #[case] name: &str, #[case] value: &str) {
        let (name, value) = (name.to_owned(), value.to_owned());
        let line = 1;
        assert_eq!(parse(text), Ok(vec![Property { name, value, line }]));
    }

    #[test]
    fn lines_are_counted() {
        let text = "# a=1\r\n\r\n ! b=2\r\nc=\\\r\n3\r\nd=4\r\n";
        let properties = parse(text).unwrap().into_iter();
        let lines: Vec<(String, u64)> = properties.map(|one| (one.value, one.line)).collect();
        assert_eq!(lines, [("3".to_owned(), 4), ("4".to_owned(), 6)]);
        for wrong in ["\\u12", "\\ud800", "\\u+123"] {
            let error = parse(&format!("\na={wrong}")).unwrap_err();
            assert!(error.starts_with("line 2: expected four"), "{error}");
        }
    }
}
