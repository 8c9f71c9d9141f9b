//! What two answers to one statement say of the node.

use crate::oracle::server::Step;

pub(crate) const SAME: &str = "the same answer";
pub(crate) const SAME_ERROR: &str = "the same error";
pub(crate) const ONLY_HERE: &str = "accepted only here";

pub(crate) fn is_error(response: &[String]) -> bool {
    response[0].starts_with("error ")
}

/// `None` is a difference that nothing explains. The others stand in `docs/guide/compatibility.md`.
pub(crate) fn verdict(step: &Step, theirs: &[String], ours: &[String]) -> Option<&'static str> {
    let says = |words| step.text.contains(words);
    let is_same_with = |from, to| words(theirs, from, to) == words(ours, from, to);
    Some(match theirs[0].strip_prefix("error ") {
        None if theirs == ours => SAME,
        Some(_) if theirs == ours => SAME_ERROR,
        Some("SERVER_ERROR" | "PROTOCOL_ERROR" | "READ_FAILURE" | "WRITE_FAILURE") => {
            "Cassandra breaks down"
        }
        Some("UNPREPARED") => "Cassandra has no room for it",
        Some(_) if !is_error(ours) => ONLY_HERE,
        _ if says(" IF ") && !says("c0") && is_not_applied(theirs) && is_not_applied(ours) => {
            "Cassandra searches for the first row with a marker"
        }
        _ if says("mask_") && says(" + ") && is_same_with("ascii", "text") => {
            "the sum of two ascii is ascii everywhere"
        }
        _ if ["blob_as_duration", "blob_as_time(", "blob_as_decimal"]
            .into_iter()
            .any(says)
            && is_error(ours) =>
        {
            "bytes that are no value stay a blob"
        }
        _ if says("SELECT JSON")
            && says(" IN ")
            && says("ORDER BY")
            && theirs.len() == ours.len()
            && (says("LIMIT") || sorted(theirs) == sorted(ours)) =>
        {
            "rows of JSON are in their order"
        }
        _ if with_shortest_digits(theirs) == with_shortest_digits(ours) => {
            "a float has its shortest digits"
        }
        _ if says("JSON") && is_same_with("\"\"", "null") => "null in a list is null in JSON",
        _ if is_same_with("\"0ns\"", "\"\"") => "a duration of zero has a unit",
        _ if (says("blob(") || says("Blob("))
            && (is_same_with("0xfff8", "0x7ff8") || is_same_with("0xffc0", "0x7fc0")) =>
        {
            "the sign of NaN means nothing"
        }
        _ if step.text.matches("..").count() > 1
            && theirs.len() == ours.len()
            && theirs.concat().contains("(0x)") =>
        {
            "slices that overlap have their values"
        }
        _ => return None,
    })
}

fn is_not_applied(response: &[String]) -> bool {
    let mut rows = response
        .iter()
        .skip_while(|line| !line.contains("[applied]"));
    rows.any(|line| line.trim_start().starts_with("false"))
}

/// An answer without its layout, and with one word for another.
fn words(response: &[String], from: &str, to: &str) -> String {
    let lines = response
        .iter()
        .filter(|line| *line != "each row:" && !line.starts_with("row "));
    String::from_iter(lines.cloned())
        .replace(from, to)
        .replace([' ', '|'], "")
}

fn sorted(response: &[String]) -> Vec<&String> {
    let mut lines = Vec::from_iter(response);
    lines.sort();
    lines
}

/// The words of an answer, with one spelling for each float or double that has an exponent.
fn with_shortest_digits(response: &[String]) -> Vec<String> {
    /// A float has no more before its exponent.
    const FLOAT_LETTERS: usize = 10;
    let words = response
        .iter()
        .flat_map(|line| line.split([' ', '\'', '"', ',', '[', ']', '{', '}']))
        .filter(|word| !word.is_empty());
    words
        .map(|word| {
            match (
                word.trim_start_matches('-').find('E'),
                word.parse::<f32>(),
                word.parse::<f64>(),
            ) {
                (Some(..=FLOAT_LETTERS), Ok(float), _) if float.is_normal() => format!("{float:E}"),
                (Some(_), _, Ok(double)) => format!("{double:E}"),
                _ => word.to_owned(),
            }
        })
        .collect()
}
