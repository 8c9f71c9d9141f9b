//! The size of the tables, from the nodes' estimates and from samples, and the time that it takes to read them.

use std::collections::BTreeMap;
use std::time::Duration;

use cql_client::{quote_literal, quote_table};
use futures_util::{StreamExt, stream};

use super::catalog::{Record, Scope};
use super::report::{Level, Report};
use super::sample::{Sample, width};
use crate::error::counted;
use crate::migrate::guesses::Guess;
use crate::source::Source;

/// No further table is sampled after this time.
const SAMPLING: Duration = Duration::from_secs(60);

/// For each table and data center, the bytes in the ranges that its nodes have listed, and their share of the ring.
#[derive(Default)]
struct Estimates(BTreeMap<String, BTreeMap<Option<String>, (f64, f64)>>);

impl Estimates {
    fn insert(&mut self, data_center: Option<&str>, row: &Record) -> Option<()> {
        let range = (
            row.text("range_start").parse().ok()?,
            row.text("range_end").parse().ok()?,
        );
        let size = row.number("partitions_count")? * row.number("mean_partition_size")?;
        let centers = self.0.entry(row.qualified("table_name")).or_default();
        let (bytes, covered) = centers.entry(data_center.map(str::to_owned)).or_default();
        *bytes += size;
        *covered += width(range);
        Some(())
    }

    /// The bytes of one replica. Zero means nothing, because a node lists it before a flush, or if it has no replica.
    fn bytes(&self, table: &str) -> Option<f64> {
        // Where tokens are slightly offset from those of another data center, the ranges are tiny. Cassandra still
        // counts partitions in them, so each data center weighs only as much as it covers.
        let listed = self
            .0
            .get(table)?
            .values()
            .filter(|(bytes, _)| *bytes > 0.0);
        let (bytes, covered) = listed.fold((0.0, 0.0), |sum, one| (sum.0 + one.0, sum.1 + one.1));
        Some(bytes / covered).filter(|bytes: &f64| bytes.is_normal())
    }
}

async fn read_estimates(scope: &Scope<'_>, report: &mut Report) -> Estimates {
    let mut estimates = Estimates::default();
    for keyspace in scope.keyspaces {
        let query = format!(
            "* FROM system.size_estimates WHERE keyspace_name = {}",
            quote_literal(keyspace)
        );
        let lists = stream::iter(scope.from.some_nodes())
            .map(async |node| (node, scope.from.select(Some(node), &query).await));
        // A list can be long, so few are held at once.
        let mut lists = lists.buffered(2);
        while let Some((node, list)) = lists.next().await {
            for row in report.rows("system.size_estimates", list) {
                estimates.insert(node.datacenter.as_deref(), &row);
            }
        }
    }
    estimates
}

/// What is known of one table.
struct Size {
    bytes: f64,
    /// The time of one read of all rows.
    seconds: Option<f64>,
    text: String,
}

fn size_of_table(estimate: Option<f64>, sample: Option<&Sample>) -> Option<Size> {
    let Some(sample) = sample else {
        return estimate.map(|bytes| Size {
            bytes,
            seconds: None,
            text: format!("about {} (size estimates)", volume(bytes)),
        });
    };
    let (read, rows) = (sample.bytes as f64, counted(sample.rows, "row"));
    if !sample.is_partial {
        return Some(Size {
            bytes: read,
            seconds: Some(sample.seconds),
            text: format!("{rows}, {} (read in full)", volume(read)),
        });
    }
    // An estimate below what the sample suggests is out of date.
    let estimate = estimate.filter(|bytes| *bytes >= read * sample.factor().unwrap_or(1.0));
    let factor = sample
        .factor()
        .or_else(|| Some(estimate? / read.max(1.0)))?;
    let bytes = estimate.unwrap_or(read * factor);
    let basis = if estimate.is_some() {
        "size estimates, and "
    } else {
        ""
    };
    let text = format!(
        "about {:.0} rows, {} ({basis}a sample of {rows})",
        rounded(sample.rows as f64 * factor),
        volume(bytes)
    );
    Some(Size {
        bytes,
        seconds: Some(sample.seconds * factor),
        text,
    })
}

/// Only the rows tell whether the copy must guess their TTLs.
fn check_lifetimes(source: &Source<'_>, sample: &Sample, report: &mut Report) {
    let name = source.table.quoted();
    let basis = if sample.is_partial {
        format!(", in a sample of {}", counted(sample.rows, "row"))
    } else {
        String::new()
    };
    for (guess, count) in sample.guesses.counts() {
        let text = match guess {
            Guess::WithoutCells => {
                "CQL does not show when a row without cells expires. The copy gives it the table's full default TTL, or none. If that is wrong, let the application write it again."
            }
            Guess::Expiring => {
                "CQL does not show whether a row outlives its cells, as it does after an INSERT with a longer TTL or none. The copy gives it the TTL of its oldest cell, and after that it lasts only while it has cells."
            }
            // The section on the schema names these columns.
            Guess::Untimed => continue,
        };
        let subject = format!("{name}: {}{basis}", guess.describe(count));
        report.add(Level::Differs, text, subject);
    }
    let may_guess = !source.has_markers && !source.table.has_counters();
    if sample.is_partial && sample.guesses.rows() == 0 && may_guess {
        let text = "Outside their samples, these tables can have rows whose TTL the copy must guess. It prints their number.";
        report.add(Level::NotChecked, text, name);
    }
}

