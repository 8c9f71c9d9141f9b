//! Differences of comments and security labels.

use super::change::{Change, Report};
use crate::definition::Schema;
use crate::names::cql_text;

pub(super) fn compare(old: &Schema, new: &Schema, report: &mut Report<'_>) {
    for (subject, text) in &new.annotations {
        let was = old.annotations.get(subject);
        if was != Some(text) {
            let change = Change::Annotation(subject, was.map(String::as_str), Some(text));
            report(change.at(old.place(&subject.0), new.place(&subject.0)));
        }
    }
    for (subject, text) in &old.annotations {
        // A dropped object takes its texts along.
        if let Some(now) = new.place(&subject.0)
            && !new.annotations.contains_key(subject)
        {
            let change = Change::Annotation(subject, Some(text), None);
            let why = format!("{} is not in the files", cql_text(text));
            report(change.at(old.place(&subject.0), now).breaks(why));
        }
    }
}
