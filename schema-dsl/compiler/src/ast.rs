//! The syntax tree of a file, with every span and every comment; the formatter prints it, the checker gives it meaning.

use crate::source::Span;

/// One file.
#[derive(Clone, Debug, Default)]
pub struct File {
    /// Its items, in order.
    pub items: Vec<Item>,
    /// Comments behind the last one.
    pub tail: Vec<Remark>,
}

/// Something at the top level.
#[derive(Clone, Debug)]
pub enum Item {
    /// `keyspace shop { replication = local }`
    Keyspace(Keyspace),
    /// `table system.peers { ... }`
    Table(Table),
    /// `view shop.by_customer of orders { ... }`, a materialized view.
    View(View),
    /// `retired table system.old`
    RetiredTable(RetiredTable),
    /// `type system.address { street text }`, a user-defined type of CQL.
    Type(Fields),
    /// `tuple Replica { host uuid, shard int }`
    Tuple(Fields),
    /// `enum Stage : text { a, b }`
    Enum(Enum),
    /// `function shop.twice(n int) returns int { ... }`, `aggregate shop.total(int) stype int { ... }`
    Function(Function),
    /// `statement shop.user(id) $$ SELECT ... $$`
    Statement(Statement),
}

/// Which of the two kinds a remark is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RemarkKind {
    /// `/// text`; the text is without the slashes.
    Doc,
    /// `// text`; the text is with the slashes.
    Comment,
}

/// A comment or a line of documentation.
#[derive(Clone, Debug)]
pub struct Remark {
    /// Documentation or a comment.
    pub kind: RemarkKind,
    /// The text.
    pub text: String,
    /// An empty line stands before it.
    pub blank_before: bool,
    /// Its place in the file.
    pub span: Span,
}

/// Documentation and comments around an item or a member.
#[derive(Clone, Debug, Default)]
pub struct Margin {
    /// Lines before it.
    pub lead: Vec<Remark>,
    /// Behind it, in the same line.
    pub trailing: Option<Remark>,
    /// An empty line stands between it and what precedes it, its lead or the member before.
    pub blank_before: bool,
}

impl Margin {
    /// The documentation before and behind, lines joined by `\n`; empty if there is none.
    pub fn doc(&self) -> String {
        let lines: Vec<&str> = self
            .lead
            .iter()
            .chain(&self.trailing)
            .filter(|remark| remark.kind == RemarkKind::Doc)
            .map(|remark| remark.text.as_str())
            .collect();
        lines.join("\n")
    }

    /// Is there any remark?
    pub fn has_remarks(&self) -> bool {
        !self.lead.is_empty() || self.trailing.is_some()
    }
}

/// A name as written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Name {
    /// Without quotes.
    pub text: String,
    /// Stood between quotes.
    pub quoted: bool,
    /// Its place, with its quotes.
    pub span: Span,
}

/// `keyspace.name`
#[derive(Clone, Debug)]
pub struct QualifiedName {
    /// Before the dot.
    pub keyspace: Name,
    /// Behind it.
    pub name: Name,
}

impl QualifiedName {
    /// Both parts.
    pub fn span(&self) -> Span {
        self.keyspace.span.to(self.name.span)
    }
}

/// `@since(2)`, `@on_disk`, `@mask_inner(1, null)`
#[derive(Clone, Debug)]
pub struct Attribute {
    /// Without `@`.
    pub name: Name,
    /// Between the parentheses.
    pub arguments: Vec<Name>,
    /// All of it.
    pub span: Span,
}

/// The members between braces.
#[derive(Clone, Debug)]
pub struct Block<T> {
    /// In order.
    pub members: Vec<T>,
    /// Comments behind the last one.
    pub tail: Vec<Remark>,
    /// The first member stands in the line of the brace.
    pub one_line: bool,
    /// Some member could not be understood and is missing.
    pub is_torn: bool,
}

/// See [`Item::Keyspace`].
#[derive(Clone, Debug)]
pub struct Keyspace {
    /// Documentation and comments around it.
    pub margin: Margin,
    /// The keyspace's name.
    pub name: Name,
    /// `@comment("text")`, `@security_label("text")`
    pub attributes: Vec<Attribute>,
    /// `replication`, `durable_writes`, `tablets`, `consistency`, `leader_data_center`.
    pub block: Block<Setting>,
}

/// See [`Item::Table`].
#[derive(Clone, Debug)]
pub struct Table {
    /// Documentation and comments around it.
    pub margin: Margin,
    /// Keyspace and name.
    pub name: QualifiedName,
    /// `@since(2)`
    pub attributes: Vec<Attribute>,
    /// Settings and columns.
    pub block: Block<Member>,
}

/// See [`Item::RetiredTable`].
#[derive(Clone, Debug)]
pub struct RetiredTable {
    /// Documentation and comments around it.
    pub margin: Margin,
    /// Keyspace and name, which stay taken.
    pub name: QualifiedName,
}

