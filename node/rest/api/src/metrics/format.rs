//! The two text formats of metrics, and the choice between them by `Accept` (RFC 9110, 12.5.1).

/// A text format of metrics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MetricsFormat {
    /// The Prometheus text format 0.0.4, which every scraper reads.
    Prometheus,
    /// OpenMetrics 1.0.0.
    OpenMetrics,
}

/// How much a client wants a format. Of several media ranges that match it, the greatest counts.
#[derive(Clone, Copy, Default, PartialEq, PartialOrd)]
struct Preference {
    /// 1 for `*/*`, 2 for `text/*`, 3 for a full type.
    specificity: u8,
    quality: f32,
}

impl MetricsFormat {
    pub(crate) fn content_type(self) -> &'static str {
        match self {
            Self::Prometheus => "text/plain; version=0.0.4; charset=utf-8",
            Self::OpenMetrics => "application/openmetrics-text; version=1.0.0; charset=utf-8",
        }
    }

    /// OpenMetrics if the headers name it, and do not rate the other one higher.
    pub(crate) fn negotiate<'h>(accept: impl IntoIterator<Item = &'h str>) -> Self {
        let (mut open_metrics, mut plain) = (Preference::default(), Preference::default());
        for range in accept.into_iter().flat_map(|header| header.split(',')) {
            let range = range.to_ascii_lowercase();
            let mut parts = range.split(';').map(str::trim);
            let media_type = parts.next().unwrap_or_default();
            let parameter = |wanted| {
                let mut pairs = parts.clone().filter_map(|part| part.split_once('='));
                let (_, value) = pairs.find(|(name, _)| name.trim() == wanted)?;
                Some(value.trim().trim_matches('"'))
            };
            let Ok(quality @ 0.0..=1.0) = parameter("q").map_or(Ok(1.0), str::parse::<f32>) else {
                continue;
            };
            let (best, specificity) = match (media_type, parameter("version")) {
                // Older scrapers call the same format 0.0.1.
                ("application/openmetrics-text", None | Some("1.0.0" | "0.0.1")) => {
                    (&mut open_metrics, 3)
                }
                ("text/plain", None | Some("0.0.4")) => (&mut plain, 3),
                ("text/*", _) => (&mut plain, 2),
                ("*/*", _) => (&mut plain, 1),
                _ => continue,
            };
            let this = Preference {
                specificity,
                quality,
            };
            if this > *best {
                *best = this;
            }
        }
        if open_metrics.quality > 0.0 && open_metrics.quality >= plain.quality {
            Self::OpenMetrics
        } else {
            Self::Prometheus
        }
    }
}

#[cfg(test)]
mod tests {
    use node_env::rng::shuffle;
    use node_env::{Rng as _, SeededRng};

    use super::MetricsFormat::{self, OpenMetrics, Prometheus};

    #[test]
    fn openmetrics_is_only_for_who_prefers_it() {
        for (accept, expected) in [
            ("", Prometheus),
            ("*/*", Prometheus),
            ("application/*, text/html", Prometheus),
            ("text/plain;version=0.0.4", Prometheus),
            ("application/openmetrics-text", OpenMetrics),
            (
                "*/*, Application/OpenMetrics-Text ; Version=\"1.0.0\"",
                OpenMetrics,
            ),
            (
                "application/openmetrics-text;version=0.0.1;q=0.75,text/plain;version=0.0.4;q=0.5,*/*;q=0.1",
                OpenMetrics,
            ),
            (
                "application/openmetrics-text;q=0.4, text/plain;q=0.5",
                Prometheus,
            ),
            ("application/openmetrics-text;q=0.4, */*", Prometheus),
            (
                "application/openmetrics-text;q=0.4, text/plain;q=0.1, */*",
                OpenMetrics,
            ),
            ("application/openmetrics-text;q=0", Prometheus),
            ("application/openmetrics-text;q=NaN", Prometheus),
            ("application/openmetrics-text;version=2.0.0", Prometheus),
        ] {
            assert_eq!(MetricsFormat::negotiate([accept]), expected, "{accept}");
        }
    }

    #[test]
    fn quality_decides_in_any_order_and_over_several_headers() {
        let mut rng = SeededRng::new(1);
        for _ in 0..200 {
            let [open, plain, any] = [(); 3].map(|()| rng.below(10));
            let mut ranges = [
                format!("application/openmetrics-text;q=0.{open}"),
                format!("text/plain;q=0.{plain}"),
                format!("*/*;q=0.{any}"),
            ];
            shuffle(&mut rng, &mut ranges);
            let format = MetricsFormat::negotiate(ranges.iter().map(String::as_str));
            assert_eq!(
                format == OpenMetrics,
                open > 0 && open >= plain,
                "{ranges:?}"
            );
        }
    }
}
