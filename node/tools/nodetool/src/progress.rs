//! Shows how far a long operation is: a bar on a terminal, and plain lines elsewhere.

use std::time::Duration;

/// Characters of the bar.
const BAR_WIDTH: u64 = 16;

/// A line that wraps could not be redrawn, so wrapping is off while the bar is written.
const REDRAW: (&str, &str) = ("\r\x1b[K\x1b[?7l", "\x1b[?7h");

/// Between two plain lines.
const LINE_PERIOD: Duration = Duration::from_secs(5);

/// Where progress goes; standard error, as a rule.
#[derive(Clone, Copy)]
pub struct Console<'a> {
    /// Writes a text as it is, at once.
    pub write: &'a dyn Fn(&str),
    /// Whether a line can be redrawn.
    pub is_terminal: bool,
}

/// One look at an operation.
#[derive(Clone, Debug, Default)]
pub(crate) struct Sample {
    /// What is counted; empty if nothing is.
    pub(crate) units: String,
    pub(crate) left: u64,
    /// The total number of units, if the node knows it.
    pub(crate) total: u64,
    /// What the node that is asked has sent and received.
    pub(crate) streamed_bytes: u64,
    pub(crate) waiting: Vec<String>,
}

/// Turns samples into a rate and a time left, and shows them.
pub(crate) struct Meter<'a> {
    console: Console<'a>,
    /// The first sample in the present units, and its time.
    first: Option<(Duration, Sample)>,
    total: u64,
    waiting: Vec<String>,
    next_line: Duration,
}

impl<'a> Meter<'a> {
    pub(crate) fn new(console: Console<'a>) -> Self {
        Self {
            console,
            first: None,
            total: 0,
            waiting: Vec::new(),
            next_line: Duration::ZERO,
        }
    }

    /// Writes a line that stays.
    pub(crate) fn note(&self, text: &str) {
        self.clear();
        (self.console.write)(&format!("{text}\n"));
    }

    /// Takes the bar away.
    pub(crate) fn clear(&self) {
        if self.console.is_terminal && self.first.is_some() {
            (self.console.write)("\r\x1b[K");
        }
    }

    /// Shows a sample that was taken at `now`, on any clock that never goes back.
    pub(crate) fn show(&mut self, sample: Sample, now: Duration) {
        let is_new = |line: &&String| {
            self.waiting
                .iter()
                .all(|old| obstacle(old) != obstacle(line))
        };
        for line in sample.waiting.iter().filter(is_new) {
            self.note(&format!("waiting: {line}"));
        }
        if self
            .first
            .as_ref()
            .is_none_or(|(_, first)| first.units != sample.units)
        {
            (self.first, self.total) = (Some((now, sample.clone())), 0);
        }
        self.total = self.total.max(sample.total).max(sample.left);
        let text = self.describe(&sample, now);
        if self.console.is_terminal {
            let done = ((self.total - sample.left) * BAR_WIDTH).checked_div(self.total);
            let done = done.or(sample.units.is_empty().then_some(0));
            let bar = String::from_iter((0..BAR_WIDTH).map(|at| {
                if at < done.unwrap_or(BAR_WIDTH) {
                    '#'
                } else {
                    '-'
                }
            }));
            (self.console.write)(&format!("{}[{bar}] {text}{}", REDRAW.0, REDRAW.1));
        } else if now >= self.next_line {
            self.next_line = now + LINE_PERIOD;
            self.note(&text);
        }
        self.waiting = sample.waiting;
    }

    fn describe(&self, sample: &Sample, now: Duration) -> String {
        if sample.units.is_empty() {
            return "running".to_owned();
        }
        if sample.left == 0 {
            return "finishing".to_owned();
        }
        // Units such as `parts to verify` read as `6 of 6 parts left to verify`.
        let units = match sample.units.split_once(" to ") {
            Some((noun, verb)) => format!("{noun} left to {verb}"),
            None => format!("{} left", sample.units),
        };
        let mut parts = vec![format!("{} of {} {units}", sample.left, self.total)];
        if let Some((since, first)) = self.first.as_ref().filter(|(since, _)| *since < now) {
            let elapsed = now.saturating_sub(*since);
            let done = first.left.saturating_sub(sample.left);
            let bytes = u128::from(sample.streamed_bytes.saturating_sub(first.streamed_bytes));
            if done > 0 {
                parts.push(format!("{:.2}/s", done as f64 / elapsed.as_secs_f64()));
            }
            if let Ok(rate @ 1..) = u64::try_from(bytes * 1_000 / elapsed.as_millis().max(1)) {
                parts.push(format!("{}/s", size(rate)));
            }
            if done > 0 {
                parts.push(format!(
                    "ETA {}",
                    format_duration(elapsed.mul_f64(sample.left as f64 / done as f64))
                ));
            }
        }
        parts.join(", ")
    }
}

