//! `messina restore`.

use std::pin::pin;
use std::time::Duration;

use cql_types::escape_controls;
use node_snapshot::{Catalog, ColumnMap, Description, Member, Names, Phase, SavedTable, Step};

use crate::cluster::Cluster;
use crate::coverage::Gaps;
use crate::dependents::{self, Failures};
use crate::expiry;
use crate::latest::Latest;
use crate::load::{TableLoad, mark};
use crate::preflight::{Consent, Plan, keyspaces, plan};
use crate::selection::Selection;
use crate::session::{Session, first_marker, load_id, resumes, targets};
use crate::source::Source;
use crate::take::{ClusterSnapshot, time_id};
use crate::undo::replaced_key;
use crate::{masks, network_access, node_load, replace, schema};

/// Of the snapshot before a merge. With `lsm`, it can grow to the size of all data.
const SNAPSHOT_TTL_DAYS: u32 = 3;

const INCOMPLETE: &str =
    "The restore is incomplete; fix the cause, and repeat the command to resume it.";

const ENDED: &str = "The restore has ended, so do not repeat it. Unfinished builds go on by themselves once their cause is gone; \
    create or repair the other views and indexes that are listed above.";

/// Asks the operator a question, and fails unless the answer is yes.
pub(crate) type Confirm = fn(&Cluster<'_>, &str) -> Result<(), String>;

pub(crate) struct RestoreOptions<'o> {
    pub(crate) rename: Option<&'o str>,
    pub(crate) replication: Option<&'o str>,
    pub(crate) merges: bool,
    /// With `--replace`, what confirms it.
    pub(crate) replaces: Option<Confirm>,
    /// What confirms a merge that the command line has not asked for, if it needs that.
    pub(crate) confirms_merge: Option<Confirm>,
    /// The statement that is undone, and its age.
    pub(crate) undoes: Option<String>,
    /// Whether the command line leaves the state open, so that `--id` would change its meaning.
    pub(crate) is_default_state: bool,
    /// Whether renamed tables keep the cells that were live in the saved state, by dropping their TTLs.
    pub(crate) removes_ttls: bool,
    pub(crate) takes_snapshot: bool,
    pub(crate) is_dry_run: bool,
    pub(crate) restores_roles: bool,
    /// Whether a keyspace or table that is created gets its permissions even without roles.
    pub(crate) grants_on_created: bool,
    /// From [`import_limit`].
    pub(crate) import_bytes: u64,
    /// With `--at latest`, what that stands for.
    pub(crate) latest: Option<Latest>,
    /// `--host` and `--port`, for a command that is printed.
    pub(crate) address_flags: String,
}

/// The bytes of an import that all nodes take. Those that do not respond within `timeout` are absent from here on.
pub(crate) async fn import_limit(
    cluster: &Cluster<'_>,
    members: &[Member],
    timeout: Duration,
) -> Result<u64, String> {
    let responses = cluster
        .on_each_within(timeout, members, Step::ImportLimit)
        .await?;
    let limits = cluster.responders::<u64>(responses)?;
    let least = limits.into_iter().map(|(_, bytes)| bytes).min();
    least.ok_or_else(|| "no node that stores data is up; see `nodetool status`".to_owned())
}

fn names(source: &Source) -> Vec<String> {
    Vec::from_iter(source.catalog.tables.iter().map(SavedTable::full_name))
}

/// A line for each table that was saved under another name.
fn describe_renames(source: &Source) -> Vec<String> {
    Vec::from_iter(source.catalog.tables.iter().filter_map(|table| {
        let (name, saved_as) = (table.full_name(), table.saved_as.as_ref()?);
        Some(format!("{name} was saved as {}.{saved_as}", table.keyspace))
    }))
}

/// Describes the keyspaces that get the rows, and lets the saved indexes and views name the columns as those do.
async fn describe_targets(
    cluster: &Cluster<'_>,
    source: &mut Source,
) -> Result<Description, String> {
    let live = cluster.describe(&keyspaces(source)).await?;
    for saved in &mut source.catalog.tables {
        if let Some(target) = live.catalog.table(&saved.keyspace, &saved.name) {
            saved.follow_columns(target);
        }
    }
    Ok(live)
}

