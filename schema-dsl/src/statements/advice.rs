//! The server's advice in the words of the files, which have lines where CQL has statements.
//!
//! The server gives its advice as text. The tests have a case for each phrase, and fail if it is reworded.

/// What the server says, and what to say instead. A phrase comes before those that it contains.
const PHRASES: [(&str, &str); 7] = [
    (
        "convert it with ALTER TABLE ... WITH transactional_mode = 'full'",
        "give the table `options { transactional_mode = full }`",
    ),
    (
        "use ALTER TABLE ... WITH cdc = {'enabled': true}",
        "give it `options { cdc = true }`",
    ),
    (
        "create an index USING 'sai' WITH OPTIONS = {'case_sensitive': 'false'}",
        "add a line `index NAME on COLUMN using sai { case_sensitive = false }` to the table",
    ),
    (
        "index the filtered columns USING 'sai'",
        "add a line `index NAME on COLUMN using sai` for each filtered column",
    ),
    (
        "define it with CREATE FUNCTION ... CALLED ON NULL INPUT",
        "declare it as a `function` with `called_on_null_input = true`",
    ),
    (
        "define it with CREATE FUNCTION",
        "declare it as a `function`",
    ),
    (
        "define it with CREATE AGGREGATE",
        "declare it as an `aggregate`",
    ),
];

/// A message or help of the server, with declarations in the place of its statements.
pub(super) fn for_files(text: &str) -> String {
    let text = with_index_lines(text).unwrap_or_else(|| text.to_owned());
    (PHRASES.iter()).fold(text, |text, (cql, own)| text.replace(cql, own))
}

/// None if the text advises no `CREATE INDEX`. All of its indexes are on one table.
fn with_index_lines(text: &str) -> Option<String> {
    const CREATE: &str = "CREATE INDEX ON ";
    let (before, statements) = text.split_once(CREATE)?;
    let (table, _) = statements.split_once(" (")?;
    let short_name = table.rsplit('.').next()?;
    let (mut lines, mut after) = (Vec::new(), "");
    for statement in statements.split(CREATE) {
        let (target, rest) = statement.split_once(" (")?.1.split_once(") USING 'sai'")?;
        let name = plain_name(&format!("{short_name} by {target}"));
        lines.push(format!("`index {name} on {target} using sai`"));
        after = rest;
    }
    Some(format!(
        "{}add {} to the table `{table}`{}",
        before.trim_end_matches("create an index with "),
        lines.join(" and "),
        after.replacen(", or ", ", or declare ", 1)
    ))
}

/// The words of a text as a name that an index can have.
fn plain_name(text: &str) -> String {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric());
    let name = Vec::from_iter(words.filter(|word| !word.is_empty())).join("_");
    (name.trim_start_matches(|c: char| !c.is_ascii_alphabetic())).to_ascii_lowercase()
}
