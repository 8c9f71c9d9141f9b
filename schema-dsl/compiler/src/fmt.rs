//! The one layout: columns of a table aligned, one blank line between items, comments where they were.
//!
//! What the author decides: the order of everything, where single blank lines stand inside a block, and whether
//! fields, values and settings share a line (they do if the first stands in the line of the brace, none has a remark
//! and all fit).
//! `format(format(text)) == format(text)`.

use crate::ast::{
    Attribute, Block, Column, Enum, EnumValue, Field, File, Function, Index, Item, Margin, Member,
    Name, Order, QualifiedName, Remark, RemarkKind, Setting, Statement, TypeArgument, TypeExpr,
    Value, View, ViewMember,
};
use crate::names::{self, dsl_text as quoted};

/// The longest line into which the members of a block are drawn together.
const LINE_CHARS_MAX: usize = 100;
const INDENT: &str = "    ";

/// The file in its fixed layout, with a line end after the last line; an empty file stays empty.
pub fn format(file: &File) -> String {
    let mut out = Printer {
        text: String::new(),
        indent: 0,
    };
    for (index, item) in file.items.iter().enumerate() {
        if index > 0 {
            out.blank();
        }
        out.item(item);
    }
    if !file.tail.is_empty() {
        if !file.items.is_empty() {
            out.blank();
        }
        out.remarks(&file.tail, Blank::Dropped);
    }
    out.text
}

/// The treatment of an empty line before the first remark.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Blank {
    Kept,
    Dropped,
}

struct Printer {
    text: String,
    indent: usize,
}

/// A line of a block cut into cells; equal cells of neighbouring lines are aligned.
struct Row<'a> {
    margin: &'a Margin,
    cells: Vec<String>,
}

impl Printer {
    fn line(&mut self, text: &str) {
        for _ in 0..self.indent {
            self.text.push_str(INDENT);
        }
        self.text.push_str(text.trim_end());
        self.text.push('\n');
    }

    fn blank(&mut self) {
        if !self.text.is_empty() && !self.text.ends_with("\n\n") && !self.text.ends_with("{\n") {
            self.text.push('\n');
        }
    }

    fn remarks(&mut self, remarks: &[Remark], first: Blank) {
        for (index, remark) in remarks.iter().enumerate() {
            if remark.blank_before && (index > 0 || first == Blank::Kept) {
                self.blank();
            }
            self.line(&remark_text(remark));
        }
    }

    fn item(&mut self, item: &Item) {
        match item {
            Item::Keyspace(keyspace) => {
                let head = format!(
                    "keyspace {}{}",
                    name(&keyspace.name),
                    attributes(&keyspace.attributes)
                );
                self.block(
                    &head,
                    &keyspace.margin,
                    &keyspace.block,
                    setting_row,
                    Blank::Dropped,
                );
            }
            Item::Table(table) => {
                self.remarks(&table.margin.lead, Blank::Dropped);
                let attributes = attributes(&table.attributes);
                self.line(&format!("table {}{attributes} {{", qualified(&table.name)));
                self.indent += 1;
                self.table_members(&table.block.members);
                self.remarks(&table.block.tail, Blank::Kept);
                self.indent -= 1;
                self.line(&format!("}}{}", behind(&table.margin)));
            }
            Item::View(view) => self.view(view),
            Item::RetiredTable(table) => {
                self.remarks(&table.margin.lead, Blank::Dropped);
                self.line(&format!(
                    "retired table {}{}",
                    qualified(&table.name),
                    behind(&table.margin)
                ));
            }
            Item::Type(fields) => {
                let keyspace = fields
                    .keyspace
                    .as_ref()
                    .map(|keyspace| format!("{}.", name(keyspace)));
                let head = format!(
                    "type {}{}{}",
                    keyspace.unwrap_or_default(),
                    name(&fields.name),
                    attributes(&fields.attributes)
                );
                self.block(
                    &head,
                    &fields.margin,
                    &fields.block,
                    field_row,
                    Blank::Dropped,
                );
            }
            Item::Tuple(fields) => {
                let head = format!("tuple {}", type_name(&fields.name));
                self.block(
                    &head,
                    &fields.margin,
                    &fields.block,
                    field_row,
                    Blank::Dropped,
                );
            }
            Item::Function(function) => self.function(function),
            Item::Statement(statement) => self.statement(statement),
            Item::Enum(enumeration) => self.enumeration(enumeration),
        }
    }