/// Pins a scheduled backup before the first read. The pin runs out by itself, since the operator may resume or try another time.
pub(crate) async fn run(
    cluster: &Cluster<'_>,
    source: Source,
    options: &RestoreOptions<'_>,
) -> Result<String, String> {
    let scheduled = source.scheduled_part().filter(|_| !options.is_dry_run);
    let Some(scheduled) = scheduled else {
        return Box::pin(restore(cluster, source, options)).await;
    };
    let own = match options.rename {
        Some(name) => Names(vec![name.to_owned()]),
        None => keyspaces(&source),
    };
    let cluster_name = cluster.describe(&own).await?.cluster;
    let (tables, backup) = (names(&source).join(" "), scheduled.backup);
    let targets = own.0.join(" ");
    let pin = scheduled.pin_for(&format!(
        "{cluster_name} {} {tables} {targets}",
        source.name
    ));
    let is_pinned = pin.hold_pin(cluster).await;
    let restored = tokio::select! {
        biased;
        restored = Box::pin(restore(cluster, source, options)) => restored,
        never = pin.renew_pin(cluster), if is_pinned => match never {},
    };
    restored.map_err(|why| {
        if why.ends_with(INCOMPLETE) && !options.is_default_state {
            format!("{why} If the location may get a newer backup meanwhile, add --id {backup}.")
        } else {
            why
        }
    })
}

/// Applies `--as` and `--replication`.
fn rename_and_place(source: &mut Source, options: &RestoreOptions<'_>) -> Result<(), String> {
    if let Some(name) = options.rename {
        schema::rename(&mut source.catalog, name)?;
    }
    if let Some(map) = options.replication {
        let mut keyspaces = source.catalog.keyspaces.values_mut();
        keyspaces.try_for_each(|keyspace| schema::set_replication(keyspace, map))?;
    }
    Ok(())
}

async fn restore(
    cluster: &Cluster<'_>,
    mut source: Source,
    options: &RestoreOptions<'_>,
) -> Result<String, String> {
    source.is_replacement = options.replaces.is_some();
    let (saved_names, renames) = (names(&source), describe_renames(&source));
    rename_and_place(&mut source, options)?;
    let is_undo =
        (source.is_automatic || options.undoes.is_some()) && names(&source) == saved_names;
    let undone = source.catalog.tables.iter().filter(|_| is_undo);
    let mut undone = Vec::from_iter(undone.map(|table| (table.id, table.truncation)));
    let lines = options.is_dry_run.then(Vec::new);
    let mut report = Report { cluster, lines };
    report.introduce(&source, options, renames);
    if names(&source) != saved_names {
        let masks = masks::warnings(cluster, &saved_names, &source.catalog).await?;
        let ttls = expiry::prepare_copy(cluster, &mut source, options.removes_ttls).await;
        report.warn_of(masks.into_iter().chain(ttls));
    }
    let live = describe_targets(cluster, &mut source).await?;
    let mut announcing = pin!(cluster.announce_restore(&live.members, Names(names(&source))));
    let mut session = Session::find(cluster, &source, &live).await?;
    let is_loaded = targets(&source, &live.catalog)
        .is_some_and(|id| session.phase() == Some(&Phase::Loaded(id)));
    let plan = if is_loaded {
        report.say("an interrupted run has loaded all rows; only its end is left".to_owned());
        None
    } else {
        let checked = tokio::select! {
            biased;
            checked = check(&mut report, &mut source, options) => checked,
            never = &mut announcing, if !options.is_dry_run => match never {},
        };
        Some(checked.map_err(|why| format!("{}{why}\nNothing was changed.", report.text()))?)
    };
    if options.is_dry_run {
        return Ok(format!(
            "{}Dry run of {}: nothing was changed.",
            report.text(),
            source.describe_contents()
        ));
    }
    let mut summary = format!("Restored {}: {}.", source.name, source.describe_contents());
    let (mut failures, mut ways_back) = (Failures::new(), String::new());
    let restored = async {
        let replaces = options.replaces.is_some();
        if let Some(plan) = plan {
            if let Some(latest) = &options.latest {
                let targets = names(&source);
                latest.record_time(cluster, &plan.live, targets).await?;
            }
            summary += &take_snapshot(cluster, &plan, options).await?;
            failures.clone_from(&plan.unfit);
            create(cluster, &source, &plan.live, &mut session, options).await?;
            if replaces {
                replace::empty_tables(cluster, &source, &plan).await?;
                ways_back = replace::ways_back(cluster, &plan, &options.address_flags).await?;
            }
            let saved = &source.catalog;
            dependents::create_unique_indexes(cluster, saved, replaces, &mut failures).await?;
            load(cluster, &source, options.import_bytes).await?;
            dependents::restore(cluster, saved, replaces, &mut failures).await?;
            if options.restores_roles || options.grants_on_created {
                let except = (!options.restores_roles).then_some(&plan.live.catalog);
                dependents::grant_on_views(cluster, saved, except).await?;
            }
        } else {
            dependents::resume(cluster, &source.catalog, replaces, &mut failures).await?;
        }
        remove_markers(cluster, &source, &mut session).await?;
        dependents::await_rebuilds(cluster, &source.catalog, replaces, &mut failures).await?;
        if let Some(latest) = &options.latest {
            latest.record_end(cluster, &live).await?;
        }
        if replaces {
            let now = cluster.describe(&keyspaces(&source)).await?.catalog;
            let saved = source.catalog.tables.iter();
            let filled = saved.filter_map(|one| now.table(&one.keyspace, &one.name));
            undone.extend(filled.map(replaced_key));
        }
        session.record(cluster, Phase::Ended(undone)).await
    };
    let restored = tokio::select! {
        biased;
        restored = restored => restored,
        never = announcing => match never {},
    };
    restored.map_err(|why| format!("{why}{ways_back}\n{INCOMPLETE}"))?;
    summary += &ways_back;
    summary += &expiry::summary(cluster, &source).await;
    let mut ranges = source.catalog.ranges();
    if options.undoes.is_some()
        && source.is_automatic
        && !is_loaded
        && ranges.all(|range| range.chunks.as_ref().is_none_or(Vec::is_empty))
    {
        summary += "\nIt has no rows. To undo an earlier statement, find its tag with `messina backup status`, and use --at.";
    }
    conclude(cluster, &source, summary, &failures)
}

