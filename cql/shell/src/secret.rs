//! Keeps passwords out of the history and of error messages.

use crate::scan::code;

/// The text with its passwords hidden, if it may have any.
pub(crate) fn hidden(text: &str) -> Option<String> {
    let mut tokens = code(text);
    let first = tokens.next()?;
    if first.is("LOGIN") {
        let role = tokens.next()?;
        let rest = tokens.find(|token| !token.is(";"))?;
        return Some(format!(
            "{}{}'***'",
            &text[..role.end()],
            if rest.start > role.end() { " " } else { "" }
        ));
    }
    // The lexer of the grammar hides all that follows a character that it does not know.
    let lower = text.to_ascii_lowercase();
    let is_about_role = tokens
        .next()
        .is_some_and(|second| second.is_any(&["ROLE", "USER"]));
    let may_have = is_about_role
        || ["password", "$2", "$5$", "$6$"]
            .iter()
            .any(|mark| lower.contains(mark));
    let shown = may_have.then(|| cql_syntax::without_passwords(text))?;
    // A comment about a password is left out without a mark.
    (shown.trim_end() != text.trim_end()).then_some(shown)
}

#[cfg(test)]
mod tests {
    use super::hidden;

    #[test]
    fn only_statements_with_passwords_are_secret() {
        for text in [
            "LOGIN me 'pw'",
            "login me pw",
            "alter role me with pasword = 'pw';",
            "CREATE USER me WITH PASSWORD 'pw",
        ] {
            assert!(!hidden(text).unwrap().contains("pw"), "{text}");
        }
        for text in [
            "LOGIN me;",
            "SELECT password FROM t;",
            "SELECT “a” FROM t;",
            "DROP ROLE me;",
        ] {
            assert_eq!(hidden(text), None, "{text}");
        }
    }
}
