//! What users of SQL write, and how Messina does it.
//!
//! A pattern has a word for each token. `^` marks the token that the grammar refused, `a|b` is either,
//! `_` is any token, and `$` is the start or end of the text. The first pattern that matches wins.

const VIEW: &str = "write CREATE MATERIALIZED VIEW v AS SELECT ... WHERE c IS NOT NULL AND id IS NOT NULL PRIMARY KEY (c, id); every view stores its rows";
const IDS: &str =
    "use a uuid column, and insert uuid(); there are no sequences or generated columns";
const COALESCED_COLUMN: &str = "a write can use its own column only as c = coalesce(c, default) + value, or with -; for anything else, read the row with LET in a transaction";
const UNIQUE: &str = "use a unique index: create or alter the table WITH transactional_mode = 'full', then CREATE UNIQUE INDEX ON t (column)";
const FOREIGN: &str =
    "omit it, and check the other row in a transaction; there are no foreign keys";
const DEFAULT: &str = "give the value in each INSERT, such as current_timestamp() or uuid(); columns have no default values";
const INDEX: &str = "create an index by a statement of its own: CREATE INDEX ON t (column)";
const USING: &str = "write CREATE INDEX ON t (column) USING 'sai'";
const UPSERT: &str =
    "write INSERT ... IF NOT EXISTS to keep an existing row; a plain INSERT overwrites it";
const SUBQUERY: &str = "run the inner SELECT first and bind its result, or name its row with LET in a transaction; CQL has no subqueries";
const CALCULATED: &str = "compare a column itself; store a calculated value in a column of its own";
const LIMIT: &str = "write LIMIT n after the other clauses";
const INTERVAL: &str = "write a duration without INTERVAL, as in current_timestamp() - 1d";

/// Patterns and hints for CREATE, ALTER and DROP.
const DEFINITIONS: &[(&str, &str)] = &[
    (
        "$ CREATE|DROP|ALTER ^DATABASE",
        "write KEYSPACE in place of DATABASE",
    ),
    ("$ CREATE ^VIEW", VIEW),
    ("OR REPLACE ^VIEW", VIEW),
    ("$ DROP|ALTER ^VIEW", "write MATERIALIZED VIEW"),
    ("$ CREATE ^SEQUENCE", IDS),
    ("^AUTO_INCREMENT|AUTOINCREMENT|IDENTITY", IDS),
    ("^GENERATED ALWAYS|BY", IDS),
    (
        "$ CREATE ^TEMP|TEMPORARY",
        "create a normal table, and let its rows expire WITH default_time_to_live",
    ),
    (
        "^PROCEDURE",
        "use CREATE FUNCTION for a calculation, or a transaction for several writes; there are no stored procedures",
    ),
    (
        "^AS SELECT",
        "copy a definition with CREATE TABLE ... LIKE and rows with COPY TO and COPY FROM, or create a materialized view",
    ),
    (
        "RENAME TO _ ^.",
        "write the new name without a keyspace; a table stays in its keyspace",
    ),
    (
        "^RENAME TO",
        "create it again under the new name; only tables, columns and fields can be renamed",
    ),
    (
        "RENAME ^TO",
        "create it again under the new name; only tables, columns and fields can be renamed",
    ),
    ("^UNIQUE", UNIQUE),
    ("UNIQUE ^(", UNIQUE),
    ("UNIQUE KEY ^(", UNIQUE),
    ("UNIQUE ^INDEX", UNIQUE),
    ("^REFERENCES|FOREIGN", FOREIGN),
    ("FOREIGN KEY ^(", FOREIGN),
    ("MASKED ^DEFAULT", "write MASKED WITH DEFAULT"),
    ("^DEFAULT", DEFAULT),
    ("^SET DEFAULT", DEFAULT),
    (
        "CONSTRAINT _ PRIMARY KEY ^(",
        "write PRIMARY KEY (...) alone; constraints have no names",
    ),
    (
        "CHECK ^(",
        "write CHECK after the type of its column, or ALTER TABLE t ALTER age CHECK (age >= 0)",
    ),
    (
        "CHECK ( _ ^BETWEEN|IN|LIKE|IS",
        "write comparisons with AND between them, NOT NULL, or REGEXP() = 'a|b'",
    ),
    (
        "DROP ^NOT NULL",
        "write DROP CHECK, which removes all constraints of the column",
    ),
    (
        "DROP CONSTRAINT ^_",
        "write ALTER TABLE t ALTER column DROP CHECK, or DROP INDEX for a unique index",
    ),
    (
        "ADD|DROP ^PRIMARY KEY",
        "create a materialized view or another table for another key; a primary key cannot be changed",
    ),
    (",|ADD ^INDEX", INDEX),
    (", KEY ^(", INDEX),
    (", KEY _ ^(", INDEX),
    (
        "INDEX CONCURRENTLY ^_",
        "omit CONCURRENTLY; every index is built while the table takes writes",
    ),
    ("^USING BTREE|HASH|GIN|GIST", USING),
    ("USING ^BTREE|HASH|GIN|GIST", USING),
    (
        ", ^ADD|DROP",
        "write the verb once, as in ADD a int, b text; other changes need a statement each",
    ),
    (
        "^MODIFY|CHANGE _",
        "add a column of the new type; the type of a column cannot be changed",
    ),
    (
        "^CASCADE|RESTRICT",
        "omit it, and drop the materialized views of a table first",
    ),
    (
        "^ENGINE|CHARSET|COLLATE",
        "omit it; text is UTF-8, and the options of a table follow WITH",
    ),
    (
        "^UNSIGNED",
        "omit UNSIGNED, and add a constraint such as CHECK (n >= 0)",
    ),
    (
        "^WITH|WITHOUT TIME ZONE",
        "write timestamp alone, which is an instant in UTC",
    ),
    ("CHARACTER ^VARYING", "write text"),
    ("ENUM ^(", "write text CHECK REGEXP() = 'a|b'"),
    ("^[ ]", "write an array as list<text>, or as set<text>"),
    (
        "VARCHAR|CHAR|NVARCHAR ^(",
        "write text, or text CHECK LENGTH() <= n; types take no length",
    ),
];