/// Adds what is missing to the summary.
fn conclude(
    cluster: &Cluster<'_>,
    source: &Source,
    mut summary: String,
    failures: &Failures,
) -> Result<String, String> {
    summary.extend(source.missing_tokens.iter().map(|line| format!("\n{line}")));
    for host in cluster.absent() {
        summary += &format!(
            "\nNode {} lacks the restored rows. When it is up and has disk space, run `nodetool repair`; until then, reads below QUORUM can miss them.",
            cluster.address(host)
        );
    }
    if failures.is_empty() {
        return Ok(summary);
    }
    let failures = String::from_iter(
        failures
            .iter()
            .map(|(name, why)| format!("\n{name}: {why}")),
    );
    Err(format!(
        "these views or indexes are missing or incomplete; all else is restored:{failures}\n{summary}\n{ENDED}"
    ))
}

/// What a restore is about to do: the output of a dry run, and otherwise its first messages.
struct Report<'r> {
    cluster: &'r Cluster<'r>,
    lines: Option<Vec<String>>,
}

impl Report<'_> {
    fn warn_of(&mut self, warnings: impl Iterator<Item = String>) {
        for warning in warnings {
            self.say(format!("warning: {warning}"));
        }
    }

    fn introduce(&mut self, source: &Source, options: &RestoreOptions<'_>, renames: Vec<String>) {
        self.say(match &options.undoes {
            Some(statement) => format!("undoing {statement}, from {}", source.name),
            None => format!("restoring {}", source.name),
        });
        renames.into_iter().for_each(|line| self.say(line));
        for line in source.missing_tokens.iter().flat_map(|text| text.lines()) {
            self.say(line.to_owned());
        }
    }

    fn say(&mut self, line: String) {
        match &mut self.lines {
            Some(lines) => lines.push(format!("{}\n", escape_controls(&line))),
            None => self.cluster.progress.note(&line),
        }
    }

    fn text(&self) -> String {
        self.lines.as_deref().unwrap_or_default().concat()
    }
}

