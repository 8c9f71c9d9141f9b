//! "Did you mean ...?": the known word that a wrong one most likely misspells.
//!
//! One rule for keywords, columns, options, paths and flags, so that the same slip is understood everywhere.
//! The work is bounded: long words are not compared.

use strsim::osa_distance;

/// Longer words get no suggestion.
const LENGTH_MAX: usize = 64;

/// The candidate that `word` most likely misspells, if one is close enough.
///
/// A word of three or four letters may have one mistake, one of up to eight letters two, a longer one three.
/// A wrong, missing or extra letter is a mistake; so are two letters that changed places; upper or lower case is none.
/// Of equally close candidates those that begin alike come first, then the first wins.
/// If none is close, a word of four letters or more stands for the only candidate that begins with it.
#[must_use]
pub fn did_you_mean<'a>(
    word: &str,
    candidates: impl IntoIterator<Item = &'a str>,
) -> Option<&'a str> {
    let length = word.chars().count();
    let allowed = match length {
        3..=4 => 1,
        5..=8 => 2,
        9..=LENGTH_MAX => 3,
        _ => return None,
    };
    let lower = word.to_lowercase();
    let candidates: Vec<(String, &str)> = candidates
        .into_iter()
        .filter(|candidate| *candidate != word)
        .map(|candidate| (candidate.to_lowercase(), candidate))
        .collect();
    let close = candidates
        .iter()
        .filter(|(_, candidate)| candidate.chars().count().abs_diff(length) <= allowed)
        .map(|(candidate, written)| {
            let begins_alike = candidate.chars().next() == lower.chars().next();
            (osa_distance(&lower, candidate), !begins_alike, *written)
        })
        .filter(|(distance, ..)| *distance <= allowed)
        .min_by_key(|(distance, begins_otherwise, _)| (*distance, *begins_otherwise));
    if let Some((.., written)) = close {
        return Some(written);
    }
    let mut longer = candidates
        .iter()
        .filter(|(candidate, _)| length >= 4 && candidate.starts_with(&lower));
    match (longer.next(), longer.next()) {
        (Some((_, only)), None) => Some(only),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::did_you_mean;

    #[test]
    fn typos_are_found_and_unrelated_words_are_not() {
        let names = [
            "comment",
            "compaction",
            "compression",
            "gc_grace_seconds",
            "id",
            "smp",
            "FROM",
        ];
        for (wrong, meant) in [
            ("coment", Some("comment")),
            ("Compresion", Some("compression")),
            ("gc_grace_secnods", Some("gc_grace_seconds")),
            ("gc_grace", Some("gc_grace_seconds")),
            ("spm", Some("smp")),
            ("form", Some("FROM")),
            ("from", Some("FROM")),
            ("FROM", None),
            ("comp", None),
            ("colour", None),
            ("ie", None),
            (&"comment".repeat(10), None),
        ] {
            assert_eq!(did_you_mean(wrong, names), meant, "{wrong}");
        }
    }

    #[test]
    fn the_closest_wins_then_what_begins_alike_then_the_first() {
        assert_eq!(did_you_mean("dsc", ["asc", "desc"]), Some("desc"));
        assert_eq!(did_you_mean("naame", ["name1", "name2"]), Some("name1"));
        assert_eq!(did_you_mean("nmae", ["names", "name"]), Some("name"));
    }
}