fn format_duration(duration: Duration) -> String {
    match duration.as_secs() {
        seconds @ ..60 => format!("{seconds}s"),
        seconds @ ..3_600 => format!("{}m{:02}s", seconds / 60, seconds % 60),
        seconds => format!("{}h{:02}m", seconds / 3_600, seconds / 60 % 60),
    }
}

/// Bytes in the largest unit that fits.
#[must_use]
pub fn size(bytes: u64) -> String {
    let unit = [(40, "TiB"), (30, "GiB"), (20, "MiB"), (10, "KiB")]
        .into_iter()
        .find(|(bits, _)| bytes >> bits > 0);
    let noun = if bytes == 1 { "byte" } else { "bytes" };
    unit.map_or(format!("{bytes} {noun}"), |(bits, name)| {
        format!("{:.2} {name}", bytes as f64 / 2_f64.powi(bits))
    })
}

/// A line of what an operation waits for, without the count and the duration at its start, which change all the time.
fn obstacle(line: &str) -> &str {
    line.split_once(" s for ").map_or(line, |(_, rest)| rest)
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use super::*;

    /// What is written for samples of seconds, tablets left and what they wait for.
    fn shown(is_terminal: bool, samples: &[(u64, u64, Option<&str>)]) -> String {
        let written = RefCell::new(String::new());
        let write = |text: &str| written.borrow_mut().push_str(text);
        let mut meter = Meter::new(Console {
            write: &write,
            is_terminal,
        });
        for &(seconds, left, waiting) in samples {
            let sample = Sample {
                units: "tablets".to_owned(),
                left,
                total: 0,
                streamed_bytes: seconds << 20,
                waiting: waiting.into_iter().map(str::to_owned).collect(),
            };
            meter.show(sample, Duration::from_secs(seconds));
        }
        written.take()
    }

    #[test]
    fn one_byte_is_singular() {
        assert_eq!([0, 1, 2].map(size), ["0 bytes", "1 byte", "2 bytes"]);
    }

    #[test]
    fn an_obstacle_is_not_repeated_for_its_duration() {
        let first = Some("2 tablets have waited 1 s for node n2 to apply the stage");
        let later = Some("1 tablet has waited 2 s for node n2 to apply the stage");
        let other = Some("1 tablet has waited 2 s for node n3 to apply the stage");
        let text = shown(false, &[(0, 2, first), (1, 1, later), (2, 1, other)]);
        assert_eq!(text.matches("waiting: ").count(), 2, "{text}");
    }

    #[test]
    fn a_log_gets_a_line_now_and_then_and_each_obstacle_once() {
        let down = Some("n2 is down");
        assert_eq!(
            shown(
                false,
                &[(0, 100, None), (1, 99, down), (10, 90, down), (20, 0, None)]
            ),
            "100 of 100 tablets left\nwaiting: n2 is down\n90 of 100 tablets left, 1.00/s, 1.00 MiB/s, ETA 1m30s\nfinishing\n"
        );
    }

    #[test]
    fn what_is_to_be_done_follows_the_word_left() {
        let write = |_: &str| {};
        let mut meter = Meter::new(Console {
            write: &write,
            is_terminal: false,
        });
        meter.total = 6;
        let sample = Sample {
            units: "parts to verify".to_owned(),
            left: 4,
            ..Sample::default()
        };
        let text = meter.describe(&sample, Duration::ZERO);
        assert_eq!(text, "4 of 6 parts left to verify");
    }

    #[test]
    fn a_terminal_gets_a_bar() {
        let text = shown(true, &[(0, 8, None), (2, 4, None)]);
        assert!(
            text.contains("[########--------] 4 of 8 tablets left, 2.00/s, 1.00 MiB/s, ETA 2s"),
            "{text:?}"
        );
        assert!(!text.contains('\n'));
    }
}