/// A line of a table.
#[derive(Clone, Debug)]
pub enum Member {
    /// `home local`, `space 7`, `id ...`, `partitioner "..."`
    Property(Property),
    /// `options { ... }`
    Options(Options),
    /// A column.
    Column(Column),
    /// `index by_age on age using sai`
    Index(Index),
}

impl Member {
    /// Documentation and comments around it.
    pub fn margin(&self) -> &Margin {
        match self {
            Self::Property(property) => &property.margin,
            Self::Options(options) => &options.margin,
            Self::Column(column) => &column.margin,
            Self::Index(index) => &index.margin,
        }
    }
}

/// `index by_name on name using sai { case_sensitive = false }`
#[derive(Clone, Debug)]
pub struct Index {
    /// Documentation and comments around it.
    pub margin: Margin,
    /// The index's name.
    pub name: Name,
    /// `keys`, `values`, `entries` or `full`, around the column.
    pub part: Option<Name>,
    /// The indexed column.
    pub column: Name,
    /// The further columns of `on (a, b) unique`.
    pub more_columns: Vec<Name>,
    /// Where `unique` stands.
    pub unique: Option<Span>,
    /// Where `local` stands.
    pub local: Option<Span>,
    /// The class behind `using`.
    pub class: Option<Name>,
    /// The options of the class.
    pub options: Option<Block<Setting>>,
}

/// See [`Item::View`].
#[derive(Clone, Debug)]
pub struct View {
    /// Documentation and comments around it.
    pub margin: Margin,
    /// Keyspace and name.
    pub name: QualifiedName,
    /// The base table, in the same keyspace.
    pub base: Name,
    /// Conditions, options and columns.
    pub block: Block<ViewMember>,
}

/// A line of a view.
#[derive(Clone, Debug)]
pub enum ViewMember {
    /// `where "day > '2026-01-01'"`
    Where(Margin, Name),
    /// `options { ... }`
    Options(Options),
    /// A column of the base table.
    Column(ViewColumn),
}

/// `clustering placed desc`, `column *`
#[derive(Clone, Debug)]
pub struct ViewColumn {
    /// Documentation and comments around it.
    pub margin: Margin,
    /// Its part in the view.
    pub role: Role,
    /// Its name in the base table, or an unquoted `*`.
    pub name: Name,
    /// `asc` or `desc`, if written.
    pub order: Option<(Order, Span)>,
}

impl ViewColumn {
    /// Does it stand for all columns of the base table?
    pub fn is_all(&self) -> bool {
        !self.name.quoted && self.name.text == "*"
    }
}

/// Which property a line sets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PropertyKind {
    /// Where the table lives.
    Home,
    /// The number under which a node stores it.
    Space,
    /// Its id, where the ecosystem's rule does not give it.
    Id,
    /// The class name of its partitioner.
    Partitioner,
}

impl PropertyKind {
    /// The keyword.
    pub fn keyword(self) -> &'static str {
        match self {
            Self::Home => "home",
            Self::Space => "space",
            Self::Id => "id",
            Self::Partitioner => "partitioner",
        }
    }
}

/// A keyword with one value.
#[derive(Clone, Debug)]
pub struct Property {
    /// Documentation and comments around it.
    pub margin: Margin,
    /// The word that it begins with.
    pub kind: PropertyKind,
    /// Where the keyword stands.
    pub keyword: Span,
    /// The value.
    pub value: Name,
}

/// `options { gc_grace = 0s }`
#[derive(Clone, Debug)]
pub struct Options {
    /// Documentation and comments around it.
    pub margin: Margin,
    /// Where the keyword stands.
    pub keyword: Span,
    /// The settings.
    pub block: Block<Setting>,
}

/// `name = value`
#[derive(Clone, Debug)]
pub struct Setting {
    /// Documentation and comments around it.
    pub margin: Margin,
    /// The option's name.
    pub name: Name,
    /// To what.
    pub value: Value,
}

/// The value of a setting.
#[derive(Clone, Debug)]
pub enum Value {
    /// A bare word.
    Word(Name),
    /// A number with its unit, as written.
    Number(Name),
    /// A text between quotes.
    Text(Name),
    /// `{ a = 1, "b" = c }`
    Map(Vec<(Name, Value)>, Span),
}

impl Value {
    /// What is written, unless it is a map.
    pub fn text(&self) -> Option<&str> {
        match self {
            Self::Word(name) | Self::Number(name) | Self::Text(name) => Some(&name.text),
            Self::Map(..) => None,
        }
    }

    /// Where it stands.
    pub fn span(&self) -> Span {
        match self {
            Self::Word(name) | Self::Number(name) | Self::Text(name) => name.span,
            Self::Map(_, span) => *span,
        }
    }
}

/// The part of a column in its table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    /// Part of the partition key.
    Partition,
    /// Part of the clustering key.
    Clustering,
    /// One value per partition.
    Static,
    /// One value per row.
    Regular,
    /// Was a static or regular column; its name and number stay taken.
    Retired,
}

impl Role {
    /// All, in the order in which a table lists them.
    pub const ALL: [Self; 5] = [
        Self::Partition,
        Self::Clustering,
        Self::Static,
        Self::Regular,
        Self::Retired,
    ];

