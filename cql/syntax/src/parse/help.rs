//! Hints for text that is not valid CQL: misspelt words, reserved words, habits from SQL.

use cql_suggest::did_you_mean;

use super::sql_habits;
use super::tokens::{Expected, VALUE};
use crate::keyword::Keyword;
use crate::secret::is_password;
use crate::token::{Symbol, Token, TokenKind};

/// The token that does not fit, among its neighbours.
pub(super) struct TokenContext<'a> {
    text: &'a str,
    tokens: &'a [Token],
    at: usize,
    found: Token,
}

impl<'a> TokenContext<'a> {
    /// `found` is one of `tokens`, all of `text`.
    pub(super) fn new(text: &'a str, tokens: &'a [Token], found: Token) -> Self {
        let at = tokens.partition_point(|token| token.span.start < found.span.start);
        Self {
            text,
            tokens,
            at,
            found,
        }
    }

    /// Whether the token is a password, which no message may show.
    pub(super) fn is_secret(&self) -> bool {
        is_password(self.tokens, self.at)
    }

    /// The token `n` before (negative) or behind this one.
    fn token(&self, n: isize) -> Option<Token> {
        let index = self.at.checked_add_signed(n)?;
        self.tokens.get(index).copied()
    }

    /// That token as it was written; empty where there is none.
    fn written(&self, n: isize) -> &'a str {
        self.token(n).map_or("", |token| token.span.text(self.text))
    }

    /// Whether the token is this word, in any case.
    fn is(&self, n: isize, word: &str) -> bool {
        self.written(n).eq_ignore_ascii_case(word)
    }

    fn keyword(&self, n: isize) -> Option<Keyword> {
        match self.token(n)?.kind {
            TokenKind::Word(keyword) => keyword,
            _ => None,
        }
    }

    fn starts_with(&self, verb: Keyword) -> bool {
        let first = self.tokens.first().map(|token| token.kind);
        first == Some(TokenKind::Word(Some(verb)))
    }

    /// Whether the statement ends at the token.
    fn is_over(&self) -> bool {
        self.is(0, ";") || self.found.kind == TokenKind::End
    }

    /// Whether the statement defines something: then words stand where names of columns do.
    fn defines(&self) -> bool {
        self.starts_with(Keyword::Create) || self.starts_with(Keyword::Alter)
    }
}

/// A hint for the token, which stands where `expected` should.
pub(super) fn help(around: &TokenContext<'_>, expected: &[Expected]) -> Option<String> {
    transaction_hint(around, expected)
        .or_else(|| changes_hint(around))
        .or_else(|| function_hint(around, expected))
        .or_else(|| constraint_hint(around, expected))
        .or_else(|| {
            let is_definition = around.defines() || around.starts_with(Keyword::Drop);
            sql_habits::hint(is_definition, |n| around.written(n))
        })
        .map(str::to_owned)
        .or_else(|| sql_dialect_hint(around, expected))
        .or_else(|| near_word(around, expected))
        .or_else(|| wrong_kind(around, expected))
        .or_else(|| near_word_before(around, expected))
}

