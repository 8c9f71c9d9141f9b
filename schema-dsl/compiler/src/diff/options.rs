//! Differences of the options and comments of tables and views.

use super::change::{Change, Owner, Report, Risk};
use crate::options::{OPTIONS, Options, effective, harms, is_same};
use crate::source::Span;

impl<'a> Owner<'a> {
    fn parts(self) -> (&'a str, &'a Options, Span) {
        match self {
            Self::Table(table) => (&table.comment, &table.options, table.span),
            Self::View(view) => (&view.doc, &view.options, view.span),
        }
    }
}

/// An option that the newer schema leaves out goes back to its default.
pub(super) fn compare(old: Owner<'_>, new: Owner<'_>, report: &mut Report<'_>) {
    let (old_comment, old_options, before) = old.parts();
    let (comment, options, now) = new.parts();
    if old_comment != comment {
        report(Change::Comment(new, comment).at(before, now));
    }
    for spec in &OPTIONS {
        let (was, is) = (effective(old_options, spec), effective(options, spec));
        if is_same(spec, &was, &is) {
            continue;
        }
        if spec.name == "transactional_mode" && options.transactional_mode().is_none() {
            // A view has the mode of its table.
            if let Owner::Table(table) = new {
                report(Change::ModeSwitchedOff.at(before, now).impossible(
                    format!("the transactional mode of {} changes", table.qualified()),
                    "A strongly consistent table stays so. Declare a new table, and copy the rows.",
                ));
            }
            continue;
        }
        let risks = harms(spec, &was, &is).into_iter().map(|(risk, effect)| {
            if risk.loses_data {
                Risk::LosesData(effect)
            } else {
                Risk::Breaks(effect)
            }
        });
        let risk = risks.fold(Risk::Safe, Risk::and);
        report(
            Change::Option(new, spec, was, is)
                .at(before, now)
                .risks(risk),
        );
    }
}
