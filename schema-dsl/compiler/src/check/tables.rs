//! The rules of a table.

use cql_suggest::did_you_mean;

use super::checker::Checker;
use super::resolve::Outer;
use super::{
    constraints, extensions, former_names, indexes, masks, partitioner, system_attributes,
};
use crate::ast::{self, Attribute, Member, Name, PropertyKind, Role};
use crate::codes;
use crate::diagnostic::Diagnostic;
use crate::model::{AnnotationKind, Column, Home, Mask, Native, Table, TableId, Type};
use crate::names;
use crate::options::{self, OptionKind, Owner};
use crate::source::Span;

/// Numbers of columns are kept in 16 bits.
const NUMBERED_COLUMNS_MAX: usize = 65_535;

/// The attributes of a table or a column, each with its place.
#[derive(Clone, Copy, Default)]
struct Attributes<'a> {
    /// The version in `@since(n)`.
    since: Option<(u32, Span)>,
    on_disk: Option<Span>,
    extension: Option<Span>,
    mask: Option<&'a Attribute>,
    check: Option<&'a Attribute>,
    ttl: Option<Span>,
    writable: Option<Span>,
    companion: Option<Span>,
}

impl Checker {
    pub(super) fn table(&mut self, table: &ast::Table) {
        let name = &table.name;
        self.short_name(&name.keyspace, "a keyspace");
        self.member_name(&name.keyspace.text, &name.name, "a table");
        self.known_keyspace(&name.keyspace);
        let doc = self.doc(
            Some(&name.keyspace.text),
            &table.margin,
            name.span(),
            &format!("the table `{}`", name.name.text),
        );
        let attributes = self.table_attributes(&table.attributes);
        let since = attributes.since.map_or(1, |(version, _)| version);

        let mut columns = Vec::new();
        let mut written_indexes = Vec::new();
        let mut properties: Vec<&ast::Property> = Vec::new();
        let mut blocks: Vec<&ast::Options> = Vec::new();
        for member in &table.block.members {
            match member {
                Member::Property(property) => {
                    let first = properties.iter().find(|other| other.kind == property.kind);
                    match first.map(|first| first.keyword) {
                        Some(first) => {
                            self.report_duplicate(property.kind.keyword(), first, property.keyword)
                        }
                        None => properties.push(property),
                    }
                }
                Member::Options(options) => match blocks.first().map(|first| first.keyword) {
                    Some(first) => self.report_duplicate("options", first, options.keyword),
                    None => blocks.push(options),
                },
                Member::Column(column) => columns.push(column),
                Member::Index(index) => written_indexes.push(index),
            }
        }
        let property = |kind| {
            properties
                .iter()
                .find(|property| property.kind == kind)
                .map(|property| &property.value)
        };
        let home = match property(PropertyKind::Home) {
            None if self.is_application(&name.keyspace.text) => Home::Distributed,
            // What could not be understood may have been the home.
            None if table.block.is_torn => Home::Local,
            written => self.home(written, name.span()),
        };
        let space = property(PropertyKind::Space).and_then(|written| self.space(written));
        let id = self.id(property(PropertyKind::Id), name);
        let partitioner = property(PropertyKind::Partitioner)
            .map(|written| partitioner::resolve(written, &mut self.diagnostics))
            .unwrap_or_default();
        let settings = blocks
            .first()
            .map(|options| options.block.members.as_slice())
            .unwrap_or_default();
        let options = options::check(settings, Owner::Table, &mut self.diagnostics);
        if home == Home::Virtual {
            self.reject_storage_options(settings);
        }

        let columns = self.columns(&name.keyspace.text, home, &columns, since);
        let is_torn = table.block.is_torn;
        let former_names = former_names::of(&table.attributes);
        let mut table = Table {
            keyspace: name.keyspace.text.clone(),
            name: name.name.text.clone(),
            doc,
            id,
            home,
            cluster_chooses_id: property(PropertyKind::Home)
                .or(property(PropertyKind::Id))
                .is_none(),
            indexes: Vec::new(),
            space,
            since,
            columns,
            options,
            partitioner,
            is_writable: attributes.writable.is_some(),
            is_companion: attributes.companion.is_some(),
            former_names,
            span: name.span(),
        };
        self.check_transactional_mode(&table);
        if !is_torn {
            let found = system_attributes::check(&table, attributes.writable, attributes.companion);
            self.diagnostics.extend(found);
            self.table_shape(&table);
            table.indexes = indexes::check(self, &table, &written_indexes);
        }
        self.check_table_conflicts(table);
    }

