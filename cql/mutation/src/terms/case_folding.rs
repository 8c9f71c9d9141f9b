//! The case folding of unique indexes.
//!
//! Their keys are stored, and nodes of two releases must agree on them. So this has a table of its own: that of the standard
//! library changes with each version of Unicode. A newer table would need another [`cql_schema::Case`].

use std::sync::LazyLock;

/// Each letter that changes, in ascending order, with what it becomes.
static FOLDED: LazyLock<Vec<(char, char)>> = LazyLock::new(|| {
    let lines = include_str!("case_folding.txt").lines();
    let runs = lines.filter(|line| !line.starts_with('#'));
    runs.flat_map(|line| run(line).unwrap_or_else(|| unreachable!("no run of letters: {line}")))
        .collect()
});

fn run(line: &str) -> Option<Vec<(char, char)>> {
    let mut numbers = line.split(' ');
    let mut next = || u32::from_str_radix(numbers.next()?, 16).ok();
    let (first, last, step, folded) = (next()?, next()?, next()?, next()?);
    let letters = (first..=last).step_by(usize::try_from(step).ok()?);
    letters
        .map(|letter| char::from_u32(letter).zip(char::from_u32(letter - first + folded)))
        .collect()
}

fn fold_letter(letter: char) -> char {
    let position = FOLDED.binary_search_by_key(&letter, |(from, _)| *from);
    let found = position.ok().and_then(|at| FOLDED.get(at));
    found.map_or(letter, |(_, folded)| *folded)
}

/// The form that all spellings of a text have in common. Each letter is folded by itself, to one letter.
pub(crate) fn fold_case(text: &str) -> String {
    if text.is_ascii() {
        return text.to_ascii_lowercase();
    }
    text.chars().map(fold_letter).collect()
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case("Ann@Example.COM", "ann@example.com")]
    #[case("ÉCOLE Й", "école й")]
    #[case("ΟΔΟΣ οδος", "οδοσ οδοσ")]
    #[case("\u{212a}ſ", "ks")]
    #[case("STRAẞE Straße", "straße straße")]
    #[case("Iİıi", "iİıi")]
    fn spellings_are_folded(#[case] text: &str, #[case] folded: &str) {
        assert_eq!(fold_case(text), folded);
    }

    /// Stored indexes would lose rows and admit duplicates if this changed.
    #[test]
    fn the_table_never_changes() {
        let changed = ('\0'..=char::MAX).filter(|letter| fold_letter(*letter) != *letter);
        let digest = changed.fold(0_u64, |digest, letter| {
            let folded = fold_letter(letter);
            assert_eq!(fold_letter(folded), folded);
            let pair = u64::from(letter) * 31 + u64::from(folded);
            digest.wrapping_mul(1_000_003).wrapping_add(pair)
        });
        assert_eq!(digest, 0x60b8_bb4e_df62_4bba);
    }
}
