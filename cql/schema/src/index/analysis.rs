//! How an index turns text into terms.

/// The analysis of an index on text. The default leaves the text as it is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Analysis {
    /// How the text is split.
    pub tokenizer: Tokenizer,
    /// The case that terms are converted to.
    pub case: Case,
    /// Whether terms are normalized to NFC.
    pub normalizes: bool,
    /// Whether Latin letters are folded to ASCII.
    pub folds_to_ascii: bool,
    /// Whether English stop words are skipped.
    pub skips_stop_words: bool,
    /// The language whose words are reduced to their stems, if any.
    pub stems: Option<Language>,
}

impl Analysis {
    /// Whether the only term of a text is the text itself.
    #[must_use]
    pub fn is_identity(&self) -> bool {
        *self == Self::default()
    }

    /// Whether another version of Unicode may give a text other terms.
    #[must_use]
    pub fn uses_unicode(&self) -> bool {
        let without_split = Self {
            tokenizer: Tokenizer::None,
            ..*self
        };
        self.tokenizer == Tokenizer::Words || !without_split.is_identity()
    }
}

/// How a text is split into terms.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Tokenizer {
    /// The whole text is one term.
    #[default]
    None,
    /// At this character.
    Delimiter(char),
    /// At Unicode word boundaries.
    Words,
}

/// The case of terms.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Case {
    /// As written.
    #[default]
    Keep,
    /// Lower case.
    Lower,
    /// Upper case.
    Upper,
    /// Folded by a table that never changes, as the keys of a unique index need.
    Folded,
}

/// A language that has a stemmer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Language {
    Danish,
    German,
    English,
    Spanish,
    Finnish,
    French,
    Hungarian,
    Italian,
    Dutch,
    Norwegian,
    Portuguese,
    Romanian,
    Russian,
    Swedish,
    Turkish,
}

impl Language {
    /// All, with their ISO 639-1 codes. Other nodes know a language by its position here.
    pub const ALL: [(&str, Self); 15] = [
        ("da", Self::Danish),
        ("de", Self::German),
        ("en", Self::English),
        ("es", Self::Spanish),
        ("fi", Self::Finnish),
        ("fr", Self::French),
        ("hu", Self::Hungarian),
        ("it", Self::Italian),
        ("nl", Self::Dutch),
        ("no", Self::Norwegian),
        ("pt", Self::Portuguese),
        ("ro", Self::Romanian),
        ("ru", Self::Russian),
        ("sv", Self::Swedish),
        ("tr", Self::Turkish),
    ];
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_whole_text_and_a_split_at_a_delimiter_use_no_unicode() {
        let plain = Analysis::default();
        let split = Analysis {
            tokenizer: Tokenizer::Delimiter(','),
            ..plain
        };
        for base in [plain, split] {
            assert!(!base.uses_unicode());
            for analysis in [
                Analysis {
                    tokenizer: Tokenizer::Words,
                    ..base
                },
                Analysis {
                    case: Case::Lower,
                    ..base
                },
                Analysis {
                    normalizes: true,
                    ..base
                },
                Analysis {
                    folds_to_ascii: true,
                    ..base
                },
                Analysis {
                    stems: Some(Language::German),
                    ..base
                },
            ] {
                assert!(analysis.uses_unicode(), "{analysis:?}");
            }
        }
    }
}
