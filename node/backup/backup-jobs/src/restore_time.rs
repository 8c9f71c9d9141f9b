//! Chooses the base backup and the archived objects of a restore to a time, or says why there are none.

use std::time::Duration;

use node_archive::{Base, Index, LATEST, Losses, Run, Scope, Span, span_line, timelines};
use node_backup_format::restore::{Failure, Wanted, time_text};
use node_backup_format::{Backups, Root};
use node_snapshot::{Catalog, Id, SavedTable, decode_archived_schema};

use crate::context::Node;
use crate::restore_bases::{BaseBackups, LAG_MICROS, cause_lines, damaged_before, scope_of};
use crate::restore_error::failure;
use crate::restore_unsaved::Unsaved;

const LAG_PAUSE: Duration = Duration::from_secs(2);

/// The chains of nodes that are well end at most so many microseconds apart.
const SPREAD_MICROS: i64 = 20_000_000;

/// A message lists so many intervals or nodes.
const LISTED_MAX: usize = 20;

/// The search for a dropped table reads at most so many schemas of a timeline.
const SCHEMAS_MAX: usize = 1_000;

const NEEDS_ARCHIVE: &str =
    "that needs a schedule that archives writes, and a backup that it has taken since";

pub(crate) const ALLOW_REMEDY: &str = "Leave these tables out with --except, or restore what there is of them with --allow-missing-writes";

/// A catalog, and the roles if the archive has them.
type Schema = (Catalog, Option<Vec<String>>);

/// The first time, the one after the last, and the line for the operator.
type Intervals = Vec<(i64, i64, String)>;

/// What a restore of a time reads.
pub(crate) struct Choice {
    pub(crate) root: Root,
    pub(crate) base: Base,
    pub(crate) catalog: Catalog,
    pub(crate) roles: Option<Vec<String>>,
    pub(crate) runs: Vec<Run>,
    pub(crate) warnings: Vec<String>,
    /// Whether writes at QUORUM or LOCAL_QUORUM may be missing.
    pub(crate) is_partial: bool,
}

/// How the archive of a location ends. Times are in microseconds.
pub(crate) struct ArchiveEnd {
    /// No write is later; [`i64::MIN`] if none is archived.
    pub(crate) at: i64,
    /// The time of `--at latest`, with a warning if the operator has allowed it to be further back than the usual lag, or else
    /// the refusal.
    pub(crate) latest: Result<(i64, Option<String>), String>,
    /// With [`Wanted::is_last`], the last time up to that one at which the names existed.
    pub(crate) with_names: Option<i64>,
    /// The chosen tables that this time lacks, because they are [`Unsaved`].
    pub(crate) left_out: Vec<String>,
    /// Whether all chosen tables are, so that the time is the one before their restores.
    pub(crate) is_before_restore: bool,
    /// Whether this cluster has just taken a backup, and is about to upload the writes that follow it.
    awaits_upload: bool,
}

/// A way to restore a time, as one listing shows it.
struct Way {
    /// The position of its base.
    position: usize,
    is_complete: bool,
    /// Whether it needs the operator to allow missing writes.
    is_lossy: bool,
    schema: Schema,
    /// Unless that listing has looked for the objects of another base.
    listing: Option<(Index, Vec<Run>)>,
}

/// What a location has instead of a time.
#[derive(Default)]
struct Refusal {
    intervals: Intervals,
    /// Lines with the tables that cannot be restored, and a remedy if there is one.
    causes: String,
}

pub(crate) fn chosen<'c>(catalog: &'c Catalog, wanted: &Wanted) -> Vec<&'c SavedTable> {
    let is_chosen = |table: &&SavedTable| {
        wanted.only.has(&table.keyspace, Some(&table.name))
            && !wanted.except.contains(&table.keyspace)
            && !wanted.except.contains(&table.full_name())
    };
    catalog.tables.iter().filter(is_chosen).collect()
}

/// The inner error is that of a document that is missing or damaged.
pub(crate) async fn read_schema(
    backups: &Backups,
    index: &Index,
    time: i64,
) -> Result<Result<Schema, String>, Failure> {
    match index.schema_at(&backups.repository, time).await {
        Ok(bytes) => {
            Ok(decode_archived_schema(&bytes)
                .map_err(|error| format!("the archived schema: {error}")))
        }
        Err(error) if error.fault.is_of_object() => Ok(Err(error.message)),
        Err(error) => Err(failure(error)),
    }
}

