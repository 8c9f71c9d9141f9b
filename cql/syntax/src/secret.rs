//! Passwords in texts that others may read: messages and logs.

use crate::keyword::Keyword;
use crate::lexer::lex;
use crate::token::{Token, TokenKind};

/// Stands where a password was.
pub(crate) const HIDDEN: &str = "'***'";

/// Whether the token at an index may be a password: a string behind the word PASSWORD, and in CREATE or ALTER of a role all
/// behind its name that is no keyword, because one who mistypes the statement has still typed the password.
pub(crate) fn is_password(tokens: &[Token], at: usize) -> bool {
    use Keyword::{Alter, And, Create, Exists, Login, Password, Role, Superuser, User, With};
    let word = |index: Option<usize>| match tokens.get(index?)?.kind {
        TokenKind::Word(word) => word,
        _ => None,
    };
    let before = |steps| word(at.checked_sub(steps));
    let is_about_role = matches!(
        (word(Some(0)), word(Some(1))),
        (Some(Create | Alter), Some(Role | User))
    );
    let is_behind_word = (1..=3).find_map(before) == Some(Password);
    match tokens.get(at).map(|token| token.kind) {
        None | Some(TokenKind::Symbol(_) | TokenKind::End | TokenKind::Word(Some(_))) => false,
        Some(TokenKind::String | TokenKind::DollarString) if is_behind_word => true,
        // The name of an option, or what should be true or false.
        Some(TokenKind::Word(_) | TokenKind::Integer)
            if matches!(
                (before(2), before(1)),
                (_, Some(With | And)) | (Some(Login | Superuser), None)
            ) =>
        {
            false
        }
        Some(_) => is_about_role && at > 2 && before(1) != Some(Exists),
    }
}

/// A statement, or a part of one, with `'***'` in the place of its passwords and hashes. Comments that speak of one are left
/// out, and so are long ones and long blanks.
#[must_use]
pub fn without_passwords(text: &str) -> String {
    const GAP_BYTES: usize = 128;
    let tokens = match lex(text) {
        Ok(tokens) => tokens,
        // A part that ends within a string, which may be a password.
        Err(error) => {
            let before = text
                .get(..error.span.start as usize)
                .filter(|before| before.len() < text.len());
            return without_passwords(before.unwrap_or("")) + HIDDEN;
        }
    };
    let (mut shown, mut copied) = (String::new(), 0);
    for (index, token) in tokens.iter().enumerate() {
        let (gap, written) = (
            text.get(copied..token.span.start as usize).unwrap_or(""),
            token.span.text(text),
        );
        let is_hash = ["'$2a$", "'$2b$", "'$2y$", "'$5$", "'$6$"]
            .iter()
            .any(|start| written.starts_with(start));
        shown.push_str(
            if gap.len() > GAP_BYTES || gap.to_ascii_lowercase().contains("password") {
                " "
            } else {
                gap
            },
        );
        shown.push_str(if is_hash || is_password(&tokens, index) {
            HIDDEN
        } else {
            written
        });
        copied = token.span.end as usize;
    }
    shown
}

#[cfg(test)]
mod tests {
    use super::without_passwords;

    #[test]
    fn passwords_are_hidden_wherever_they_stand() {
        for (text, shown) in [
            ("SELECT a FROM t ", "SELECT a FROM t "),
            (
                &format!("{:5000}DROP ROLE r/* password = 'y' */", ""),
                " DROP ROLE r ",
            ),
            ("SET value = '$6$salt$hash'", "SET value = '***'"),
            (
                "CREATE USER x WITH PASSWORD 'y' SUPERUSER",
                "CREATE USER x WITH PASSWORD '***' SUPERUSER",
            ),
            (
                "CREATE ROLE x WITH hashed password = $$y$$ AND LOGIN = true",
                "CREATE ROLE x WITH hashed password = '***' AND LOGIN = true",
            ),
            (
                "SELECT password FROM t WHERE password = 'y'",
                "SELECT password FROM t WHERE password = '***'",
            ),
            (
                "ALTER ROLE x WITH PASSWORD = 'y' 'z' AND OPTIONS = {'a': 'b'}",
                "ALTER ROLE x WITH PASSWORD = '***' '***' AND OPTIONS = {'***': '***'}",
            ),
            (
                "CREATE USER x WITH PASSWORD 'yyy",
                "CREATE USER x WITH PASSWORD '***'",
            ),
        ] {
            assert_eq!(without_passwords(text), shown);
        }
    }
}
