//! Terms: the values by which an index finds rows, and conditions on the terms of analyzed text.

mod analysis;
mod case_folding;

pub use analysis::analyze;
use bytes::Bytes;
pub(crate) use case_folding::fold_case;
use cql_schema::{Analysis, Case, IndexTarget, Language, Tokenizer};
use cql_types::{CqlType, KeyError, ListIter, MapIter, encode_value};

use crate::codec::{DecodeError, OrTruncated as _, Reader, put_bytes, put_varint};

/// A longer term is cut, so that no value is too long for an index. The rows tell such terms apart.
pub const TERM_BYTES_MAX: usize = 256;

/// Appends the term of a value. Terms of one type sort as their values do, and equal values have equal terms.
///
/// # Errors
/// The value is not of its type.
pub fn encode_term(ty: &CqlType, value: &[u8], out: &mut Vec<u8>) -> Result<(), KeyError> {
    let start = out.len();
    encode_value(ty, value, out)?;
    out.truncate(start + TERM_BYTES_MAX);
    Ok(())
}

/// A condition on the terms of a text column. It carries its analysis, so that it means the same with and without an index.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TermMatch {
    /// The part of the column that is analyzed.
    pub target: IndexTarget,
    /// How its text becomes terms.
    pub analysis: Analysis,
    /// How a term matches an operand.
    pub test: TermTest,
    /// Analyzed text. Some term must match each of them; without any, nothing matches.
    pub operands: Vec<Bytes>,
}

/// How a term matches an operand.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TermTest {
    /// It equals it.
    Equal,
    /// It begins with it.
    Prefix,
    /// It ends with it.
    Suffix,
    /// It contains it.
    Substring,
}

const TESTS: [TermTest; 4] = [
    TermTest::Equal,
    TermTest::Prefix,
    TermTest::Suffix,
    TermTest::Substring,
];
const TARGETS: [IndexTarget; 3] = [IndexTarget::Whole, IndexTarget::Keys, IndexTarget::Values];
const CASES: [Case; 4] = [Case::Keep, Case::Lower, Case::Upper, Case::Folded];

fn code<T: PartialEq>(all: &[T], one: &T) -> u8 {
    match all.iter().zip(0..).find(|(other, _)| *other == one) {
        Some((_, code)) => code,
        None => unreachable!("the entries of a map are not analyzed"),
    }
}

impl TermTest {
    fn accepts(self, term: &str, operand: &str) -> bool {
        match self {
            Self::Equal => term == operand,
            Self::Prefix => term.starts_with(operand),
            Self::Suffix => term.ends_with(operand),
            Self::Substring => term.contains(operand),
        }
    }
}

impl TermMatch {
    /// The condition that the terms of `text` are matched.
    #[must_use]
    pub fn new(target: IndexTarget, analysis: Analysis, test: TermTest, text: &str) -> Self {
        let mut operands =
            Vec::from_iter(analyze(&analysis, text).map(|term| Bytes::from(term.into_owned())));
        operands.sort_unstable();
        operands.dedup();
        Self {
            target,
            analysis,
            test,
            operands,
        }
    }

