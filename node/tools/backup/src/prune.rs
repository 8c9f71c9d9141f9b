//! `messina backup prune`: says what a prune costs, and asks before it deletes what a schedule keeps.

use std::io::IsTerminal as _;

use clap::{ArgMatches, Command, value_parser};
use node_archive::span_time;
use node_backup_format::{BackupId, Backups, Retention, expirable};
use node_nodetool::remote::ProgressBar;
use node_repository::{Access, Error};

use crate::arguments::{flag, location, number, option};
use crate::heartbeat::{self, IfUnwritable};
use crate::location::{Target, open};
use crate::maintenance;

pub(crate) fn command() -> Command {
    Command::new("prune")
        .about("Delete old backups, and the files and archived writes that only they use")
        .args([
            location().required(true),
            option(
                "keep",
                "COUNT",
                "How many of the newest stay; scheduled backups are counted apart",
            )
            .value_parser(value_parser!(u32).range(1..))
            .required(true),
            flag(
                "despite-incomplete",
                "Also after an interrupted backup, which can still be resumed",
            ),
            flag(
                "dry-run",
                "Print the backups and times that would go, and delete nothing",
            ),
            flag(
                "yes",
                "On a terminal, do not ask before deleting what a schedule keeps",
            ),
        ])
}

/// What a prune deletes of the scheduled backups.
struct Loss {
    ids: Vec<BackupId>,
    /// If writes were archived: the time of the first of them, and that of the backup which follows the last, in microseconds.
    times: Option<(i64, i64)>,
    /// How many of them a schedule keeps.
    promised: usize,
}

/// When a backup was complete, and whether archived writes follow it. One whose root is lost goes by its ID.
async fn end_of(backups: &Backups, id: BackupId) -> Result<(i64, bool), Error> {
    match backups.root(id).await {
        Ok(root) => Ok((root.ended_at, root.timeline.is_some())),
        Err(error) if error.fault.is_of_object() => Ok((id.millis().saturating_mul(1_000), false)),
        Err(error) => Err(error),
    }
}

async fn loss(backups: &Backups, all: &[BackupId], keep: usize) -> Result<Loss, Error> {
    let (old, _) = all.split_at(all.len().saturating_sub(keep));
    let mut ids = expirable(backups).await?;
    ids.retain(|id| old.binary_search(id).is_ok());
    let mut times = None;
    // The archive stays from the oldest backup that is left.
    let first_left = all.iter().find(|id| ids.binary_search(id).is_err());
    if let Some(&left) = first_left {
        for &id in ids.iter().filter(|id| **id < left) {
            if let (from, true) = end_of(backups, id).await? {
                times = Some((from, end_of(backups, left).await?.0));
                break;
            }
        }
    }
    let kept = Retention::load(backups).await?.map(|one| one.backups);
    let kept = kept.unwrap_or_default();
    let is_promised = |id: &&BackupId| kept.binary_search_by_key(*id, |one| one.0).is_ok();
    let promised = ids.iter().filter(is_promised).count();
    Ok(Loss {
        ids,
        times,
        promised,
    })
}

/// The line for some backups, whose IDs are their times.
fn listed(kind: &str, ids: &[impl std::fmt::Display]) -> Option<String> {
    Some(match ids {
        [] => return None,
        [one] => format!("  the {kind} {one}"),
        [first, .., last] => format!("  {} {kind}s, from {first} to {last}", ids.len()),
    })
}

fn describe(of_command: &[String], loss: &Loss) -> Option<String> {
    let times = loss.times.map(|(from, until)| {
        format!(
            "  the restorable times from {} to {}",
            span_time(from),
            span_time(until)
        )
    });
    let promised = (loss.promised > 0).then(|| {
        format!(
            "The schedule of this location keeps {} of these backups, so that cuts its span.",
            loss.promised
        )
    });
    let lines = [
        listed("backup", of_command),
        listed("scheduled backup", &loss.ids),
        times,
        promised,
    ];
    let lines = Vec::from_iter(lines.into_iter().flatten());
    (!lines.is_empty()).then(|| lines.join("\n"))
}

/// A note would escape the line breaks.
fn note_lines(progress: &ProgressBar, text: &str) {
    for line in text.lines() {
        progress.note(line);
    }
}

/// A script is not asked, also if it was started from a terminal and only its output goes elsewhere.
fn confirm(progress: &ProgressBar, going: &str) -> Result<(), String> {
    let (input, mut answer) = (std::io::stdin(), String::new());
    if !input.is_terminal() || !std::io::stdout().is_terminal() || !std::io::stderr().is_terminal()
    {
        return Ok(());
    }
    note_lines(
        progress,
        &format!("This deletes:\n{going}\nType `yes` to go on."),
    );
    let read = input.read_line(&mut answer);
    if read.is_ok() && answer.trim().eq_ignore_ascii_case("yes") {
        Ok(())
    } else {
        Err("the prune was not confirmed, and has deleted nothing".to_owned())
    }
}

pub(crate) async fn run(
    given: &ArgMatches,
    target: &Target,
    progress: &ProgressBar,
) -> Result<String, String> {
    let (keep, is_dry_run) = (number(given, "keep") as usize, given.get_flag("dry-run"));
    let despite_incomplete = given.get_flag("despite-incomplete");
    let access = if is_dry_run {
        Access::Read
    } else {
        Access::Write
    };
    let repository = open(target, access).await?;
    let backups = Backups::new(repository.objects.clone());
    let (of_command, scheduled) = (repository.ids().await?, backups.ids().await?);
    let (old, _) = of_command.split_at(of_command.len().saturating_sub(keep));
    let loss = loss(&backups, &scheduled, keep).await?;
    let going = describe(old, &loss);
    if is_dry_run {
        if scheduled.is_empty() || !of_command.is_empty() {
            maintenance::check_pending(&repository, despite_incomplete).await?;
        }
        if scheduled.is_empty() && of_command.is_empty() {
            return Err(format!("{} has no complete backup", repository.name));
        }
        return Ok(going.map_or_else(
            || "A prune would delete no backup.".to_owned(),
            |going| format!("A prune would delete:\n{going}"),
        ));
    }
    if let Some(going) = &going
        && loss.promised > 0
        && !given.get_flag("yes")
    {
        confirm(progress, going)?;
    }
    let prune = maintenance::prune(&repository, &scheduled, keep, despite_incomplete, progress);
    let summary = heartbeat::alone(&repository, progress, IfUnwritable::GoOn, prune).await?;
    if let Some(going) = going {
        // Scripts of release 0.5 expect only the summary on standard output.
        note_lines(progress, &format!("These are gone:\n{going}"));
    }
    Ok(summary)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_loss_names_the_backups_the_times_and_the_schedule() {
        let loss = Loss {
            ids: vec![BackupId::at(0), BackupId::at(1_000)],
            times: Some((500_000, 2_500_000)),
            promised: 1,
        };
        let text = describe(&["20270101T000000.000Z".to_owned()], &loss).unwrap();
        assert_eq!(
            Vec::from_iter(text.lines()),
            [
                "  the backup 20270101T000000.000Z",
                "  2 scheduled backups, from 19700101T000000.000Z to 19700101T000001.000Z",
                "  the restorable times from 1970-01-01T00:00:00.500Z to 1970-01-01T00:00:02.500Z",
                "The schedule of this location keeps 1 of these backups, so that cuts its span.",
            ]
        );
    }
}
