//! The words of the language.
//!
//! Reserved words cannot be names unless they are quoted; the others mean something in some places only and are names elsewhere.
//! [`RESERVED_WORDS`] says which are which.
//!
//! A word is looked up once, by the lexer, in a hash table made at compile time.

use cql_lexer::Keywords;
use cql_spec::reserved::RESERVED_WORDS;

macro_rules! keywords {
    ($($variant:ident $word:literal,)*) => {
        /// A word that the grammar knows.
        #[derive(Clone, Copy, PartialEq, Eq, Debug)]
        #[repr(u8)]
        pub(crate) enum Keyword { $($variant,)* }

        const KEYWORDS: &[(Keyword, &str, Class)] =
            &[$((Keyword::$variant, $word, class($word)),)*];
    };
}

/// Whether a keyword can be a name.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Class {
    Reserved,
    Free,
}

const fn class(word: &str) -> Class {
    let mut reserved = RESERVED_WORDS.as_slice();
    while let [first, rest @ ..] = reserved {
        if first.eq_ignore_ascii_case(word) {
            return Class::Reserved;
        }
        reserved = rest;
    }
    Class::Free
}

keywords! {
    Access "ACCESS",
    Add "ADD",
    Aggregate "AGGREGATE",
    Aggregates "AGGREGATES",
    All "ALL",
    Allow "ALLOW",
    Alter "ALTER",
    Analyze "ANALYZE",
    And "AND",
    Ann "ANN",
    Apply "APPLY",
    As "AS",
    Asc "ASC",
    Ascii "ASCII",
    Attach "ATTACH",
    Attached "ATTACHED",
    Authorize "AUTHORIZE",
    Batch "BATCH",
    Begin "BEGIN",
    Between "BETWEEN",
    Bigint "BIGINT",
    Blob "BLOB",
    Boolean "BOOLEAN",
    By "BY",
    Bypass "BYPASS",
    Cache "CACHE",
    Called "CALLED",
    Cast "CAST",
    Cidrs "CIDRS",
    Cluster "CLUSTER",
    Clustering "CLUSTERING",
    Columnfamilies "COLUMNFAMILIES",
    Columnfamily "COLUMNFAMILY",
    Compact "COMPACT",
    Contains "CONTAINS",
    Count "COUNT",
    Counter "COUNTER",
    Create "CREATE",
    Custom "CUSTOM",
    Datacenters "DATACENTERS",
    Date "DATE",
    Decimal "DECIMAL",
    Default "DEFAULT",
    Delete "DELETE",
    Desc "DESC",
    Describe "DESCRIBE",
    Detach "DETACH",
    Distinct "DISTINCT",
    Double "DOUBLE",
    Drop "DROP",
    Duration "DURATION",
    Effective "EFFECTIVE",
    Entries "ENTRIES",
    Execute "EXECUTE",
    Exists "EXISTS",
    Explain "EXPLAIN",
    Expr "EXPR",
    False "FALSE",
    Filtering "FILTERING",
    Finalfunc "FINALFUNC",
    Float "FLOAT",
    From "FROM",
    Frozen "FROZEN",
    Full "FULL",
    Function "FUNCTION",
    Functions "FUNCTIONS",
    Grant "GRANT",
    Group "GROUP",
    Hashed "HASHED",
    Identity "IDENTITY",
    If "IF",
    In "IN",
    Index "INDEX",
    Inet "INET",
    Infinity "INFINITY",
    Initcond "INITCOND",
    Input "INPUT",
    Insert "INSERT",
    Int "INT",
    Internals "INTERNALS",
    Into "INTO",
    Is "IS",
    Json "JSON",
    Key "KEY",
    Keys "KEYS",
    Keyspace "KEYSPACE",
    Keyspaces "KEYSPACES",
    Language "LANGUAGE",
    Level "LEVEL",
    Levels "LEVELS",
    Like "LIKE",
    Limit "LIMIT",
    List "LIST",
    Logged "LOGGED",
    Login "LOGIN",
    Map "MAP",
    Masked "MASKED",
    Materialized "MATERIALIZED",
    Maxwritetime "MAXWRITETIME",
    Mbean "MBEAN",
    Mbeans "MBEANS",
    Modify "MODIFY",
    Nan "NAN",
    Nologin "NOLOGIN",
    Norecursive "NORECURSIVE",
    Nosuperuser "NOSUPERUSER",
    Not "NOT",
    Null "NULL",
    Of "OF",
    On "ON",
    Only "ONLY",
    Options "OPTIONS",
    Or "OR",
    Order "ORDER",
    Partition "PARTITION",
    Password "PASSWORD",
    Passwords "PASSWORDS",
    Per "PER",
    Permission "PERMISSION",
    Permissions "PERMISSIONS",
    Primary "PRIMARY",
    Prune "PRUNE",
    Reducefunc "REDUCEFUNC",
    Rename "RENAME",
    Replace "REPLACE",
    Returns "RETURNS",
    Revoke "REVOKE",
    Role "ROLE",
    Roles "ROLES",
    Schema "SCHEMA",
    Select "SELECT",
    SelectMasked "SELECT_MASKED",
    Service "SERVICE",
    ServiceLevel "SERVICE_LEVEL",
    ServiceLevels "SERVICE_LEVELS",
    Set "SET",
    Sfunc "SFUNC",
    Smallint "SMALLINT",
    Static "STATIC",
    Storage "STORAGE",
    Stype "STYPE",
    Superuser "SUPERUSER",
    Table "TABLE",
    Tables "TABLES",
    Text "TEXT",
    TextSearchIndexing "TEXT_SEARCH_INDEXING",
    Time "TIME",
    Timeout "TIMEOUT",
    Timestamp "TIMESTAMP",
    Timeuuid "TIMEUUID",
    Tinyint "TINYINT",
    To "TO",
    Token "TOKEN",
    Trigger "TRIGGER",
    True "TRUE",
    Truncate "TRUNCATE",
    Ttl "TTL",
    Tuple "TUPLE",
    Type "TYPE",
    Types "TYPES",
    Unlogged "UNLOGGED",
    Unmask "UNMASK",
    Unset "UNSET",
    Update "UPDATE",
    Use "USE",
    User "USER",
    Users "USERS",
    Using "USING",
    Uuid "UUID",
    Values "VALUES",
    Varchar "VARCHAR",
    Varint "VARINT",
    Vector "VECTOR",
    VectorSearchIndexing "VECTOR_SEARCH_INDEXING",
    View "VIEW",
    Where "WHERE",
    With "WITH",
    Writetime "WRITETIME",
    // The digest of a statement hashes the positions in this list, so new words go to its end.
    Commit "COMMIT",
    End "END",
    Let "LET",
    Then "THEN",
    Transaction "TRANSACTION",
    Unique "UNIQUE",
    Check "CHECK",
    Column "COLUMN",
    Comment "COMMENT",
    Comments "COMMENTS",
    ExcludedIndexes "EXCLUDED_INDEXES",
    Field "FIELD",
    For "FOR",
    Generated "GENERATED",
    IncludedIndexes "INCLUDED_INDEXES",
    Indexes "INDEXES",
    Label "LABEL",
    Labels "LABELS",
    LargeDataGuardrails "LARGE_DATA_GUARDRAILS",
    Security "SECURITY",
    Superusers "SUPERUSERS",
    Else "ELSE",
}