    fn check_transactional_mode(&mut self, table: &Table) {
        let keyspace = self.model.keyspace(&table.keyspace);
        let has_tablets = table.home == Home::Distributed
            && keyspace.is_none_or(|keyspace| !keyspace.uses_vnodes());
        if table.options.transactional_mode().is_some() && !has_tablets {
            let message = format!(
                "`{}` needs tablets for its `transactional_mode`",
                table.full_name()
            );
            self.report(Diagnostic::error(codes::S0208, table.span, message).help(
                "remove the option, or declare a distributed table in a keyspace with tablets",
            ));
        }
    }

    /// The attributes of a table. Those that belong to columns are reported.
    fn table_attributes<'a>(&mut self, written: &'a [Attribute]) -> Attributes<'a> {
        let attributes = self.attributes(written);
        let Attributes {
            on_disk,
            extension,
            mask,
            check,
            ttl,
            ..
        } = attributes;
        for mark in check.map(|check| check.span).into_iter().chain(ttl) {
            let message = "this attribute applies to a column, not to a table";
            self.report(
                Diagnostic::error(codes::S0402, mark, message)
                    .help("put it after the type of a column"),
            );
        }
        self.diagnostics.extend(extension.map(extensions::on_table));
        if let Some(mark) = on_disk {
            let diagnostic = Diagnostic::error(
                codes::S0217,
                mark,
                "`@on_disk` applies to columns, not to tables",
            )
            .help("put it after the columns with large values");
            self.report(diagnostic);
        }
        if let Some(mask) = mask {
            let message = "a mask applies to a column, not to a table";
            self.report(
                Diagnostic::error(codes::S0220, mask.span, message)
                    .help("put it after the type of a column"),
            );
        }
        attributes
    }

    fn report_duplicate(&mut self, what: &str, first: Span, again: Span) {
        let diagnostic =
            Diagnostic::error(codes::S0105, again, format!("`{what}` is specified twice"))
                .label("repeated here")
                .also(first, "first defined here")
                .help("remove one of them");
        self.report(diagnostic);
    }

    fn home(&mut self, written: Option<&Name>, table: Span) -> Home {
        let all = Home::ALL
            .map(|home| format!("`{}`", home.keyword()))
            .join(", ");
        let Some(written) = written else {
            let diagnostic = Diagnostic::error(codes::S0202, table, "the table has no `home`")
                .help(format!("add a line `home ...` with one of {all}"));
            self.report(diagnostic);
            return Home::Local;
        };
        match Home::ALL
            .into_iter()
            .find(|home| home.keyword() == written.text)
        {
            Some(home) => home,
            None => {
                let message = format!("unknown home `{}`", written.text);
                let diagnostic = Diagnostic::error(codes::S0206, written.span, message)
                    .did_you_mean(did_you_mean(&written.text, Home::ALL.map(Home::keyword)))
                    .help(format!("valid homes are {all}"));
                self.report(diagnostic);
                Home::Local
            }
        }
    }

    fn space(&mut self, written: &Name) -> Option<u32> {
        let Some(space) = written.text.parse().ok().filter(|space| *space > 0) else {
            let diagnostic = Diagnostic::error(
                codes::S0410,
                written.span,
                "a space must be a positive integer",
            )
            .help("write `space 7`, with a number that no other table uses");
            self.report(diagnostic);
            return None;
        };
        let same_space = |other: &&Table| other.space == Some(space);
        if let Some(other) = self.model.tables.iter().find(same_space) {
            let message = format!("`{}` is already stored in space {space}", other.full_name());
            let free = self
                .model
                .tables
                .iter()
                .filter_map(|table| table.space)
                .max();
            let free = free.unwrap_or(space).saturating_add(1);
            let diagnostic = Diagnostic::error(codes::S0411, written.span, message)
                .also(other.span, "this table")
                .help(format!("the next unused number is {free}"));
            self.report(diagnostic);
        }
        Some(space)
    }

    fn id(&mut self, written: Option<&Name>, name: &ast::QualifiedName) -> TableId {
        let rule = TableId::of(&name.keyspace.text, &name.name.text);
        let Some(written) = written else { return rule };
        TableId::parse(&written.text).unwrap_or_else(|| {
            let diagnostic = Diagnostic::error(codes::S0407, written.span, "an id must be a UUID")
                .help(format!(
                    "write `id {rule}`, or remove the line: that is the default id"
                ));
            self.report(diagnostic);
            rule
        })
    }

    fn reject_storage_options(&mut self, settings: &[ast::Setting]) {
        for setting in settings {
            let stores = options::OPTIONS
                .iter()
                .find(|spec| spec.name == setting.name.text)
                .is_some_and(|spec| spec.kind != OptionKind::Text);
            if stores {
                let message = format!(
                    "a virtual table stores nothing, so `{}` has no effect",
                    setting.name.text
                );
                self.report(
                    Diagnostic::error(codes::S0203, setting.name.span, message)
                        .help("remove the option"),
                );
            }
        }
    }

    /// What a table or column says behind `@`.
    fn attributes<'a>(&mut self, written: &'a [Attribute]) -> Attributes<'a> {
        let mut found = Attributes::default();
        for attribute in written {
            match attribute.name.text.as_str() {
                "since" => match (self.version(attribute), found.since) {
                    (Some(_), Some((_, first))) => {
                        self.report_duplicate("@since", first, attribute.span)
                    }
                    (Some(version), None) => found.since = Some((version, attribute.span)),
                    (None, _) => {}
                },
                "on_disk" => self.flag(attribute, &mut found.on_disk),
                "extension" => self.flag(attribute, &mut found.extension),
                "ttl" => self.flag(attribute, &mut found.ttl),
                "writable" => self.flag(attribute, &mut found.writable),
                "companion" => self.flag(attribute, &mut found.companion),
                "check" => match found.check {
                    Some(first) => self.report_duplicate("@check", first.span, attribute.span),
                    None => found.check = Some(attribute),
                },
                former_names::ATTRIBUTE => {}
                name if AnnotationKind::of_keyword(name).is_some() => {}
                name if name == "mask" || Mask::NATIVE.contains(&name) => match found.mask {
                    Some(first) => self.report_duplicate("@mask", first.span, attribute.span),
                    None => found.mask = Some(attribute),
                },
                unknown => {
                    let known = ["since", "extension", "on_disk", "check", "ttl", "mask"]
                        .into_iter()
                        .chain(["writable", "companion", former_names::ATTRIBUTE])
                        .chain(AnnotationKind::ALL.map(AnnotationKind::keyword))
                        .chain(Mask::NATIVE);
                    let message = format!("unknown attribute `@{unknown}`");
                    let diagnostic = Diagnostic::error(codes::S0402, attribute.span, message)
                        .did_you_mean(did_you_mean(unknown, known))
                        .help("valid attributes are `@since(n)`, `@extension`, `@on_disk`, `@check`, `@ttl`, `@renamed_from`, `@writable`, `@companion`, `@comment`, `@security_label` and masks such as `@mask_default`");
                    self.report(diagnostic);
                }
            }
        }
        found
    }

    /// Records the place of an attribute that takes no value.
    fn flag(&mut self, attribute: &Attribute, found: &mut Option<Span>) {
        let name = format!("@{}", attribute.name.text);
        match (attribute.arguments.first(), *found) {
            (Some(argument), _) => {
                let message = format!("`{name}` takes no value");
                let diagnostic = Diagnostic::error(codes::S0003, argument.span, message);
                self.report(diagnostic.help(format!("write `{name}`")));
            }
            (None, Some(first)) => self.report_duplicate(&name, first, attribute.span),
            (None, None) => *found = Some(attribute.span),
        }
    }

    /// The version in `@since(n)`.
    fn version(&mut self, attribute: &Attribute) -> Option<u32> {
        let written = attribute
            .arguments
            .first()
            .filter(|_| attribute.arguments.len() == 1);
        let version = written.and_then(|argument| argument.text.parse::<u32>().ok());
        let version = version.filter(|version| *version > 0);
        if version.is_none() {
            let message = "`@since` takes a version of at least 1";
            let diagnostic = Diagnostic::error(codes::S0401, attribute.span, message)
                .help("write `@since(2)` for something introduced in version 2");
            self.report(diagnostic);
        }
        version
    }

    fn columns(
        &mut self,
        keyspace: &str,
        home: Home,
        columns: &[&ast::Column],
        table_since: u32,
    ) -> Vec<Column> {
        let names: Vec<&Name> = columns.iter().map(|column| &column.name).collect();
        let (retired, live): (Vec<&ast::Column>, Vec<&ast::Column>) = columns
            .iter()
            .partition(|column| column.role == Role::Retired);
        let clash = |column: &ast::Column| {
            retired
                .iter()
                .find(|other| other.name.text == column.name.text)
        };
        let mut taken = Vec::new();
        for column in &live {
            if let Some(old) = clash(column) {
                taken.push(column.name.text.as_str());
                let message = format!(
                    "the name `{}` belongs to a retired column",
                    column.name.text
                );
                let diagnostic = Diagnostic::error(codes::S0403, column.name.span, message)
                    .label("reused here")
                    .also(old.name.span, "retired here")
                    .help("choose another name: old nodes and files still use it with its old meaning");
                self.report(diagnostic);
            }
        }
        let names: Vec<&Name> = names
            .into_iter()
            .filter(|name| !taken.contains(&name.text.as_str()))
            .collect();
        self.distinct(codes::S0103, "the column", &names);
        self.distinct_in_rust(Some(keyspace), &names);

        let mut checked: Vec<Column> = Vec::new();
        for column in columns {
            self.cql_name(&column.name, "a column");
            let ty = self.resolve(Some(keyspace), &column.ty, Outer::Column);
            let Attributes {
                since,
                on_disk,
                extension,
                mask,
                check,
                ttl,
                writable,
                companion,
            } = self.attributes(&column.attributes);
            let misplaced = writable.into_iter().chain(companion);
            self.diagnostics
                .extend(misplaced.map(system_attributes::on_column));
            let mask = mask.and_then(|mask| match mask.name.text.as_str() {
                "mask" => masks::check_user_defined(
                    mask,
                    &self.model,
                    keyspace,
                    &ty,
                    &mut self.diagnostics,
                ),
                _ => masks::check(mask, &self.model.cql_type(&ty), &mut self.diagnostics),
            });
            let constraints =
                check.map(|check| constraints::check(check, column, &ty, &mut self.diagnostics));
            self.diagnostics
                .extend(ttl.and_then(|mark| constraints::check_ttl(mark, column, &ty, &checked)));
            self.column_rules(column, &ty, since, table_since);
            if let Some(mark) = on_disk {
                self.on_disk_rules(column, home, mark);
            }
            self.diagnostics
                .extend(extension.and_then(|mark| extensions::check(column, &ty, mark)));
            checked.push(Column {
                name: column.name.text.clone(),
                role: column.role,
                ty,
                optional: column.ty.optional.is_some(),
                order: column.order.map(|(order, _)| order).unwrap_or_default(),
                on_disk: on_disk.is_some(),
                is_extension: extension.is_some(),
                mask,
                constraints: constraints.unwrap_or_default(),
                is_ttl: ttl.is_some(),
                former_names: former_names::of(&column.attributes),
                since: since.map_or(table_since, |(version, _)| version),
                number: None,
                doc: column.margin.doc(),
                span: column.name.span,
            });
        }
        number(&mut checked);
        checked
    }

    fn column_rules(
        &mut self,
        column: &ast::Column,
        ty: &Type,
        since: Option<(u32, Span)>,
        table_since: u32,
    ) {
        let name = &column.name.text;
        if let Some((_, span)) = column.order
            && column.role != Role::Clustering
        {
            let message =
                format!("`{name}` has a sort order, but only clustering columns are ordered");
            self.report(Diagnostic::error(codes::S0211, span, message).help("remove it"));
        }
        match (column.role.is_key(), column.ty.optional) {
            (true, Some(mark)) => {
                let message = format!("`{name}` is part of the primary key and cannot be optional");
                self.report(Diagnostic::error(codes::S0209, mark, message).help("remove the `?`"));
            }
            (false, Some(mark)) if ty.is_multi_cell() => {
                let message = format!(
                    "`{name}` is a non-frozen collection: it can be empty, but not optional"
                );
                let diagnostic = Diagnostic::error(codes::S0213, mark, message)
                    .help("remove the `?`, or freeze the type to distinguish null from empty");
                self.report(diagnostic);
            }
            (true | false, _) => {}
        }
        if column.role.is_key() {
            let cause = match ty {
                ty if ty.is_multi_cell() => Some(("is not frozen", "freeze it: `frozen<...>`")),
                Type::Native(Native::Counter) => Some(("is a counter", "use `bigint`")),
                Type::Native(Native::Duration) => {
                    Some(("is a duration, which is not ordered", "use `bigint`"))
                }
                _ => None,
            };
            if let Some((cause, hint)) = cause {
                let message = format!("`{name}` cannot be part of the primary key: it {cause}");
                self.report(Diagnostic::error(codes::S0210, column.ty.span, message).help(hint));
            }
        }
        let Some((since, span)) = since else { return };
        if since < table_since {
            let message = format!(
                "`{name}` is older than its table, which was introduced in version {table_since}"
            );
            self.report(Diagnostic::error(codes::S0408, span, message).help("remove the `@since`"));
        } else if column.role.is_key() && since > table_since {
            let message = format!(
                "`{name}` is part of the primary key, which cannot change after version {table_since}"
            );
            let diagnostic = Diagnostic::error(codes::S0406, span, message)
                .help("declare a new table with the new key, and retire this one");
            self.report(diagnostic);
        }
    }

    /// Values can stay on the disk where the rest of their rows is in memory, too.
    fn on_disk_rules(&mut self, column: &ast::Column, home: Home, mark: Span) {
        let name = &column.name.text;
        let message = match (column.role, home) {
            (Role::Partition | Role::Clustering, _) => {
                format!("`{name}` is part of the primary key, which must stay in memory")
            }
            (Role::Retired, _) => format!("`{name}` is retired and has no values"),
            (Role::Static | Role::Regular, Home::Local) => return,
            (Role::Static | Role::Regular, Home::Group0) => {
                "group 0 tables must be kept in memory entirely".to_owned()
            }
            (Role::Static | Role::Regular, Home::ShardLocal | Home::Distributed) => {
                "this table is not kept in memory: all of it is on disk".to_owned()
            }
            (Role::Static | Role::Regular, Home::Virtual) => {
                "a virtual table stores nothing, neither in memory nor on disk".to_owned()
            }
        };
        self.report(Diagnostic::error(codes::S0217, mark, message).help("remove the `@on_disk`"));
    }

    /// Rules that need all columns.
    fn table_shape(&mut self, table: &Table) {
        if !table.has(Role::Partition) {
            let diagnostic =
                Diagnostic::error(codes::S0201, table.span, "the table has no partition key")
                    .help("add a line `partition name type`");
            self.report(diagnostic);
        }
        partitioner::check_key(table, &mut self.diagnostics);
        if !table.has(Role::Clustering)
            && let Some(column) = table.with_role(Role::Static).next()
        {
            let message = format!(
                "`{}` is static, but each partition has one row only",
                column.name
            );
            let diagnostic = Diagnostic::error(codes::S0205, column.span, message).help(format!(
                "write `column {} ...`, or add a clustering column",
                column.name
            ));
            self.report(diagnostic);
        }
        let is_counter = |column: &&Column| column.ty == Type::Native(Native::Counter);
        let counters = table
            .columns
            .iter()
            .filter(|column| !column.role.is_key() && column.role != Role::Retired);
        let (counters, others): (Vec<&Column>, Vec<&Column>) = counters.partition(is_counter);
        if let (Some(counter), Some(other)) = (counters.first(), others.first()) {
            let message = "a table cannot mix counter and non-counter columns";
            let diagnostic = Diagnostic::error(codes::S0215, counter.span, message)
                .label("a counter")
                .also(other.span, "not a counter")
                .help("move the counters to a separate table");
            self.report(diagnostic);
        }
        if let Some(counter) = counters.first()
            && table
                .options
                .number("default_ttl")
                .is_some_and(|ttl| ttl > 0)
        {
            let message = "counters cannot expire, but the table has a `default_ttl`";
            self.report(options::for_clusters_only(
                Diagnostic::error(codes::S0208, counter.span, message).help("remove the option"),
            ));
        }
        let numbered = table
            .columns
            .iter()
            .filter(|column| !column.role.is_key())
            .count();
        if numbered > NUMBERED_COLUMNS_MAX {
            let message = format!(
                "the table has more than {NUMBERED_COLUMNS_MAX} columns, including retired ones"
            );
            self.report(
                Diagnostic::error(codes::S0216, table.span, message).help("split the table"),
            );
        }
    }

    /// Rules that need the tables before.
    fn check_table_conflicts(&mut self, table: Table) {
        for diagnostic in super::cdc::check(&table, &self.model.tables) {
            self.report(diagnostic);
        }
        let same_name =
            |keyspace: &str, name: &str| table.keyspace == keyspace && table.name == name;
        let retired = self
            .model
            .retired_tables
            .iter()
            .find(|old| same_name(&old.keyspace, &old.name));
        let first = self
            .model
            .tables
            .iter()
            .find(|other| same_name(&other.keyspace, &other.name));
        let same_id = self.model.tables.iter().find(|other| other.id == table.id);
        let full = table.full_name();
        let (code, message, place, remark, hint) = if let Some(retired) = retired {
            let message = format!("the name `{full}` belongs to a retired table");
            (
                codes::S0405,
                message,
                retired.span,
                "retired here",
                "choose another name",
            )
        } else if let Some(first) = first {
            let message = format!("the table `{full}` is declared twice");
            (
                codes::S0101,
                message,
                first.span,
                "first defined here",
                "remove one of them, or rename it",
            )
        } else if let Some(other) = same_id {
            let message = format!(
                "`{full}` has the same id as `{}`, {}",
                other.full_name(),
                table.id
            );
            (
                codes::S0109,
                message,
                other.span,
                "the other table",
                "give one of them a different `id`",
            )
        } else {
            return self.add_table(table);
        };
        self.report(
            Diagnostic::error(code, table.span, message)
                .also(place, remark)
                .help(hint),
        );
    }

    fn add_table(&mut self, table: Table) {
        let rust_name = (names::snake(&table.keyspace), names::snake(&table.name));
        let place = *self
            .rust_names
            .entry(rust_name)
            .or_insert(self.model.tables.len());
        if let Some(other) = self.model.tables.get(place) {
            let message = format!(
                "`{}` and `{}` have the same name in Rust",
                other.full_name(),
                table.full_name()
            );
            let diagnostic = Diagnostic::error(codes::S0108, table.span, message)
                .also(other.span, "the other table")
                .help("rename one of them");
            self.rust_collision(Some(&table.keyspace), diagnostic);
        }
        self.model.tables.push(table);
    }
}

/// Gives columns outside the key their numbers: by version, then by place in the text.
fn number(columns: &mut [Column]) {
    let mut numbered: Vec<&mut Column> = columns
        .iter_mut()
        .filter(|column| !column.role.is_key())
        .collect();
    numbered.sort_by_key(|column| column.since);
    for (column, number) in numbered.into_iter().zip(0_u16..) {
        column.number = Some(number);
    }
}
