//! The regular expressions of constraints, which match in linear time.

mod alphabet;

use std::sync::atomic::{AtomicUsize, Ordering};

use regex_automata::hybrid::dfa::{Cache, DFA};
use regex_automata::nfa::thompson::{NFA, WhichCaptures};
use regex_automata::util::pool::Pool;
use regex_automata::{Anchored, Input, MatchKind};
use regex_syntax::hir::{Hir, Look};

use self::alphabet::Alphabet;

const TEXT_BYTES_MAX: usize = 4 << 10;

/// Stored patterns must stay valid, so this limit can only grow.
const AUTOMATON_BYTES_MAX: usize = 2 << 20;

/// The memory for the states that one thread has built.
const CACHE_BYTES: usize = 512 << 10;

/// A match ends once it has refilled the cache so often, which bounds its time.
const CACHE_CLEARS_MAX: usize = 2;

/// A regular expression with the meaning that it has in Java.
#[derive(Debug)]
pub struct Pattern {
    automaton: DFA,
    /// If there is one, the automaton reads its symbols instead of UTF-8.
    alphabet: Option<Alphabet>,
    /// Each with the size that `bytes` includes for it.
    caches: Pool<Option<(Cache, usize)>>,
    bytes: AtomicUsize,
}

impl Pattern {
    /// Compiles a pattern.
    ///
    /// # Errors
    /// The text says why it is malformed, unsupported or too large.
    pub fn new(text: &str) -> Result<Self, String> {
        let tree = parse(text, false)?;
        let translated = Alphabet::of(&tree)
            .and_then(|(alphabet, translated)| Some((alphabet, build(&translated).ok()?)));
        let (alphabet, nfa) = match translated {
            Some((alphabet, nfa)) => (Some(alphabet), nfa),
            None => (None, build(&tree)?),
        };
        let bytes = size_of::<Self>()
            + nfa.memory_usage()
            + alphabet.as_ref().map_or(0, Alphabet::memory_usage);
        let config = DFA::config()
            .match_kind(MatchKind::All)
            .minimum_cache_clear_count(Some(CACHE_CLEARS_MAX));
        let least = config
            .get_minimum_cache_capacity(&nfa)
            .map_err(|error| error.to_string())?;
        let automaton = DFA::builder()
            .configure(config.cache_capacity(least + CACHE_BYTES))
            .build_from_nfa(nfa);
        Ok(Self {
            automaton: automaton.map_err(|error| error.to_string())?,
            alphabet,
            caches: Pool::new(|| None),
            bytes: AtomicUsize::new(bytes),
        })
    }

    /// Parses a pattern, in a time that is proportional to its length.
    pub(crate) fn check_syntax(text: &str) -> Result<(), String> {
        parse(text, true).map(drop)
    }

    /// Builds the automaton over UTF-8, which nodes of release 0.5 need for every stored pattern.
    pub(crate) fn check_size(text: &str) -> Result<(), String> {
        build(&parse(text, false)?).map(drop)
    }

    /// Its bytes, which grow with the states that matches build.
    pub(crate) fn memory_usage(&self) -> usize {
        self.bytes.load(Ordering::Relaxed)
    }

    /// Whether it matches a whole UTF-8 text; `None` if that takes too many states to decide.
    #[must_use]
    pub fn matches(&self, text: &[u8]) -> Option<bool> {
        let symbols = self.alphabet.as_ref().map(|one| one.translate(text));
        let input = Input::new(symbols.as_deref().unwrap_or(text)).anchored(Anchored::Yes);
        let mut slot = self.caches.get();
        let (cache, counted) = slot.get_or_insert_with(|| (self.automaton.create_cache(), 0));
        let found = self.automaton.try_search_fwd(cache, &input);
        let bytes = cache.memory_usage();
        // The count of clears would otherwise carry over to the next text.
        if cache.clear_count() > 0 {
            self.bytes.fetch_sub(*counted, Ordering::Relaxed);
            *slot = None;
        } else if bytes > *counted {
            self.bytes.fetch_add(bytes - *counted, Ordering::Relaxed);
            *counted = bytes;
        }
        Some(found.ok()?.is_some())
    }
}