    /// Whether it holds of the value of a column.
    pub(crate) fn holds(&self, ty: &CqlType, value: &[u8]) -> bool {
        let texts: Vec<&[u8]> = match (self.target, ty) {
            (IndexTarget::Whole, _) => vec![value],
            (IndexTarget::Keys, CqlType::Map { .. }) => {
                MapIter::trusted(value).map(|(key, _)| key).collect()
            }
            (IndexTarget::Values, CqlType::Map { .. }) => {
                MapIter::trusted(value).map(|(_, value)| value).collect()
            }
            (IndexTarget::Values, CqlType::List { .. } | CqlType::Set { .. }) => {
                ListIter::trusted(value).flatten().collect()
            }
            (IndexTarget::Keys | IndexTarget::Values | IndexTarget::Entries, _) => return false,
        };
        let texts = texts
            .into_iter()
            .filter_map(|text| str::from_utf8(text).ok());
        let Ok(mut unmatched) = self
            .operands
            .iter()
            .map(|operand| str::from_utf8(operand))
            .collect::<Result<Vec<_>, _>>()
        else {
            return false;
        };
        !unmatched.is_empty()
            && texts
                .flat_map(|text| analyze(&self.analysis, text))
                .any(|term| {
                    unmatched.retain(|operand| !self.test.accepts(&term, operand));
                    unmatched.is_empty()
                })
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        let Analysis {
            tokenizer,
            case,
            normalizes,
            folds_to_ascii,
            skips_stop_words,
            stems,
        } = self.analysis;
        let language = stems.map_or(0, |language| {
            1 + code(&Language::ALL.map(|(_, one)| one), &language)
        });
        let flags = [normalizes, folds_to_ascii, skips_stop_words]
            .into_iter()
            .zip(0..);
        let flags = flags.fold(language << 3, |flags, (is_set, bit)| {
            flags | u8::from(is_set) << bit
        });
        out.extend([
            code(&TARGETS, &self.target),
            code(&TESTS, &self.test),
            code(&CASES, &case),
            flags,
        ]);
        put_varint(
            out,
            match tokenizer {
                Tokenizer::None => 0,
                Tokenizer::Words => 1,
                Tokenizer::Delimiter(delimiter) => 2 + u64::from(delimiter),
            },
        );
        put_varint(out, self.operands.len() as u64);
        self.operands
            .iter()
            .for_each(|operand| put_bytes(out, operand));
    }

    pub(crate) fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        const WHAT: &str = "a condition on terms";
        let [target, test, case, flags] = reader.array().or_truncated(WHAT)?;
        let tokenizer = match reader.varint().or_truncated(WHAT)? {
            0 => Some(Tokenizer::None),
            1 => Some(Tokenizer::Words),
            code => u32::try_from(code - 2)
                .ok()
                .and_then(char::from_u32)
                .map(Tokenizer::Delimiter),
        };
        let (Some(&target), Some(&test), Some(&case), Some(tokenizer), ..0x80) = (
            TARGETS.get(usize::from(target)),
            TESTS.get(usize::from(test)),
            CASES.get(usize::from(case)),
            tokenizer,
            flags,
        ) else {
            return Err(DecodeError::Invalid {
                what: "unknown analysis in a condition on terms",
            });
        };
        let language = usize::from(flags >> 3).checked_sub(1);
        let stems = language
            .and_then(|at| Language::ALL.get(at))
            .map(|(_, language)| *language);
        let [normalizes, folds_to_ascii, skips_stop_words] =
            [0, 1, 2].map(|bit| flags >> bit & 1 == 1);
        let count = reader.count(1).or_truncated(WHAT)?;
        let operands = (0..count).map(|_| {
            reader
                .bytes()
                .map(Bytes::copy_from_slice)
                .or_truncated(WHAT)
        });
        Ok(Self {
            target,
            analysis: Analysis {
                tokenizer,
                case,
                normalizes,
                folds_to_ascii,
                skips_stop_words,
                stems,
            },
            test,
            operands: operands.collect::<Result<_, _>>()?,
        })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        /// What decodes can be evaluated, and means the same after another trip.
        #[test]
        fn any_bytes_decode_without_a_panic(
            head in (0..4_u8, 0..5_u8, 0..5_u8, any::<u8>(), 0..50_u8),
            operands in prop::collection::vec(prop::collection::vec(any::<u8>(), 0..3), 0..3),
            text in "[a-cÉ ,]{0,12}",
        ) {
            let mut bytes = vec![head.0, head.1, head.2, head.3, head.4, u8::try_from(operands.len()).unwrap()];
            operands.iter().for_each(|operand| put_bytes(&mut bytes, operand));
            if let Ok(terms) = TermMatch::decode(&mut Reader::new(&bytes)) {
                let mut again = Vec::new();
                terms.encode(&mut again);
                prop_assert_eq!(&again, &bytes);
                terms.holds(&CqlType::Text, text.as_bytes());
                // A text matches its own terms.
                let own = TermMatch::new(IndexTarget::Whole, terms.analysis, terms.test, &text);
                prop_assert_eq!(own.holds(&CqlType::Text, text.as_bytes()), !own.operands.is_empty());
            }
        }
    }
}