    fn function(&mut self, function: &Function) {
        let parameters = function.parameters.iter().map(|(own, ty)| match own {
            Some(own) => format!("{} {}", name(own), type_text(ty)),
            None => type_text(ty),
        });
        let [item, word] = Function::keywords(function.is_aggregate);
        let head = format!(
            "{item} {}({}) {word} {}",
            qualified(&function.name),
            Vec::from_iter(parameters).join(", "),
            type_text(&function.ty)
        );
        self.block(
            &head,
            &function.margin,
            &function.block,
            function_row,
            Blank::Dropped,
        );
    }

    /// The CQL stays as it is. Parameters that do not fit into the head get a line each.
    fn statement(&mut self, statement: &Statement) {
        self.remarks(&statement.margin.lead, Blank::Dropped);
        let parameters = Vec::from_iter(statement.parameters.iter().map(|one| {
            let mark = if one.is_nullable { "?" } else { "" };
            format!("{}{mark}{}", name(&one.name), attributes(&one.attributes))
        }));
        let open = format!("statement {}(", qualified(&statement.name));
        let close = format!("){} $$", attributes(&statement.attributes));
        let mut head = format!("{open}{}{close}", parameters.join(", "));
        if head.chars().count() > LINE_CHARS_MAX && !parameters.is_empty() {
            let lines = parameters.iter().map(|one| format!("{INDENT}{one},\n"));
            head = format!("{open}\n{}{close}", String::from_iter(lines));
        }
        let trailing = behind(&statement.margin);
        self.line(&format!("{head}{}$${trailing}", statement.cql));
    }

    fn view(&mut self, view: &View) {
        self.remarks(&view.margin.lead, Blank::Dropped);
        self.line(&format!(
            "view {} of {} {{",
            qualified(&view.name),
            name(&view.base)
        ));
        self.indent += 1;
        let is_column = |member: &ViewMember| matches!(member, ViewMember::Column(_));
        for run in view
            .block
            .members
            .chunk_by(|a, b| is_column(a) && is_column(b))
        {
            let mut rows = Vec::new();
            for member in run {
                match member {
                    ViewMember::Where(margin, text) => rows.push(Row {
                        margin,
                        cells: vec!["where".to_owned(), quoted(&text.text)],
                    }),
                    ViewMember::Options(options) => {
                        self.settings("options", &options.margin, &options.block)
                    }
                    ViewMember::Column(column) => rows.push(Row {
                        margin: &column.margin,
                        cells: vec![
                            column.role.keyword().to_owned(),
                            name(&column.name),
                            order_text(column.order.map(|(order, _)| order)),
                        ],
                    }),
                }
            }
            self.rows(&rows);
        }
        self.remarks(&view.block.tail, Blank::Kept);
        self.indent -= 1;
        self.line(&format!("}}{}", behind(&view.margin)));
    }

    /// A member that ends in a block of settings.
    fn settings(&mut self, head: &str, margin: &Margin, block: &Block<Setting>) {
        if margin.blank_before {
            self.blank();
        }
        self.block(head, margin, block, setting_row, Blank::Dropped);
    }

    fn index(&mut self, index: &Index, name_width: usize) {
        let column = name(&index.column);
        let target = match &index.part {
            Some(part) => format!("{}({column})", name(part)),
            None if index.more_columns.is_empty() => column,
            None => format!(
                "({column}, {})",
                Vec::from_iter(index.more_columns.iter().map(name)).join(", ")
            ),
        };
        let mut head = format!("index {:name_width$} on {target}", name(&index.name));
        if index.unique.is_some() {
            head.push_str(" unique");
        }
        if index.local.is_some() {
            head.push_str(" local");
        }
        if let Some(class) = &index.class {
            head.push_str(&format!(" using {}", name(class)));
        }
        match &index.options {
            Some(block) => self.settings(&head, &index.margin, block),
            None => {
                self.before(&index.margin);
                self.line(&format!("{head}{}", behind(&index.margin)));
            }
        }
    }

    fn enumeration(&mut self, enumeration: &Enum) {
        let base = enumeration
            .base
            .as_ref()
            .map(|base| format!(" : {}", base.text))
            .unwrap_or_default();
        let head = format!("enum {}{base}", type_name(&enumeration.name));
        self.block(
            &head,
            &enumeration.margin,
            &enumeration.block,
            value_row,
            Blank::Dropped,
        );
    }

