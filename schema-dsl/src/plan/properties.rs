//! Differences of the options and comments of tables and views.

use super::steps::{Phase, Step};
use crate::cql;
use crate::names::cql_text;
use crate::options::{OPTIONS, Options, effective, is_same};

/// The ALTER of `subject`, such as `TABLE shop.orders`, from one comment and options to others.
///
/// An option that the files leave out goes back to its default.
pub(super) fn alter(
    subject: &str,
    before: (&str, &Options),
    now: (&str, &Options),
) -> Option<Step> {
    let (mut properties, mut notes) = (Vec::new(), Vec::new());
    if before.0 != now.0 {
        properties.push(format!("comment = {}", cql_text(now.0)));
    }
    for spec in &OPTIONS {
        let (was, is) = (effective(before.1, spec), effective(now.1, spec));
        if !is_same(spec, &was, &is) {
            properties.push(format!("{} = {}", spec.cql, cql::value(&is)));
            notes.push(format!("{} was {}", spec.cql, cql::value(&was)));
        }
    }
    if properties.is_empty() {
        return None;
    }
    let step = Step::new(
        Phase::Alter,
        format!("ALTER {subject}{}", cql::with(&properties)),
    )
    .notes(notes);
    let lifetime = |options: &Options| {
        options
            .number("default_ttl")
            .filter(|ttl| *ttl > 0)
            .unwrap_or(u64::MAX)
    };
    let grace = |options: &Options| {
        let spec = OPTIONS.iter().find(|spec| spec.name == "gc_grace")?;
        cql::value(&effective(options, spec)).parse::<u64>().ok()
    };
    Some(match lifetime(now.1) {
        seconds if seconds < lifetime(before.1) => step.loses(format!(
            "what is written from now on expires after {seconds} seconds"
        )),
        _ if grace(now.1) < grace(before.1) => step.breaks(
            "deleted data can return unless repairs finish within the shorter gc_grace".to_owned(),
        ),
        _ if before.1.cdc().is_some() && now.1.cdc().is_none() => step.breaks(
            "changes are no longer captured, and their readers lose their positions".to_owned(),
        ),
        _ => step,
    })
}
