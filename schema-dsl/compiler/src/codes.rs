//! Every diagnostic code, with what `schema-dsl explain` says about it.
//!
//! Codes are stable: one is never reused for another finding.
//! `S00` text and grammar, `S01` names, `S02` tables, `S03` types, `S04` history, `S05` generated code,
//! `S06` indexes and views, `S07` clusters, `S08` functions, `S09` statements;
//! `B1` to `B4` are differences between two versions, by what they break: disk, wire, API, documents.

use std::fmt;

/// A code.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Code {
    /// `S0107`
    pub id: &'static str,
    /// One line.
    pub title: &'static str,
    /// Why it is so and what to do, with an example.
    pub explanation: &'static str,
}

impl fmt::Debug for Code {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.id)
    }
}

/// The code of that name, in whatever case.
pub fn find(id: &str) -> Option<Code> {
    ALL.iter()
        .find(|code| code.id.eq_ignore_ascii_case(id))
        .copied()
}

macro_rules! codes {
    ($($id:ident $title:literal $explanation:literal)*) => {
        $(
            #[doc = $title]
            pub const $id: Code = Code { id: stringify!($id), title: $title, explanation: $explanation };
        )*
        /// All codes, sorted.
        pub const ALL: &[Code] = &[$($id),*];
    };
}