/// The same with the present names of the tables.
async fn read_renamed(
    backups: &Backups,
    index: &Index,
    wanted: &Wanted,
    time: i64,
) -> Result<Result<Schema, String>, Failure> {
    let mut schema = read_schema(backups, index, time).await?;
    if let Ok((catalog, _)) = &mut schema {
        wanted.live.follow(catalog);
    }
    Ok(schema)
}

fn intervals_of(span: &Span, all: &BaseBackups) -> Intervals {
    let ids = Vec::from_iter(all.roots.iter().map(|root| root.id));
    let merged = span.merged(&all.bases).into_iter();
    Vec::from_iter(merged.map(|one| (one.0, one.1, span_line(one, &ids))))
}

fn last_time(span: &Span) -> Option<i64> {
    span.intervals
        .iter()
        .map(|one| one.until.saturating_sub(1))
        .max()
}

/// The way of the newest timeline that has the time, or else the times that there are.
async fn find_way(
    backups: &Backups,
    all: &BaseBackups,
    wanted: &Wanted,
    time: i64,
) -> Result<Result<Way, Refusal>, Failure> {
    let mut refusal = Refusal::default();
    for timeline in all.timelines_by_age() {
        let own = all.bases.iter().filter(|base| base.timeline == timeline);
        // Only a gap makes the span choose another base, so one listing is usually enough.
        let earlier = own.clone().filter(|base| base.end <= time);
        let likely = earlier.max_by_key(|base| (base.is_whole, base.end));
        let first = own.map(|base| base.end).min().unwrap_or(time);
        let restore = likely.map(|base| (*base, time));
        let listed = Index::load_with_runs(&backups.repository, timeline, restore).await;
        let (index, runs) = listed.map_err(failure)?;
        let schema = match read_renamed(backups, &index, wanted, time.max(first)).await? {
            Ok(schema) => schema,
            Err(why) => {
                let span = Span::of(&[index], &all.bases, &Scope::default());
                if span.choose(time, &all.bases).is_some() {
                    return Err(Failure::Final(why));
                }
                if likely.is_some() && refusal.causes.is_empty() {
                    refusal.causes = format!("\n{why}");
                }
                refusal.intervals.extend(intervals_of(&span, all));
                continue;
            }
        };
        let tables = chosen(&schema.0, wanted);
        let span = all.span_of(&index, &tables, false);
        let strict = span.choose(time, &all.bases);
        let lossy = || all.least_lossy(&index, &tables, time);
        let found = strict.or_else(|| wanted.allows_missing_writes.then(lossy).flatten());
        if let Some(interval) = found {
            let is_listed = likely == all.bases.get(interval.base);
            return Ok(Ok(Way {
                position: interval.base,
                is_complete: interval.is_complete,
                is_lossy: strict.is_none(),
                schema,
                listing: is_listed.then_some((index, runs)),
            }));
        }
        let newest = all.newest_base(timeline, time);
        if let Some(position) = newest.filter(|_| time < index.end() && refusal.causes.is_empty()) {
            refusal.causes =
                cause_lines(all.obstacles(&index, position, time, &tables).into_iter());
            if lossy().is_some() {
                refusal.causes += &format!("\n{ALLOW_REMEDY}");
            }
        }
        refusal.intervals.extend(intervals_of(&span, all));
    }
    refusal.intervals.sort_unstable();
    Ok(Err(refusal))
}

fn outside(backups: &Backups, all: &BaseBackups, time: i64, refusal: &Refusal) -> Failure {
    let (name, Refusal { intervals, causes }) = (backups.repository.name(), refusal);
    let start = format!("{name} cannot restore {}", time_text(time));
    if all.bases.is_empty() {
        return Failure::Final(format!("{start}, nor any other time: {NEEDS_ARCHIVE}"));
    }
    if intervals.is_empty() {
        return Failure::Final(format!(
            "{start}, nor any other time: the archive lacks the writes that follow its backups{causes}"
        ));
    }
    let newest = intervals
        .iter()
        .skip(intervals.len().saturating_sub(LISTED_MAX));
    let lines = String::from_iter(newest.map(|(_, _, line)| format!("\n{line}")));
    Failure::Final(format!("{start}. The restorable span is:{lines}{causes}"))
}