pub(super) async fn estimate(scope: &Scope<'_>, sources: &[Source<'_>], report: &mut Report) {
    let estimates = read_estimates(scope, report).await;
    let sources = BTreeMap::from_iter(sources.iter().map(|source| (source.table.quoted(), source)));
    let names = scope
        .tables
        .iter()
        .map(|(keyspace, name)| quote_table(keyspace, name));
    let mut tables = Vec::from_iter(names.map(|name| (estimates.bytes(&name), name)));
    // The largest tables decide the time, so they get their samples first.
    tables.sort_by(|a, b| b.0.unwrap_or(0.0).total_cmp(&a.0.unwrap_or(0.0)));
    let clock = scope.from.cluster.environment;
    let (deadline, mut sizes) = (clock.monotonic() + SAMPLING, Vec::new());
    for (estimate, name) in &tables {
        let mut sample = None;
        match sources.get(name) {
            Some(source) if clock.monotonic() < deadline => {
                match Sample::read(source, scope.jobs).await {
                    Ok(read) => check_lifetimes(source, sample.insert(read), report),
                    Err(why) => report.unread(&format!("a sample of {name}"), &why),
                }
            }
            Some(_) => report.add(
                Level::NotChecked,
                "No time was left to sample these tables. Check fewer keyspaces at once.",
                name,
            ),
            None => {}
        }
        if let Some(size) = size_of_table(*estimate, sample.as_ref()) {
            report.note(format!("{name}: {}", size.text));
            sizes.push(size);
            if sample.is_some_and(|sample| sample.is_partial && sample.factor().is_none()) {
                let text = "The partitions of these tables are too wide to count in a sample. If they are few, the estimates can be many times too high; compare `nodetool tablestats`.";
                report.add(Level::NotChecked, text, name);
            }
        } else if sample.is_none() {
            report.add(Level::NotChecked, "The size of these tables is unknown, because they have no estimates and were not read.", name);
        } else {
            let text = "The size of these tables is unknown, because their partitions are wide and their estimates are empty or outdated. Run `nodetool flush` and `nodetool refreshsizeestimates` on the source.";
            report.add(Level::NotChecked, text, name);
        }
    }
    let all = counted(tables.len() as u64, "table");
    if !sizes.is_empty() {
        report.note(format!(
            "Size: about {} in {} of {all}, for one replica, before compression and without indexes and views. Estimates were requested from {}.",
            volume(sizes.iter().map(|size| size.bytes).sum()),
            sizes.len(),
            counted(scope.from.some_nodes().len() as u64, "node"),
        ));
    }
    let times = Vec::from_iter(sizes.iter().filter_map(|size| size.seconds));
    if !times.is_empty() {
        report.note(format!(
            "Time: about {} to read {} of {all} twice, for the copy and the comparison, at the speed of the samples with --jobs {}. Writes were not measured, and can multiply that.",
            period(2.0 * times.iter().sum::<f64>()),
            times.len(),
            scope.jobs,
        ));
    }
}

/// Keeps two digits, because more would claim a precision that a sample lacks.
fn rounded(count: f64) -> f64 {
    let unit = 10_f64.powf((count.log10().floor() - 1.0).max(0.0));
    (count / unit).round() * unit
}

fn volume(bytes: f64) -> String {
    let unit = [(1e12, "TB"), (1e9, "GB"), (1e6, "MB"), (1e3, "kB")]
        .into_iter()
        .find(|(unit, _)| bytes >= *unit);
    unit.map_or_else(
        || format!("{bytes:.0} B"),
        |(unit, name)| format!("{:.1} {name}", bytes / unit),
    )
}

fn period(seconds: f64) -> String {
    let unit = [(86_400.0, "days"), (3_600.0, "hours"), (60.0, "minutes")]
        .into_iter()
        .find(|(unit, _)| seconds >= 2.0 * unit);
    let (unit, name) = unit.unwrap_or((1.0, "s"));
    format!("{:.0} {name}", (seconds / unit).ceil())
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn estimates_are_scaled_to_the_ring_and_count_one_data_center() {
        let mut estimates = Estimates::default();
        for (center, table, start, end, partitions) in [
            ("a", "t", 0, 1 << 61, 1_000_000_000),
            ("a", "t", 3 << 61, i64::MIN, 1_500_000_000),
            ("b", "t", 7, 7, 10_000_000_000_i64),
            ("offset", "t", 0, 100, 1),
            ("without replicas", "t", 7_i64, 7, 0),
            ("a", "unflushed", 7, 7, 0),
        ] {
            let row = json!({"keyspace_name": "k", "table_name": table, "range_start": start.to_string(),
                "range_end": end.to_string(), "partitions_count": partitions, "mean_partition_size": 1_000});
            estimates.insert(Some(center), &from_value(row).unwrap());
        }
        assert_eq!(estimates.bytes("k.t").map(volume).unwrap(), "10.0 TB");
        assert_eq!(estimates.bytes("k.unflushed"), None);
    }

    #[test]
    fn wide_partitions_need_an_estimate() {
        let mut sample = Sample::default();
        (sample.rows, sample.bytes, sample.seconds, sample.is_partial) =
            (10_000, 1_000_000, 0.1, true);
        assert!(size_of_table(None, Some(&sample)).is_none());
        assert!(size_of_table(Some(5.0), Some(&sample)).is_none());
        let size = size_of_table(Some(1e13), Some(&sample)).unwrap();
        assert!(size.text.starts_with("about 100000000000 rows, 10.0 TB"));
        assert_eq!(period(size.seconds.unwrap()), "12 days");
    }
}
