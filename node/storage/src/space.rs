//! Ranges of tokens in a space.

use cql_types::{Space, Token};

/// Tokens from `first` to `last`, both included, of a space.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SpaceRange {
    /// The space that has them.
    pub space: Space,
    /// The first token.
    pub first: Token,
    /// The last token.
    pub last: Token,
}

impl SpaceRange {
    /// The whole space.
    #[must_use]
    pub const fn whole(space: Space) -> Self {
        Self {
            space,
            first: Token::MIN,
            last: Token::MAX,
        }
    }

    /// The same tokens in the [companion](Space::companion) of the space.
    #[must_use]
    pub const fn companion(self) -> Self {
        Self {
            space: self.space.companion(),
            ..self
        }
    }

    /// Whether a place lies in it.
    #[must_use]
    pub fn contains(&self, space: Space, token: Token) -> bool {
        self.space == space && self.first <= token && token <= self.last
    }
}
