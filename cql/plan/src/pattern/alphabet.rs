//! Gives one byte to all characters that a pattern does not tell apart.
//!
//! A class such as `\p{L}` takes hundreds of states in an automaton over UTF-8, and a counted repetition copies them. Over these
//! symbols it takes one.

use std::collections::BTreeSet;

use regex_syntax::hir::{
    Class, ClassBytes, ClassBytesRange, ClassUnicode, ClassUnicodeRange, Hir, HirKind,
};

/// A pattern without a larger class is small enough as it is, and needs no translation of its texts.
const SMALL_CLASS_RANGES: usize = 8;

/// One for each bit of a membership.
const CLASSES_MAX: usize = 64;

/// The symbols of one pattern. They are ASCII, so that a translated text is still UTF-8.
#[derive(Debug)]
pub(super) struct Alphabet {
    /// The first code point of each run of characters, in order, with the symbol of the run.
    runs: Vec<(u32, u8)>,
    ascii: Vec<u8>,
}

impl Alphabet {
    /// The alphabet, and the pattern over it; `None` if it has no large class, or too many classes.
    pub(super) fn of(pattern: &Hir) -> Option<(Self, Hir)> {
        let mut classes = Vec::<ClassUnicode>::new();
        replace_classes(pattern, &mut |class| {
            if !classes.contains(class) {
                classes.push(class.clone());
            }
            (classes.len() <= CLASSES_MAX).then(Hir::empty)
        })?;
        if classes
            .iter()
            .all(|class| class.ranges().len() <= SMALL_CLASS_RANGES)
        {
            return None;
        }
        let mut starts = BTreeSet::from([0]);
        for range in classes.iter().flat_map(ClassUnicode::ranges) {
            starts.extend([u32::from(range.start()), u32::from(range.end()) + 1]);
        }
        // For each symbol, the classes that contain its characters.
        let mut memberships = Vec::<u64>::new();
        let mut runs = Vec::new();
        for start in starts {
            let membership = (classes.iter().rev()).fold(0_u64, |bits, class| {
                (bits << 1) | u64::from(contains(class, start))
            });
            if !memberships.contains(&membership) {
                memberships.push(membership);
            }
            let symbol = memberships.iter().position(|one| *one == membership)?;
            runs.push((start, u8::try_from(symbol).ok().filter(u8::is_ascii)?));
        }
        let translated = replace_classes(pattern, &mut |class| {
            let bit = 1_u64 << classes.iter().position(|one| one == class)?;
            let symbols = (0..=u8::MAX)
                .zip(&memberships)
                .filter(|(_, membership)| **membership & bit != 0)
                .map(|(symbol, _)| ClassBytesRange::new(symbol, symbol));
            Some(Hir::class(Class::Bytes(ClassBytes::new(symbols))))
        })?;
        let ascii = Vec::from_iter((0..128).map(|code| symbol_of(&runs, code)));
        Some((Self { runs, ascii }, translated))
    }

    /// One symbol for each character of a text. Invalid UTF-8 becomes a byte that no pattern matches.
    pub(super) fn translate(&self, text: &[u8]) -> Vec<u8> {
        let Ok(text) = std::str::from_utf8(text) else {
            return vec![u8::MAX];
        };
        let mut symbols = Vec::with_capacity(text.len());
        for character in text.chars() {
            let byte = u8::try_from(character).ok();
            symbols.push(
                byte.and_then(|byte| self.ascii.get(usize::from(byte)).copied())
                    .unwrap_or_else(|| symbol_of(&self.runs, u32::from(character))),
            );
        }
        symbols
    }

    pub(super) fn memory_usage(&self) -> usize {
        self.runs.capacity() * size_of::<(u32, u8)>() + self.ascii.len()
    }
}

fn symbol_of(runs: &[(u32, u8)], code: u32) -> u8 {
    let begun = runs.partition_point(|(start, _)| *start <= code);
    runs.get(begun.saturating_sub(1))
        .map_or(0, |(_, symbol)| *symbol)
}

fn contains(class: &ClassUnicode, code: u32) -> bool {
    let ranges = class.ranges();
    ranges
        .get(ranges.partition_point(|range| u32::from(range.end()) < code))
        .is_some_and(|range| u32::from(range.start()) <= code)
}

/// A character of a literal counts as a class. The parser bounds the depth.
fn replace_classes(
    pattern: &Hir,
    replace: &mut dyn FnMut(&ClassUnicode) -> Option<Hir>,
) -> Option<Hir> {
    Some(match pattern.kind() {
        HirKind::Empty | HirKind::Look(_) => pattern.clone(),
        HirKind::Literal(literal) => {
            let characters = std::str::from_utf8(&literal.0).ok()?.chars();
            let parts = characters
                .map(|one| replace(&ClassUnicode::new([ClassUnicodeRange::new(one, one)])));
            Hir::concat(parts.collect::<Option<_>>()?)
        }
        HirKind::Class(Class::Unicode(class)) => replace(class)?,
        HirKind::Class(Class::Bytes(class)) => replace(&class.to_unicode_class()?)?,
        HirKind::Repetition(repetition) => {
            Hir::repetition(repetition.with(replace_classes(&repetition.sub, replace)?))
        }
        HirKind::Capture(capture) => replace_classes(&capture.sub, replace)?,
        HirKind::Concat(parts) => Hir::concat(replace_in_each(parts, replace)?),
        HirKind::Alternation(parts) => Hir::alternation(replace_in_each(parts, replace)?),
    })
}

fn replace_in_each(
    parts: &[Hir],
    replace: &mut dyn FnMut(&ClassUnicode) -> Option<Hir>,
) -> Option<Vec<Hir>> {
    parts
        .iter()
        .map(|part| replace_classes(part, &mut *replace))
        .collect()
}
