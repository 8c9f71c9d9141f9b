//! The texts of `COMMENT ON` and `SECURITY LABEL ON`.

use std::collections::BTreeMap;

/// All texts, except the comments of tables, which are options.
pub type Annotations = BTreeMap<(Annotated, AnnotationKind), String>;

/// What has a comment or label. The first name is that of the keyspace.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Annotated {
    Keyspace(String),
    Type(String, String),
    Field(String, String, String),
    Table(String, String),
    Column(String, String, String),
}

/// Which of the two statements sets a text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum AnnotationKind {
    Comment,
    SecurityLabel,
}

impl AnnotationKind {
    /// Both of them.
    pub const ALL: [Self; 2] = [Self::Comment, Self::SecurityLabel];

    /// The name of its attribute.
    pub fn keyword(self) -> &'static str {
        match self {
            Self::Comment => "comment",
            Self::SecurityLabel => "security_label",
        }
    }

    /// The kind that an attribute sets.
    pub fn of_keyword(word: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.keyword() == word)
    }
}