fn changes_hint(around: &TokenContext<'_>) -> Option<&'static str> {
    let is_call = around.is(-2, "FROM") && around.is(-1, "CHANGES") && around.is(0, "(");
    is_call.then_some("only a SELECT statement can read CHANGES; name the table itself")
}

fn function_hint(around: &TokenContext<'_>, expected: &[Expected]) -> Option<&'static str> {
    if around.is(-1, "RETURNS") && expected.contains(&Expected::Keyword(Keyword::Null)) {
        Some(
            "write RETURNS NULL ON NULL INPUT or CALLED ON NULL INPUT, and then RETURNS with the type",
        )
    } else if around.defines() && (around.is(0, "FINALFUNC") || around.is(0, "REDUCEFUNC")) {
        Some("the order is SFUNC, STYPE, REDUCEFUNC, FINALFUNC, INITCOND")
    } else {
        None
    }
}

/// What users of SQL's constraints write.
fn constraint_hint(around: &TokenContext<'_>, expected: &[Expected]) -> Option<&'static str> {
    let mut before = around.tokens.iter().take(around.at);
    let is_check = |token: &Token| token.kind == TokenKind::Word(Some(Keyword::Check));
    if !around.defines() {
        None
    } else if around.is(1, "NOT")
        && around.is(2, "NULL")
        && (around.is(0, "SET") || around.is(-2, "CHECK"))
    {
        Some("write CHECK NOT NULL")
    } else if around.is(0, "OR") && before.any(is_check) {
        Some("constraints can be joined only by AND")
    } else if (around.is(-3, "CHECK") || (around.is(-4, "CHECK") && around.is(-3, "(")))
        && !around.is(-1, "(")
        && expected.contains(&Expected::Kind(VALUE))
    {
        Some("a constraint compares its own column with a constant")
    } else {
        None
    }
}

fn keywords(expected: &[Expected]) -> impl Iterator<Item = &'static str> {
    expected.iter().filter_map(|item| match item {
        Expected::Keyword(keyword) => Some(keyword.word()),
        Expected::Name(_) | Expected::Same(_) | Expected::Symbol(_) | Expected::Kind(_) => None,
    })
}

fn expects_name(expected: &[Expected]) -> bool {
    let is_name = |item: &Expected| matches!(item, Expected::Name(_));
    expected.iter().any(is_name)
}

/// What users of interactive transactions and stored procedures write.
fn transaction_hint(around: &TokenContext<'_>, expected: &[Expected]) -> Option<&'static str> {
    let expects = |keyword| expected.contains(&Expected::Keyword(keyword));
    let is_interactive = match around.at {
        0 => ["COMMIT", "ROLLBACK", "START"]
            .iter()
            .any(|verb| around.is(0, verb)),
        1 => around.is(-1, "BEGIN") && (around.is_over() || around.is(0, "WORK")),
        2 => around.is_over() && expects(Keyword::Let),
        _ => false,
    };
    if is_interactive {
        return Some(
            "a transaction is one statement, from BEGIN TRANSACTION to COMMIT TRANSACTION",
        );
    }
    let is_transaction = around.tokens.windows(2).take(3).any(|pair| {
        let words = [Keyword::Begin, Keyword::Transaction].map(|word| TokenKind::Word(Some(word)));
        pair.iter().map(|token| token.kind).eq(words)
    });
    if !is_transaction {
        None
    } else if around.is(0, "OR") && expects(Keyword::Then) {
        Some("a condition has no OR; write an ELSE IF for each case")
    } else if ["ELSIF", "ELSEIF", "ELIF"]
        .iter()
        .any(|word| around.is(0, word))
    {
        Some("write ELSE IF")
    } else if around.is(0, "ELSE") {
        Some("ELSE belongs between IF ... THEN and END IF, behind each ELSE IF")
    } else if around.is(0, "IF") && around.is(-1, "END") {
        Some("one END IF closes the IF with all its ELSE IFs")
    } else if around.is(0, ";") && around.is(-2, "END") && around.is(-1, "IF") {
        Some("remove the semicolon after END IF")
    } else if around.is(1, ".") && expected.contains(&Expected::Kind(VALUE)) {
        Some("a reference cannot be used in WHERE, or as the key of an element")
    } else if (expects(Keyword::Commit) || expects(Keyword::End))
        && ["LET", "SELECT", "IF"]
            .iter()
            .any(|word| around.is(0, word))
    {
        Some("a transaction has its LETs first, then one SELECT, then one IF, then other writes")
    } else {
        None
    }
}

/// What other databases write, and what CQL writes instead.
fn sql_dialect_hint(around: &TokenContext<'_>, expected: &[Expected]) -> Option<String> {
    let expects = |keyword| expected.contains(&Expected::Keyword(keyword));
    if around.at == 0 && around.is(0, "SHOW") {
        let objects = match around.written(1).to_ascii_uppercase().as_str() {
            "TABLES" => " TABLES",
            "DATABASES" | "SCHEMAS" | "KEYSPACES" => " KEYSPACES",
            "ROLES" | "USERS" => return Some("did you mean LIST ROLES?".to_owned()),
            _ => "",
        };
        return Some(format!("did you mean DESCRIBE{objects}?"));
    }
    let fixed = if around.is(0, "=") && around.is(-1, "=") {
        "use a single = for equality"
    } else if around.is(0, "OR") && (expects(Keyword::And) || around.is(-4, "(")) {
        "use IN for several values of one column, or separate statements; CQL has no OR"
    } else if around.starts_with(Keyword::Select) && around.is_over() && expects(Keyword::From) {
        "name a table with FROM; to compute a value without a table, add FROM system.local"
    } else if around.is(0, "SELECT") && (expects(Keyword::Values) || expects(Keyword::Json)) {
        "copy rows with COPY TO and COPY FROM, or keep a copy in a materialized view; CQL has no INSERT ... SELECT"
    } else if around.is(0, "<>")
        && ["LIST", "SET", "MAP", "TUPLE", "FROZEN", "VECTOR"]
            .iter()
            .any(|ty| around.is(-1, ty))
    {
        "name the types between < and >, as in list<text>"
    } else if expects(Keyword::Where) && joins(around) {
        "read each table by itself, or store together what is read together; CQL has no joins"
    } else if expects(Keyword::Where) && is_table_alias(around) {
        "omit the alias, and name columns without it; a statement reads one table"
    } else if around.is(0, "OFFSET") || (around.is(0, ",") && around.is(-2, "LIMIT")) {
        "use the driver's paging, or restrict the key to what follows the last row; CQL has no OFFSET"
    } else if around.is(0, "VALUES") && (around.is(-2, "INTO") || around.is(-4, "INTO")) {
        "name the columns: INSERT INTO t (a, b) VALUES (...)"
    } else if around.is(-1, "=")
        && around.is(-2, around.written(0))
        && ["*", "/", "%"].iter().any(|sign| around.is(1, sign))
    {
        "an UPDATE can only add to a column or subtract from it"
    } else if around.is(0, "*") && around.is(-1, "DELETE") {
        "use DELETE FROM to delete rows"
    } else if around.at == 1
        && expects(Keyword::Modify)
        && ["INSERT", "UPDATE", "DELETE", "TRUNCATE"]
            .iter()
            .any(|verb| around.is(0, verb))
    {
        "the permission for all writes is MODIFY"
    } else if around.is(-1, "LIST") && around.is(0, "PERMISSIONS") {
        "did you mean LIST ALL PERMISSIONS?"
    } else if around.is(-2, "LIST") && around.is(0, "LEVELS") {
        "did you mean LIST ALL SERVICE LEVELS?"
    } else if around.is(1, "LARGE_DATA_GUARDRAILS") && around.is(0, "BYPASS") {
        "only a DELETE outside of batches and transactions can bypass the guardrails"
    } else if around.is(-2, "GENERATED") && around.is(-1, "ROLE") {
        "the server chooses a new name for a generated role; only WITH can follow"
    } else if around.defines()
        && around.is(-1, "(")
        && ["LENGTH", "OCTET_LENGTH", "REGEXP", "JSON"]
            .iter()
            .any(|function| around.is(-2, function))
        && expected.contains(&Expected::Kind(VALUE))
    {
        "the function of a constraint takes no column: CHECK LENGTH() < 10"
    } else if around.defines() {
        return sql_ddl_hint(around, expected);
    } else {
        return None;
    };
    Some(fixed.to_owned())
}

/// `FROM orders o` or `FROM orders AS o`.
fn is_table_alias(around: &TokenContext<'_>) -> bool {
    let found = around.found.kind;
    let ends = around.token(1).map(|token| token.kind);
    let goes_on = |word| around.is(1, word);
    let follows_table = around.is(-2, "FROM") || (around.is(-4, "FROM") && around.is(-2, "."));
    let next = [
        "WHERE", "JOIN", "INNER", "LEFT", "ORDER", "GROUP", "LIMIT", ",", ";",
    ];
    let is_alias = found == TokenKind::Word(None)
        && (ends == Some(TokenKind::End) || next.into_iter().any(goes_on));
    follows_table && (around.is(0, "AS") || is_alias)
}

fn joins(around: &TokenContext<'_>) -> bool {
    let words = ["JOIN", "INNER", "LEFT", "RIGHT", "CROSS", "OUTER", ","];
    words.iter().any(|word| around.is(0, word))
}

fn sql_ddl_hint(around: &TokenContext<'_>, expected: &[Expected]) -> Option<String> {
    let is_type = matches!(around.token(-1)?.kind, TokenKind::Word(_));
    if is_type && around.is(0, "(") && around.token(1)?.kind == TokenKind::Integer {
        let ty = around.written(-1);
        return Some(format!("write {ty} alone; types take no length"));
    }
    let in_column = expected.contains(&Expected::Keyword(Keyword::Static));
    (in_column && around.is(0, "NULL"))
        .then(|| "omit NULL; a column can be null unless it is NOT NULL".to_owned())
}

/// A misspelt keyword, or a reserved word where a name should stand.
fn near_word(around: &TokenContext<'_>, expected: &[Expected]) -> Option<String> {
    let TokenKind::Word(keyword) = around.found.kind else {
        return None;
    };
    let written = around.written(0);
    let constants: &[&str] = if expected.contains(&Expected::Kind(VALUE)) {
        &["TRUE", "FALSE", "NULL", "NAN", "INFINITY"]
    } else {
        &[]
    };
    let candidates = keywords(expected).chain(constants.iter().copied());
    if let Some(meant) = did_you_mean(written, candidates) {
        return Some(format!("did you mean {meant}?"));
    }
    let reserved = |written: &str| {
        let (word, name) = (written.to_ascii_uppercase(), written.to_ascii_lowercase());
        Some(format!(
            "{word} is a reserved word; to use it as a name, write \"{name}\""
        ))
    };
    // In `primary text` the word before was taken for the start of PRIMARY KEY.
    if around.keyword(-1) == Some(Keyword::Primary) {
        return reserved(around.written(-1));
    }
    let is_reserved = keyword.is_some_and(Keyword::is_reserved);
    (is_reserved && expects_name(expected) && is_used_as_name(around)).then(|| reserved(written))?
}

/// Whether a reserved word stands where a name should, or a clause begins because the name was forgotten:
/// `SELECT from, to FROM t` and `SELECT FROM t`.
fn is_used_as_name(around: &TokenContext<'_>) -> bool {
    let starts_clause = matches!(
        around.keyword(0),
        Some(
            Keyword::From
                | Keyword::Where
                | Keyword::And
                | Keyword::Not
                | Keyword::If
                | Keyword::Using
                | Keyword::With
                | Keyword::Is
                | Keyword::In
        )
    );
    if !starts_clause || around.defines() {
        return true;
    }
    match around.token(1).map(|token| token.kind) {
        Some(TokenKind::Symbol(symbol)) => {
            !matches!(symbol, Symbol::Question | Symbol::Colon | Symbol::Star)
        }
        Some(TokenKind::Word(next)) => next.is_some_and(Keyword::is_reserved),
        Some(TokenKind::End) | None => false,
        Some(_) => false,
    }
}

/// Quotes of the wrong kind, or none.
fn wrong_kind(around: &TokenContext<'_>, expected: &[Expected]) -> Option<String> {
    let expects_value = expected.contains(&Expected::Kind(VALUE));
    match around.found.kind {
        TokenKind::Word(keyword) if expects_value => {
            let is_name = !keyword.is_some_and(Keyword::is_reserved);
            is_name.then(|| format!("write a string as '{}'", around.written(0)))
        }
        TokenKind::QuotedName if expects_value => {
            Some("strings use single quotes; double quotes are for names".to_owned())
        }
        TokenKind::String if expects_name(expected) && !expects_value => {
            Some("names are unquoted or double-quoted; single quotes are for strings".to_owned())
        }
        _ => None,
    }
}

/// A misspelt keyword that passed for a name: `DELETE FORM t`.
fn near_word_before(around: &TokenContext<'_>, expected: &[Expected]) -> Option<String> {
    if around.token(-1)?.kind != TokenKind::Word(None) {
        return None;
    }
    let word = around.written(-1);
    let meant = did_you_mean(word, keywords(expected))?;
    Some(format!("did you mean {meant} instead of {word}?"))
}
