//! Finding a name again in the text that it came from.

use cql_lexer::content;

use crate::Span;
use crate::lexer::lex;
use crate::secret::is_password;

/// Where a name stands in a statement, as a word, in quotes or as a string; the last place, as that is where a new or
/// repeated one is. `None` if it does not stand there, or the text is no CQL.
#[must_use]
pub fn find_name(text: &str, name: &str) -> Option<Span> {
    let tokens = lex(text).ok()?;
    let mut backwards = tokens
        .iter()
        .enumerate()
        .rev()
        .filter(|(at, _)| !is_password(&tokens, *at))
        .map(|(_, token)| token);
    let found = backwards.find(|token| {
        content(**token, token.span.text(text)).is_some_and(|content| *content == *name)
    })?;
    Some(found.span)
}

#[cfg(test)]
mod tests {
    use super::find_name;

    #[test]
    fn names_are_found_however_they_are_written() {
        let text = r#"CREATE TABLE T (a int, "B""" string, c int) WITH x = 'it''s' AND t = 1"#;
        for (name, at) in [
            ("t", Some("t")),
            ("string", Some("string")),
            ("B\"", Some("\"B\"\"\"")),
            ("it's", Some("'it''s'")),
            ("nope", None),
        ] {
            let found = find_name(text, name).map(|span| span.text(text));
            assert_eq!(found, at, "{name}");
        }
        assert_eq!(find_name("'open", "open"), None);
    }
}