const LENGTH_MAX: usize = 22;
const SLOTS: usize = 1024;
const EMPTY: u8 = u8::MAX;
const _: () = assert!(KEYWORDS.len() < EMPTY as usize);

/// Index into [`KEYWORDS`] by hash, with linear probing; [`EMPTY`] ends a probe.
static TABLE: [u8; SLOTS] = table();

#[expect(
    clippy::indexing_slicing,
    clippy::cast_possible_truncation,
    reason = "evaluated by the compiler, which checks it"
)]
const fn table() -> [u8; SLOTS] {
    let mut table = [EMPTY; SLOTS];
    let mut index = 0;
    while index < KEYWORDS.len() {
        let word = KEYWORDS[index].1.as_bytes();
        assert!(word.len() <= LENGTH_MAX);
        let mut hash = SEED;
        let mut at = 0;
        while at < word.len() {
            hash = mix(hash, word[at]);
            at += 1;
        }
        let mut slot = slot(hash);
        while table[slot] != EMPTY {
            slot = (slot + 1) % SLOTS;
        }
        table[slot] = index as u8;
        index += 1;
    }
    table
}

const SEED: u32 = 0x811c_9dc5;

/// One step of a hash that does not tell upper from lower case.
const fn mix(hash: u32, byte: u8) -> u32 {
    (hash ^ (byte | 0x20) as u32).wrapping_mul(0x0100_0193)
}

