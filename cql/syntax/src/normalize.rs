//! Statements without their literals, so that executions with different values are counted together.

use crate::keyword::Keyword;
use crate::lexer::lex;
use crate::token::{Symbol, Token, TokenKind};

#[inline]
fn is_value(kind: TokenKind) -> bool {
    use Keyword::{False, Infinity, Nan, True};
    match kind {
        TokenKind::String
        | TokenKind::DollarString
        | TokenKind::Integer
        | TokenKind::Float
        | TokenKind::Uuid
        | TokenKind::Blob
        | TokenKind::Duration
        | TokenKind::Symbol(Symbol::Question)
        | TokenKind::Word(Some(True | False | Nan | Infinity)) => true,
        TokenKind::Word(_)
        | TokenKind::QuotedName
        | TokenKind::Symbol(_)
        | TokenKind::Bare
        | TokenKind::Stray
        | TokenKind::End => false,
    }
}

/// Skips the further values of a list or map, whose length must not make another statement.
#[inline]
fn skip_values(mut tokens: &[Token]) -> &[Token] {
    while let [separator, rest @ ..] = tokens
        && matches!(
            separator.kind,
            TokenKind::Symbol(Symbol::Comma | Symbol::Colon)
        )
    {
        tokens = match rest {
            [value, rest @ ..] if is_value(value.kind) => rest,
            [sign, value, rest @ ..]
                if sign.kind == TokenKind::Symbol(Symbol::Minus) && is_value(value.kind) =>
            {
                rest
            }
            _ => break,
        };
    }
    tokens
}

/// What stays of a statement.
enum Part {
    Token,
    Value,
    Values,
}

/// Visits each part with its first token.
#[inline]
fn visit(all: &[Token], mut visitor: impl FnMut(Part, &Token)) {
    let is_operand = |token: &Token| match token.kind {
        TokenKind::Symbol(symbol) => matches!(
            symbol,
            Symbol::RightParen | Symbol::RightBracket | Symbol::RightBrace | Symbol::Question
        ),
        _ => true,
    };
    let mut tokens = all;
    while let [token, rest @ ..] = tokens {
        let behind_value = match (token.kind, rest) {
            (TokenKind::Symbol(Symbol::Minus), [value, behind @ ..])
                if is_value(value.kind)
                    && !all.iter().nth_back(tokens.len()).is_some_and(is_operand) =>
            {
                Some(behind)
            }
            (kind, _) => is_value(kind).then_some(rest),
        };
        tokens = behind_value.map_or(rest, skip_values);
        match behind_value {
            None => visitor(Part::Token, token),
            Some(behind) if behind.len() == tokens.len() => visitor(Part::Value, token),
            Some(_) => visitor(Part::Values, token),
        }
    }
}

/// FNV-1a over the parts.
pub(crate) fn digest(text: &str, tokens: &[Token]) -> u64 {
    let mix = |hash: u64, word: u64| (hash ^ word).wrapping_mul(0x100_0000_01b3);
    let mut hash = 0xcbf2_9ce4_8422_2325;
    visit(tokens, |part, token| {
        hash = match (part, token.kind) {
            (Part::Value, _) => mix(hash, 1 << 8),
            (Part::Values, _) => mix(hash, 1 << 9),
            (Part::Token, TokenKind::Symbol(symbol)) => mix(hash, 1 << 10 | symbol as u64),
            (Part::Token, TokenKind::Word(Some(keyword))) => mix(hash, 1 << 11 | keyword as u64),
            (Part::Token, _) => {
                let name = text
                    .as_bytes()
                    .get(token.span.start as usize..token.span.end as usize);
                name.unwrap_or_default()
                    .iter()
                    .fold(hash, |hash, byte| mix(hash, u64::from(*byte)))
            }
        };
    });
    hash
}

/// A statement on one line without comments, with `?` for each literal and `?, ...` for several in a row.
/// Of a text that ends within a string or comment, what is before that.
#[must_use]
pub fn normalized(text: &str) -> String {
    let tokens = match lex(text) {
        Ok(tokens) => tokens,
        Err(error) => {
            let before = text
                .get(..error.span.start as usize)
                .filter(|before| before.len() < text.len());
            return before.map(normalized).unwrap_or_default();
        }
    };
    let mut shown = String::new();
    visit(&tokens, |part, token| {
        let touches_previous = tokens
            .binary_search_by_key(&token.span.start, |before| before.span.end)
            .is_ok();
        if !shown.is_empty() && !touches_previous {
            shown.push(' ');
        }
        shown.push_str(match part {
            Part::Token => token.span.text(text),
            Part::Value => "?",
            Part::Values => "?, ...",
        });
    });
    shown
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn statements_that_differ_only_in_values_are_one() {
        let groups = [
            [
                "SELECT a FROM t WHERE k = ?",
                "SELECT a FROM t WHERE k = -1",
                " SELECT a/* secret */FROM t\n WHERE k = 'x' ",
            ],
            [
                "SELECT b FROM t WHERE k = ?",
                "SELECT b FROM t WHERE k = true",
                "SELECT b FROM t WHERE k = 0x01",
            ],
            [
                "SELECT a FROM t WHERE k IN (?, ...)",
                "SELECT a FROM t WHERE k IN (1,2)",
                "SELECT a FROM t WHERE k IN (-1, -2.5, ?)",
            ],
            [
                "UPDATE t SET n = n - ?, m = {?, ...}",
                "UPDATE t SET n = n - 1, m = {1: 2}",
                "UPDATE t SET n = n - -1, m = {$$a$$: 1h, 3: 4}",
            ],
        ];
        let mut digests = BTreeSet::new();
        for (index, [expected, texts @ ..]) in groups.into_iter().enumerate() {
            for text in texts {
                assert_eq!(normalized(text), expected);
                digests.insert(digest(text, &lex(text).unwrap()));
            }
            assert_eq!(digests.len(), index + 1, "{expected}");
        }
    }

    #[test]
    fn a_cut_string_is_left_out() {
        assert_eq!(normalized("UPDATE t SET v = 'secr"), "UPDATE t SET v =");
    }
}
