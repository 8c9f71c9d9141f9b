//! Whether the rows of each table can be copied. The tables are opened as the copy opens them.

use cql_client::{quote_identifier, quote_table};
use futures_util::{StreamExt, stream};

use super::catalog::Scope;
use super::report::{Level, Report};
use crate::error::Error;
use crate::migrate::schema::{check_fit, find_id};
use crate::source::{Cluster, Source};
use crate::table::{Column, Table, is_list};

/// Returns the tables that the copy can open.
pub(super) async fn check<'a>(scope: &Scope<'a>, report: &mut Report) -> Vec<Source<'a>> {
    let (from, mut sources) = (scope.from.cluster, Vec::new());
    let opened = stream::iter(scope.tables).map(async |(keyspace, name)| {
        let source = async {
            Source::with_markers(from, Table::load(&from.session, keyspace, name).await?).await
        };
        (quote_table(keyspace, name), source.await)
    });
    for (name, source) in opened.buffered(scope.jobs).collect::<Vec<_>>().await {
        match source {
            Ok(source) => {
                check_columns(&source, report);
                if let Some(to) = &scope.to
                    && let Err(why) = check_target(to.cluster, &source.table, report).await
                {
                    report.unread(&format!("{name} on the target"), &why);
                }
                sources.push(source);
            }
            Err(why) if why.0.contains("custom type") => {
                let text = "The copy cannot read a column of a custom Java type. Leave these tables out with --exclude, and move their rows with your application.";
                report.add(Level::Blocked, text, name);
            }
            Err(why) => report.unread(&format!("the columns of {name}"), &why),
        }
    }
    for keyspace in scope.keyspaces {
        check_masks(scope, keyspace, report).await;
    }
    sources
}

fn check_columns(source: &Source<'_>, report: &mut Report) {
    let (table, name) = (&source.table, source.table.quoted());
    if table.has_counters() {
        let text = "The copy can leave counters wrong that are written meanwhile. Pause those writes, or run --reconcile afterwards, and delete no counter until the switch.";
        report.add(Level::Action, text, &name);
    }
    if table.columns.iter().all(Column::is_key) {
        let text = "These tables have only key columns, so CQL shows no write time or TTL. A copied row gets the table's full default TTL, or never expires.";
        report.add(Level::Differs, text, &name);
    }
    if !source.takes_times && !table.has_counters() {
        let text = "These tables are strongly consistent, so the copy would overwrite newer rows on the target. Stop their writes while you copy.";
        report.add(Level::Action, text, &name);
    }
    for (column, has_times) in table.columns.iter().zip(&source.has_times) {
        let name = format!("{name}.{}", column.quoted());
        if is_list(column) {
            let text = "The copy can leave lists wrong that are written meanwhile. Pause those writes, or run --reconcile afterwards, and change no element by its index until then.";
            report.add(Level::Action, text, &name);
        }
        if column.is_multi_cell && !has_times {
            let text = "The source shows no write times or TTLs for these columns, so they get those of their row's other cells, and the comparison cannot check them. If their TTLs differ from those, see docs/operations/migrating.md.";
            report.add(Level::Differs, text, name);
        }
    }
}

async fn check_target(to: &Cluster, table: &Table, report: &mut Report) -> Result<(), Error> {
    if find_id(to, &table.keyspace, &table.name).await?.is_some() {
        let theirs = Table::load(&to.session, &table.keyspace, &table.name).await?;
        if let Err(why) = check_fit(table, &theirs) {
            let text = "These tables exist on the target, and cannot hold the source's rows.";
            report.add(Level::Blocked, text, format!("{}: {why}", table.quoted()));
        }
    }
    Ok(())
}

async fn check_masks(scope: &Scope<'_>, keyspace: &str, report: &mut Report) {
    let what = format!("the masks of {}", quote_identifier(keyspace));
    let masks = report.rows(&what, scope.from.schema("column_masks", keyspace).await);
    let is_masked = |name: &str| masks.iter().any(|mask| mask.text("table_name") == name);
    for (_, name) in scope
        .tables
        .iter()
        .filter(|(own, name)| *own == keyspace && is_masked(name))
    {
        let name = quote_table(keyspace, name);
        let Cluster { masks, session, .. } = scope.from.cluster;
        match masks.sees_values(session, None, &name).await {
            Ok(true) => {}
            Ok(false) => {
                let text = "The copy would store masks in place of values, and its comparison would not notice. Grant UNMASK on these tables to the role of --from-username.";
                report.add(Level::Blocked, text, name);
            }
            Err(why) => {
                let text = "These tables have masked columns. Make sure that your role has UNMASK, or the copy stores the masks in place of the values.";
                report.add(Level::NotChecked, text, format!("{name}: {why}"));
            }
        }
    }
}
