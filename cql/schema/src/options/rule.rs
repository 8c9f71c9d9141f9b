//! Checks the values of sub-options: `{'class': ..., 'min_threshold': 4}`.

use cql_spec::options::{Rule, SubOption};

use crate::error::SchemaError;
use crate::options::OptionMap;
use crate::options::property::Reader;

/// Checks a value and says what is expected if it is wrong.
fn check(rule: Rule, value: &str) -> Result<(), String> {
    let is_in = |words: &[&str]| words.iter().any(|word| value.eq_ignore_ascii_case(word));
    let (good, expected) = match rule {
        Rule::Any => return Ok(()),
        Rule::Boolean => (is_in(&["true", "false"]), "true or false".to_owned()),
        Rule::Whole(min) => (
            value.parse::<i32>().is_ok_and(|number| number >= min),
            match min {
                i32::MIN => "an integer".to_owned(),
                min => format!("an integer of at least {min}"),
            },
        ),
        Rule::Number(min, max) => (
            number(value).is_some_and(|number| (min..=max).contains(&number)),
            match (min, max) {
                (f64::MIN, _) => "a number".to_owned(),
                (min, f64::MAX) => format!("a number of at least {min}"),
                (min, max) => format!("a number from {min} to {max}"),
            },
        ),
        Rule::Word(words) => (words.contains(&value), words.join(", ")),
        Rule::AnyCase(words) => (is_in(words), words.join(", ")),
        Rule::Size(min) => (
            size(value).is_some_and(|bytes| bytes >= min),
            match min {
                0.0 => "a size such as 100MiB".to_owned(),
                _ => "a size such as 100MiB, at least 1MiB".to_owned(),
            },
        ),
        Rule::Scaling => (
            is_scaling(value),
            "N, L or T with a number of at least 2, or a number, such as T4, L10, -2".to_owned(),
        ),
        Rule::Share => (
            share(value).is_some_and(|share| (0.0..=1.0).contains(&share)),
            "a number from 0 to 1".to_owned(),
        ),
    };
    if good { Ok(()) } else { Err(expected) }
}

/// Checks every sub-option but `class` against those that `class` knows.
pub(crate) fn check_all(
    property: Reader<'_>,
    map: &OptionMap,
    class: &str,
    known: &[&[SubOption]],
) -> Result<(), SchemaError> {
    let known = || known.iter().copied().flatten();
    for (key, value) in map.iter().filter(|(key, _)| *key != "class") {
        let Some((_, rule)) = known().find(|(name, _)| name == key) else {
            return Err(property
                .config(format!(
                    "Properties specified [{key}] are not understood by {class}"
                ))
                .did_you_mean(key, known().map(|(name, _)| *name)));
        };
        check(*rule, value).map_err(|expected| {
            property
                .config(format!(
                    "Invalid value '{value}' for '{key}' of {}",
                    property.name
                ))
                .help(format!("expected {expected}"))
        })?;
    }
    Ok(())
}

/// A finite number.
pub(crate) fn number(text: &str) -> Option<f64> {
    text.trim()
        .parse()
        .ok()
        .filter(|number: &f64| number.is_finite())
}

fn share(text: &str) -> Option<f64> {
    match text.trim().strip_suffix('%') {
        Some(percent) => number(percent).map(|percent| percent / 100.0),
        None => number(text),
    }
}

/// The bytes of `1GiB`, `1.5 GB` or `100B`.
pub(crate) fn size(text: &str) -> Option<f64> {
    let text = text.trim().strip_suffix('B')?;
    let text = text.strip_suffix('i').unwrap_or(text);
    let (digits, factor) = match text.char_indices().next_back()? {
        (at, 'K') => (text.get(..at)?, 10),
        (at, 'M') => (text.get(..at)?, 20),
        (at, 'G') => (text.get(..at)?, 30),
        (at, 'T') => (text.get(..at)?, 40),
        _ => (text, 0),
    };
    number(digits).map(|number| number * f64::from(2_f32.powi(factor)))
}

fn is_scaling(text: &str) -> bool {
    let is_fan = |digits: &str| {
        digits.bytes().all(|byte| byte.is_ascii_digit())
            && digits.parse::<u32>().is_ok_and(|fan| fan >= 2)
    };
    let is_one = |part: &str| match part.strip_prefix(['L', 'T']) {
        Some(fan) => is_fan(fan),
        None => part == "N" || part.parse::<i32>().is_ok(),
    };
    text.trim_end_matches(',')
        .split(',')
        .all(|part| is_one(part.trim()))
}
