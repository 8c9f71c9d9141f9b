//! Reads from the command line of `messina restore` which tables it asks for, from where, and in which state.
//!
//! The word after `restore` was a location in release 0.5, and is still one wherever that release could have restored from it.

use clap::ArgMatches;
use node_archive::LATEST;
use node_backup_format::BackupId;
use node_backup_format::restore::parse_time;

use crate::arguments::text;

/// The state that a restore brings back.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum State<'r> {
    /// The last one that has the data.
    Last,
    /// The one before the last destructive statement, from its snapshot.
    Undo,
    /// A snapshot. If `--at` names it, the text says why its tag is no time.
    Snapshot(&'r str, Option<String>),
    /// A backup, by default the newest, and the time up to which archived writes are added.
    Saved(Option<&'r str>, Option<i64>),
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Request<'r> {
    /// The keyspaces and tables besides those of `--only`.
    pub(crate) names: Vec<String>,
    /// `None` leaves it to the cluster.
    pub(crate) location: Option<&'r str>,
    pub(crate) state: State<'r>,
}

/// Whether a word is a list of `KEYSPACE` or `KEYSPACE.TABLE`.
pub(crate) fn is_names(word: &str) -> bool {
    let is_part = |part: &str| {
        !part.is_empty() && part.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
    };
    word.split(',').all(|name| name.splitn(2, '.').all(is_part))
}

fn parse_at(text: &str) -> Result<i64, String> {
    if text.trim().eq_ignore_ascii_case("latest") {
        return Ok(LATEST);
    }
    parse_time(text).map_err(|why| format!("{why}; `--at latest` takes the last restorable time"))
}

/// What `--at` and `--id` say. Snapshots are on the nodes, so there is none with a location.
fn state_at<'r>(at: &'r str, id: Option<&'r str>, has_location: bool) -> Result<State<'r>, String> {
    if BackupId::parse(at).is_some() && id.is_none_or(|id| id == at) {
        return Ok(State::Saved(Some(at), None));
    }
    let is_of_tag = |c: char| c.is_ascii_alphanumeric() || "_-.:+".contains(c);
    match parse_at(at) {
        Ok(time) => Ok(State::Saved(id, Some(time))),
        Err(why) if id.is_some() || !at.chars().all(is_of_tag) => Err(why),
        Err(why) if has_location => Err(format!(
            "{why}. A snapshot is on the nodes, so its tag goes without --from"
        )),
        Err(why) => Ok(State::Snapshot(at, Some(why))),
    }
}

impl<'r> Request<'r> {
    /// Whether release 0.5 took the command line, so that it keeps the defaults of that release.
    pub(crate) fn is_released(&self, given: &ArgMatches) -> bool {
        let has_old_flag = matches!(self.state, State::Undo | State::Snapshot(_, None));
        has_old_flag || self.location.is_some() && text(given, "from").is_none()
    }

    /// `holds_backups` tells whether a relative path is a directory with backups.
    pub(crate) fn read(
        given: &'r ArgMatches,
        holds_backups: impl Fn(&str) -> bool,
    ) -> Result<Self, String> {
        let [word, from, at, id, tag, undone] =
            ["name", "from", "at", "id", "snapshot", "undo"].map(|name| text(given, name));
        let has_only = given.contains_id("only");
        if let Some(word) = word.filter(|_| from.is_none() && tag.is_none())
            && (has_only || !is_names(word) || holds_backups(word))
        {
            return Ok(Self {
                names: Vec::new(),
                location: Some(word),
                state: State::Saved(id, at.map(parse_at).transpose()?),
            });
        }
        // The word is not quoted, because it may be a URL with a password.
        if word.is_some_and(|word| !is_names(word)) {
            return Err("with --from or --snapshot, the word after `restore` must be KEYSPACE or KEYSPACE.TABLE".to_owned());
        }
        if word.is_some() && has_only {
            return Err("give the names either after `restore` or with --only".to_owned());
        }
        let state = match (undone, tag, at) {
            (Some(_), _, _) => State::Undo,
            (None, Some(tag), _) => State::Snapshot(tag, None),
            (None, None, Some(at)) => state_at(at, id, from.is_some())?,
            (None, None, None) if id.is_some() => State::Saved(id, None),
            (None, None, None) => State::Last,
        };
        let names = word.into_iter().flat_map(|word| word.split(','));
        Ok(Self {
            names: names.chain(undone).map(str::to_owned).collect(),
            location: from,
            state,
        })
    }
}