    /// The keyword.
    pub fn keyword(self) -> &'static str {
        match self {
            Self::Partition => "partition",
            Self::Clustering => "clustering",
            Self::Static => "static",
            Self::Regular => "column",
            Self::Retired => "retired",
        }
    }

    /// Part of the primary key?
    pub fn is_key(self) -> bool {
        matches!(self, Self::Partition | Self::Clustering)
    }
}

/// Direction of a clustering column.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum Order {
    /// Smallest first.
    #[default]
    Ascending,
    /// Largest first.
    Descending,
}

/// A column of a table.
#[derive(Clone, Debug)]
pub struct Column {
    /// Documentation and comments around it.
    pub margin: Margin,
    /// The word that it begins with: its part in the table.
    pub role: Role,
    /// The column's name.
    pub name: Name,
    /// The type as written.
    pub ty: TypeExpr,
    /// `asc` or `desc`, if written.
    pub order: Option<(Order, Span)>,
    /// `@since(2)`, `@extension`, `@on_disk`, a mask, `@check("...")` and so on.
    pub attributes: Vec<Attribute>,
}

/// A type as written.
#[derive(Clone, Debug)]
pub struct TypeExpr {
    /// `list`, `uuid`, `TabletStage`
    pub name: Name,
    /// Between the angle brackets.
    pub arguments: Vec<TypeArgument>,
    /// The question mark.
    pub optional: Option<Span>,
    /// All of it, without the question mark.
    pub span: Span,
}

/// The argument between angle brackets.
#[derive(Clone, Debug)]
pub enum TypeArgument {
    /// A type.
    Type(TypeExpr),
    /// A number, as the dimensions of a vector.
    Number(Name),
}

/// A tuple or a user-defined type.
#[derive(Clone, Debug)]
pub struct Fields {
    /// Documentation and comments around it.
    pub margin: Margin,
    /// The keyspace, which a tuple has not.
    pub keyspace: Option<Name>,
    /// The type's name.
    pub name: Name,
    /// `@comment("text")`, `@security_label("text")`
    pub attributes: Vec<Attribute>,
    /// The fields.
    pub block: Block<Field>,
}

/// `host_id uuid`
#[derive(Clone, Debug)]
pub struct Field {
    /// Documentation and comments around it.
    pub margin: Margin,
    /// The field's name.
    pub name: Name,
    /// The type as written.
    pub ty: TypeExpr,
    /// `@comment("text")`, `@security_label("text")`
    pub attributes: Vec<Attribute>,
}

/// See [`Item::Enum`].
#[derive(Clone, Debug)]
pub struct Enum {
    /// Documentation and comments around it.
    pub margin: Margin,
    /// The enum's name, which is also that in Rust.
    pub name: Name,
    /// The type in which its values are stored; `text` if not written.
    pub base: Option<Name>,
    /// The values in braces.
    pub block: Block<EnumValue>,
}

/// `streaming`, `join_group0 = "join group0"`, `failed = 1`, `retired lost`
#[derive(Clone, Debug)]
pub struct EnumValue {
    /// Documentation and comments around it.
    pub margin: Margin,
    /// `retired` stands before it.
    pub retired: bool,
    /// The value's name, which is also that in Rust.
    pub name: Name,
    /// The stored value, if it is not the name.
    pub stored: Option<Value>,
}

/// See [`Item::Function`].
#[derive(Clone, Debug)]
pub struct Function {
    /// Documentation and comments around it.
    pub margin: Margin,
    /// It begins with `aggregate`.
    pub is_aggregate: bool,
    /// Keyspace and name.
    pub name: QualifiedName,
    /// The parameters, which have no names in an aggregate.
    pub parameters: Vec<(Option<Name>, TypeExpr)>,
    /// The type of a function's result, or of an aggregate's state.
    pub ty: TypeExpr,
    /// The body of a function, or the functions of an aggregate.
    pub block: Block<Setting>,
}

impl Function {
    /// The word that begins the declaration, and the word before its type.
    pub fn keywords(is_aggregate: bool) -> [&'static str; 2] {
        if is_aggregate {
            ["aggregate", "stype"]
        } else {
            ["function", "returns"]
        }
    }
}

/// See [`Item::Statement`].
#[derive(Clone, Debug)]
pub struct Statement {
    /// Documentation and comments around it.
    pub margin: Margin,
    /// Keyspace and name.
    pub name: QualifiedName,
    /// Between the parentheses.
    pub parameters: Vec<Parameter>,
    /// `@scans`, `@filters`, `@idempotent`
    pub attributes: Vec<Attribute>,
    /// What stands between the `$$`.
    pub cql: String,
    /// Where that stands.
    pub cql_span: Span,
}

/// `id`, `note? @unset`
#[derive(Clone, Debug)]
pub struct Parameter {
    /// The name of its bind markers.
    pub name: Name,
    /// A question mark follows the name.
    pub is_nullable: bool,
    /// `@unset`
    pub attributes: Vec<Attribute>,
}
