//! From text to terms.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::LazyLock;

use cql_schema::{Analysis, Case, Language, Tokenizer};
use frostem::{Algorithm, Stemmer};
use unicode_normalization::UnicodeNormalization as _;
use unicode_normalization::char::is_combining_mark;
use unicode_segmentation::UnicodeSegmentation as _;

use super::case_folding::fold_case;

/// Longer words are skipped, as in Cassandra.
const WORD_CHARS_MAX: usize = 255;

static STOP_WORDS: LazyLock<BTreeSet<&str>> = LazyLock::new(|| {
    let lines = include_str!("stop_words.txt")
        .lines()
        .filter(|line| !line.starts_with('#'));
    lines.flat_map(str::split_whitespace).collect()
});

/// The terms of a text, in its order and with repetitions.
pub fn analyze<'t>(
    analysis: &Analysis,
    text: &'t str,
) -> impl Iterator<Item = Cow<'t, str>> + use<'t> {
    let analysis = *analysis;
    let (whole, parts, words) = match analysis.tokenizer {
        Tokenizer::None => (Some(text), None, None),
        Tokenizer::Delimiter(delimiter) => (
            None,
            Some(text.split(delimiter).filter(|part| !part.is_empty())),
            None,
        ),
        Tokenizer::Words => (
            None,
            None,
            Some(
                text.unicode_words()
                    .filter(|word| word.chars().count() <= WORD_CHARS_MAX),
            ),
        ),
    };
    let tokens = whole
        .into_iter()
        .chain(parts.into_iter().flatten())
        .chain(words.into_iter().flatten());
    tokens.filter_map(move |token| term(&analysis, token))
}

fn term<'t>(analysis: &Analysis, token: &'t str) -> Option<Cow<'t, str>> {
    let mut term = match analysis.case {
        Case::Keep => Cow::Borrowed(token),
        Case::Lower => Cow::Owned(token.to_lowercase()),
        Case::Upper => Cow::Owned(token.to_uppercase()),
        Case::Folded => Cow::Owned(fold_case(token)),
    };
    if analysis.normalizes && !term.is_ascii() {
        term = term.nfc().collect();
    }
    if analysis.folds_to_ascii && !term.is_ascii() {
        term = Cow::Owned(fold(&term));
    }
    if analysis.skips_stop_words && STOP_WORDS.contains(&*term) {
        return None;
    }
    if let Some(language) = analysis.stems {
        term = Cow::Owned(Stemmer::new(algorithm(language)).stem(&term).into_owned());
    }
    Some(term)
}

const fn algorithm(language: Language) -> Algorithm {
    match language {
        Language::Danish => Algorithm::Danish,
        Language::German => Algorithm::German,
        Language::English => Algorithm::English,
        Language::Spanish => Algorithm::Spanish,
        Language::Finnish => Algorithm::Finnish,
        Language::French => Algorithm::French,
        Language::Hungarian => Algorithm::Hungarian,
        Language::Italian => Algorithm::Italian,
        Language::Dutch => Algorithm::DutchPorter,
        Language::Norwegian => Algorithm::Norwegian,
        Language::Portuguese => Algorithm::Portuguese,
        Language::Romanian => Algorithm::Romanian,
        Language::Russian => Algorithm::Russian,
        Language::Swedish => Algorithm::Swedish,
        Language::Turkish => Algorithm::Turkish,
    }
}

/// Replaces the letters and punctuation that have an ASCII equivalent. Other scripts stay, so that they match no Latin text.
fn fold(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for letter in text.chars() {
        let base: String = std::iter::once(letter)
            .nfkd()
            .filter(|part| !(letter.is_alphabetic() && is_combining_mark(*part)))
            .collect();
        let spelled: String = base
            .chars()
            .map(|part| spelling(part).map_or_else(|| part.to_string(), str::to_owned))
            .collect();
        if spelled.is_ascii() && !spelled.trim().is_empty() {
            out.push_str(&spelled);
        } else {
            out.push(letter);
        }
    }
    out
}

/// Letters and punctuation that Unicode does not decompose.
const fn spelling(letter: char) -> Option<&'static str> {
    Some(match letter {
        'ß' => "ss",
        'ẞ' => "SS",
        'æ' => "ae",
        'Æ' => "AE",
        'œ' => "oe",
        'Œ' => "OE",
        'þ' => "th",
        'Þ' => "TH",
        'ø' => "o",
        'Ø' => "O",
        'đ' | 'ð' => "d",
        'Đ' | 'Ð' => "D",
        'ł' => "l",
        'Ł' => "L",
        'ħ' => "h",
        'Ħ' => "H",
        'ŧ' => "t",
        'Ŧ' => "T",
        'ŋ' => "n",
        'Ŋ' => "N",
        'ı' => "i",
        'ƒ' => "f",
        '‘' | '’' | '‛' | '‹' | '›' | '′' => "'",
        '“' | '”' | '„' | '«' | '»' => "\"",
        '‐' | '‒' | '–' | '—' => "-",
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    const ASCII: Analysis = Analysis {
        tokenizer: Tokenizer::None,
        case: Case::Lower,
        normalizes: true,
        folds_to_ascii: true,
        skips_stop_words: false,
        stems: None,
    };

    #[rstest]
    #[case(ASCII, "École Straße Ørsted", &["ecole strasse orsted"])]
    #[case(ASCII, "E\u{301}cole Йод 東京", &["ecole йод 東京"])]
    #[case(ASCII, "a≠b", &["a≠b"])]
    #[case(ASCII, "", &[""])]
    #[case(Analysis { tokenizer: Tokenizer::Delimiter('░'), ..Analysis::default() }, "░a=b░░C░", &["a=b", "C"])]
    #[case(
        Analysis { tokenizer: Tokenizer::Words, skips_stop_words: true, stems: Some(Language::English), ..ASCII },
        "They argued, about distributed systems.",
        &["argu", "distribut", "system"]
    )]
    fn text_becomes_terms(#[case] analysis: Analysis, #[case] text: &str, #[case] terms: &[&str]) {
        assert_eq!(Vec::from_iter(analyze(&analysis, text)), terms);
    }
}