fn warnings_of(losses: Losses, lossy_tables: &str) -> Vec<String> {
    let mut warnings = Vec::new();
    if !lossy_tables.is_empty() {
        warnings.push(format!("writes are missing or may be:{lossy_tables}"));
    }
    if losses.nodes.is_empty() {
        return warnings;
    }
    let nodes = Vec::from_iter(losses.nodes.into_iter().take(LISTED_MAX)).join(", ");
    let data_centers = Vec::from_iter(losses.data_centers).join(", ");
    let promise = if !lossy_tables.is_empty() {
        "other tables have every write at QUORUM, but those at lower levels may be missing"
            .to_owned()
    } else if data_centers.is_empty() {
        "every write at QUORUM or LOCAL_QUORUM is restored, but those at lower levels may be missing".to_owned()
    } else {
        format!(
            "every write at QUORUM is restored, but those at lower levels may be missing, \
             and so may those at LOCAL_QUORUM in data center {data_centers} that had not reached another one"
        )
    };
    warnings.push(format!(
        "the archive lacks writes of node {nodes} before that time; {promise}"
    ));
    if losses.lacks_majority {
        warnings.push(
            "most nodes were missing at once, so the changes of schema and roles that only they knew are missing too".to_owned(),
        );
    }
    warnings
}

/// Waits for a time within the last minute, and passes over the backups whose objects are gone. A backup that may have
/// damaged ones, or has too few replicas for the writes at QUORUM, comes last.
pub(crate) async fn choose_time(
    node: &Node,
    backups: &Backups,
    wanted: &Wanted,
    time: i64,
) -> Result<Choice, Failure> {
    let (mut all, damage) = (BaseBackups::default(), damaged_before(backups).await?);
    let way = loop {
        let age = node.env.clock.newest_time().0.saturating_sub(time);
        let is_recent = (0..LAG_MICROS).contains(&age);
        all.read_roots(backups, wanted.backup).await?;
        (all.damaged_before, all.needs_quorum) = (damage, true);
        let found = loop {
            let found = find_way(backups, &all, wanted, time).await?;
            if found.as_ref().is_ok_and(|way| !way.is_lossy) || !all.accept_doubtful() {
                break found;
            }
        };
        match found {
            Ok(way) if way.is_complete || !is_recent => {
                if !all.finds_loss(backups, way.position).await? {
                    break way;
                }
            }
            // Waiting cannot help a time that is before all backups.
            Err(refusal)
                if !is_recent
                    || refusal
                        .intervals
                        .first()
                        .is_some_and(|first| time < first.0) =>
            {
                return Err(outside(backups, &all, time, &refusal));
            }
            Ok(_) | Err(_) => tokio::time::sleep(LAG_PAUSE).await,
        }
    };
    let (position, (catalog, roles)) = (way.position, way.schema);
    let (Some(root), Some(&base)) = (all.roots.get(position), all.bases.get(position)) else {
        unreachable!("the span was made of these bases")
    };
    let (index, runs) = match way.listing {
        Some(listing) => listing,
        None => {
            let listed =
                Index::load_with_runs(&backups.repository, base.timeline, Some((base, time)));
            listed.await.map_err(failure)?
        }
    };
    // A prune or a clock that went back may have taken objects away since the first listing.
    let tables = chosen(&catalog, wanted);
    let span = all.span_of(&index, &tables, way.is_lossy);
    let mut own = span.intervals.iter().filter(|one| one.base == position);
    if !own.any(|one| (one.from..one.until).contains(&time)) {
        let refusal = Refusal {
            intervals: intervals_of(&span, &all),
            causes: String::new(),
        };
        return Err(outside(backups, &all, time, &refusal));
    }
    let lossy = way
        .is_lossy
        .then(|| all.obstacles(&index, position, time, &tables));
    let lossy = cause_lines(lossy.into_iter().flatten());
    let losses = Losses::of(&index, &base, time, &scope_of(&tables));
    Ok(Choice {
        root: root.clone(),
        base,
        catalog,
        roles,
        runs,
        is_partial: way.is_lossy || !losses.data_centers.is_empty(),
        warnings: warnings_of(losses, &lossy),
    })
}