    /// A head and its block, in one line if the author put it there and it fits.
    fn block<T>(
        &mut self,
        head: &str,
        margin: &Margin,
        block: &Block<T>,
        row: fn(&T) -> Row<'_>,
        first: Blank,
    ) {
        self.remarks(&margin.lead, first);
        let rows: Vec<Row<'_>> = block.members.iter().map(row).collect();
        let remarks = !block.tail.is_empty() || rows.iter().any(|row| row.margin.has_remarks());
        let inner: Vec<String> = rows.iter().map(|row| row.cells.join(" ")).collect();
        let line = if inner.is_empty() {
            format!("{head} {{}}{}", behind(margin))
        } else {
            format!("{head} {{ {} }}{}", inner.join(", "), behind(margin))
        };
        let fits = line.chars().count() + self.indent * INDENT.len() <= LINE_CHARS_MAX;
        if !remarks && (block.one_line || inner.is_empty()) && (fits || inner.is_empty()) {
            self.line(&line);
            return;
        }
        self.line(&format!("{head} {{"));
        self.indent += 1;
        self.rows(&rows);
        self.remarks(&block.tail, Blank::Kept);
        self.indent -= 1;
        self.line(&format!("}}{}", behind(margin)));
    }

    /// Lines with aligned cells; remarks behind them are aligned too.
    fn rows(&mut self, rows: &[Row<'_>]) {
        let columns = rows.iter().map(|row| row.cells.len()).max().unwrap_or(0);
        let widths: Vec<usize> = (0..columns)
            .map(|column| {
                let cell =
                    |row: &Row<'_>| row.cells.get(column).map_or(0, |cell| cell.chars().count());
                rows.iter().map(cell).max().unwrap_or(0)
            })
            .collect();
        let lines: Vec<String> = rows
            .iter()
            .map(|row| {
                let mut line = String::new();
                for (cell, width) in row.cells.iter().zip(&widths) {
                    line.push_str(cell);
                    if *width > 0 {
                        line.extend(std::iter::repeat_n(' ', width + 1 - cell.chars().count()));
                    }
                }
                line.trim_end().to_owned()
            })
            .collect();
        let remark_column = rows
            .iter()
            .zip(&lines)
            .filter(|(row, _)| row.margin.trailing.is_some())
            .map(|(_, line)| line.chars().count())
            .max()
            .unwrap_or(0);
        for (row, line) in rows.iter().zip(&lines) {
            self.before(row.margin);
            match &row.margin.trailing {
                Some(trailing) => {
                    // A body can be longer than the widths that `format!` takes.
                    let padding = " ".repeat(remark_column.saturating_sub(line.chars().count()));
                    self.line(&format!("{line}{padding} {}", remark_text(trailing)))
                }
                None => self.line(line),
            }
        }
    }

    fn before(&mut self, margin: &Margin) {
        if margin.blank_before {
            self.blank();
        }
        self.remarks(&margin.lead, Blank::Dropped);
    }

    /// Properties and options align among themselves, columns among themselves.
    fn table_members(&mut self, members: &[Member]) {
        let keyword_width = members
            .iter()
            .map(|member| match member {
                Member::Property(property) => property.kind.keyword().len(),
                Member::Options(_) => "options".len(),
                Member::Column(_) | Member::Index(_) => 0,
            })
            .max()
            .unwrap_or(0);
        // The cells of all columns are laid out together, so that a remark between them moves nothing.
        let columns: Vec<&Column> = members
            .iter()
            .filter_map(|member| match member {
                Member::Column(column) => Some(column),
                Member::Property(_) | Member::Options(_) | Member::Index(_) => None,
            })
            .collect();
        let mut layout = Self {
            text: String::new(),
            indent: self.indent,
        };
        let bare: Vec<Margin> = columns
            .iter()
            .map(|column| Margin {
                trailing: column.margin.trailing.clone(),
                ..Margin::default()
            })
            .collect();
        let rows: Vec<Row<'_>> = columns
            .iter()
            .zip(&bare)
            .map(|(column, margin)| Row {
                margin,
                cells: column_cells(column),
            })
            .collect();
        layout.rows(&rows);
        let mut lines = layout.text.lines();
        let index_width = members.iter().filter_map(|member| match member {
            Member::Index(index) => Some(name(&index.name).chars().count()),
            Member::Property(_) | Member::Options(_) | Member::Column(_) => None,
        });
        let index_width = index_width.max().unwrap_or(0);
        for member in members {
            match member {
                Member::Property(property) => {
                    self.before(&property.margin);
                    let value = as_written(&property.value);
                    let keyword = property.kind.keyword();
                    self.line(&format!(
                        "{keyword:keyword_width$} {value}{}",
                        behind(&property.margin)
                    ));
                }
                Member::Options(options) => {
                    let head = format!("{:keyword_width$}", "options");
                    self.settings(&head, &options.margin, &options.block);
                }
                Member::Index(index) => self.index(index, index_width),
                Member::Column(column) => {
                    self.before(&column.margin);
                    self.text.push_str(lines.next().unwrap_or(""));
                    self.text.push('\n');
                }
            }
        }
    }
}

fn remark_text(remark: &Remark) -> String {
    match (remark.kind, remark.text.as_str()) {
        (RemarkKind::Doc, "") => "///".to_owned(),
        (RemarkKind::Doc, text) => format!("/// {text}"),
        (RemarkKind::Comment, text) => text.to_owned(),
    }
}

fn behind(margin: &Margin) -> String {
    margin
        .trailing
        .as_ref()
        .map(|remark| format!(" {}", remark_text(remark)))
        .unwrap_or_default()
}

fn as_written(name: &Name) -> String {
    if name.quoted {
        quoted(&name.text)
    } else {
        name.text.clone()
    }
}

fn name(name: &Name) -> String {
    if name.quoted {
        names::dsl(&name.text)
    } else {
        name.text.clone()
    }
}

/// Names of tuples and enums have capitals and need no quotes.
fn type_name(name: &Name) -> String {
    if name.quoted && !names::is_camel(&name.text) {
        names::dsl(&name.text)
    } else {
        name.text.clone()
    }
}

fn qualified(qualified: &QualifiedName) -> String {
    format!("{}.{}", name(&qualified.keyspace), name(&qualified.name))
}

fn attributes(attributes: &[Attribute]) -> String {
    attributes
        .iter()
        .map(|attribute| {
            let arguments: Vec<String> = attribute.arguments.iter().map(as_written).collect();
            match arguments.as_slice() {
                [] => format!(" @{}", name(&attribute.name)),
                some => format!(" @{}({})", name(&attribute.name), some.join(", ")),
            }
        })
        .collect()
}

fn order_text(order: Option<Order>) -> String {
    match order {
        Some(Order::Ascending) => "asc".to_owned(),
        Some(Order::Descending) => "desc".to_owned(),
        None => String::new(),
    }
}

fn column_cells(column: &Column) -> Vec<String> {
    vec![
        column.role.keyword().to_owned(),
        name(&column.name),
        type_text(&column.ty),
        order_text(column.order.map(|(order, _)| order)),
        attributes(&column.attributes).trim_start().to_owned(),
    ]
}

fn field_row(field: &Field) -> Row<'_> {
    let mut cells = vec![name(&field.name), type_text(&field.ty)];
    cells.extend(
        attributes(&field.attributes)
            .strip_prefix(' ')
            .map(str::to_owned),
    );
    Row {
        margin: &field.margin,
        cells,
    }
}

