//! Tokens of any text, for the schema tools, which read what people and other servers have written.

use super::{Lexer, count, starts_number, uuid_prefix};
use crate::error::LexErrorKind;
use crate::token::{Keywords, Token, TokenKind};

impl<K: Keywords> Lexer<'_, K> {
    /// As [`Lexer::next_token`], but it never fails.
    ///
    /// White space and letters are those of Unicode, and `""` is a name. Constants without quotes
    /// are not told apart, and a minus sign belongs to its number: each is [`TokenKind::Bare`].
    pub fn next_lenient(&mut self) -> Token<K> {
        self.skip_unicode_blanks();
        let start = self.at;
        let (kind, length) = match self.unquoted() {
            Some(found) => found,
            None => match self.next_token() {
                Ok(token) => return token,
                Err(error) => match error.kind {
                    LexErrorKind::EmptyName => (TokenKind::QuotedName, 2),
                    LexErrorKind::UnknownCharacter(stray) => (TokenKind::Stray, stray.len_utf8()),
                    LexErrorKind::UnterminatedString
                    | LexErrorKind::UnterminatedDollarString
                    | LexErrorKind::UnterminatedName
                    | LexErrorKind::UnterminatedComment => (TokenKind::Stray, 1),
                },
            },
        };
        self.at += length;
        Token {
            kind,
            span: self.span(start, self.at),
        }
    }

    fn remaining(&self) -> &str {
        self.text.get(self.at..).unwrap_or("")
    }

    /// Stops before a comment that is never closed.
    fn skip_unicode_blanks(&mut self) {
        while self.skip_blanks().is_ok() && self.remaining().starts_with(char::is_whitespace) {
            self.at = self.text.len() - self.remaining().trim_start().len();
        }
    }

    /// The word or constant that stands here, and its length.
    fn unquoted(&self) -> Option<(TokenKind<K>, usize)> {
        let rest = self.remaining();
        if let Some(length) = uuid_prefix(rest.as_bytes()) {
            return Some((TokenKind::Bare, length));
        }
        if starts_number(rest) {
            let in_number = |byte: &u8| byte.is_ascii_alphanumeric() || b".-+".contains(byte);
            return Some((TokenKind::Bare, count(Some(rest.as_bytes()), in_number)));
        }
        let mut words = rest.split(|c: char| !c.is_alphanumeric() && c != '_');
        let word = words.next().filter(|word| !word.is_empty())?;
        let kind = if word.is_ascii() {
            TokenKind::Word(K::lookup(word.as_bytes()))
        } else {
            TokenKind::Bare
        };
        Some((kind, word.len()))
    }
}