const fn slot(hash: u32) -> usize {
    ((hash ^ (hash >> 15)) as usize) % SLOTS
}

impl Keywords for Keyword {
    fn lookup(word: &[u8]) -> Option<Self> {
        if word.len() > LENGTH_MAX {
            return None;
        }
        let hash = word.iter().fold(SEED, |hash, byte| mix(hash, *byte));
        let mut slot = slot(hash);
        loop {
            let index = *TABLE.get(slot)?;
            // `EMPTY` is no index, so this also ends the probe.
            let (keyword, spelling, _) = KEYWORDS.get(usize::from(index))?;
            if spelling.as_bytes().eq_ignore_ascii_case(word) {
                return Some(*keyword);
            }
            slot = (slot + 1) % SLOTS;
        }
    }
}

impl Keyword {
    /// The word in capitals.
    pub(crate) fn word(self) -> &'static str {
        KEYWORDS.get(self as usize).map_or("", |entry| entry.1)
    }

    /// Whether it is a name only in quotes.
    pub(crate) fn is_reserved(self) -> bool {
        KEYWORDS
            .get(self as usize)
            .is_some_and(|entry| entry.2 == Class::Reserved)
    }
}

/// The words that are names only in quotes, in lower case and in order.
pub fn reserved_words() -> impl Iterator<Item = String> {
    let reserved = KEYWORDS
        .iter()
        .filter(|(_, _, class)| *class == Class::Reserved);
    reserved.map(|(_, word, _)| word.to_lowercase())
}

/// Whether `name` can be written without quotes and still be this name.
#[must_use]
pub fn is_plain_name(name: &str) -> bool {
    let mut bytes = name.bytes();
    bytes.next().is_some_and(|byte| byte.is_ascii_lowercase())
        && bytes.all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'_')
        && !Keyword::lookup(name.as_bytes()).is_some_and(Keyword::is_reserved)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_keyword_is_found_in_any_case() {
        for (keyword, word, _) in KEYWORDS {
            assert_eq!(Keyword::lookup(word.as_bytes()), Some(*keyword));
            assert_eq!(
                Keyword::lookup(word.to_lowercase().as_bytes()),
                Some(*keyword)
            );
            assert_eq!(keyword.word(), *word);
        }
        assert_eq!(Keyword::lookup(b"selec"), None);
        assert_eq!(Keyword::lookup(b""), None);
        assert_eq!(Keyword::lookup(b"a_word_longer_than_any_keyword"), None);
    }

    #[test]
    fn plain_names() {
        for name in ["a", "a_1", "key", "type", "values", "p1d", "unset"] {
            assert!(is_plain_name(name), "{name}");
        }
        for name in ["", "A", "1a", "_a", "select", "a-b", "\u{e9}", "true"] {
            assert!(!is_plain_name(name), "{name}");
        }
    }
}
