//! A source file as tokens, exact enough for formatted code.

use crate::tree::File;

/// The lines that ship, without comments.
pub(crate) fn code_lines(file: &File) -> Vec<&str> {
    let lines = file.source_lines();
    lines
        .map(|(_, line)| line.split("//").next().unwrap_or_default())
        .collect()
}

/// Whether a token is an identifier or a keyword.
pub(crate) fn is_name(token: &str) -> bool {
    token.starts_with(|c: char| c.is_alphabetic() || c == '_')
}

/// Words and punctuation; `::` is one token.
pub(crate) fn tokens(code: &str) -> Vec<&str> {
    let is_word = |c: char| c.is_alphanumeric() || c == '_';
    let mut tokens = Vec::new();
    let mut rest = code.trim_start();
    while let Some(first) = rest.chars().next() {
        let length = match rest.find(|c| !is_word(c)).unwrap_or(rest.len()) {
            0 if rest.starts_with("::") => 2,
            0 => first.len_utf8(),
            length => length,
        };
        let (token, behind) = rest.split_at(length);
        tokens.push(token);
        rest = behind.trim_start();
    }
    tokens
}