codes! {
    B101 "DISK: the type of a column changed"
        "Stored values would be decoded as the wrong type.\n\
         Retire the column and add one with a different name; a migration copies what is still needed."
    B102 "DISK: the primary key columns or their order changed"
        "Rows are stored under the bytes of their key, so every stored row would be lost to readers.\n\
         Declare a new table with the new key, copy, and retire the old one."
    B103 "DISK: the order of a clustering column changed"
        "Descending columns are stored with inverted bytes; existing rows would be out of order.\n\
         Declare a new table, copy, and retire the old one."
    B104 "DISK: the home of the table changed"
        "Existing rows are stored in the old home, where the new one does not look.\n\
         Declare a new table in the new home, copy, and retire the old one."
    B105 "DISK: the id of the table changed"
        "Stored rows and log frames name their table by its id.\n\
         Specify the old id: `id ...`."
    B106 "DISK: the kind of a column changed"
        "A static column is stored once per partition, a regular one once per row, a key column in the key.\n\
         Retire the column and add one with a different name."
    B107 "DISK: a value of an enum is stored differently"
        "Rows that hold the old form would become unreadable.\n\
         Keep the stored form: rename with `new_name = \"old text\"`, and keep an unused value as `retired name`."
    B108 "DISK: a column was removed"
        "Its name and number could be reused, and old data would reappear with a different meaning.\n\
         Keep a line `retired name type`; retiring a column breaks its clients, so that change needs `--level disk`."
    B109 "DISK: a table was removed"
        "Its name and id could be reused, and old rows would reappear with a different meaning.\n\
         Keep a line `retired table keyspace.name`; retiring a table breaks its clients, so that change needs `--level disk`."
    B110 "DISK: the fields of a tuple or type have changed"
        "Fields are stored by position: only a new optional field of a user-defined type, at the end, is safe.\n\
         Declare a new tuple, and a new column that uses it."
    B111 "DISK: the partitioner of the table changed"
        "The partitioner determines the token of each partition.\n\
         Declare a new table, copy, and retire the old one."
    B112 "DISK: the number of a column has changed"
        "Values are stored under the number of their column. Numbers follow the order of the text, older versions\n\
         first; so a column in the middle without `@since` renumbers those after it.\n\
         Put new columns at the end, or give them `@since(n)`."
    B113 "DISK: a retired name is reused"
        "Data with the old meaning may still be stored.\n\
         Choose another name and keep the `retired` line."
    B114 "DISK: the space of the table changed"
        "The space number is the storage prefix of the rows.\n\
         Specify the old number: `space ...`."
    B115 "DISK: a keyspace changed how it stores its rows"
        "`consistency` and the choice between tablets and vnodes are fixed when a keyspace is created.\n\
         Declare a new keyspace, and copy the rows."
    B116 "DISK: the transactional mode of the table changed"
        "A strongly consistent table cannot become eventually consistent again.\n\
         Declare a new table, and copy the rows."
    B201 "WIRE: a table was removed"
        "Drivers and operators query it by name.\n\
         Keep it until no client uses it; then retire it, and check that change with `--level disk`."
    B202 "WIRE: a column was removed"
        "`SELECT` of that column fails from now on, even if it was optional. The files cannot tell whether a client uses it.\n\
         Keep it until no client uses it; then retire it, and check that change with `--level disk`."
    B204 "WIRE: a user-defined type was removed or renamed"
        "Drivers read it from `system_schema.types`.\n\
         Keep it."
    B205 "WIRE: a column reads as null"
        "`SELECT` is served from memory, where a column with `@on_disk` has no values.\n\
         Remove the `@on_disk`, or raise the level if no external client reads the column."
    B206 "WIRE: an index was removed or changed"
        "Queries that it served fail without `ALLOW FILTERING`, or match other rows.\n\
         Keep it until no query needs it; add a changed index under a new name."
    B207 "WIRE: a view was removed or changed"
        "Queries name the view, its key and its columns, and lack rows or fail until a changed view is built again.\n\
         Keep it until no query reads it; add a changed view under a new name."
    B208 "WIRE: the mask of a column changed"
        "Roles without `UNMASK` read other values, and need `SELECT_MASKED` to filter by a masked column.\n\
         Keep the mask, or raise the level once the permissions of all clients fit."
    B209 "WIRE: a column has a new constraint, or expires its rows"
        "Writes that succeeded can fail, or rows that clients expect can be deleted.\n\
         Remove the attribute, or raise the level once all clients are ready for it."
    B210 "WIRE: a function or aggregate was removed, or has other types"
        "Queries that call it fail, or get values of another type.\n\
         Keep it until no query calls it; add a changed one under a new name."
    B211 "WIRE: a table is no longer writable"
        "The statements that operators and tools use to write to it fail from now on.\n\
         Keep the `@writable`, or raise the level if no external client writes to the table."
    B212 "WIRE: a change loses data or weakens a guarantee"
        "`plan` marks it as destructive, and `apply` makes it only with `--allow-destructive`.\n\
         Undo the change, or raise the level once clients and operators are ready for it."
    B213 "WIRE: a table or column was renamed"
        "Its data stays, but statements that use the former name fail.\n\
         Deploy the clients together with the rename, and check with `--level disk`."
    B214 "WIRE: a declared or generated statement breaks"
        "Applications that were built from the older files still run it. With the new schema it fails, takes or returns\n\
         other types, begins to scan or filter, or is no longer idempotent.\n\
         Deploy applications that no longer need it first, and change the schema afterwards."
    B301 "API: an optional value has become mandatory"
        "Old rows lack it, so reading them becomes a data error; code that passes `Option` no longer compiles.\n\
         Keep the `?`."
    B302 "API: a mandatory value is now optional"
        "Code that uses the value no longer compiles.\n\
         Change the callers in the same commit; this fails only with `--level api`, `--level doc` or `--frozen`."
    B303 "API: an enum value was removed"
        "Code that names it no longer compiles, and stored rows that hold it are data errors.\n\
         Keep a line `retired value`, and be sure that no row holds it."
    B304 "API: a tuple, enum or field was renamed"
        "Code that names it no longer compiles; stored data is unaffected.\n\
         Change the callers in the same commit; this fails only with `--level api`, `--level doc` or `--frozen`."
    B305 "API: a new column is mandatory"
        "Rows written before lack it, so reading them is a data error.\n\
         Add it with `?`."
    B306 "API: a new column changes a frozen struct"
        "With `--frozen`: code that builds or destructures the generated struct no longer compiles.\n\
         Mark the column `@extension`, which puts it into the structs of the module `extended`."
    B307 "API: a new field changes a frozen struct"
        "With `--frozen`: code that builds or destructures the generated struct no longer compiles.\n\
         Declare a new type, and an `@extension` column that uses it."
    B308 "API: a new value changes a frozen enum"
        "With `--frozen`: a `match` without `_` no longer compiles, and the length of `ALL` changes.\n\
         Declare a new enum, and an `@extension` column that uses it."
    B309 "API: frozen code changed"
        "With `--frozen`: the generated types and functions of a release keep their names, fields and order.\n\
         Restore the declaration, and put what is new into an `@extension` column or a new table."
    B310 "API: a statement was removed, or has other parameters or results"
        "Code that calls its generated function must change, or may no longer repeat it.\n\
         Change the callers in the same commit; this fails only with `--level api`, `--level doc` or `--frozen`."
    B401 "DOC: documentation was removed"
        "It also disappears from `system_schema.tables.comment`.\n\
         Restore it, or replace it."
    S0001 "unexpected character"
        "The language has words, numbers, quoted strings, `{ } ( ) < > , = ? : . @ *`, comments with `//` and\n\
         documentation with `///`. There are no semicolons."
    S0002 "unterminated string"
        "A string must end on the line where it starts. To include a quote, double it: \"say \"\"hello\"\"\"."
    S0003 "syntax error"
        "Each column and property goes on its own line:\n\
         \x20   partition  id   uuid\n\
         \x20   column     name text?   /// documentation"
    S0004 "an unknown item"
        "A file holds `table`, `view`, `tuple`, `enum`, `type`, `function`, `aggregate`, `statement`, `keyspace`\n\
         and `retired table`."
    S0005 "an unknown table member"
        "Table members start with `home`, `id`, `partitioner`, `options`, `partition`, `clustering`, `static`,\n\
         `column`, `retired` or `index`; those of a view with `where`, `options`, `partition`, `clustering` or `column`."
    S0006 "braces do not match"
        "Every block is closed by `}` on its own line, and every `}` closes a block."
    S0007 "dangling doc comment"
        "`///` documents what follows it, or what precedes it on its line.\n\
         For anything else, use a comment: `//`."
    S0008 "an invalid unquoted name"
        "CQL folds unquoted names to lower case. Use lower case, or quote the name: `partition \"IndexInfo\" text`."
    S0009 "a file cannot be read"
        "Pass files or directories; directories are searched recursively for `*.tables`."
    S0010 "nested too deeply"
        "Types and maps nest to a fixed depth. A tuple gives an inner part a name."
    S0101 "a table is declared twice"
        "A table is declared in one place, in one of the files that are compiled together."
    S0102 "a type is declared twice"
        "Tuples and enums share one namespace across all files; user-defined types have one per keyspace."
    S0103 "a column is declared twice"
        "The names of columns are unique in their table."
    S0104 "a field is declared twice"
        "The names of fields are unique in their tuple or type."
    S0105 "a property is set twice"
        "`home`, `id`, `partitioner`, each option and `@since` may appear only once."
    S0106 "a keyspace is declared twice"
        "A keyspace is declared in one place, in one of the files that are compiled together."
    S0107 "an enum stores two values in the same way"
        "Each value needs a unique stored form, including retired values:\n\
         \x20   enum Stage : text { streaming, cleanup, retired lost }"
    S0108 "two names collide in Rust"
        "Generated code writes fields and functions in snake case, types and values in camel case;\n\
         names that differ only in that cannot both be generated. In an application's keyspace, only `rust` refuses them."
    S0109 "two tables have the same id"
        "Ids are derived from keyspace and name unless specified; stored rows name their table by its id."
    S0110 "the name of a built-in CQL type"
        "A declared type cannot be called `uuid`, `list` and so on."
    S0111 "an unknown keyspace"
        "As soon as one keyspace is declared, all must be, so that a typo is found:\n\
         \x20   keyspace shop { replication = { class = \"NetworkTopologyStrategy\", dc1 = 3 } }"
    S0112 "a name is empty or too long"
        "Names of keyspaces have at most 48 bytes; those of tables, views, indexes and types 222, or 48 in system keyspaces."
    S0113 "the name of a tuple or enum"
        "Tuples and enums are written as in Rust: `TabletStage`. User-defined types follow CQL naming."
    S0201 "no partition key"
        "The partition key decides where a row lives:\n\
         \x20   partition id uuid"
    S0202 "no home"
        "`home` says where a table lives and who may write it, and becomes a type in generated code:\n\
         `local`, `shard_local`, `group0`, `distributed`, `virtual`.\n\
         The tables of an application need none, once its keyspace is declared: `keyspace shop { replication = 3 }`."
    S0203 "a virtual table has no storage"
        "Its rows are generated on read; TTLs, caching and compaction have no effect."
    S0205 "static without clustering"
        "A static value is shared by the rows of a partition; without clustering columns there is one row."
    S0206 "an unknown home"
        "Homes are `local`, `shard_local`, `group0`, `distributed`, `virtual`."
    S0207 "an unknown option"
        "Options are CQL's table properties, with shorter names and units: `options { gc_grace = 10d }`."
    S0208 "the value of an option"
        "Durations have a unit (`s`, `m`, `h`, `d`), caching is `all`, `keys`, `rows`, `none` or a map, strings are quoted."
    S0209 "an optional key"
        "A row without a value for a key column cannot exist."
    S0210 "a type that cannot be a key"
        "Keys are compared byte by byte, whole: collections must be frozen, counters and durations cannot be keys."
    S0211 "a sort order outside the clustering key"
        "`asc` and `desc` are only allowed after clustering columns."
    S0213 "an optional non-frozen collection"
        "A collection that is not frozen is stored as its elements: without any it is empty, never absent."
    S0214 "no documentation"
        "Doc comments (`///`) before a declaration appear in rustdoc, the Markdown pages and the comment of the table."
    S0215 "counters mixed with other columns"
        "Either all non-key columns of a table are counters, or none is."
    S0216 "too many columns"
        "Columns have 16-bit numbers, which are never reused."
    S0217 "`@on_disk` where it has no effect"
        "A node caches tables with `home local` in memory, in addition to storing them on disk.\n\
         `@on_disk` excludes a large, rarely needed column from that cache; it reads as null:\n\
         \x20   column data blob @on_disk"
    S0218 "an unknown partitioner"
        "Partitioners are written with their package:\n\
         \x20   partitioner \"com.scylladb.dht.FixedShardPartitioner\""
    S0219 "a key without a shard"
        "`com.scylladb.dht.FixedShardPartitioner` places a partition on the shard named in its key:\n\
         \x20   partition shard smallint\n\
         \x20   partition id    uuid"
    S0220 "an invalid mask"
        "Masks are CQL's functions without their first argument: `@mask_default`, `@mask_null`, `@mask_replace(value)`,\n\
         `@mask_inner(begin, end)` and `@mask_outer(begin, end)` for text, `@mask_hash` for blobs.\n\
         `@mask(name, arguments)` calls a function of the files, which takes and returns the type of the column."
    S0221 "a value that a cluster refuses or ignores"
        "Code and documents can be generated with it, so it is a warning. `plan` and `apply` refuse it."
    S0222 "an invalid `@extension`"
        "`@extension` keeps a static or regular column out of the generated `Row` and `Static`. Code that writes\n\
         those gives it no value, so it must be optional, a counter, or a collection or type that is not frozen:\n\
         \x20   column note text? @extension"
    S0223 "an invalid constraint"
        "`@check` takes what CQL writes behind `CHECK`. A collection must be frozen, and a key needs no `NOT NULL`:\n\
         \x20   column name text @check(\"NOT NULL AND LENGTH() <= 80\")"
    S0224 "an invalid `@ttl`"
        "One regular column of a table can say when its row expires: a `timestamp`, or seconds as `bigint` or `int`."
    S0225 "an invalid comment or security label"
        "`@comment` takes 1 to 128 characters, and `@security_label` 1 to 48. They apply to keyspaces, user-defined\n\
         types, their fields, and columns. A table takes a label; its comment is its `///` documentation."
    S0226 "an invalid `@writable`"
        "`@writable` lets superusers write to a system table whose home is `local`, `group0` or `virtual`:\n\
         \x20   table system.config @writable { ... }"
    S0227 "an invalid `@companion`"
        "`@companion` declares a row that replicas store in the companion space of each table, such as the Paxos state.\n\
         Its home is `shard_local`, and it has no `space` of its own."
    S0228 "an invalid `@renamed_from`"
        "`@renamed_from` lists the former names of an application's table or column, so that `apply` renames it:\n\
         \x20   column email text? @renamed_from(mail)\n\
         Nothing else in the files may have or claim such a name, since a plan could not tell whether the rename is done.\n\
         To swap or reuse names, apply one rename at a time, and remove its attribute before the next."
    S0301 "an unknown type"
        "Valid types are those of CQL, and the tuples, enums and user-defined types of all files that are compiled together."
    S0302 "wrong type arguments"
        "`list<a>`, `set<a>`, `map<k, v>`, `tuple<a, b>`, `vector<float, 3>`, `frozen<...>` around a collection,\n\
         tuple or user-defined type."
    S0303 "a collection inside another must be frozen"
        "Only the outermost collection can be stored as cells: `list<frozen<set<int>>>`."
    S0304 "a recursive type"
        "Its values would be infinitely large."
    S0305 "a counter or duration in the wrong place"
        "Counters must be top-level columns; durations are not ordered."
    S0306 "the dimensions of a vector"
        "A vector has from 1 to 65535 dimensions."
    S0307 "a user-defined type of another keyspace"
        "CQL resolves types in the keyspace of the table."
    S0308 "how an enum is stored"
        "As `text`, `ascii`, `tinyint`, `smallint`, `int` or `bigint`."
    S0309 "an empty enum, tuple or type"
        "An enum has at least one value, a tuple or type at least one field."
    S0310 "what a value of an enum stores"
        "Text enums store the name, or the string after `=`; number enums need a number:\n\
         \x20   enum Stage : int { initial = 0, failed = 1 }"
    S0311 "a number out of range"
        "The number of an enum value must fit into the type in which the enum is stored."
    S0312 "an unused tuple or enum"
        "Nothing refers to it."
    S0313 "an optional nested value"
        "Only columns and the fields of tuples and types can be absent."
    S0401 "an invalid version"
        "`@since(n)` names the version that introduced something; versions count from 1."
    S0402 "an unknown attribute"
        "Attributes are `@since(n)`, `@renamed_from`, `@comment` and `@security_label`, `@writable` and `@companion` for tables,\n\
         and `@extension`, `@on_disk`, `@check`, `@ttl` and masks such as `@mask_default` for columns.\n\
         A statement takes `@scans`, `@filters` and `@idempotent`, and its parameters take `@unset`."
    S0403 "the name of a retired column"
        "A retired name stays reserved: old nodes, backups and files still use it with its old meaning."
    S0405 "the name of a retired table"
        "A retired name stays reserved, as does the id derived from it."
    S0406 "a key column added later"
        "Stored rows use the primary key that their table was created with."
    S0407 "an invalid id"
        "An id is a UUID: `id 7ad54392-bcdd-35a6-8417-4e047860b377`."
    S0408 "older than its table"
        "A column cannot be introduced in an earlier version than its table."
    S0410 "an invalid space"
        "A space is the number under which a node stores a table: `space 7`."
    S0411 "a space that is already in use"
        "Two tables under one number would read each other's rows. Numbers of retired tables stay reserved, too:\n\
         give a new table the next unused number."
    S0501 "a column for which no code is generated"
        "Accessors are generated for all types but sets and maps whose keys have no total order in Rust\n\
         (floating point, duration, decimal, varint). With `--driver`, only tuples of more than 12 fields are left out."
    S0503 "something that generated code ignores"
        "Generated code knows `gc_grace`, `default_ttl`, `caching` and `comment`, but no other option, index, view, mask,\n\
         constraint or TTL column."
    S0504 "a name that generated code cannot have"
        "`generate` spells each name in the style of its language, so `userId` and `user_id` become the same name,\n\
         and a name without a letter or digit becomes none. Rename one, or use `AS` in a statement."
    S0505 "a type that a driver cannot carry"
        "`generate` refuses a type whose values the driver of that language would change or could not read.\n\
         Choose another type, or leave the file with that table out of the command."
    S0601 "an unknown column or table"
        "An index names a column of its table; a view names a table of its keyspace, and columns of that table."
    S0602 "an index is declared twice"
        "The names of indexes are unique in their keyspace, and CQL refuses a second index that equals the first."
    S0603 "something that cannot be indexed"
        "An index covers one column: `index by_tag on tags`. For a map, choose `keys(m)`, `values(m)` or `entries(m)`;\n\
         for a frozen collection, `full(c)`. Counters, durations and a sole partition key column cannot be indexed.\n\
         A `unique` index needs a strongly consistent table without a `default_ttl`."
    S0604 "the class of an index"
        "Classes are `sai`, `sasi` and `vector_index`, and only they and `unique` have options:\n\
         \x20   index by_name on name using sai { case_sensitive = false }"
    S0605 "something that a view cannot have"
        "A view has no static columns or counters, and its table has a `gc_grace` above 0."
    S0606 "the key of a view"
        "The key of a view has all key columns of its table, in any order, and at most one other column."
    S0607 "the conditions of a view"
        "`where` takes CQL conditions on the key columns of the table; `IS NOT NULL` is implied for the view's key:\n\
         \x20   where \"day > '2026-01-01'\""
    S0701 "something that cannot be applied to a cluster"
        "`plan` and `apply` manage the keyspaces that the files declare, which must be those of an application:\n\
         \x20   keyspace shop { replication = 3 }"
    S0702 "a statement that the cluster would refuse"
        "`plan` and `apply` first run all statements on a copy of the cluster's schema, with the code of the server.\n\
         The message is the server's. No order of the statements avoids it, so nothing is changed."
    S0703 "a statement that Messina would refuse"
        "Cassandra has things that Messina lacks, such as index classes of plugins, so this is only a warning.\n\
         `apply` sends the statement, and stops if Cassandra refuses it too."
    S0704 "a declaration that the cluster would store differently"
        "After the plan, the cluster would still differ from the files, and each run would repeat a statement.\n\
         Write the declaration as the message shows it."
    S0801 "an invalid function or aggregate"
        "A function needs a `body`, and an aggregate an `sfunc` of the files, which takes the state and its arguments:\n\
         \x20   function shop.plus(sum int, n int) returns int { body = $$return sum + n;$$ }\n\
         \x20   aggregate shop.total(int) stype int { sfunc = plus, initcond = 0 }"
    S0802 "a function or parameter is declared twice"
        "Functions and aggregates of one name must differ in the types of their parameters."
    S0901 "a statement or parameter is declared twice"
        "The names of statements are unique in their keyspace, and those of parameters in their statement."
    S0902 "a statement that cannot be prepared"
        "The CQL of a statement is parsed and planned against the files with the code of the server, and the message is\n\
         the server's. It is one SELECT, INSERT, UPDATE, DELETE, BATCH or TRANSACTION on tables of the files:\n\
         \x20   statement shop.user(id) $$ SELECT name FROM users WHERE id = :id $$\n\
         A literal for a column of an enum must be one of its values."
    S0903 "the parameters of a statement"
        "The parentheses list each `:name` of the CQL, and all markers of one name have one type.\n\
         `note?` may be null, and `note @unset` may be left unset, where the server and the column allow it."
    S0904 "a statement that scans or filters"
        "Its cost grows with the table and not with its result, so it must say so: `@scans` if neither a partition key\n\
         nor an index narrows it, and `@filters` if it reads rows in order to test them."
    S0905 "two result columns of one name"
        "Generated code has a field for each column of a result. Rename one with `AS`."
    S0906 "a transaction that does not return the outcome of its condition"
        "Its caller cannot tell whether it has written. Select `[applied]`, or `[branch]` if it has an ELSE."
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn codes_are_sorted_and_found() {
        assert!(ALL.is_sorted_by(|a, b| a.id < b.id));
        assert_eq!(find("s0107"), Some(S0107));
        assert_eq!(find("S9999"), None);
    }
}