/// Says what is at stake, and reads all rows.
async fn check(
    report: &mut Report<'_>,
    source: &mut Source,
    options: &RestoreOptions<'_>,
) -> Result<Plan, String> {
    let (cluster, consent) = (
        report.cluster,
        Consent {
            merges: options.merges,
            replaces: options.replaces.is_some(),
            undoes: options.undoes.is_some(),
            ends_others: options.latest.is_none(),
        },
    );
    let lines = |plan: &Plan| {
        let warnings = plan
            .warnings
            .iter()
            .map(|warning| format!("warning: {warning}"));
        Vec::from_iter(plan.actions.iter().cloned().chain(warnings))
    };
    let first = plan(cluster, source, &consent).await?;
    let said = lines(&first);
    said.iter().for_each(|line| report.say(line.clone()));
    if options.restores_roles && !source.roles.is_empty() {
        report.say("roles, service levels and permissions: add those that are missing".to_owned());
        for warning in network_access::warnings(&source.roles, &first.live.roles) {
            report.say(format!("warning: {warning}"));
        }
    }
    if options.takes_snapshot && !first.merged.is_empty() {
        report.say(format!(
            "first take a snapshot of {}",
            first.merged.join(", ")
        ));
    }
    let confirm = |tables: &[String]| match options.replaces {
        Some(confirm) if !tables.is_empty() && !options.is_dry_run => {
            let tables = tables.join(", ");
            confirm(cluster, &format!("Replace all rows of {tables}?"))
        }
        Some(_) | None => Ok(()),
    };
    confirm(&first.replaced)?;
    let confirm_merge = |plan: &Plan| match options.confirms_merge.zip(options.undoes.as_ref()) {
        Some((confirm, statement)) if !plan.merged.is_empty() && !options.is_dry_run => {
            let tables = plan.merged.join(", ");
            let question = format!(
                "Merge the rows from before {statement}, into the present rows of {tables}? For another state, give --at."
            );
            confirm(cluster, &question)
        }
        Some(_) | None => Ok(()),
    };
    confirm_merge(&first)?;
    let done = node_load::done_before(cluster, source, &first.live.catalog);
    source.verify(cluster, &first.live.members, done).await?;
    if options.is_dry_run {
        return Ok(first);
    }
    // That may have taken hours.
    let second = plan(cluster, source, &consent).await?;
    lines(&second)
        .into_iter()
        .filter(|line| !said.contains(line))
        .for_each(|line| report.say(line));
    let mut unconfirmed = second.replaced.clone();
    unconfirmed.retain(|name| !first.replaced.contains(name));
    confirm(&unconfirmed)?;
    if first.merged.is_empty() {
        confirm_merge(&second)?;
    }
    Ok(second)
}

/// A merge cannot be taken back otherwise. Returns a line for the summary.
async fn take_snapshot(
    cluster: &Cluster<'_>,
    plan: &Plan,
    options: &RestoreOptions<'_>,
) -> Result<String, String> {
    if plan.merged.is_empty() || !options.takes_snapshot {
        return Ok(String::new());
    }
    let (tag, tables) = (
        format!("before-restore-{}", time_id(plan.live.now)?),
        plan.merged.join(", "),
    );
    cluster
        .progress
        .note(&format!("taking the snapshot `{tag}`"));
    let snapshot = ClusterSnapshot {
        cluster,
        tag: tag.clone(),
        ttl: SNAPSHOT_TTL_DAYS * 24 * 3_600,
        selection: &Selection {
            only: Names(plan.merged.clone()),
            except: Vec::new(),
        },
        skips_down_nodes: true,
    };
    Ok(match snapshot.take().await {
        Ok(_) => format!(
            "\nFor {SNAPSHOT_TTL_DAYS} days, the snapshot `{tag}` has {tables} as before the merge."
        ),
        // A merge is also how a damaged table is repaired, of which not every engine can take a snapshot.
        Err(error) => {
            cluster.warn(&format!("merging without a snapshot: {error}"));
            format!("\nNo snapshot has {tables} as before the merge.")
        }
    })
}