fn parse(text: &str, checks_only: bool) -> Result<Hir, String> {
    if text.len() > TEXT_BYTES_MAX {
        return Err(format!("it must not exceed {TEXT_BYTES_MAX} bytes"));
    }
    let tree = cql_java::parse_pattern(text, checks_only)?;
    Ok(Hir::concat(vec![tree, Hir::look(Look::End)]))
}

fn build(tree: &Hir) -> Result<NFA, String> {
    let config = NFA::config()
        .which_captures(WhichCaptures::None)
        .nfa_size_limit(Some(AUTOMATON_BYTES_MAX));
    NFA::compiler()
        .configure(config)
        .build_from_hir(tree)
        .map_err(|_| "it is too large; use LENGTH() instead of counted repetitions".to_owned())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::Pattern;
    use crate::expr::mix;

    #[test]
    fn nested_repetitions_do_not_backtrack() {
        assert_eq!(
            Pattern::new("(a+)+b").unwrap().matches(&[b'a'; 10_000]),
            Some(false)
        );
    }

    #[test]
    fn a_match_with_too_many_states_ends_and_spares_the_next() {
        let pattern = Pattern::new("[ab]*a[ab]{30}").unwrap();
        let text = Vec::from_iter((0..100_000).map(|at| b'a' + u8::from(mix(at) > u64::MAX / 2)));
        assert_eq!(pattern.matches(&text), None);
        assert_eq!(pattern.matches(&[b'a'; 31]), Some(true));
    }

    #[test]
    fn a_repeated_category_is_small_and_keeps_its_meaning() {
        let pattern = Pattern::new(r"[\p{L} -]{1,100}(é1|\P{L})").unwrap();
        assert!(pattern.memory_usage() < 64 << 10);
        for (text, expected) in [
            ("Zoë-李 é1", true),
            ("a😀", true),
            ("ab", false),
            ("a1é1", false),
            ("😀", false),
        ] {
            assert_eq!(pattern.matches(text.as_bytes()), Some(expected), "{text}");
        }
        let long = "я".repeat(101) + "1";
        assert_eq!(pattern.matches(long.as_bytes()), Some(false));
    }

    #[test]
    fn invalid_utf8_matches_over_neither_alphabet() {
        for text in [r"\P{L}*", "[^a]*"] {
            let pattern = Pattern::new(text).unwrap();
            assert_eq!(pattern.matches("1\u{fffd}".as_bytes()), Some(true));
            assert_eq!(pattern.matches(b"1\xff"), Some(false), "{text}");
        }
    }

    #[test]
    fn only_the_check_of_the_size_builds_an_automaton() {
        assert_eq!(Pattern::check_syntax(r"\p{L}{9999}"), Ok(()));
        assert!(Pattern::check_size(r"\p{L}{9999}").is_err());
        assert!(Pattern::check_syntax(r"\p{Nothing}").is_err());
    }

    #[test]
    fn size_and_depth_are_limited() {
        for (text, cause) in [
            ("a".repeat(5_000), "4096 bytes"),
            ("(".repeat(4_000), "nested"),
            ("(a{9999}){9999}".to_owned(), "too large"),
        ] {
            assert!(Pattern::new(&text).unwrap_err().contains(cause), "{cause}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::with_cases(256) })]

        #[test]
        fn a_quoted_text_matches_only_itself(text in r"[-aé😀1,.*+?|^$(){}\[\]\\:idx]{0,8}") {
            let quoted = Pattern::new(&format!(r"\Q{text}\E")).unwrap();
            prop_assert_eq!(quoted.matches(text.as_bytes()), Some(true));
            prop_assert_eq!(quoted.matches((text.clone() + "\n").as_bytes()), Some(false));
            prop_assert!(Pattern::new(&text).ok().is_none_or(|bare| bare.matches(text.as_bytes()).is_some()));
        }
    }
}