fn function_row(setting: &Setting) -> Row<'_> {
    if let ("body", Value::Text(body)) = (setting.name.text.as_str(), &setting.value)
        && let Some(body) = names::dollar_text(&body.text)
    {
        return Row {
            margin: &setting.margin,
            cells: vec!["body".to_owned(), format!("= {body}")],
        };
    }
    setting_row(setting)
}

fn value_row(value: &EnumValue) -> Row<'_> {
    let retired = if value.retired { "retired " } else { "" };
    let mut cells = vec![format!("{retired}{}", name(&value.name))];
    if let Some(stored) = &value.stored {
        cells.push(format!("= {}", value_text(stored)));
    }
    Row {
        margin: &value.margin,
        cells,
    }
}

fn setting_row(setting: &Setting) -> Row<'_> {
    Row {
        margin: &setting.margin,
        cells: vec![
            name(&setting.name),
            format!("= {}", value_text(&setting.value)),
        ],
    }
}

fn value_text(value: &Value) -> String {
    match value {
        Value::Word(name) | Value::Number(name) => name.text.clone(),
        Value::Text(name) => quoted(&name.text),
        Value::Map(entries, _) if entries.is_empty() => "{}".to_owned(),
        Value::Map(entries, _) => {
            let entries: Vec<String> = entries
                .iter()
                .map(|(key, value)| {
                    let key = if key.quoted {
                        quoted(&key.text)
                    } else {
                        key.text.clone()
                    };
                    format!("{key} = {}", value_text(value))
                })
                .collect();
            format!("{{ {} }}", entries.join(", "))
        }
    }
}

/// The type as written, with fixed blanks.
pub fn type_text(ty: &TypeExpr) -> String {
    let mut out = type_name(&ty.name);
    if !ty.arguments.is_empty() {
        let arguments: Vec<String> = ty
            .arguments
            .iter()
            .map(|argument| match argument {
                TypeArgument::Type(ty) => type_text(ty),
                TypeArgument::Number(number) => number.text.clone(),
            })
            .collect();
        out.push_str(&format!("<{}>", arguments.join(", ")));
    }
    if ty.optional.is_some() {
        out.push('?');
    }
    out
}
