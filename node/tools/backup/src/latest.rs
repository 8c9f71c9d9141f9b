//! Chooses the time of `--at latest`, and keeps it for a repeated command.
//!
//! The archive may grow between two runs, and a table must never get the rows of two times. So the first run records its time
//! in the nodes' journals before it changes anything, and that time holds while one of its tables has a marker.

use std::collections::BTreeSet;

use node_backup_format::restore::{Task, Wanted, time_text};
use node_env::ColdFromIter as _;
use node_snapshot::{Description, Id, Names, Phase, SavedTable};

use crate::cluster::Cluster;
use crate::dispatch::{NodeLocation, no_names};
use crate::node_source::ask_for_plan;
use crate::session::Session;

/// Begins a word of the record that is a loss. No name of a table has a space.
const LOSS: &str = "loss ";

/// Begins a word that is a table which the time leaves out.
const EXCEPT: &str = "except ";

/// The record has so many characters of a loss, whose text may name thousands of tables.
const LOSS_CHARS_MAX: usize = 2_000;

/// What `--at latest` stands for.
pub(crate) struct Latest {
    /// In microseconds.
    time: i64,
    /// The ID of its record, which stands for the tables that the command line chooses, and their new names.
    record: Id,
    /// Which writes that time lacks. The plan of the time itself does not tell a later run.
    losses: Vec<String>,
    /// The tables that it leaves out, also those that the node has added to `--except`.
    except: Vec<String>,
}

/// The record of an earlier run that has not ended.
async fn unfinished(
    cluster: &Cluster<'_>,
    record: Id,
    targets: &Names,
) -> Result<Option<Latest>, String> {
    let mut live = cluster.describe(targets).await?;
    let tables = live.catalog.tables.iter();
    let marked = tables.filter(|table| table.restore.is_some());
    let marked = BTreeSet::cold_from_iter(marked.map(SavedTable::full_name));
    if marked.is_empty() {
        return Ok(None);
    }
    // One journal is enough, and the restore decides later how long it waits for these nodes.
    live.members.retain(|member| !member.is_down);
    let session = Session::with_id(cluster, record, no_names(), &live).await?;
    let Some(Phase::Creating(words)) = session.phase() else {
        return Ok(None);
    };
    Ok(Latest::from_words(record, words, &marked))
}

impl Latest {
    /// Nodes do not interpret the texts of a phase, so they can have the time before the names, and the losses after them.
    fn words(&self, targets: Vec<String>) -> Vec<String> {
        let mut words = vec![self.time.to_string()];
        words.extend(targets);
        words.extend(self.except.iter().map(|name| format!("{EXCEPT}{name}")));
        for loss in &self.losses {
            let start = String::from_iter(loss.chars().take(LOSS_CHARS_MAX));
            let rest = if start.len() < loss.len() { "..." } else { "" };
            words.push(format!("{LOSS}{start}{rest}"));
        }
        words
    }

    /// `None` unless one of the recorded tables is `marked`.
    fn from_words(record: Id, words: &[String], marked: &BTreeSet<String>) -> Option<Self> {
        let (time, own) = words.split_first()?;
        let (time, is_open) = (
            time.parse::<i64>().ok()?,
            own.iter().any(|name| marked.contains(name)),
        );
        let losses = own.iter().filter_map(|word| word.strip_prefix(LOSS));
        let losses = Vec::from_iter(losses.map(str::to_owned));
        let except = own.iter().filter_map(|word| word.strip_prefix(EXCEPT));
        let except = Vec::from_iter(except.map(str::to_owned));
        is_open.then_some(Self {
            time,
            record,
            losses,
            except,
        })
    }

    /// Replaces [`node_archive::LATEST`] in `wanted` with the state that it stands for. `rename` is the value of `--as`.
    /// There is no time if a backup is the last state. The texts say which writes that state lacks.
    pub(crate) async fn resolve(
        cluster: &Cluster<'_>,
        location: &NodeLocation,
        wanted: &mut Wanted,
        rename: Option<&str>,
    ) -> Result<(Option<Self>, Vec<String>), String> {
        let (only, except) = (wanted.only.0.join(","), wanted.except.join(","));
        let text = format!("latest {only} {except} {}", rename.unwrap_or_default());
        let record = Id::checksum(text.as_bytes());
        let targets =
            rename.map_or_else(|| wanted.only.clone(), |name| Names(vec![name.to_owned()]));
        if let Some(earlier) = unfinished(cluster, record, &targets).await? {
            cluster.progress.note(&format!(
                "an interrupted run has chosen the time, so this is --at {}",
                time_text(earlier.time)
            ));
            wanted.at = Some(earlier.time);
            wanted.except.extend(earlier.except.iter().cloned());
            wanted.backup = wanted.backup.filter(|_| wanted.is_named);
            let losses = earlier.losses.clone();
            return Ok((Some(earlier), losses));
        }
        let mut plan = ask_for_plan(cluster, location, wanted.clone()).await?;
        let Some(Task::Plan(state)) = plan.tasks.first() else {
            return Err("the node has not named the latest time".to_owned());
        };
        (wanted.backup, wanted.at) = (state.backup, state.at);
        wanted.except.clone_from(&state.except);
        if !plan.is_partial {
            for warning in plan.warnings.drain(..) {
                cluster.warn(&warning);
            }
        }
        cluster.progress.note(&match wanted.at {
            Some(time) => format!("the latest restorable time is --at {}", time_text(time)),
            None => format!(
                "no restorable time is later than backup {}, so that is the last state",
                plan.backup
            ),
        });
        let latest = wanted.at.map(|time| Self {
            time,
            record,
            losses: plan.warnings.clone(),
            except: wanted.except.clone(),
        });
        Ok((latest, plan.warnings))
    }

    /// `targets` are the tables that get the rows.
    pub(crate) async fn record_time(
        &self,
        cluster: &Cluster<'_>,
        live: &Description,
        targets: Vec<String>,
    ) -> Result<(), String> {
        let mut session = Session::with_id(cluster, self.record, no_names(), live).await?;
        let words = self.words(targets);
        session.record(cluster, Phase::Creating(words)).await
    }

    /// Keeps the marker of a later restore from bringing this time back.
    pub(crate) async fn record_end(
        &self,
        cluster: &Cluster<'_>,
        live: &Description,
    ) -> Result<(), String> {
        let mut session = Session::with_id(cluster, self.record, no_names(), live).await?;
        session.record(cluster, Phase::Ended(Vec::new())).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_resumed_run_gets_the_time_and_the_losses_of_the_first() {
        let first = Latest {
            time: 7,
            record: Id(1),
            losses: vec!["k.t lags".to_owned(), "x".repeat(2 * LOSS_CHARS_MAX)],
            except: vec!["k.u".to_owned()],
        };
        let words = first.words(vec!["k.t".to_owned()]);
        let resumed =
            |name: &str| Latest::from_words(Id(1), &words, &BTreeSet::from([name.to_owned()]));
        assert!(resumed("k.u").is_none());
        let second = resumed("k.t").unwrap();
        assert_eq!(second.time, 7);
        assert_eq!(second.except, ["k.u"]);
        let cut = format!("{}...", "x".repeat(LOSS_CHARS_MAX));
        assert_eq!(second.losses, ["k.t lags", cut.as_str()]);
        assert_eq!(second.words(vec!["k.t".to_owned()]), words);
    }
}