/// Patterns and hints for all statements.
const STATEMENTS: &[(&str, &str)] = &[
    ("^ON CONFLICT|DUPLICATE", UPSERT),
    ("INSERT ^IGNORE|OR", UPSERT),
    ("$ ^REPLACE|UPSERT|MERGE", UPSERT),
    ("( ^SELECT", SUBQUERY),
    ("^( SELECT", SUBQUERY),
    ("^NOT EXISTS (", SUBQUERY),
    ("$ ^WITH", SUBQUERY),
    ("$ ^RENAME TABLE", "write ALTER TABLE t RENAME TO name"),
    (
        "^UNION|INTERSECT|EXCEPT",
        "send each SELECT by itself, and combine the rows in the application",
    ),
    (
        "( DISTINCT ^_",
        "count the rows of SELECT DISTINCT, which lists partition keys; for another column, create a materialized view with that key",
    ),
    (
        "^HAVING",
        "filter the groups in the application; CQL has no HAVING",
    ),
    (
        ") ^OVER",
        "use GROUP BY or PER PARTITION LIMIT; CQL has no window functions",
    ),
    ("CASE ^_", "use a user-defined function; CQL has no CASE"),
    ("SELECT TOP ^_", LIMIT),
    ("^FETCH FIRST|NEXT", LIMIT),
    (
        "^FOR UPDATE|SHARE",
        "read and write in one transaction, or write with a condition: UPDATE ... IF v = 1",
    ),
    (
        "^RETURNING",
        "read the row with SELECT, or generate its key in the application; CQL has no RETURNING",
    ),
    (
        "^NULLS FIRST|LAST",
        "omit it; clustering columns are never null",
    ),
    (
        "ORDER BY _ ^(",
        "order by clustering columns, or sort the rows in the application",
    ),
    (
        "^ILIKE",
        "use = with an index USING 'sai' WITH OPTIONS = {'case_sensitive': 'false'}",
    ),
    (
        "WHERE|AND ^NOT",
        "write !=, NOT IN, NOT CONTAINS or IS NOT NULL",
    ),
    (
        "NOT ^LIKE|BETWEEN",
        "filter the rows in the application; NOT goes only with IN and CONTAINS",
    ),
    ("= COALESCE ( _ , _ ) ^WHERE|,|*|/|%", COALESCED_COLUMN),
    ("COALESCE ( ^_ ,", COALESCED_COLUMN),
    ("WHERE _ ^(", CALCULATED),
    ("AND COALESCE|DATE|LENGTH|LOWER|UPPER|YEAR ^(", CALCULATED),
    (". ^*", "write * alone; a statement reads one table"),
    (
        "^CURRENT_TIMESTAMP|LOCALTIMESTAMP|SYSDATE",
        "write current_timestamp()",
    ),
    ("^CURRENT_DATE", "write current_date()"),
    ("^CURRENT_TIME", "write current_time()"),
    ("^INTERVAL", INTERVAL),
    ("INTERVAL ^_", INTERVAL),
    (
        "(|,|= ^DEFAULT",
        "omit the column, or write null; columns have no default values",
    ),
    ("^: :", "write CAST(value AS type)"),
    ("ALL ^PRIVILEGES", "write ALL PERMISSIONS"),
    (
        "$ ^SAVEPOINT|RELEASE|LOCK",
        "use a transaction, which is one statement from BEGIN TRANSACTION to COMMIT TRANSACTION",
    ),
    (
        "$ ^VACUUM|OPTIMIZE",
        "omit it; compaction frees space by itself, and nodetool compact does so at once",
    ),
];

/// The hint for a refused token. `written` gives the token so many places behind that one, or an
/// empty text where there is none.
pub(super) fn hint<'a>(
    is_definition: bool,
    written: impl Fn(isize) -> &'a str,
) -> Option<&'static str> {
    let definitions = DEFINITIONS.iter().filter(|_| is_definition);
    let mut habits = definitions.chain(STATEMENTS);
    habits
        .find(|(pattern, _)| is_match(pattern, &written))
        .map(|(_, hint)| *hint)
}

fn is_match<'a>(pattern: &str, written: &impl Fn(isize) -> &'a str) -> bool {
    let (before, after) = pattern.split_once('^').unwrap_or(("", pattern));
    let before = before.split_whitespace().rev().zip((1_isize..).map(|n| -n));
    let after = after.split_whitespace().zip(0_isize..);
    before.chain(after).all(|(words, place)| {
        let token = written(place);
        words.split('|').any(|word| match word {
            "_" => !token.is_empty(),
            "$" => token.is_empty(),
            _ => word.eq_ignore_ascii_case(token),
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_pattern_marks_one_token() {
        for (pattern, _) in DEFINITIONS.iter().chain(STATEMENTS) {
            assert_eq!(pattern.matches('^').count(), 1, "{pattern}");
        }
    }
}
