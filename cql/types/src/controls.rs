//! Keeps users' text from being read as terminal commands.

use std::borrow::Cow;

/// Text for one line of a terminal: control characters and those that reorder a line become `\n`, `\x1b` or `\u202e`.
#[must_use]
pub fn escape_controls(text: &str) -> Cow<'_, str> {
    let is_control =
        |c: char| c.is_control() || matches!(c, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    if !text.contains(is_control) {
        return Cow::Borrowed(text);
    }
    let mut escaped = String::with_capacity(text.len() + 8);
    for c in text.chars() {
        match c {
            '\n' | '\r' | '\t' => escaped.extend(c.escape_default()),
            _ if c.is_control() => escaped.push_str(&format!("\\x{:02x}", u32::from(c))),
            _ if is_control(c) => escaped.push_str(&format!("\\u{:04x}", u32::from(c))),
            _ => escaped.push(c),
        }
    }
    Cow::Owned(escaped)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_stays_text() {
        assert_eq!(
            escape_controls("é\n\x1b[2J\u{9b}\u{202e}"),
            "é\\n\\x1b[2J\\x9b\\u202e"
        );
    }
}
