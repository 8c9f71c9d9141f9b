//! Types of the options for clients: lists of words, limits that may be off, secrets, the audit as Cassandra writes it.

use std::fmt;

use serde_json::json;

use crate::value::{OptionValue, field, mapping};
use crate::yaml::{self, Node};

macro_rules! lists {
    ($(#[doc = $doc:literal] $name:ident of $words:literal;)+) => {$(
        #[doc = $doc]
        #[derive(Clone, Debug, Default, PartialEq, Eq)]
        pub struct $name(pub Vec<String>);

        impl OptionValue for $name {
            const KIND: &'static str = "LIST";

            fn from_text(text: &str) -> Result<Self, String> {
                words(text, $words).map(Self)
            }

            fn from_node(node: &Node) -> Result<Self, String> {
                let items = match node {
                    Node::List(items) => items.as_slice(),
                    one => std::slice::from_ref(one),
                };
                let texts: Result<Vec<_>, _> = items.iter().map(String::from_node).collect();
                Self::from_text(&texts?.join(","))
            }

            fn to_text(&self) -> String {
                self.0.join(",")
            }
        }
    )+};
}

lists! {
    /// Any names.
    Names of "";
    /// Consistency levels.
    Levels of "ANY ONE TWO THREE QUORUM ALL LOCAL_QUORUM EACH_QUORUM SERIAL LOCAL_SERIAL LOCAL_ONE";
    /// Strategies of replication.
    Strategies of "SimpleStrategy NetworkTopologyStrategy EverywhereStrategy LocalStrategy";
    /// Categories of the audit.
    Categories of "AUTH DCL DDL DML QUERY ADMIN PREPARE OTHER ERROR";
    /// Where the audit goes.
    AuditSinks of "none log syslog table";
}

/// The words between commas, spelled as among `known` if any are.
fn words(text: &str, known: &str) -> Result<Vec<String>, String> {
    let words = text
        .split(',')
        .map(|word| word.trim_matches([' ', '[', ']', '"', '\'']))
        .filter(|word| !word.is_empty());
    words
        .map(|word| {
            // Classes may be written with their package.
            let short = word.rsplit('.').next().unwrap_or(word);
            let found = known.is_empty().then_some(word).or_else(|| {
                known
                    .split(' ')
                    .find(|known| known.eq_ignore_ascii_case(short))
            });
            found
                .map(str::to_owned)
                .ok_or_else(|| format!("`{word}` is not one of {}", known.replace(' ', ", ")))
        })
        .collect()
}

/// A number; -1 or 0 for none.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limit(pub Option<u32>);

impl OptionValue for Limit {
    const KIND: &'static str = "NUMBER";

    fn from_text(text: &str) -> Result<Self, String> {
        match text.trim() {
            "-1" | "0" => Ok(Self(None)),
            number => Option::from_text(number).map(Self),
        }
    }

    fn to_text(&self) -> String {
        self.0.map_or(-1, i64::from).to_string()
    }
}

/// A text that is never shown.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(pub String);

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("***")
    }
}

impl OptionValue for Secret {
    const KIND: &'static str = "TEXT";
    const IS_TEXT: bool = true;

    fn from_text(text: &str) -> Result<Self, String> {
        Ok(Self(text.to_owned()))
    }

    fn to_text(&self) -> String {
        format!("{self:?}")
    }
}

/// `audit_logging_options`. Each pair is what is included, and what is excluded.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AuditLogging {
    /// Whether the others count.
    pub enabled: bool,
    /// Of requests.
    pub categories: [Categories; 2],
    /// That they concern.
    pub keyspaces: [Names; 2],
    /// Who send them.
    pub users: [Names; 2],
}

impl OptionValue for AuditLogging {
    const KIND: &'static str = "MAPPING";

    fn from_text(text: &str) -> Result<Self, String> {
        Self::from_node(&yaml::parse_value(text)?)
    }

    fn from_node(node: &Node) -> Result<Self, String> {
        /// Those behind `logger` are about files of its own, which the audit does not have here.
        const KEYS: &str = "enabled included_categories excluded_categories included_keyspaces excluded_keyspaces \
            included_users excluded_users logger audit_logs_dir roll_cycle block max_queue_weight max_log_size \
            archive_command max_archive_retries allow_nodetool_archive_command";
        fn pair<T: OptionValue + Default>(
            node: &Node,
            of: &str,
            excluded: T,
        ) -> Result<[T; 2], String> {
            Ok([
                field(node, &format!("included_{of}"))?.unwrap_or_default(),
                field(node, &format!("excluded_{of}"))?.unwrap_or(excluded),
            ])
        }
        mapping(node, KEYS)?;
        if field(node, "enabled")? != Some(true) {
            return Ok(Self::default());
        }
        Ok(Self {
            enabled: true,
            categories: pair(node, "categories", Categories::default())?,
            keyspaces: pair(
                node,
                "keyspaces",
                Names::from_text("system,system_schema,system_virtual_schema")?,
            )?,
            users: pair(node, "users", Names::default())?,
        })
    }

    fn to_text(&self) -> String {
        let Self {
            enabled: true,
            categories,
            keyspaces,
            users,
        } = self
        else {
            return String::new();
        };
        json!({
            "enabled": true,
            "included_categories": categories[0].0,
            "excluded_categories": categories[1].0,
            "included_keyspaces": keyspaces[0].0,
            "excluded_keyspaces": keyspaces[1].0,
            "included_users": users[0].0,
            "excluded_users": users[1].0,
        })
        .to_string()
    }
}
