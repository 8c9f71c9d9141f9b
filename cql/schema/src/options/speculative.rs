//! The forms of `speculative_retry`, and what they mean.

use std::time::Duration;

/// The parsed option `speculative_retry`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct SpeculativeRetry(Policy);

#[derive(Clone, Copy, Debug, PartialEq)]
enum Policy {
    Never,
    After(Threshold),
    Min(Threshold, Threshold),
    Max(Threshold, Threshold),
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Threshold {
    Percentile(f64),
    Fixed(Duration),
}

impl SpeculativeRetry {
    /// Parses the option as a table has it.
    #[must_use]
    pub fn parse(policy: &str) -> Self {
        Self(parse_policy(policy).unwrap_or(Policy::Never))
    }

    /// How long a read waits for a replica before it asks another one; `None` if it never does.
    ///
    /// `percentile` says within which time so many percent of reads are answered.
    #[inline]
    pub fn delay(self, percentile: impl Fn(f64) -> Duration) -> Option<Duration> {
        let delay = |threshold| match threshold {
            Threshold::Percentile(percent) => percentile(percent),
            Threshold::Fixed(delay) => delay,
        };
        match self.0 {
            Policy::Never => None,
            Policy::After(threshold) => Some(delay(threshold)),
            Policy::Min(first, second) => Some(delay(first).min(delay(second))),
            Policy::Max(first, second) => Some(delay(first).max(delay(second))),
        }
    }
}

fn parse_policy(policy: &str) -> Option<Policy> {
    let Some((function, arguments)) = policy.split_once('(') else {
        return if policy == "ALWAYS" {
            Some(Policy::After(Threshold::Fixed(Duration::ZERO)))
        } else {
            parse_threshold(policy).map(Policy::After)
        };
    };
    let (first, second) = arguments.strip_suffix(')')?.split_once(',')?;
    let (first, second) = (parse_threshold(first)?, parse_threshold(second)?);
    Some(if function == "MIN" {
        Policy::Min(first, second)
    } else {
        Policy::Max(first, second)
    })
}

fn parse_threshold(text: &str) -> Option<Threshold> {
    if let Some(percent) = text.strip_suffix('p') {
        return percent.parse().ok().map(Threshold::Percentile);
    }
    let millis: f64 = text.strip_suffix("ms")?.parse().ok()?;
    let delay = Duration::try_from_secs_f64(millis / 1e3).ok()?;
    Some(Threshold::Fixed(delay))
}

/// The usual form of a speculative retry: `ALWAYS`, `NEVER`, `99p`, `50ms`, `MIN(99p,50ms)`; `None` if it
/// is none of these.
pub(crate) fn normalize(text: &str) -> Option<String> {
    let upper = text.trim().to_ascii_uppercase();
    match upper.as_str() {
        "ALWAYS" => return Some("ALWAYS".to_owned()),
        "NEVER" | "NONE" => return Some("NEVER".to_owned()),
        _ => {}
    }
    for function in ["MIN", "MAX"] {
        if let Some(inside) = upper.strip_prefix(function) {
            let inside = inside.trim().strip_prefix('(')?.strip_suffix(')')?;
            let (first, second) = inside.split_once(',')?;
            let (first, second) = (threshold(first)?, threshold(second)?);
            return match (first.ends_with('p'), second.ends_with('p')) {
                (true, false) => Some(format!("{function}({first},{second})")),
                (false, true) => Some(format!("{function}({second},{first})")),
                (true, true) | (false, false) => None,
            };
        }
    }
    threshold(&upper)
}

/// A percentile or a number of milliseconds, in upper case.
fn threshold(text: &str) -> Option<String> {
    let text = text.trim();
    let number = |digits: &str| {
        let plain = digits
            .bytes()
            .all(|byte| byte.is_ascii_digit() || byte == b'.');
        digits.parse::<f64>().ok().filter(|_| plain)
    };
    if let Some(digits) = text
        .strip_suffix("PERCENTILE")
        .or_else(|| text.strip_suffix('P'))
    {
        return number(digits)
            .filter(|percent| *percent > 0.0 && *percent < 100.0)
            .map(|percent| format!("{percent}p"));
    }
    number(text.strip_suffix("MS")?).map(|millis| format!("{millis}ms"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays() {
        for (policy, millis) in [
            ("NEVER", None),
            ("ALWAYS", Some(0)),
            ("99p", Some(7)),
            ("50ms", Some(50)),
            ("MIN(99p,50ms)", Some(7)),
            ("MAX(50ms,99p)", Some(50)),
        ] {
            let delay = SpeculativeRetry::parse(policy).delay(|_| Duration::from_millis(7));
            assert_eq!(delay, millis.map(Duration::from_millis), "{policy}");
        }
    }

    #[test]
    fn forms() {
        for (text, expected) in [
            ("99p", Some("99p")),
            ("99.0PERCENTILE", Some("99p")),
            ("99.9percentile", Some("99.9p")),
            ("50ms", Some("50ms")),
            ("50.00MS", Some("50ms")),
            ("always", Some("ALWAYS")),
            ("NONE", Some("NEVER")),
            ("MIN(99p, 50ms)", Some("MIN(99p,50ms)")),
            ("max(10ms,95p)", Some("MAX(95p,10ms)")),
            ("MIN(99p,98p)", None),
            ("100p", None),
            ("0p", None),
            ("-1ms", None),
            ("1e3ms", None),
            ("50", None),
            ("", None),
            ("p", None),
        ] {
            assert_eq!(normalize(text).as_deref(), expected, "{text}");
        }
    }
}
