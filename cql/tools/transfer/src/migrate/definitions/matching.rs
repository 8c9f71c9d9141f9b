//! Which table of the target belongs to each table of the source.

use std::collections::BTreeMap;

use schema_plan::plan::Product;

use super::link::{Columns, Link, misfit};
use super::snapshot::{Side, Snapshot, StoredTable};
use crate::error::Error;
use crate::migrate::schema::check_fit;

pub(super) const REMEDY: &str =
    "To copy the table again, drop it on the target, and run the same command";

/// By the ID of a table of the source, the ID of its copy and their link. It includes tables that the source has dropped.
pub(crate) type Followed = BTreeMap<String, (String, Link)>;

/// How the target is to get the source's definitions.
#[derive(Clone, Copy)]
pub(crate) struct Alignment<'a> {
    /// That of new keyspaces, if the user has given one.
    pub(crate) replication: Option<&'a str>,
    pub(crate) followed: &'a Followed,
    /// Each is `keyspace.table`, without quotes. Such a table is created if it is missing, and otherwise left alone.
    pub(crate) excluded: &'a [String],
    /// Whether to leave out what could refuse an older write that is still to be replayed.
    pub(crate) holds_back: bool,
    /// If false, the target's constraints stay as they are.
    pub(crate) keeps_constraints: bool,
}

/// A table of the source, and its copy.
#[derive(Clone)]
pub(super) struct Match<'a> {
    pub(super) ours: Side<'a>,
    /// `None` if the target lacks it.
    pub(super) target: Option<&'a StoredTable>,
    /// Also `None` if the planner cannot read it.
    pub(super) theirs: Option<Side<'a>>,
    /// Its name on the target, which may change before the planner sees it.
    pub(super) name: String,
    pub(super) link: Link,
    pub(super) columns: Columns,
    pub(super) is_excluded: bool,
}

impl Match<'_> {
    pub(super) fn blame(&self, error: impl std::fmt::Display) -> Error {
        format!("{}: {error}", self.ours.stored.quoted()).into()
    }

    /// Whether the source has converted its table, and the target has not.
    pub(super) fn needs_conversion(&self) -> bool {
        let is_eventual = self.theirs.is_some_and(|theirs| !theirs.is_strong());
        self.link.was_eventual && self.ours.is_strong() && is_eventual
    }

    /// Checks that the target's table takes the source's rows under the source's names, and returns its ID.
    pub(super) fn fitting_id(&self) -> Result<&str, Error> {
        let missing = || self.blame("the target has no such table; create it");
        let target = self.target.ok_or_else(missing)?;
        if target.name != self.ours.stored.name {
            let former = target.quoted();
            return Err(self.blame(format!(
                "the source has renamed it from {former}; do that on the target too"
            )));
        }
        let Some(theirs) = self.theirs else {
            return Ok(&target.id);
        };
        for column in self.ours.table.key().chain(self.ours.table.values()) {
            if self.columns.kept.get(&column.name) != Some(&column.name) {
                return Err(self.blame(misfit(&column.name)));
            }
        }
        check_fit(&self.ours.columns(), &theirs.columns()).map_err(|error| self.blame(error))?;
        Ok(&target.id)
    }
}

/// The links with [their drops pinned](Link::pin_drops).
pub(super) fn pinned(followed: &Followed, source: &Snapshot, target: &Snapshot) -> Followed {
    let mut followed = followed.clone();
    for (id, (their_id, link)) in &mut followed {
        let theirs = target.with_id(their_id).and_then(|one| target.side(one));
        if let Some((ours, theirs)) = source.with_id(id).zip(theirs) {
            link.pin_drops(ours, theirs);
        }
    }
    followed
}

/// Matches tables by their IDs, and those that are not followed by their names. It leaves out the excluded ones that the
/// target has.
pub(super) fn all<'a>(
    source: &'a Snapshot,
    target: &'a Snapshot,
    followed: &Followed,
    excluded: &[String],
) -> Result<Vec<Match<'a>>, Error> {
    // Another target keeps a renamed table under its former name, and gets a new copy.
    let can_rename = target.server.product == Product::Messina;
    let mut matches = Vec::new();
    for ours in (source.stored.tables.iter()).filter_map(|stored| source.side(stored)) {
        let (holder, is_excluded) = (target.namesake(ours.stored), ours.stored.is_among(excluded));
        if is_excluded && holder.is_some() {
            continue;
        }
        let linked = followed.get(&ours.stored.id).filter(|_| !is_excluded);
        let linked = linked.and_then(|(id, link)| Some((target.with_id(id)?, link)));
        let linked = linked.filter(|(theirs, _)| can_rename || theirs.name == ours.stored.name);
        let mut one = Match {
            ours,
            target: linked.map(|(theirs, _)| theirs),
            theirs: None,
            name: ours.stored.name.clone(),
            link: linked.map(|(_, link)| link.clone()).unwrap_or_default(),
            columns: Columns::default(),
            is_excluded,
        };
        if let Some(holder) =
            holder.filter(|holder| one.target.is_none_or(|own| own.id != holder.id))
        {
            match followed.iter().find(|(_, (id, _))| *id == holder.id) {
                None if linked.is_none() => one.target = Some(holder),
                None => {
                    return Err(one.blame(
                        "the source has renamed a table to this name, which another has on the target; drop or rename that one, and run the same command",
                    ));
                }
                // It is renamed too.
                Some((id, _))
                    if can_rename
                        && source
                            .with_id(id)
                            .is_some_and(|one| !one.is_among(excluded)) => {}
                Some(_) => {
                    return Err(one.blame(format!(
                        "the source has another table of this name now. {REMEDY}"
                    )));
                }
            }
        }
        one.theirs = one.target.and_then(|stored| target.side(stored));
        if let Some(theirs) = one.theirs {
            let columns = one.link.match_columns(ours, theirs);
            one.columns = columns.map_err(|error| one.blame(error))?;
            one.name.clone_from(&theirs.stored.name);
        }
        matches.push(one);
    }
    Ok(matches)
}