/// Creates the keyspaces, types, functions and tables that are missing, and restores roles and permissions.
async fn create(
    cluster: &Cluster<'_>,
    source: &Source,
    before: &Description,
    session: &mut Session,
    options: &RestoreOptions<'_>,
) -> Result<(), String> {
    let (saved, mut foreign) = (&source.catalog, before.catalog.clone());
    // What an interrupted run has created may still lack its comments, labels and permissions.
    if let Some(Phase::Creating(own)) = session.phase() {
        foreign.keyspaces.retain(|name, _| !own.contains(name));
    }
    foreign.tables.retain(|table| {
        let saved = saved.table(&table.keyspace, &table.name);
        saved.is_none_or(|saved| table.restore != Some(first_marker(source, saved)))
    });
    let created = saved
        .keyspaces
        .keys()
        .filter(|name| !foreign.keyspaces.contains_key(*name));
    session
        .record(cluster, Phase::Creating(created.cloned().collect()))
        .await?;
    for statement in schema::statements(saved, &foreign, |table| Some(first_marker(source, table)))
    {
        statement
            .run(cluster)
            .await
            .map_err(|error| statement.failure(&error.to_string()))?;
    }
    if options.restores_roles {
        let statements = source
            .roles
            .iter()
            .chain(schema::grants(saved, &Catalog::default()));
        schema::restore_access(cluster, statements.collect(), before).await?;
    } else if options.grants_on_created {
        schema::restore_access(cluster, schema::grants(saved, &foreign), before).await?;
        schema::warn_of_missing_grants(cluster, saved, &foreign);
    }
    Ok(())
}

pub(crate) async fn load(
    cluster: &Cluster<'_>,
    source: &Source,
    import_bytes: u64,
) -> Result<(), String> {
    let (live, mut loads) = (cluster.describe(&keyspaces(source)).await?, Vec::new());
    schema::check_types(&source.catalog, &live.catalog)?;
    if let Some(scheduled) = source.scheduled_part() {
        let both = (source, scheduled);
        return node_load::load(cluster, both, &live.catalog, import_bytes).await;
    }
    let absent = cluster.absent();
    for saved in &source.catalog.tables {
        let failed = |why: &str| format!("cannot restore into {}: {why}", saved.full_name());
        let target = live
            .catalog
            .table(&saved.keyspace, &saved.name)
            .ok_or_else(|| failed("it is a view, or was dropped"))?;
        loads.push(TableLoad {
            cluster,
            source,
            saved,
            target,
            id: load_id(source, saved, target, &absent),
            columns: ColumnMap::new(saved, target)
                .map_err(|why| failed(&why))?
                .with_expiry(source.expiry),
            import_bytes,
            absent: absent.len(),
            gaps: Gaps::default(),
        });
    }
    // Clients may write to a table that waits its turn: it must keep their tombstones, and stay resumable.
    for load in &loads {
        load.mark(load.done_before()).await?;
        load.report(load.done_before());
    }
    cluster
        .progress
        .begin("ranges to restore", source.catalog.ranges().count());
    for load in &loads {
        load.run()
            .await
            .map_err(|why| format!("{}: {why}", load.saved.full_name()))?;
    }
    Ok(())
}

/// Each goes by a statement of its own, so the journals must say first that a table without one is complete.
async fn remove_markers(
    cluster: &Cluster<'_>,
    source: &Source,
    session: &mut Session,
) -> Result<(), String> {
    let live = cluster.describe(&keyspaces(source)).await?.catalog;
    let loaded = targets(source, &live).map(Phase::Loaded);
    let is_recorded = loaded.is_some() && session.phase() == loaded.as_ref();
    let mut marked = Vec::new();
    for saved in &source.catalog.tables {
        let target = live.table(&saved.keyspace, &saved.name);
        match target.filter(|target| resumes(source, saved, target)) {
            Some(target) => marked.push(target),
            None if is_recorded => {}
            None => {
                return Err(format!(
                    "{} was dropped or truncated, or its comment was changed, which ends its restore",
                    saved.full_name()
                ));
            }
        }
    }
    if let Some(loaded) = loaded.filter(|_| !is_recorded) {
        session.record(cluster, loaded).await?;
    }
    for target in marked {
        mark(cluster, target, None).await?;
    }
    Ok(())
}
