//! Differences of tables and their columns that CQL does not see: storage, history, optional values and documentation.

use super::findings::Findings;
use crate::ast::Role;
use crate::codes;
use crate::model::{Column, Home, Model, Table};

pub(super) fn compare(old: &Model, new: &Model, findings: &mut Findings) {
    for before in &old.tables {
        if let Some(now) = new.table_once_called(&before.keyspace, &before.name) {
            Pair {
                old,
                new,
                before,
                now,
            }
            .compare(findings);
        }
    }
    for before in old.views.iter().filter(|view| !view.doc.is_empty()) {
        let full = before.full_name();
        let now = new.views.iter().find(|view| view.full_name() == full);
        if let Some(now) = now.filter(|now| now.doc.is_empty()) {
            let message = format!("the view `{full}` is no longer documented");
            findings.add(codes::B401, Some(now.span), Some(before.span), message);
        }
    }
    for before in &old.retired_tables {
        let now = new
            .tables
            .iter()
            .find(|table| table.keyspace == before.keyspace && table.name == before.name);
        if let Some(now) = now {
            let message = format!(
                "the table `{}` was retired and is being reused",
                now.full_name()
            );
            findings.add(codes::B113, Some(now.span), Some(before.span), message);
        }
    }
}

/// One table in two versions.
struct Pair<'a> {
    old: &'a Model,
    new: &'a Model,
    before: &'a Table,
    now: &'a Table,
}

impl Pair<'_> {
    fn compare(&self, findings: &mut Findings) {
        let Self { before, now, .. } = self;
        let full = now.full_name();
        let mut table = |code, differs: bool, message: String| {
            if differs {
                findings.add(code, Some(now.span), Some(before.span), message);
            }
        };
        // A virtual table has no stored rows that another home could lose.
        let was_stored = before.home != Home::Virtual;
        let (was, is) = (before.home.keyword(), now.home.keyword());
        table(
            codes::B104,
            was_stored && was != is,
            format!("the home of `{full}` changed from `{was}` to `{is}`"),
        );
        table(
            codes::B105,
            // The shared comparison has the case that both are written.
            before.id != now.id && before.cluster_chooses_id != now.cluster_chooses_id,
            format!(
                "the id of `{full}` changed from {} to {}",
                before.id, now.id
            ),
        );
        table(
            codes::B111,
            before.partitioner != now.partitioner,
            format!("the partitioner of `{full}` changed"),
        );
        table(
            codes::B114,
            was_stored && (before.space, before.is_companion) != (now.space, now.is_companion),
            format!("the space of `{full}` changed"),
        );
        table(
            codes::B211,
            before.is_writable && !now.is_writable,
            format!("`{full}` is no longer writable"),
        );
        let undocumented = !before.doc.is_empty() && now.doc.is_empty();
        table(
            codes::B401,
            undocumented,
            format!("`{full}` is no longer documented"),
        );

        self.columns(findings);
    }

    fn columns(&self, findings: &mut Findings) {
        for before in &self.before.columns {
            match self.now.column_once_called(&before.name) {
                Some(now) => self.column(before, now, findings),
                None if before.role != Role::Retired => {}
                None => {
                    let message = format!(
                        "the column `{}` of `{}` was removed",
                        before.name,
                        self.now.full_name()
                    );
                    findings.add(codes::B108, Some(self.now.span), Some(before.span), message);
                }
            }
        }
        for now in &self.now.columns {
            let is_new =
                !self.before.columns.iter().any(|before| {
                    before.name == now.name || now.former_names.contains(&before.name)
                });
            let mandatory = matches!(now.role, Role::Static | Role::Regular)
                && !now.optional
                && !now.ty.is_multi_cell();
            // An extension column without `?` is a counter, which reads as 0.
            if is_new && mandatory && !now.is_extension {
                let message = format!(
                    "the new column `{}` of `{}` is mandatory",
                    now.name,
                    self.now.full_name()
                );
                findings.add(codes::B305, Some(now.span), None, message);
            }
        }
    }

    fn column(&self, before: &Column, now: &Column, findings: &mut Findings) {
        let name = format!("`{}` of `{}`", now.name, self.now.full_name());
        let mut add =
            |code, message| findings.add(code, Some(now.span), Some(before.span), message);
        let (was, is) = (self.old.cql_type(&before.ty), self.new.cql_type(&now.ty));
        if was != is && [before.role, now.role].contains(&Role::Retired) {
            add(
                codes::B101,
                format!("the type of {name} changed from `{was}` to `{is}`"),
            );
        } else if was == is
            && before.number != now.number
            && !self.now.cluster_chooses_id
            && !before.role.is_key()
            && !now.role.is_key()
        {
            let number = |column: &Column| {
                column
                    .number
                    .map_or("none".to_owned(), |number| number.to_string())
            };
            add(
                codes::B112,
                format!(
                    "the column number of {name} changed from {} to {}",
                    number(before),
                    number(now)
                ),
            );
        }
        match (before.role, now.role) {
            (Role::Retired, Role::Retired) => {}
            (Role::Retired, _) => {
                return add(
                    codes::B113,
                    format!("{name} was retired and is being reused"),
                );
            }
            (_, Role::Retired) => return,
            (_, _) => {}
        }
        if now.on_disk && !before.on_disk {
            add(codes::B205, format!("{name} is no longer kept in memory"));
        }
        match (before.optional, now.optional) {
            (true, false) if now.role != Role::Retired => {
                add(codes::B301, format!("{name} is no longer optional"))
            }
            (false, true) if now.role != Role::Retired => {
                add(codes::B302, format!("{name} is now optional"))
            }
            (true | false, _) => {}
        }
        if !before.doc.is_empty() && now.doc.is_empty() {
            add(codes::B401, format!("{name} is no longer documented"));
        }
    }
}
