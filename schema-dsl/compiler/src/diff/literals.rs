//! Compares constants, whose numbers a cluster spells in its own way.

use crate::clause::tokens::{Kind, lex};
use crate::source::Sources;

pub(super) fn is_same(a: &str, b: &str) -> bool {
    let file = Sources::new().add("", "");
    let [(a, _), (b, _)] = [a, b].map(|text| lex(file, text));
    a.len() == b.len()
        && a.iter().zip(&b).all(|(a, b)| match (&a.kind, &b.kind) {
            (Kind::Word(a), Kind::Word(b)) => is_same_word(a, b),
            (a, b) => a == b,
        })
}

fn is_same_word(a: &str, b: &str) -> bool {
    match (a.parse::<f64>(), b.parse::<f64>()) {
        // Whole numbers can be too long for a double.
        (Ok(x), Ok(y)) if format!("{a}{b}").contains(['.', 'e', 'E']) => x.total_cmp(&y).is_eq(),
        _ => a.eq_ignore_ascii_case(b),
    }
}