/// Whether this cluster is still archiving into the location, so that its writes go on until now.
async fn is_own_archive(
    node: &Node,
    backups: &Backups,
    all: &BaseBackups,
) -> Result<bool, Failure> {
    let Some(own) = node
        .backup_state()
        .and_then(|state| state.timeline)
        .map(Id::from)
    else {
        return Ok(false);
    };
    let found = timelines(&backups.repository).await.map_err(failure)?;
    Ok(found.contains(&own) || all.bases.iter().any(|base| base.timeline == own))
}

/// The last time of the chosen tables in a timeline, and lines with those that lag. Writes go on until `written_until`, or
/// else until the archive ends.
async fn latest_in(
    backups: &Backups,
    all: &BaseBackups,
    wanted: &Wanted,
    (timeline, index): (Id, &Index),
    written_until: i64,
) -> Result<(Option<i64>, String), Failure> {
    let catalog = match read_renamed(backups, index, wanted, LATEST).await? {
        Ok((catalog, _)) => catalog,
        Err(why) => {
            let span = Span::of(std::slice::from_ref(index), &all.bases, &Scope::default());
            return Ok((last_time(&span), format!("\n  {why}")));
        }
    };
    let tables = chosen(&catalog, wanted);
    let each = all.last_times(index, timeline, &tables);
    let span = all.span_of(index, &tables, wanted.allows_missing_writes);
    let mut last = last_time(&span);
    if wanted.allows_missing_writes {
        // The tables that keep up must not lose the writes that only the slower of their nodes have.
        let times = each.iter().filter_map(|one| Some(one.found?.0));
        let current = times.filter(|time| index.end().saturating_sub(*time) <= SPREAD_MICROS);
        last = last.map(|last| current.fold(last, i64::min));
    } else if let Some(time) = last {
        // Nodes upload at different moments, so the last seconds of a lost cluster usually lack a data center.
        let earliest = index.end().max(written_until).saturating_sub(LAG_MICROS);
        let whole =
            span.last_with_local_quorum(index, &all.bases, &scope_of(&tables), (earliest, time));
        last = whole.or(last);
    }
    let reasons = tables.into_iter().zip(each);
    let causes = reasons.filter_map(|(table, one)| Some((table, one.reason?)));
    Ok((last, cause_lines(causes)))
}

/// The last time up to `time` at which a timeline has all of the names.
async fn last_with_names(
    backups: &Backups,
    index: &Index,
    wanted: &Wanted,
    mut time: i64,
) -> Result<Option<i64>, Failure> {
    let names = &wanted.only;
    if names.0.is_empty() {
        return Ok(Some(time));
    }
    for _ in 0..SCHEMAS_MAX {
        let Some(start) = index.schema_start_at(time) else {
            break;
        };
        // A schema that cannot be read may be the right one, so the restore reports its error.
        let Ok((mut catalog, _)) = read_renamed(backups, index, wanted, time).await? else {
            return Ok(Some(time));
        };
        if catalog.select(names).is_ok() {
            return Ok(Some(time));
        }
        time = start.saturating_sub(1);
    }
    Ok(None)
}

/// The chosen tables of a timeline that are [`Unsaved`], and whether no other is chosen.
async fn unsaved_in(
    backups: &Backups,
    all: &BaseBackups,
    wanted: &Wanted,
    (timeline, index): (Id, &Index),
) -> Result<(Unsaved, bool), Failure> {
    let Ok((catalog, _)) = read_renamed(backups, index, wanted, LATEST).await? else {
        return Ok((Unsaved::default(), false));
    };
    let tables = chosen(&catalog, wanted);
    let count = tables.len();
    let unsaved = Unsaved::find(backups, all, (timeline, index), tables).await?;
    let is_all = count > 0 && unsaved.names().len() == count;
    Ok((unsaved, is_all))
}

/// The last state if all chosen tables are [`Unsaved`].
fn before_restores(unsaved: &Unsaved, location: &str, at: i64) -> ArchiveEnd {
    let (time, why) = (unsaved.time_before(), unsaved.describe(location));
    let latest = time.map(|time| {
        let loss = format!("this goes back to {}, because {why}", time_text(time));
        (time, Some(loss))
    });
    ArchiveEnd {
        at,
        latest: latest.ok_or_else(|| format!("{location} cannot restore this, because {why}")),
        with_names: time,
        left_out: Vec::new(),
        is_before_restore: true,
        awaits_upload: false,
    }
}

