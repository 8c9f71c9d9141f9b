//! Keeps passwords out of the statements and error messages that operators read.
//!
//! Literals are gone from a normalized statement. But in a text that does not parse anything may be a password, and an error
//! message may quote a literal or a bound value.

/// The statement is about a role if it has one of these words, whatever is misspelled around it.
const ROLE_WORDS: [&str; 2] = ["role", "user"];

/// A password follows these in cqlsh's LOGIN and in the statements of other databases.
const LOGIN_WORDS: [&str; 2] = ["login", "identified"];

const DATA_VERBS: [&str; 4] = ["select", "insert", "update", "delete"];

/// Parts of the names under which passwords are stored.
const PASSWORD_MARKS: [&str; 4] = ["passw", "pwd", "secret", "salted"];

fn mentions_password(text: &str) -> bool {
    let text = text.to_ascii_lowercase();
    PASSWORD_MARKS.iter().any(|mark| text.contains(mark))
}

fn is_one_of(word: &str, words: &[&str]) -> bool {
    words.iter().any(|one| word.eq_ignore_ascii_case(one))
}

/// Whether it is a single read or write, in which `role`, `user` and `login` are only the names of columns or tables.
fn is_about_data(text: &str) -> bool {
    let verb = text.split_whitespace().next().unwrap_or_default();
    is_one_of(verb, &DATA_VERBS) && !text.trim_end_matches(';').contains([';', '\n'])
}

/// Cuts a text that does not parse behind the first word that a password may follow. Returns `None` if all of it may be shown.
pub(super) fn cut_unparsed(text: &str) -> Option<&str> {
    let is_separator = |letter: char| !letter.is_ascii_alphanumeric() && letter != '_';
    let (mut start, is_about_data) = (0, is_about_data(text));
    for piece in text.split_inclusive(is_separator) {
        let word = piece.trim_end_matches(is_separator);
        let is_role = is_one_of(word, &ROLE_WORDS) || is_one_of(word, &LOGIN_WORDS);
        if is_role && !is_about_data || mentions_password(word) {
            let is_unparsed = cql_syntax::parse_statement(text).is_err();
            return text.get(..start + word.len()).filter(|_| is_unparsed);
        }
        start += piece.len();
    }
    None
}

/// Whether the errors of a normalized statement may quote a password.
pub(super) fn may_have_password(statement: &str) -> bool {
    let mut words = statement.split(' ').take(4);
    mentions_password(statement)
        || !is_about_data(statement) && words.any(|word| is_one_of(word, &ROLE_WORDS))
}

/// An error message, which ends before its first quotation if that may be a password.
pub(super) fn message(text: &str, may_have_password: bool) -> String {
    const BYTES_MAX: usize = 512;
    let (text, code) = text
        .rfind(" [errors#")
        .filter(|at| text.len() - at < 64)
        .map_or((text, ""), |at| text.split_at(at));
    let (mut kept, _) = text.split_at(text.floor_char_boundary(BYTES_MAX));
    if may_have_password || mentions_password(text) {
        let quotes = ['\'', '"', '`', '$', '(', '{', '['];
        let mut quotes = kept.match_indices(quotes).map(|(at, _)| kept.split_at(at));
        // The apostrophe of "doesn't" opens no quotation.
        let first =
            quotes.find(|(before, rest)| !(before.ends_with('n') && rest.starts_with("'t ")));
        kept = first.map_or(kept, |(before, _)| before);
    }
    if kept.len() < text.len() {
        format!("{} ...{code}", kept.trim_end())
    } else {
        format!("{text}{code}")
    }
}