/// Finds the time of `--at latest`. Within a minute of a backup, it waits for the writes that follow that.
pub(crate) async fn choose_latest(
    node: &Node,
    backups: &Backups,
    wanted: &Wanted,
) -> Result<ArchiveEnd, Failure> {
    loop {
        let end = Box::pin(find_end(node, backups, wanted.clone())).await?;
        if !end.awaits_upload {
            return Ok(end);
        }
        tokio::time::sleep(LAG_PAUSE).await;
    }
}

async fn find_end(
    node: &Node,
    backups: &Backups,
    mut wanted: Wanted,
) -> Result<ArchiveEnd, Failure> {
    let (name, mut all) = (backups.repository.name(), BaseBackups::default());
    // This comes before the listings, which may take long.
    let now = node.env.clock.newest_time().0;
    all.read_roots(backups, wanted.backup).await?;
    let is_live = wanted.backup.is_none() && is_own_archive(node, backups, &all).await?;
    let written_until = if is_live { now } else { i64::MIN };
    let (mut latest, mut with_names, mut newest) = (None::<i64>, None::<i64>, None);
    let mut unsaved = Unsaved::default();
    for timeline in all.timelines_by_age() {
        let index = Index::load(&backups.repository, timeline)
            .await
            .map_err(failure)?;
        if newest.is_none() {
            let (found, is_all) = unsaved_in(backups, &all, &wanted, (timeline, &index)).await?;
            if is_all {
                return Ok(before_restores(&found, name, index.end()));
            }
            wanted.except.extend(found.names());
            unsaved = found;
        }
        let (last, causes) =
            latest_in(backups, &all, &wanted, (timeline, &index), written_until).await?;
        latest = latest.max(last);
        if let Some(time) = last.filter(|_| wanted.is_last && with_names < last) {
            let found = last_with_names(backups, &index, &wanted, time).await?;
            with_names = with_names.max(found);
        }
        newest.get_or_insert((index.end(), causes));
    }
    let at = newest.as_ref().map_or(i64::MIN, |(end, _)| *end);
    let awaits_upload = all.bases.last().is_some_and(|base| {
        // The default state is the backup itself while no write after it is archived.
        is_live
            && (0..LAG_MICROS).contains(&now.saturating_sub(base.end))
            && at.saturating_sub(base.end) <= SPREAD_MICROS
            && latest.is_none_or(|time| time < base.end)
            && (!wanted.is_last || (latest.is_none() && at > base.end))
    });
    let omission = (!unsaved.names().is_empty())
        .then(|| format!("tables are left out, because {}", unsaved.describe(name)));
    let answer = |latest: Result<(i64, Option<String>), String>| ArchiveEnd {
        at,
        latest: latest.map(|(time, lag)| {
            let losses = lag.into_iter().chain(omission.clone());
            (time, losses.reduce(|all, one| format!("{all}\n{one}")))
        }),
        with_names,
        left_out: unsaved.names(),
        is_before_restore: false,
        awaits_upload,
    };
    let other_way = if wanted.is_last {
        "--at ID restores a backup alone"
    } else {
        "Without --at, the command restores the newest backup"
    };
    let Some((archive_end, causes)) = newest else {
        return Ok(answer(Err(format!(
            "{name} can restore no time: {NEEDS_ARCHIVE}. {other_way}"
        ))));
    };
    let Some(time) = latest else {
        return Ok(answer(Err(format!(
            "{name} can restore no time of all chosen tables.{causes}\n{ALLOW_REMEDY}. {other_way}"
        ))));
    };
    let late = |end: i64| end.saturating_sub(time) > LAG_MICROS;
    let (why, remedy) = if late(archive_end) {
        let why = format!(
            "writes are archived until {}:{causes}",
            time_text(archive_end)
        );
        (why, ALLOW_REMEDY)
    } else if late(written_until) {
        let why = "this cluster has taken writes since, or could have".to_owned();
        (
            why,
            "The health of the nodes says why they are not archived",
        )
    } else {
        return Ok(answer(Ok((time, None))));
    };
    let last = time_text(time);
    let text = format!("the chosen tables can be restored only up to {last}, but {why}");
    if wanted.allows_missing_writes {
        return Ok(answer(Ok((time, Some(text)))));
    }
    Ok(answer(Err(format!(
        "{text}\n{remedy}. To take all of them back to that time, pass --at {last}"
    ))))
}
